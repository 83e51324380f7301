# The parent of a command that runs in a container; see exec-monitor.ts.

my ($nr_prctl, $nr_recvmsg, $pid_file, $linger, $tty, $path, $id, @runtime) = @ARGV;
$0 = 'skedia-exec';
$ENV{PATH} .= ":$path";
syscall($nr_prctl + 0, 36, 1, 0, 0, 0);
my ($signal, $is_late, $pid, $code);
pipe(my $wake, my $woken);
$SIG{CHLD} = sub { syswrite($woken, 'c'); };
$SIG{HUP} = sub { $signal //= 'HUP'; syswrite($woken, 'c'); };
$SIG{TERM} = sub { $signal = 'KILL'; syswrite($woken, 'c'); };
$SIG{ALRM} = sub { $is_late = 1; syswrite($woken, 'c'); };
pipe(my $in_r, my $in_w);
pipe(my $out_r, my $out_w);
pipe(my $err_r, my $err_w);
# Any user of the container can then open /dev/stdout.
chmod(0666, $in_r, $out_w, $err_w);
my ($console, $terminal, $sizes, %ended, $sent);
my ($directory, $socket) = "$pid_file.sock" =~ m{(.*)/(.*)}s;
if ($tty) {
  open($sizes, '<&=', 3) or die "descriptor 3: $!";
  # A socket's name holds 107 bytes at most, so it names its directory by a descriptor.
  open(DIRECTORY, '<', $directory) or die "$directory: $!";
  $socket = "/proc/$$/fd/" . fileno(DIRECTORY) . "/$socket";
  socket($console, 1, 1, 0) && bind($console, pack('S Z*', 1, $socket)) && listen($console, 1) or die "$socket: $!";
  push @runtime, '--tty', '--console-socket', $socket;
}
my $starter = fork() // die "fork: $!";
if (!$starter) {
  open(STDIN, '<&', $in_r);
  open(STDOUT, '>&', $out_w);
  open(STDERR, '>&', $err_w);
  exec { $runtime[0] } @runtime, '--detach', '--pid-file', $pid_file, $id
    or print STDERR "cannot run $runtime[0]: $!\n";
  exit 127;
}
$SIG{PIPE} = 'IGNORE';
close $_ for $in_r, $out_w, $err_w;
sub code_of { return $_[0] & 127 ? 128 + ($_[0] & 127) : $_[0] >> 8; }
sub address { return unpack('Q', pack('P', $_[0])); }
sub receive_terminal {
  accept(my $peer, $console) or die "accept: $!";
  my ($data, $control) = ("\0" x 4096, "\0" x 64);
  my $vector = pack('QQ', address($data), 4096);
  my $message = pack('Q7', 0, 0, address($vector), 1, address($control), 64, 0);
  syscall($nr_recvmsg + 0, fileno($peer), $message, 0) > 0 or die "recvmsg: $!";
  open($terminal, '+<&=', unpack('l', substr($control, 16, 4))) or die "terminal: $!";
  $in_w = $out_r = $terminal;
}
if ($tty) {
  waitpid($starter, 0);
  $ended{$starter} = code_of($?);
  receive_terminal() if $ended{$starter} == 0;
  unlink $socket;
}
sub put {
  my ($to, $bytes) = @_;
  while (length $bytes && !$signal) {
    my $count = syswrite($to, $bytes);
    return 0 unless defined $count || $! == 4;
    substr($bytes, 0, $count // 0) = '';
  }
  return 1;
}
my $feeder = fork() // die "fork: $!";
if (!$feeder) {
  close $_ for $tty ? $sizes : $out_r, $err_r, \*STDOUT, \*STDERR;
  while (sysread(STDIN, my $bytes, 65536)) { put($in_w, $bytes); }
  put($in_w, "\cD") if $tty;
  exit 0;
}
close $in_w unless $tty;
my @open = ([$out_r, \*STDOUT], [$err_r, $tty ? \*STDOUT : \*STDERR]);
sub resize {
  my $TIOCSWINSZ = 0x5414;
  if (sysread($sizes, my $size, 8)) { ioctl($terminal, $TIOCSWINSZ, $size) if $terminal; }
  else { undef $sizes; $signal //= 'HUP'; }
}
sub relay {
  my $wanted = '';
  vec($wanted, fileno($_), 1) = 1 for $wake, $sizes // (), map { $_->[0] } @open;
  return if select(my $ready = $wanted, undef, undef, $_[0]) < 1;
  sysread($wake, my $ignored, 512) if vec($ready, fileno($wake), 1);
  resize() if $sizes && vec($ready, fileno($sizes), 1);
  my @readable = grep { vec($ready, fileno($_->[0]), 1) } @open;
  for my $pair (@readable) {
    if (sysread($pair->[0], my $bytes, 1 << 20)) { put($pair->[1], $bytes) or $signal //= 'HUP'; }
    else { @open = grep { $_ != $pair } @open; }
  }
}
until (defined $code) {
  relay(1);
  while ((my $child = waitpid(-1, 1)) > 0) { $ended{$child} = code_of($?); }
  next unless defined $ended{$starter};
  if (!$pid && open(my $file, '<', $pid_file)) { $pid = <$file> + 0; unlink $pid_file; }
  $code = $pid ? $ended{$pid} : $ended{$starter} || 1;
  next if defined $code || !$signal || $signal eq $sent;
  kill($signal, -$pid) or kill($signal, $pid);
  close $_->[0] for splice @open;
  # The terminal hangs up when the feeder has closed it too.
  kill('KILL', $feeder) if $tty && !defined $ended{$feeder};
  $sent = $signal;
}
kill('KILL', $feeder) and waitpid($feeder, 0) unless defined $ended{$feeder};
alarm $linger;
relay(1) while @open && $linger && !$is_late && !$signal;
# One read empties a pipe, but takes only 4 KiB from a terminal.
relay(0) for 1 .. ($tty ? 32 : 2);
undef $sizes;
if (@open && !fork()) {
  open($_, '+<', '/dev/null') for \*STDIN, \*STDOUT, \*STDERR;
  relay(undef) while @open;
}
exit $code;

# The parent of a command that runs in a container without a terminal; see exec-monitor.ts.

my ($nr_prctl, $pid_file, $linger, $path, @runtime) = @ARGV;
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
my $starter = fork() // die "fork: $!";
if (!$starter) {
  open(STDIN, '<&', $in_r);
  open(STDOUT, '>&', $out_w);
  open(STDERR, '>&', $err_w);
  exec { $runtime[0] } @runtime or print STDERR "cannot run $runtime[0]: $!\n";
  exit 127;
}
$SIG{PIPE} = 'IGNORE';
close $_ for $in_r, $out_w, $err_w;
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
  close $_ for $out_r, $err_r, \*STDOUT, \*STDERR;
  while (sysread(STDIN, my $bytes, 65536)) { put($in_w, $bytes); }
  exit 0;
}
close $in_w;
my @open = ([$out_r, \*STDOUT], [$err_r, \*STDERR]);
sub relay {
  my $wanted = '';
  vec($wanted, fileno($_), 1) = 1 for $wake, map { $_->[0] } @open;
  return if select(my $ready = $wanted, undef, undef, $_[0]) < 1;
  sysread($wake, my $ignored, 512) if vec($ready, fileno($wake), 1);
  my @readable = grep { vec($ready, fileno($_->[0]), 1) } @open;
  for my $pair (@readable) {
    if (sysread($pair->[0], my $bytes, 1 << 20)) { put($pair->[1], $bytes) or $signal //= 'HUP'; }
    else { @open = grep { $_ != $pair } @open; }
  }
}
my (%ended, $sent);
until (defined $code) {
  relay(1);
  while ((my $child = waitpid(-1, 1)) > 0) { $ended{$child} = $? & 127 ? 128 + ($? & 127) : $? >> 8; }
  next unless defined $ended{$starter};
  if (!$pid && open(my $file, '<', $pid_file)) { $pid = <$file> + 0; unlink $pid_file; }
  $code = $pid ? $ended{$pid} : $ended{$starter} || 1;
  next if defined $code || !$signal || $signal eq $sent;
  kill($signal, -$pid) or kill($signal, $pid);
  close $_->[0] for splice @open;
  $sent = $signal;
}
kill('KILL', $feeder) and waitpid($feeder, 0) unless defined $ended{$feeder};
alarm $linger;
relay(1) while @open && $linger && !$is_late && !$signal;
relay(0) for 1 .. 2;
if (@open && !fork()) {
  open($_, '+<', '/dev/null') for \*STDIN, \*STDOUT, \*STDERR;
  relay(undef) while @open;
}
exit $code;

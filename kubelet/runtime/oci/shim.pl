# The parent process of a container. shim.ts describes it and builds its arguments.
# It loads no module, to save memory.

my ($oci, $root, $bundle, $id, $log, $exit, $stdin, $tty, $log_bytes_max, @calls) = @ARGV;
my ($nr_prctl, $nr_setsid, $nr_clock, $nr_recvmsg) = map { $_ + 0 } @calls;
pipe(my $ready, my $tell) or die "pipe: $!";
my $shim = fork();
die "fork: $!" unless defined $shim;
if ($shim) {
  close $tell;
  local $/;
  my $report = <$ready>;
  if (defined $report && $report =~ /^ok /) { print $report; exit 0; }
  print STDERR $report;
  exit 1;
}
close $ready;
syscall($nr_setsid);
syscall($nr_prctl, 36, 1, 0, 0, 0);
if (open(my $oom, '>', '/proc/self/oom_score_adj')) { print $oom "-998"; close $oom; }
$0 = "skedia-shim $id";
chdir $bundle;
$SIG{PIPE} = $SIG{INT} = $SIG{TERM} = $SIG{HUP} = 'IGNORE';
pipe(my $wake, my $woken);
$SIG{CHLD} = sub { syswrite($woken, 'c'); };
my $closing = 0;
$SIG{USR1} = sub { $closing = 1; syswrite($woken, 'c'); };
open(STDIN, '<', '/dev/null');
open(STDOUT, '>', '/dev/null');
open(STDERR, '>', '/dev/null');
pipe(my $out_r, my $out_w);
pipe(my $err_r, my $err_w);
sub fail { print $tell $_[0]; close $tell; exit 1; }
open(my $stat, '<', '/proc/self/stat') or fail("cannot read /proc/self/stat: $!");
my $ticks = (split(' ', <$stat> =~ s/.*\) //r))[19];
close $stat;
open(my $identity, '>', "$bundle/shim.json") or fail("cannot write $bundle/shim.json: $!");
printf $identity '{"shimPid":%d,"shimStartTicks":%d}', $$, $ticks;
close $identity;
my ($fifo, $in_r, $sink, $console);
my $pending = '';
if ($stdin ne '') {
  open($fifo, '+<', $stdin) or fail("cannot open $stdin: $!");
  pipe($in_r, $sink);
}
my @terminal;
if ($tty) {
  # A relative path: a socket's name holds 107 bytes at most.
  socket($console, 1, 1, 0) or fail("socket: $!");
  bind($console, pack('S a*', 1, "console.sock\0")) or fail("bind console.sock: $!");
  listen($console, 1);
  @terminal = ('--console-socket', 'console.sock');
}
open(my $lines, '>>', $log) or fail("cannot open $log: $!");
my $logged = -s $lines || 0;
# The exit code is written over these blanks, so that a full disk cannot lose it.
open(my $file, '>', "$exit.new") or fail("cannot write $exit.new: $!");
syswrite($file, ' ' x 32) or fail("cannot write $exit.new: $!");
my $creator = fork();
if (!$creator) {
  $SIG{$_} = 'DEFAULT' for qw(PIPE INT TERM HUP CHLD USR1);
  open(STDIN, '<&', $in_r) if $in_r;
  open(STDOUT, '>&', $out_w);
  open(STDERR, '>&', $err_w);
  my @launcher = -e 'launcher.pl' ? ($^X, 'launcher.pl') : ();
  exec(@launcher, $oci, '--root', $root, '--log', "$bundle/oci.log", 'create', '--bundle', $bundle, '--pid-file', "$bundle/pid", @terminal, $id)
    or print STDERR "cannot run $oci: $!\n";
  exit 127;
}
close $out_w;
close $err_w;
my ($created, %ended);
until (defined $created) {
  my $pid = waitpid(-1, 0);
  last if $pid < 0;
  $ended{$pid} = $?;
  $created = $? if $pid == $creator;
}
if ($created != 0) {
  my $text = '';
  if (open(my $errors, '<', "$bundle/oci.log")) { local $/; $text = <$errors>; close $errors; }
  if (!defined $text || $text eq '') { sysread($err_r, $text, 4096); }
  fail("exit status " . ($created >> 8) . ": $text");
}
open(my $pidfile, '<', "$bundle/pid") or fail("no pid file: $!");
my $container = <$pidfile> + 0;
close $pidfile;
print $tell "ok $container $$\n";
close $tell;

my $status = $ended{$container};
my %rest = (out => '', err => '');
my %name = (out => 'stdout', err => 'stderr');
my %from = (out => $out_r, err => $err_r);
my $limit = 16384;

sub address { return unpack('Q', pack('P', $_[0])); }
sub receive_fd {
  my ($peer) = @_;
  my ($data, $control) = ("\0" x 4096, "\0" x 64);
  my $vector = pack('QQ', address($data), 4096);
  my $message = pack('Q7', 0, 0, address($vector), 1, address($control), 64, 0);
  return -1 if syscall($nr_recvmsg, fileno($peer), $message, 0) < 0;
  return unpack('l', substr($control, 16, 4));
}
if ($tty) {
  accept(my $peer, $console);
  my $fd = receive_fd($peer);
  open(my $terminal, '+<&=', $fd);
  %from = (out => $terminal);
  $sink = $terminal if $sink;
  unlink 'console.sock';
}
close $in_r if $in_r;

sub now { my $b = "\0" x 16; syscall($nr_clock, 0, $b); return unpack('q2', $b); }
sub stamp {
  my ($s, $n) = now();
  my @t = gmtime($s);
  return sprintf('%04d-%02d-%02dT%02d:%02d:%02d.%09dZ', $t[5] + 1900, $t[4] + 1, $t[3], $t[2], $t[1], $t[0], $n);
}
sub put {
  my ($text) = @_;
  if ($logged >= $log_bytes_max) {
    # If no new file can be made, the output goes on into the old one, and the next write tries again.
    rename($log, "$log.1");
    if (open(my $next, '>>', $log)) { $lines = $next; $logged = -s $lines || 0; }
  }
  while (length $text) {
    my $n = syswrite($lines, $text);
    last unless defined $n;
    $logged += $n;
    substr($text, 0, $n) = '';
  }
}
sub take {
  my ($key) = @_;
  my $n = sysread($from{$key}, my $chunk, 65536);
  return 1 if !defined $n && $! == 4;
  if (!$n) { delete $from{$key}; return 0; }
  my $head = stamp() . " $name{$key}";
  my $text = $rest{$key} . $chunk;
  my $lines_out = '';
  my $at = 0;
  while ((my $end = index($text, "\n", $at)) >= 0) {
    while ($end - $at > $limit) { $lines_out .= "$head P " . substr($text, $at, $limit) . "\n"; $at += $limit; }
    $lines_out .= "$head F " . substr($text, $at, $end - $at) . "\n";
    $at = $end + 1;
  }
  while (length($text) - $at > $limit) { $lines_out .= "$head P " . substr($text, $at, $limit) . "\n"; $at += $limit; }
  $rest{$key} = substr($text, $at);
  # Flush partial lines, so that an attached client sees prompts.
  if ($tty && length $rest{$key}) { $lines_out .= "$head P $rest{$key}\n"; $rest{$key} = ''; }
  put($lines_out);
  return 1;
}
my @done;
sub ready {
  my ($timeout) = @_;
  my ($bits, $writable) = ('', '');
  vec($bits, fileno($from{$_}), 1) = 1 for keys %from;
  vec($bits, fileno($wake), 1) = 1;
  if ($sink && $pending eq '') { vec($bits, fileno($fifo), 1) = 1; }
  if ($sink && $pending ne '') { vec($writable, fileno($sink), 1) = 1; }
  my $n = select($bits, $writable, undef, $closing ? 0.05 : $timeout);
  if ($n <= 0) {
    # All input is delivered, so close stdin. On a terminal, Ctrl-D does that instead.
    if ($closing && $sink && $pending eq '' && !$tty) { close $sink; undef $sink; }
    $closing = 0 unless $sink && $pending ne '';
    return ();
  }
  if ($sink && $pending ne '' && vec($writable, fileno($sink), 1)) {
    my $count = syswrite($sink, $pending, 4096);
    if (defined $count) { substr($pending, 0, $count) = ''; } else { $pending = ''; undef $sink; }
  } elsif ($sink && vec($bits, fileno($fifo), 1)) {
    sysread($fifo, $pending, 65536);
  }
  sysread($wake, my $drop, 512) if vec($bits, fileno($wake), 1);
  return grep { vec($bits, fileno($from{$_}), 1) } sort keys %from;
}
sub reap {
  while ((my $pid = waitpid(-1, 1)) > 0) {
    if ($pid == $container) { $status = $?; @done = now(); }
  }
}
reap();
until (defined $status) {
  # Perl defers signal handlers, so a signal that arrives just before select does not wake it.
  take($_) for ready(1);
  reap();
}
@done = now() unless @done;
for (my $rounds = 0; $rounds < 4096 && %from; $rounds++) {
  my @more = ready(0);
  last unless @more;
  take($_) for @more;
}
for my $key (qw(out err)) { put(stamp() . " $name{$key} P $rest{$key}\n") if length $rest{$key}; }
my $code = ($status & 127) ? 128 + ($status & 127) : ($status >> 8);
sysseek($file, 0, 0);
syswrite($file, "$code " . sprintf('%d%09d', @done) . "\n");
close $file;
rename("$exit.new", $exit);

# Relays its standard streams to a port on the loopback interface. It prints `ok` or the error on its
# standard error. Each direction has a process, and ends on its own.

my ($port, $socket, $error) = @ARGV;
for ([2, pack('S n C4 x8', 2, $port, 127, 0, 0, 1)], [10, pack('S n x4 x15 C x4', 10, $port, 1)]) {
  my ($family, $address) = @$_;
  last if socket($socket, $family, 1, 0) && connect($socket, $address);
  $error //= "$!";
  undef $socket;
}
print STDERR $socket ? 'ok' : "cannot connect to localhost:$port in the pod: $error";
close STDERR;
exit 1 unless $socket;
setsockopt($socket, 6, 1, 1);
my $writer = fork() // exit 1;
$SIG{TERM} = $SIG{PIPE} = sub { kill('KILL', $writer); wait; exit; } if $writer;
my ($from, $to) = $writer ? ($socket, \*STDOUT) : (\*STDIN, $socket);
while (sysread($from, my $bytes, 65536)) {
  substr($bytes, 0, syswrite($to, $bytes) // exit) = '' while length $bytes;
}
shutdown($to, 1);
wait;

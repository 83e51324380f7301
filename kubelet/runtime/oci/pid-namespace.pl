# Creates a pod's shared PID namespace and forks the pause process into it. $next is the text of pause.pl.

my ($next, $root, $network, $ipc, $user, @calls) = @ARGV;
my ($mount, $unshare, $setns) = map { $_ + 0 } @calls[0, 7, 8];
sub enter {
  my ($path, $kind) = @_;
  return if $path eq '';
  open(my $namespace, '<', $path) or die "$path: $!\n";
  syscall($setns, fileno($namespace), $kind) == 0 or die "setns $path: $!\n";
}
enter($network, 0x40000000);
enter($ipc, 0x08000000);
enter($user, 0x10000000);
syscall($unshare, 0x00020000 | 0x02000000 | 0x04000000 | 0x20000000) == 0 or die "unshare: $!\n";
my ($none, $top, $perl) = ('none', '/', $^X);
syscall($mount, $none, $top, 0, 0x44000, 0) == 0 or die "mount --make-rprivate /: $!\n";
if ($user eq '') {
  syscall($mount, $perl, $perl, 0, 0x1000, 0) == 0 or die "mount --bind $perl: $!\n";
  syscall($mount, $none, $perl, 0, 0x1021, 0) == 0 or die "mount -o remount,bind,ro $perl: $!\n";
}
my $pid = fork();
die "fork: $!\n" unless defined $pid;
if ($pid) { print "pid $pid\n"; exit 0; }
# In a user namespace, exec would drop the capabilities, and the pod cannot write the host's files anyway.
if ($user ne '') { @ARGV = ($root, @calls); eval $next; die $@; }
exec($perl, '-e', $next, $root, @calls);

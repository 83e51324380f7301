# Creates a pod's user, network and IPC namespaces. A child holds them while they are mapped and pinned.

my ($map, %pins) = @ARGV;
my $pid = open(my $child, '-|', 'unshare', '--user', '--net', '--ipc', 'sh', '-c', 'echo; exec sleep 60') or die "unshare: $!\n";
END { my $status = $?; kill 'KILL', $pid if $pid; close $child; $? = $status; }
defined <$child> or die "unshare failed\n";
for my $name (qw(uid_map gid_map)) {
  open(my $file, '>', "/proc/$pid/$name") or die "$name: $!\n";
  syswrite($file, $map) or die "$name: $!\n";
}
system('mount', '--bind', "/proc/$pid/ns/$_", $pins{$_}) == 0 or die "cannot pin the $_ namespace\n" for keys %pins;
system('nsenter', "--net=$pins{net}", qw(ip link set lo up)) == 0 or die "cannot set up the loopback interface\n";

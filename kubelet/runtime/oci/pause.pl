# PID 1 of a pod's shared PID namespace: drops its privileges and sleeps forever.

my ($root, @calls) = @ARGV;
my ($mount, $pivot, $umount, $setsid, $setgid, $setuid, $close) = map { $_ + 0 } @calls;
syscall($setsid);
syscall($close, $_) for 3 .. 1023;
open(my $nothing, '+<', '/dev/null') or die "/dev/null: $!\n";
my ($tmpfs, $here) = ('tmpfs', '.');
syscall($mount, $tmpfs, $root, $tmpfs, 0xf, 0) == 0 or die "mount $root: $!\n";
chdir $root;
syscall($pivot, $here, $here) == 0 or die "pivot_root: $!\n";
syscall($umount, $here, 2) == 0 or die "umount: $!\n";
chdir '/';
$) = '65535 65535';
syscall($setgid, 65535, 65535, 65535) == 0 or die "setresgid: $!\n";
syscall($setuid, 65535, 65535, 65535) == 0 or die "setresuid: $!\n";
$0 = 'pause';
$SIG{CHLD} = 'IGNORE';
syswrite(STDOUT, "ready\n");
open(STDIN, '<&', $nothing);
open(STDOUT, '>&', $nothing);
open(STDERR, '>&', $nothing);
select(undef, undef, undef, 86400) while 1;

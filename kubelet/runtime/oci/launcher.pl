# Makes a container's idmapped mounts and executes its arguments, in the bundle; see user-namespace.ts.
# open_tree (428), move_mount (429) and mount_setattr (442) have the same numbers on every architecture.

open(my $plan_file, '<:raw', 'launcher.plan') or die "launcher.plan: $!\n";
my @plan = map { pack('H*', $_) } split(/ /, <$plan_file>);
my ($unshare, $mount, $users, $host_id, $staging, $name, $bundle, $layers, @sources) = @plan;
my ($empty, $none, $top, $tmpfs, $overlay, $mode) = ('', 'none', '/', 'tmpfs', 'overlay', 'mode=755');
umask 022;
open(my $namespace, '<', $users) or die "$users: $!\n";
syscall($unshare + 0, 0x20000) == 0 or die "unshare: $!\n";
syscall($mount + 0, $none, $top, 0, 0x84000, 0) == 0 or die "mount --make-rslave /: $!\n";
# "runc exec" changes to the root's path on the host, so that must exist too.
mkdir $_ for $staging, "$staging/rootfs";
syscall($mount + 0, $tmpfs, $staging, $tmpfs, 0, $mode) == 0 or die "mount $staging: $!\n";
for my $index (0 .. $#sources) {
  my ($source, $target) = ($sources[$index], "$staging/$index");
  if (-d $source) { mkdir $target; } else { open(my $file, '>', $target); }
  my $tree = syscall(428, -100, $source, 0x88001);
  die "cannot open $source: $!\n" if $tree < 0;
  my $attributes = pack('Q4', 0x100000, 0, 0, fileno($namespace));
  syscall(442, $tree, $empty, 0x9000, $attributes, 32) == 0
    or die "hostUsers: false needs idmapped mounts, which the file system of $source does not support: $!\n";
  syscall(429, $tree, $empty, -100, $target, 4) == 0 or die "mount $target: $!\n";
}
chown($host_id, $host_id, "$bundle/upper") or die "chown $bundle/upper: $!\n";
chdir $staging;
mkdir 'rootfs';
symlink $bundle, 'bundle';
my ($rootfs, $options) = ('rootfs', 'upperdir=bundle/upper,workdir=bundle/work,lowerdir=' . join(':', 0 .. $layers - 1));
syscall($mount + 0, $name, $rootfs, $overlay, 0, $options) == 0 or die "cannot mount the root file system: $!\n";
chdir $bundle;
exec(@ARGV) or die "cannot run $ARGV[0]: $!\n";

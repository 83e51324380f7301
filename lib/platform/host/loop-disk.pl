# The operations of loop-disk.ts that would damage any other file system:
#
#     IMAGE MOUNT_POINT verify | shut-down | flip-bit FILE | run COMMAND...
#
# A path can come to lead elsewhere at any moment. So the mount point is opened once, the kernel confirms that
# this descriptor is on a loop device backed by IMAGE, and the operation uses nothing but the descriptor.
use strict;
use Fcntl qw(O_DIRECTORY O_NOFOLLOW O_NONBLOCK O_RDONLY O_RDWR O_SYNC);

my ($image, $mount_point, $operation, @operands) = @ARGV;
my $ENOENT = 2;
my ($LOOP_MAJOR, $LOOP_GET_STATUS64, $FS_IOC_SHUTDOWN, $NOLOGFLUSH) = (7, 0x4C05, 0x8004587D, 2);

my $refusal = 78;

sub refuse {
  print STDERR "$mount_point is not the disk $image: $_[0]\n";
  exit $refusal;
}

sysopen(my $root, $mount_point, O_RDONLY | O_DIRECTORY | O_NOFOLLOW) or refuse("it cannot be opened ($!)");
my ($device) = stat($root) or die "stat $mount_point: $!\n";
my ($major, $minor) = (($device >> 8) & 0xfff, ($device & 0xff) | (($device >> 12) & 0xfff00));
$major == $LOOP_MAJOR or refuse('it is not on a loop device');

my ($name) = (readlink("/sys/dev/block/$major:$minor") // '') =~ m{/(loop\d+)$} or refuse('its device has no name');
sysopen(my $loop, "/dev/$name", O_RDONLY) or die "open /dev/$name: $!\n";
-b $loop && (stat _)[6] == $device or refuse("/dev/$name is another device");
my $status = "\0" x 256;
ioctl($loop, $LOOP_GET_STATUS64, $status) or die "LOOP_GET_STATUS64 of /dev/$name: $!\n";
my ($backing_device, $backing_inode) = unpack('Q Q', $status);
# A restore moves or deletes the image of a disk that may still be mounted. Only its name then identifies it.
open(my $backing, '<', "/sys/block/$name/loop/backing_file") or die "open the backing_file of $name: $!\n";
my $image_name = $image =~ s{.*/}{}sr;
$refusal = 79 if <$backing> =~ m{/\Q$image_name\E( \(deleted\))?$};
my ($image_device, $image_inode) = lstat($image);
-f _ or refuse('the image is not a regular file');
$backing_device == $image_device && $backing_inode == $image_inode or refuse("/dev/$name has another image");

chdir($root) or die "chdir $mount_point: $!\n";
if ($operation eq 'shut-down') {
  my $flags = pack('L', $NOLOGFLUSH);
  ioctl($root, $FS_IOC_SHUTDOWN, $flags) or die "FS_IOC_SHUTDOWN of $mount_point: $!\n";
} elsif ($operation eq 'flip-bit') {
  flip_bit(@operands);
} elsif ($operation eq 'run') {
  exec { $operands[0] } @operands or die "exec $operands[0]: $!\n";
} elsif ($operation ne 'verify') {
  die "unknown operation $operation\n";
}

# Prints the offset, or nothing if the file has only zeros or has just been deleted. Logs are often
# preallocated, so the zeros at the end do not count towards the middle.
sub flip_bit {
  my ($path) = @_;
  sysopen(my $file, $path, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_SYNC) or $! == $ENOENT or die "open $path: $!\n";
  return if !defined fileno($file);
  -f $file && (stat _)[0] == $device or refuse("$path is not one of its files");
  my ($position, $length) = (0, 0);
  while (my $count = sysread($file, my $chunk, 1 << 20) // die "read $path: $!\n") {
    $position += $count;
    $length = $position - $-[0] if scalar(reverse $chunk) =~ /[^\0]/;
  }
  return if $length == 0;
  my ($offset, $byte) = (int($length / 2), '');
  sysseek($file, $offset, 0) && sysread($file, $byte, 1) or die "read $path: $!\n";
  sysseek($file, $offset, 0) && syswrite($file, $byte ^ "\1") or die "write $path: $!\n";
  print $offset;
}

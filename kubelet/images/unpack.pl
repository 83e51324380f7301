# The program that unpacks a layer: `perl -e PROGRAM ARCHIVE DIRECTORY trusted|user`. Its first line is
# what sha256sum makes of the decompressed archive, or empty if that is the file itself. The implied and the
# opaque directories follow.
#
# A layer is not unpacked as tar(1) would. Names and symbolic links are resolved as if the directory were the
# root, the last entry of a name wins, and whiteouts take overlayfs's form: a 0/0 character device for a
# deleted file, and an xattr for an opaque directory. GNU tar also needs quadratic time for directories and
# links. Node cannot create devices or set xattrs, and every node has Perl for the shim.
#
# The directory starts empty, so the program knows every path in it. It passes the kernel only paths whose
# parents it has created as directories, and so cannot be led outside.
#
# Source: containerd `pkg/archive/tar.go`; Go's `archive/tar`; OCI image-spec layer.md "Whiteouts"; kernel
# Documentation/filesystems/overlayfs.rst.

use strict;
use Fcntl qw(O_WRONLY O_CREAT O_EXCL);
my ($archive, $root, $privilege) = @ARGV;
my $entry;
sub fail { print STDERR defined $entry ? "$entry: " : '', "$_[0]\n"; exit 1 }
binmode $_ for \*STDOUT, \*STDERR;

# fchownat, mknodat, utimensat and lsetxattr, by the ELF machine of this interpreter.
my %calls = (62 => [260, 259, 280, 189], 183 => [54, 33, 88, 6], 243 => [54, 33, 88, 6]);
open(my $self, '<:raw', $^X) or fail("cannot read $^X: $!");
read($self, my $elf, 20);
my ($nr_chown, $nr_mknod, $nr_utimens, $nr_setxattr) =
  @{$calls{unpack('x18 S', $elf)} or fail('this architecture is not supported')};
my ($at_cwd, $no_follow) = (-100, 0x100);

open(STDIN, '<:raw', $archive) or fail("cannot read $archive: $!");
sysread(STDIN, my $magic, 10);
sysseek(STDIN, 0, 0);
my $filter = $magic =~ /^\x1f\x8b\x08/ ? 'gzip'
  : $magic =~ /^(\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18)/ ? 'zstd'
  : $magic =~ /^BZh\d1AY&SY/ ? 'bzip2'
  : $magic =~ /^\xfd7zXZ\0/ ? 'xz' : undef;
my ($input, $hash) = (\*STDIN);
if ($filter) {
  undef $input;
  open($input, '-|', $filter, '-dc') or fail("it is compressed with $filter: install $filter on the node");
  open($hash, '|-', 'sha256sum') or fail("cannot run sha256sum: $!");
  binmode $_ for $input, $hash;
  # F_SETPIPE_SZ. With the default of 64 KiB, the three processes mostly wait for each other.
  fcntl($_, 1031, 1 << 20) for $input, $hash;
}
chdir $root and chmod 0755, '.' or fail("cannot enter $root: $!");
umask 022;

### Reading the archive

my ($buffer, $offset, $chunk_max) = ('', 0, 1 << 18);

# Drops what has been consumed, and returns the number of new bytes.
sub fill {
  ($buffer, $offset) = (substr($buffer, $offset), 0);
  my $end = length $buffer;
  my $read = sysread($input, $buffer, $chunk_max, $end) // fail("cannot read: $!");
  $end += syswrite($hash, $buffer, $chunk_max, $end) || fail('sha256sum failed') while $hash && $end < length $buffer;
  return $read;
}

# Returns fewer bytes only at the end of the archive.
sub take {
  my ($count) = @_;
  while (length($buffer) - $offset < $count) { fill() or $count = length $buffer }
  $offset += $count;
  return substr($buffer, $offset - $count, $count);
}

sub take_all {
  my $bytes = take($_[0]);
  length($bytes) == $_[0] or fail('the archive ends in the middle of this entry');
  return $bytes;
}

# Without a file, the bytes are skipped.
sub copy {
  my ($count, $file) = @_;
  while ($count > 0) {
    $offset < length $buffer or fill() or fail('the archive ends in the middle of this entry');
    my $size = length($buffer) - $offset;
    $size = $count if $count < $size;
    $size = syswrite($file, $buffer, $size, $offset) || fail("cannot write: $!") if $file;
    $offset += $size;
    $count -= $size;
  }
}

# Octal, or base 256 if the top bit is set.
sub number {
  my ($field) = @_;
  return oct($1 || 0) if $field =~ /^[ \0]*([0-7]*)[ \0]*\z/;
  my ($first, @rest) = unpack('C*', $field);
  $first & 0x80 or fail('it is not a tar archive, or a header is damaged');
  my $value = ($first & 0x3f) - ($first & 0x40);
  $value = $value * 256 + $_ for @rest;
  return $value;
}

sub parse_pax {
  my ($text, $pax) = @_;
  while (length $text) {
    my ($length) = $text =~ /^(\d{1,7}) /;
    my ($key, $value) = substr($text, 0, $length || 0, '') =~ /^\d+ ([^=\0]+)=(.*)\n\z/s
      or fail('a PAX header is damaged');
    if ($key =~ /^GNU\.sparse\.(offset|numbytes)\z/) { $pax->{'GNU.sparse.map'} .= "$value," }
    elsif (length($value) || $key =~ /^SCHILY\.xattr\./) { $pax->{$key} = $value }
  }
}

# Returns the next entry, with the extended headers before it applied, or nothing at the end.
sub next_header {
  my %pax;
  undef $entry;
  while (length(my $block = take(512))) {
    length($block) == 512 or fail('it is not a tar archive, or ends in the middle of a header');
    if ($block !~ /[^\0]/) {
      take(512) !~ /[^\0]/ or fail('an empty block is followed by more entries');
      return;
    }
    my ($name, $mode, $uid, $gid, $size, $mtime, $sum, $type, $link, $format, $major, $minor, $prefix) =
      unpack('Z100 a8 a8 a8 a12 a12 a8 a Z100 a6 x66 a8 a8 Z155', $block);
    substr($block, 148, 8, ' ' x 8);
    $sum = number($sum);
    $sum == unpack('%32C*', $block) or $sum == unpack('%32c*', $block)
      or fail('it is not a tar archive, or a header is damaged');
    $size = number($size);
    if ($type =~ /[xgLK]/) {
      $size >= 0 && $size <= 1 << 20 or fail('an extended header is larger than 1 MiB');
      my $text = take_all($size);
      take(-$size % 512);
      if ($type eq 'x') { parse_pax($text, \%pax) }
      elsif ($type ne 'g') { $pax{$type eq 'L' ? 'path' : 'linkpath'} = unpack('Z*', $text) }
      next;
    }
    $name = "$prefix/$name" if $format eq "ustar\0" && length $prefix;
    $entry = $pax{'GNU.sparse.name'} // $pax{path} // $name;
    $link = $pax{linkpath} // $link;
    "$entry$link" !~ /\0/ or fail('a name contains NUL');
    $type = $entry =~ m{/\z} ? '5' : '0' if $type eq "\0";
    my %header = (type => $type, link => $link, pax => \%pax, block => $block, mode => number($mode) & 07777,
      uid => $pax{uid} // number($uid), gid => $pax{gid} // number($gid),
      size => $type =~ /[1-6]/ ? 0 : $pax{size} // $size, mtime => $pax{mtime} // number($mtime));
    $header{$_} =~ /^(-1|\d{1,10})\z/ && $header{$_} < 2**32 or fail("invalid $_") for 'uid', 'gid';
    $header{size} =~ /^\d{1,18}\z/ or fail('invalid size');
    @header{'major', 'minor'} = (number($major), number($minor)) if $type =~ /[34]/;
    return \%header;
  }
  return;
}

# For a sparse file: its size, and the offset and length of each stored part. A map in the data is consumed.
sub sparse_map {
  my ($header) = @_;
  my ($pax, $block) = @$header{'pax', 'block'};
  my $size = $pax->{'GNU.sparse.realsize'} // $pax->{'GNU.sparse.size'};
  if ($header->{type} eq 'S') {
    my ($fields, $has_more, $real) = unpack('x386 a96 C a12', $block);
    while ($has_more) { (my $more, $has_more) = unpack('a504 C', take_all(512)); $fields .= $more }
    return number($real), map { number($_) } grep { /^[^\0]/ } unpack('(a12)*', $fields);
  }
  return if !defined $size;
  return $size, split(/,/, $pax->{'GNU.sparse.map'}) if !$pax->{'GNU.sparse.major'};
  my ($text, $lines) = ('', 0);
  until ($text =~ /^(\d+)\n/ && $lines > 2 * $1) {
    ($header->{size} -= 512) >= 0 && length($text) < 1 << 20 or fail('invalid sparse map');
    my $more = take_all(512);
    $lines += $more =~ tr/\n//;
    $text .= $more;
  }
  my ($count, @parts) = split(/\n/, $text);
  return $size, @parts[0 .. 2 * $count - 1];
}

### Writing the tree

# Paths are relative, and start with "./". %kind has d for a directory, l for a symbolic link and f otherwise.
my (%kind, %implied, %early, @directories);
$kind{'.'} = 'd';

sub parts_of {
  my @parts;
  for (split m{/}, $_[0]) {
    if ($_ eq '..') { pop @parts } elsif (length($_) && $_ ne '.') { push @parts, $_ }
  }
  return @parts;
}

# Returns the parent of a name, with its symbolic links resolved, and the last part. The root has no last part.
sub locate {
  my @pending = parts_of($_[0]);
  my $base = pop @pending;
  my ($path, $links) = (join('/', '.', @pending), 0);
  return $path, $base if $kind{$path} eq 'd';
  $path = '.';
  while (@pending) {
    my $next = "$path/" . shift @pending;
    length($next) < 4096 or fail('the name is too long');
    if ($kind{$next} ne 'l') { $path = $next; next }
    ++$links <= 255 or fail('too many levels of symbolic links');
    my $target = readlink $next;
    unshift @pending, parts_of($target =~ m{^/} ? $target : "$path/$target");
    $path = '.';
  }
  return $path, $base;
}

sub parent_of { return substr($_[0], 0, rindex($_[0], '/')) }

sub make_parents {
  my ($path) = @_;
  return if $kind{$path} eq 'd';
  fail(substr($path, 2) . ' is not a directory') if $kind{$path};
  make_parents(parent_of($path));
  # chmod clears an inherited setgid bit.
  mkdir $path and chmod 0755, $path or fail("cannot create a parent: $!");
  ($kind{$path}, $implied{$path}, $early{$path}) = ('d', 1, $implied{parent_of($path)});
}

sub remove {
  my ($path) = @_;
  delete $implied{$path};
  return unlink($path) || fail("cannot replace: $!") if delete($kind{$path}) ne 'd';
  opendir(my $directory, $path) or fail("cannot replace: $!");
  my @names = grep { !/^\.\.?\z/ } readdir $directory;
  closedir $directory;
  remove("$path/$_") for @names;
  rmdir $path or fail("cannot replace: $!");
}

sub make_node {
  my ($path, $mode, $major, $minor) = @_;
  my $device = ($minor & 0xff) | ($major & 0xfff) << 8 | ($minor & 0xfff00) << 12;
  syscall($nr_mknod, $at_cwd, $path, $mode, $device) == 0 or fail("cannot create: $!");
}

sub set_attribute {
  my ($path, $name, $value) = map { "$_" } @_;
  return syscall($nr_setxattr, $path, $name, $value, length $value, 0) == 0;
}

# A time that Go cannot represent in nanoseconds becomes the epoch.
sub set_time {
  my ($path, $time) = @_;
  my ($seconds, $fraction) = $time =~ /^(\d+)(?:\.(\d*))?\z/;
  my @time = $seconds > 9223372036 ? (0, 0) : ($seconds + 0, substr($fraction . '0' x 9, 0, 9));
  my $times = pack('q4', @time, @time);
  syscall($nr_utimens, $at_cwd, $path, $times, $no_follow) == 0 or fail("cannot set the time: $!");
}

sub write_file {
  my ($path, $header) = @_;
  sysopen(my $file, $path, O_WRONLY | O_CREAT | O_EXCL, 0600) or fail("cannot create: $!");
  binmode $file;
  my ($size, @parts) = sparse_map($header);
  my $left = $header->{size};
  if (!defined $size) { copy($left, $file) }
  else {
    /^\d{1,18}\z/ or fail('invalid sparse map') for $size, @parts;
    while (my ($start, $length) = splice(@parts, 0, 2)) {
      ($left -= $length) >= 0 && sysseek($file, $start, 0) or fail('invalid sparse map');
      copy($length, $file);
    }
    $left == 0 or fail('invalid sparse map');
    truncate $file, $size or fail("cannot write: $!");
  }
  close $file or fail("cannot write: $!");
}

sub create {
  my ($path, $header) = @_;
  my ($type, $link) = @$header{'type', 'link'};
  remove($path) if $kind{$path} && !($kind{$path} eq 'd' && $type eq '5');
  if ($type eq '5') {
    $kind{$path} or mkdir $path, 0700 or fail("cannot create: $!");
    delete $implied{$path};
    return 'd';
  }
  if ($type eq '2') { symlink $link, $path or fail("cannot create: $!"); return 'l' }
  if ($type eq '1') {
    my $target = join('/', locate($link));
    $kind{$target} =~ /[fl]/ or fail("cannot link to $link, which is not a file of this layer");
    link $target, $path or fail("cannot link to $link: $!");
    return $kind{$target};
  }
  if ($type =~ /[07S]/) { write_file($path, $header) }
  elsif ($type =~ /[346]/) {
    make_node($path, {3 => 0020000, 4 => 0060000, 6 => 0010000}->{$type}, @$header{'major', 'minor'});
  } else { fail(sprintf('unknown type of entry %#x', ord $type)) }
  return 'f';
}

# The order matters: a change of owner clears the setuid bit and the capabilities.
sub set_metadata {
  my ($path, $header) = @_;
  my ($uid, $gid, $pax) = @$header{'uid', 'gid', 'pax'};
  syscall($nr_chown, $at_cwd, $path, $uid + 0, $gid + 0, $no_follow) == 0
    or fail("cannot change the owner to $uid:$gid: $!");
  for (sort keys %$pax) {
    # An image may neither instruct overlayfs nor bring the security labels of another machine.
    my ($name) = /^SCHILY\.xattr\.(user\..*|security\.capability|system\.posix_acl_.*)\z/s or next;
    next if $name =~ /^$privilege\.overlay\./ || !length $pax->{$_};
    # ENOTSUP, or EPERM: only files and directories can have user attributes.
    set_attribute($path, $name, $pax->{$_}) or $! == 95 or $! == 1 && $name =~ /^user/
      or fail("cannot set $name: $!");
  }
  $kind{$path} eq 'l' or chmod $header->{mode}, $path or fail("cannot change the mode: $!");
  if ($kind{$path} eq 'd') { push @directories, [$entry, $header->{mtime}] }
  else { set_time($path, $header->{mtime}) }
}

### The main loop

my (%whiteouts, %opaque);
while (my $header = next_header()) {
  my ($parent, $base) = locate($entry);
  my ($path, $type) = ("$parent/$base", $header->{type});
  make_parents($parent);
  if ($base =~ /^\.wh\.(.*)/s) {
    my $hidden = $1;
    $hidden !~ /^\.{0,2}\z/ or fail('invalid whiteout');
    # aufs kept files of its own below such names as .wh..wh.plnk, and links to them.
    if ($hidden eq '.wh..opq') { $opaque{$parent} = 1 }
    elsif ($hidden !~ /^\.wh\./) { $whiteouts{"$parent/$hidden"} = 1 }
    copy($header->{size});
  } elsif (!defined $base || $type =~ /[34]/ && $privilege eq 'user') {
    # A user namespace cannot create devices. The runtime mounts its own /dev anyway.
    copy($header->{size});
  } else {
    $kind{$path} = create($path, $header);
    set_metadata($path, $header);
  }
  take(-$header->{size} % 512);
}
undef $entry;
if ($filter) {
  $offset = length $buffer while fill();
  close $input or fail("$filter failed");
  close $hash or fail('sha256sum failed');
} else { print "\n" }

for (grep { m{/\.wh\.[^/]*\z} } keys %kind) { remove($_) if $kind{$_} }
# A whiteout hides only what lower layers have. This layer's own entry of that name stays.
for my $path (sort keys %whiteouts) {
  $entry = substr($path, 2);
  if ($kind{$path}) { $opaque{$path} = 1 }
  elsif ($kind{parent_of($path)} eq 'd') { make_node($path, 0020000, 0, 0) }
}
for my $path (grep { $kind{$_} eq 'd' } keys %opaque) {
  $entry = substr($path, 2);
  set_attribute($path, "$privilege.overlay.opaque", 'y') or fail("cannot mark it as opaque: $!");
  $implied{"$path/.wh..wh..opq"} = 1;
}
$implied{"$_/.wh..wh.early"} = 1 for grep { $early{$_} && $implied{$_} && !$implied{parent_of($_)} } keys %early;
# As in containerd, the time goes to whatever the name of a directory now leads to, which must exist.
for (grep { $_->[0] !~ m{(^|/)\.wh\.} } @directories) {
  $entry = $_->[0];
  my ($path) = locate("$entry/-");
  $kind{$path} or fail('a later entry has removed this directory');
  set_time($path, $_->[1]);
}
print substr($_, 2), "\n" for grep { !/\n/ } sort keys %implied;

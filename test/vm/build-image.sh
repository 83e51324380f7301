#!/bin/bash
# Builds the guest of `npm run test:vm`: Debian 12 with systemd, systemd-resolved, Docker, ufw and firewalld, and
# an ordinary account that may use sudo. Writes kernel, initrd and system.img into the directory $1. Needs root.
set -euo pipefail

out=$1
root=$out/root
packages=(
  linux-image-amd64 systemd-sysv systemd-resolved udev dbus dbus-user-session libpam-systemd kmod sudo procps
  curl ca-certificates apparmor libatomic1 docker.io docker-registry ufw firewalld
  runc crun iproute2 nftables iptables ipvsadm ipset conntrack containernetworking-plugins busybox-static zstd
  uidmap slirp4netns
)
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)

rm -rf --one-file-system "$root" "$out/system.img"
# An initramfs with four modules is much faster to build and to unpack than the default one.
unshare --mount mmdebstrap --variant=minbase --include="${packages[*]}" --dpkgopt=force-unsafe-io \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"
    echo MODULES=list > "$1/etc/initramfs-tools/conf.d/guest"
    printf "%s\n" virtio_pci virtio_blk ext4 crc32c_generic > "$1/usr/share/initramfs-tools/modules.d/guest"' \
  bookworm "$root" ${mirror:+"deb $mirror bookworm main"}

chroot "$root" useradd --create-home --uid 1000 --shell /bin/bash --groups sudo,docker user
echo 'user ALL=(ALL) NOPASSWD: ALL' > "$root/etc/sudoers.d/user"
echo guest > "$root/etc/hostname"
echo '127.0.0.1 localhost guest' > "$root/etc/hosts"
ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"

# /opt/user is a disk with Node and the installed package. /mnt is a directory shared with the host.
mkdir -p "$root/opt/user"
cat > "$root/etc/fstab" << 'END'
/dev/vda / ext4 defaults 0 0
/dev/vdb /opt/user ext4 defaults 0 0
shared /mnt 9p trans=virtio,version=9p2000.L,msize=512000 0 0
END

mkdir -p "$root/etc/systemd/system/serial-getty@ttyS0.service.d"
cat > "$root/etc/systemd/system/serial-getty@ttyS0.service.d/login.conf" << 'END'
[Service]
ExecStart=
ExecStart=-/sbin/agetty --autologin user --noclear %I 115200 dumb
END
# As with nvm, Node is on the user's PATH but not on sudo's.
echo 'PATH=/opt/user/node/bin:$PATH; PS1=; stty -echo cols 200; . /mnt/login.sh' >> "$root/home/user/.profile"
echo 'update-notifier=false' > "$root/home/user/.npmrc"

# Software emulation is slow.
printf '%s\n' DefaultTimeoutStartSec=600 DefaultDeviceTimeoutSec=600 >> "$root/etc/systemd/system.conf"
sed -i 's/^LOGIN_TIMEOUT.*/LOGIN_TIMEOUT 600/' "$root/etc/login.defs"
chroot "$root" systemctl mask apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer docker-registry
# The checks start these when they need them.
chroot "$root" systemctl disable docker.service docker.socket containerd firewalld

cp "$root"/boot/vmlinuz-* "$out/kernel"
cp "$root"/boot/initrd.img-* "$out/initrd"
mkfs.ext4 -q -d "$root" "$out/system.img" 12G
rm -rf --one-file-system "$root"

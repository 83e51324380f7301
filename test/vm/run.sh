#!/bin/bash
# `npm run test:vm`: installs the packed tarball in a qemu guest and runs checks.sh there. See README.md.
#
#     run.sh [PART...]    runs the named parts of checks.sh; by default all of them
#     run.sh --shell      opens the guest's console instead
#
# Exits with 0 if every check passed, 1 if one failed, and 2 if the test could not run.
set -euo pipefail

here=$(dirname "$(realpath "$0")")
project=$(realpath "$here/../..")
cache=/var/cache/skedia-vm
run=$cache/run

die() { echo "test:vm: $*" >&2; exit 2; }

[ "$(id -u)" = 0 ] && [ "$(uname -m)" = x86_64 ] || die 'needs root on x86-64 Debian'
command -v kubectl > /dev/null || die 'kubectl is not on the PATH'
for program in mmdebstrap qemu-system-x86_64 mkfs.ext4; do
  command -v $program > /dev/null || die "$program is missing: apt-get install mmdebstrap qemu-system-x86 e2fsprogs"
done
mkdir -p "$cache"
exec 4> "$cache/lock"
flock --nonblock 4 || die 'another VM test is running'

if ! cmp -s "$here/build-image.sh" "$cache/recipe"; then
  echo "building the guest image in $cache"
  rm -f "$cache/recipe"
  bash "$here/build-image.sh" "$cache" || die 'the image build failed'
  cp "$here/build-image.sh" "$cache/recipe"
fi

# The guest has no network, so the tarball is installed here, onto its second disk.
echo 'installing the tarball'
rm -rf --one-file-system "$run"
mkdir -p "$run"/{shared,disk/app,disk/node/bin,disk/node/lib/node_modules}
trap 'rm -rf --one-file-system "$run"/{disk,*.img}' EXIT
(cd "$project" && npm pack --silent --ignore-scripts --pack-destination "$run")
(cd "$run/disk/app" && echo '{}' > package.json && npm install --no-audit --no-fund --loglevel=error "$run"/skedia-*.tgz)
cp -L "$(node -p process.execPath)" "$(command -v kubectl)" "$run/disk/node/bin"
cp -rL "$(dirname "$(realpath "$(command -v npx)")")/.." "$run/disk/node/lib/node_modules/npm"
ln -s ../lib/node_modules/npm/bin/npx-cli.js "$run/disk/node/bin/npx"
chown -hR 1000:1000 "$run/disk"
mkfs.ext4 -q -d "$run/disk" "$run/user.img" 2G > /dev/null

cp "$here/checks.sh" "$run/shared"
if [ "${1:-}" = --shell ]; then
  echo 'stty echo; PS1="guest$ "' > "$run/shared/login.sh"
else
  echo "bash /mnt/checks.sh $* < /dev/null; sudo poweroff -ff" > "$run/shared/login.sh"
  exec < /dev/null
fi

# Without vmx or svm, /dev/kvm can open and still never start the kernel, so qemu's own fallback is not enough.
# Under emulation, -icount derives the guest's clock from executed instructions, so that timeouts do not expire
# merely because the emulator is slow.
cpu=(-accel tcg -cpu Nehalem -icount shift=0)
if [ -w /dev/kvm ] && grep -Eqw 'vmx|svm' /proc/cpuinfo; then cpu=(-accel kvm -cpu host -smp 2); fi

echo "booting; the console is also written to $run/console.log"
timeout --foreground 6h qemu-system-x86_64 "${cpu[@]}" -m 6G -uuid "$(cat /proc/sys/kernel/random/uuid)" \
  -nic none -no-reboot \
  -display none -monitor none -serial stdio -device virtio-rng-pci -kernel "$cache/kernel" -initrd "$cache/initrd" \
  -append 'root=/dev/vda rw console=ttyS0 quiet loglevel=1 panic=-1 mitigations=off no_timer_check tsc=reliable norandmaps' \
  -drive "file=$cache/system.img,format=raw,if=virtio,snapshot=on" -drive "file=$run/user.img,format=raw,if=virtio" \
  -virtfs "local,path=$run/shared,mount_tag=shared,security_model=none,readonly=on" | tee "$run/console.log"

[ "${1:-}" = --shell ] || grep -aEq '^[1-9][0-9]* passed, 0 failed' "$run/console.log"

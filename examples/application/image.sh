#!/bin/sh
# Packs programs from Debian's redis-tools, etcd-server and busybox-static into databases.tar, in the format of
# `docker save`. It needs neither root nor a registry.
set -eu
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p "$work/root/bin"

add() {
  program=$(command -v "$1") || { echo "$1 is not installed" >&2; exit 1; }
  cp "$program" "$work/root/bin/$2"
  for library in $(ldd "$program" 2>/dev/null | grep -o '/[^ ]*'); do cp --parents "$library" "$work/root"; done
}
add redis-check-rdb redis-server # one program, which acts according to its name
add etcd etcd
add busybox sh

tar -C "$work/root" --owner=0 --group=0 -cf "$work/layer.tar" .
digest=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
cat >"$work/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": {"Env": ["PATH=/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["example.test/databases:1"], "Layers": ["layer.tar"]}]' >"$work/manifest.json"
tar -C "$work" -cf databases.tar manifest.json config.json layer.tar

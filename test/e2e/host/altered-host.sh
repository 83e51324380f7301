# Functions for a script that alters this machine, inside the namespaces of altered-host.ts.

ip link set lo up
mount -t tmpfs -o mode=755 none /run
mount -t tmpfs none /var/log
chmod 755 "$DIR"
mkdir "$DIR/bin" "$HOME"
PATH=$DIR/bin:$PATH
cluster=$XDG_STATE_HOME/skedia/skedia
# The script's own tools must outlive the alterations.
cp "$(type -P busybox)" "$(type -P false)" /run
own() { /run/busybox "$@"; }

skedia() { $launcher "$NODE" "$ENTRY" "$@"; }
kubectl() { command kubectl --kubeconfig "$cluster/kubeconfig" --cache-dir /run/kube "$@"; }
# Keeps the output for `follow`.
up() {
  local code=0
  output=$(skedia up --detach --minimal "$@" 2>&1) || code=$?
  echo "$output"
  echo "up: $code"
  return $code
}

drop() { launcher="setpriv --bounding-set $1 --inh-caps -all"; }
readOnly() { mount --rbind "$1" "$1"; mount -o remount,bind,ro "$1"; }

# crun refuses a mixture of cgroup v1 and v2, and would write into a bare mount point.
withoutHybridCgroups() {
  local path
  [[ -d /sys/fs/cgroup/unified ]] || return 0
  mount --mkdir -t tmpfs none /run/cgroup
  for path in /sys/fs/cgroup/*; do
    [[ $path == */unified ]] || mount --mkdir --bind "$path" "/run/cgroup/${path##*/}"
  done
  umount -l /sys/fs/cgroup
  mount --move /run/cgroup /sys/fs/cgroup
}

becomeUser() {
  mkdir /run/project /run/etc
  mount --rbind . /run/project
  cd /run/project
  touch /run/node
  mount --bind "$NODE" /run/node
  NODE=/run/node
  echo 65534:500000:65536 | tee /run/etc/subuid >/run/etc/subgid
  mount -t overlay -o lowerdir=/run/etc:/etc overlay /etc
  mount -t tmpfs -o mode=755 none /dev/net
  mknod -m 666 /dev/net/tun c 10 200
  chown 65534 "$HOME"
  launcher='setpriv --reuid 65534 --regid 65534 --clear-groups'
}

# alter missing|broken PROGRAM...: an overlay hides each one, or replaces it with a program that fails silently.
alter() {
  local name path paths directory
  local -A directories
  for name in "${@:2}"; do
    [[ $name == cni ]] && paths=/usr/lib/cni/bridge || paths=$(type -aP "$name")
    for path in $paths; do
      directory=$(realpath "${path%/*}")
      directories[$directory]=1
      mkdir -p "/run/mask$directory"
      path=/run/mask$directory/${path##*/}
      [[ -e $path ]] || if [[ $1 == missing ]]; then mknod "$path" c 0 0; else cp /run/false "$path"; fi
    done
  done
  altered=("${@:2}") masked=("${!directories[@]}")
  for directory in "${masked[@]}"; do
    own mount -t overlay -o "lowerdir=/run/mask$directory:$directory" overlay "$directory"
  done
  hash -r
}

# Stands in for the package manager. It fails unless dpkg knows each altered program from one of these packages.
apt-get() {
  local name contents
  own umount -l "${masked[@]}"
  contents=$(dpkg -L $(printf '%s\n' "${@:2}" | grep -v ^-))
  for name in "${altered[@]}"; do grep -qE "/(s?bin/$name(-nft)?|$name/bridge)$" <<<"$contents"; done
}
# Stands in for a new container with every privilege.
docker() { [[ $2 == --privileged ]] && launcher=; }
sysctl() { own sysctl -w "$@"; }
sudo() { "$@"; }

# Runs the first fix that `up` printed, with a real directory in place of the example.
follow() {
  local fix
  fix=$(own sed -nE 's/^ +(fix|For real pods) +//p' <<<"$output" | own sed -E 's/   .*//; s/^.*skedia(.js)? up/up/; q')
  echo "following: ${fix:?}"
  eval "${fix/\/path\/with\/space/$DIR/elsewhere}"
}

samplePod() {
  kubectl run web --image=skedia.local/web:1 --image-pull-policy=Never --port 8080 --expose
  # The request goes through exec, the cluster's DNS and a Service.
  for ((deadline = SECONDS + 30; SECONDS < deadline; )); do
    kubectl wait pod/web --for=condition=Ready --timeout=60s &&
      kubectl exec web -- busybox timeout 5 wget -qO- http://web.default.svc.cluster.local:8080 &&
      echo 'the pod answers' && return
  done
  kubectl events
  own tail -n 5 "$cluster"/logs/[np]1.log
  return 1
}

# Short commands keep their output and exit code, and a command learns the size of the terminal.
terminals() {
  local idle exec='stty rows 30 cols 100; kubectl exec -it web -- sh -c'
  export KUBECONFIG=$cluster/kubeconfig
  mkfifo /run/idle
  exec {idle}<>/run/idle
  for _ in 1 2 3 4 5; do script -qec "$exec 'echo version \$VERSION; exit 3'" /dev/null <&$idle || echo "exit $?"; done
  script -qec "$exec 'until stty size | grep 100; do sleep .1; done'" /dev/null <&$idle
}

# Lists what remains of the cluster, by means other than Skedia's.
leftovers() {
  echo "left: [$(
    set +e
    exec 2>/dev/null
    ip -o link | grep ' sk'
    ip netns
    nft list ruleset | grep -E 'skedia|sk[0-9a-f]{6}'
    grep -F "$cluster" /proc/self/mountinfo
    own ls -d "$cluster" "$HOME"/.trial* /run/runc/* /var/log/*/* /sys/fs/cgroup/{,*/}skedia/"${id:-none}"
    own ps -o stat,args | grep -E '^[^Z].*(s[k]edia|h[t]tpd|s[l]irp)'
  )]"
}

purge() {
  [[ -e $cluster/cluster.json && $(<"$cluster/cluster.json") =~ \"id\":\ ?\"([0-9a-f]{6})\" ]] && id=${BASH_REMATCH[1]}
  skedia down --purge --dir "$cluster" || echo "purge: $?"
  leftovers
}
# The namespaces take everything with them, except cgroups.
trap 'launcher=; [[ ! -e $cluster/cluster.json ]] || skedia down --purge --dir "$cluster"' EXIT

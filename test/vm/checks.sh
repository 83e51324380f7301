#!/bin/bash
# Runs in the guest as an ordinary user. Each argument names a part; parts build on the ones before them.
cd /opt/user/app || exit
export KUBECONFIG=~/.local/state/skedia/skedia/kubeconfig
parts=(prepare rootless_up rootless_pods faults rootless_down sudo_up sudo_pods faults firewalls ipvs sudo_down service)
node=$(command -v node)
image=images.test:5000/app:1
web=skedia.local/web:1
limits='resources: {limits: {memory: 32Mi, cpu: 900m}, requests: {cpu: 10m}}'
flags=(--detach --timeout 300 --machines 3 --runtime-handler crun=/usr/bin/crun --registry-ca-file ~/ca.pem)
passed=0 failed=0

# check NAME SCRIPT: prints the script's output only if it fails.
check() {
  local started=$SECONDS
  if (eval "$2") > /tmp/check.log 2>&1; then
    passed=$((passed + 1))
    echo "ok - $part: $1 ($((SECONDS - started)) s)"
  else
    failed=$((failed + 1))
    echo "not ok - $part: $1 ($((SECONDS - started)) s)"
    tail -30 /tmp/check.log | sed 's/^/    /'
  fi
}

# eventually SCRIPT
eventually() {
  local deadline=$((SECONDS + 45)) output
  until output=$(eval "$*" 2>&1); do
    [ $SECONDS -lt $deadline ] || { echo "$output"; return 1; }
    sleep 3
  done
}

matches() { local text; text=$(cat); echo "$text"; grep -Eq -- "$1" <<< "$text"; }
skedia() { node_modules/.bin/skedia "$@"; }
sudo_skedia() { sudo "$node" node_modules/.bin/skedia "$@"; }
create() { kubectl create --validate=false -f -; }
ready() { kubectl wait --for=condition=Ready --timeout=90s pod "$@" || { kubectl events; false; }; }
in_client() { kubectl exec client -- timeout 30 sh -ec "$1"; }
# A Service on another node, by name, and a server outside the machine.
traffic() { in_client 'wget -qO- server; wget -qO- 192.0.2.2'; }
object() { printf -- '---\n{apiVersion: %s, kind: %s, metadata: {name: %s, labels: {app: %s}}, %s}\n' "$1" "$2" "$3" "$3" "$4"; }
# pod NAME NODE CONTAINER_FIELDS [SPEC_FIELDS]
pod() {
  object v1 Pod "$1" "spec: {nodeSelector: {kubernetes.io/hostname: $2}, ${4:+$4,} terminationGracePeriodSeconds: 1,
    containers: [{name: c, $3}]}"
}

# The outside world, simulated in the guest: a web server one hop away, a DNS server behind systemd-resolved,
# and a TLS registry.
create_outside() {
  sudo ip netns add outside
  sudo ip link add lan type veth peer name eth0 netns outside
  sudo ip addr add 192.0.2.1/24 dev lan
  sudo ip link set lan up
  sudo ip -n outside addr add 192.0.2.2/24 dev eth0
  sudo ip -n outside link set eth0 up
  mkdir -p ~/outside && echo outside > ~/outside/index.html
  sudo systemd-run -q ip netns exec outside busybox httpd -f -h ~/outside
  sudo systemd-run -q "$node" -e 'const socket = dgram.createSocket("udp4").bind(53, "192.0.2.1")
    socket.on("message", (query, from) => {
      const end = query.indexOf(0, 12) + 5, isA = query[end - 3] === 1
      const header = [query[0], query[1], 129, 128, 0, 1, 0, +isA, 0, 0, 0, 0]
      const answer = isA ? [192, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, 1] : []
      socket.send(Buffer.from([...header, ...query.subarray(12, end), ...answer]), from.port, from.address)
    })'
  # As with a VPN, only the stub knows this server: /run/systemd/resolve/resolv.conf does not list it.
  sudo resolvectl dns lan 192.0.2.1
  sudo resolvectl domain lan '~test'
  echo "{version: 0.1, storage: {filesystem: {rootdirectory: /var/tmp/registry}},
    http: {addr: ':5000', tls: {certificate: $HOME/ca.pem, key: $HOME/key.pem}}}" > ~/registry.yml
  sudo systemd-run -q docker-registry serve ~/registry.yml
}

push_image() {
  mkdir -p ~/image/bin && cp /bin/busybox ~/image/bin
  for applet in sh sleep timeout; do ln -sf busybox ~/image/bin/$applet; done
  tar -C ~/image -c . | docker import --change 'CMD ["/bin/sleep", "99999"]' - localhost:5000/app:1
  eventually docker push localhost:5000/app:1
}

prepare() {
  echo "# Linux $(uname -r), Node $(node -v), $(systemd-detect-virt)," $(dpkg-query -W systemd docker.io runc crun slirp4netns)
  check 'cgroup v2 and systemd-resolved' 'stat -fc %T /sys/fs/cgroup | matches cgroup2 && matches 127.0.0.53 < /etc/resolv.conf'
  check 'Docker starts first and drops forwarded packets' 'sudo systemctl start docker && sudo iptables -S | matches "-P FORWARD DROP"'
  check 'a registry serves an image' 'create_outside && push_image && curl -fsS --cacert ~/ca.pem https://images.test:5000/v2/app/tags/list'
  check 'doctor finds every prerequisite' 'npx skedia doctor --quick > /tmp/doctor && ! matches "^ !" < /tmp/doctor'
}

manifests() {
  object node.k8s.io/v1 RuntimeClass crun 'handler: crun'
  object v1 PersistentVolumeClaim data 'spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}'
  object v1 Service server 'spec: {type: NodePort, selector: {app: server}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}'
  object v1 Service guarded 'spec: {selector: {app: guarded}, ports: [{port: 80, targetPort: 8080}]}'
  client_pod
  pod server n2 "image: '$web'"
  pod guarded n1 "image: '$web', $limits" 'runtimeClassName: crun'
  pod oom n2 "image: '$web', $limits, command: [sh, -c, 'dd if=/dev/zero of=/dev/null bs=100M count=1; sleep 9999']" 'restartPolicy: Never'
}

client_pod() {
  pod client n1 "image: '$image', $limits, volumeMounts: [{name: data, mountPath: /data}]" \
    'securityContext: {runAsUser: 1234}, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]'
}

policy_is_enforced() {
  eventually 'in_client "wget -qO- guarded"' &&
    object networking.k8s.io/v1 NetworkPolicy deny 'spec: {podSelector: {matchLabels: {app: guarded}}}' | create &&
    eventually 'in_client "wget -qO- server; timeout 5 wget -qO- guarded || echo blocked" | matches blocked' &&
    kubectl delete networkpolicy deny && eventually 'in_client "wget -qO- guarded"'
}

# The same checks for both kinds of cluster, all without sudo.
check_pods() {
  check 'a Deployment rolls out' "kubectl create deployment web --image=$web --replicas=3 && kubectl rollout status deploy/web --timeout=90s"
  check 'an image is pulled by name' 'manifests | create && ready client server'
  check 'DNS, a Service across nodes and outbound traffic' 'eventually traffic'
  check 'a NodePort on the loopback' 'eventually curl -fsS --max-time 10 127.0.0.1:30080'
  check 'logs' 'kubectl logs server | matches listening'
  check 'limits' 'in_client "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max" | xargs | matches "^33554432 90000 100000$"'
  check 'an OOM kill ends the whole container' 'eventually "kubectl get pod oom | matches OOMKilled"'
  check 'crun' 'ready guarded && kubectl exec guarded -- cat /sys/fs/cgroup/memory.max | matches 33554432'
  check 'NetworkPolicy within a node' policy_is_enforced
  check 'a claim outlives its pod' 'in_client "mkdir /data/d; echo kept > /data/d/f" && kubectl delete pod client &&
    client_pod | create && ready client && in_client "cat /data/d/f" | matches kept'
  check 'kubectl top' 'eventually kubectl top pod server'
  check 'status reports no limitation' 'skedia status > /tmp/status && ! matches "not enforced" < /tmp/status'
  check 'failover' 'skedia kill leader && skedia start leader'
  check 'linearizability' 'skedia check --time 5s'
}

# delay TARGET MS: only schedules have this fault, so it is sent to the control port, as the library sends it.
delay() {
  local control=~/.local/state/skedia/skedia/run/supervisor.json
  curl -sS --fail-with-body -H "authorization: Bearer $(grep -Po '"token": *"\K[^"]+' $control)" \
    --json "[{\"kind\": \"delay\", \"target\": \"$1\", \"delayMs\": $2}]" "127.0.0.1:$(grep -Po '"port": *\K\d+' $control)/begin"
}

# round_trips NEAR_MS FAR_MS: the best of four pings to each pod takes that long, or up to 100 ms more.
round_trips() {
  local times
  times=($(kubectl exec pinger -- sh -c "for to in $(< /tmp/addresses); do ping -c 4 -W 9 \$to; done" | grep -Po 'max = \K\d+'))
  echo "# round trips of ${times[*]} ms" | tee /dev/tty
  ((${#times[@]} == 2 && times[0] / 100 == $1 / 100 && times[1] / 100 == $2 / 100))
}

create_fault_pods() {
  { pod pinger n2 "image: '$web'"; pod near n2 "image: '$web'"; pod far n1 "image: '$web'"; } | create &&
    ready pinger near far && kubectl get pod near far -o 'jsonpath={.items[*].status.podIP}' > /tmp/addresses
}

faults() {
  check 'pods reach each other' 'create_fault_pods && round_trips 0 0'
  check 'a pod is delayed' 'delay pod/default/near 200 && round_trips 400 0'
  check 'the delays of a node and its pod add up' 'delay node/n1 100 && delay pod/default/far 200 && round_trips 400 600'
  check 'they end, and a machine is delayed' 'skedia heal all --timeout 180 && delay n1 100 && round_trips 0 200'
  check 'a delayed machine loses power' 'skedia kill n1 --power-off | matches " 0 lost" &&
    kubectl exec pinger -- ping -c 2 -W 2 $(cut -d" " -f2 /tmp/addresses) | matches "100% packet loss"'
  check 'it returns without the delay' 'skedia heal all --timeout 180 && kubectl delete pod pinger near far &&
    create_fault_pods && round_trips 0 0'
  check 'a pod is cut off within its node' 'skedia cut pod/near &&
    kubectl exec pinger -- ping -c 2 -W 2 $(cut -d" " -f1 /tmp/addresses) | matches "100% packet loss" &&
    kubectl delete pod pinger near far'
}

nothing_left() {
  ! { ip -br link; ip netns; sudo nft list ruleset; cat /proc/mounts; find /sys/fs/cgroup -type d; ps -eo args; ls ~/.local/state/skedia; } |
    grep -E '[s]kedia|sk-?[0-9a-f]{6}|[s]lirp4netns|[s]leep (9999|infinity)|[h]ttpd -f -vv'
}

rootless_up() {
  check 'up' 'skedia up "${flags[@]}" > /tmp/up; code=$?; matches "rootless runc" < /tmp/up && [ $code = 0 ]'
}
rootless_pods() {
  check_pods
  check 'image import from Docker' 'skedia image import localhost:5000/app:1'
}
rootless_down() { check 'purge leaves nothing' 'skedia down --purge && eventually nothing_left'; }

sudo_up() {
  # Docker 27.3 and later no longer load the module.
  check 'up loads br_netfilter' 'sudo modprobe -r br_netfilter && sudo_skedia up "${flags[@]}" && [ -d /sys/module/br_netfilter ]'
  # Older versions send bridged traffic through their FORWARD chain.
  sudo sysctl -q net.bridge.bridge-nf-call-iptables=1
}
sudo_pods() { check_pods; }

firewalls() {
  local to_host='in_client "nc -w 10 kubernetes 443 -e true"'
  check 'Docker restarts after Skedia' 'sudo systemctl restart docker && traffic'
  check 'ufw' "sudo ufw --force enable && eventually traffic && $to_host && sudo ufw disable"
  check 'firewalld' "sudo systemctl start firewalld && eventually 'sudo firewall-cmd --zone=trusted --list-interfaces | matches ^sk' &&
    eventually traffic && $to_host"
}

# Replaces the proxy of n1 with one in IPVS mode.
start_ipvs_proxy() {
  local pid args
  pid=$(pgrep -f 'skedia.js proxy .*override=n1') && mapfile -d '' args < "/proc/$pid/cmdline" && skedia kill p1 &&
    sudo systemd-run -q --unit ipvs-proxy nsenter --net="$n1" "${args[@]/#--proxy-mode=*/--proxy-mode=ipvs}"
}

ipvs() {
  local n1
  n1=$(echo /run/netns/sk-*-n1)
  check 'the proxy programs virtual servers' 'start_ipvs_proxy && eventually "sudo nsenter --net=$n1 ipvsadm -Ln | matches :30080"'
  check 'ClusterIPs and a NodePort work' 'eventually traffic && in_client "wget -qO- guarded" && curl -fsS --max-time 20 10.64.0.11:30080'
  check 'IPVS carried those connections' 'sudo nsenter --net=$n1 ipvsadm -Lnc > /tmp/flows && matches ":80 " < /tmp/flows && matches ":30080 " < /tmp/flows'
  sudo systemctl stop ipvs-proxy
}

sudo_down() { check 'purge leaves nothing' 'sudo_skedia down --purge && nothing_left'; }

main_pid() { systemctl show --property MainPID --value skedia; }
container_id() { kubectl get pod server -o 'jsonpath={.status.containerStatuses[0].containerID}'; }

# keeps_pod SCRIPT: the script replaces the supervisor, and the container keeps running.
keeps_pod() {
  local pid id
  pid=$(main_pid) && id=$(container_id) && eval "$1" &&
    eventually '[ "$(main_pid)" != 0 ] && [ "$(main_pid)" != "$pid" ] && kubectl exec server -- true' &&
    [ "$(container_id)" = "$id" ]
}

service() {
  check 'install writes a unit' 'sudo_skedia up --detach --timeout 180 --members 1 --apiservers 1 && sudo_skedia service install && sudo_skedia down'
  check 'systemd starts the cluster' 'sudo systemctl enable --now skedia && eventually "skedia status | matches ✓" &&
    pod server n1 "image: $web" | create && ready server'
  check 'systemd restarts a killed supervisor' 'keeps_pod "sudo kill -KILL $(main_pid)"'
  check 'reload upgrades the cluster' 'eventually "skedia status | matches ✓" && keeps_pod "sudo systemctl reload skedia"'
  check 'stop and purge leave nothing' 'sudo systemctl disable --now skedia && sudo_skedia down --purge && eventually nothing_left'
}

[ -f ~/ca.pem ] ||
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=images -keyout ~/key.pem \
    -out ~/ca.pem -addext subjectAltName=DNS:images.test 2> /dev/null
[ $# = 0 ] || parts=("$@")
for part in "${parts[@]}"; do "$part"; done
echo "$passed passed, $failed failed"

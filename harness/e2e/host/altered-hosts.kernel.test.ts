/** Starts from this machine, and removes or replaces a part of it in namespaces that end with each test. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodeFiles } from '../../../platform/node/files.ts'
import { programs } from '../../../platform/programs.ts'
import { skipFile } from '../../../platform/testing/skip.ts'
import { testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const limits = { timeout: testTimeoutMs }
const prelude = `
  ip link set lo up; mount -t tmpfs none /run; mount -t tmpfs none /var/log
  mkdir "$DIR/bin"; PATH=$DIR/bin:$PATH
  skedia() { $launcher "$NODE" bin/skedia.js "$@"; }
  up() { skedia up --detach --minimal "$@"; }
  drop() { launcher="setpriv --bounding-set $1 --inh-caps -all"; }
  # A whiteout in an overlay hides the program.
  hide() {
    while hash -r; path=$(type -P "$1"); do
      mask=$(mktemp -d /run/mask.XXXX); mknod "$mask/$1" c 0 0
      mount -t overlay overlay -o "lowerdir=$mask:\${path%/*}" "\${path%/*}"
    done
  }
  breakProgram() { printf '#!/bin/sh\\necho broken >&2; exit 1' >"$DIR/bin/$1"; chmod +x "$DIR/bin/$1"; }
  leftovers() { echo "left: [$(ip -o link | grep -v ' lo:' | grep ' sk'; ip netns; nft list tables | grep skedia; ls "$DIR/skedia")]"; }
`

/** Returns the script's output, and the names that it left in the state directory. */
function onAlteredHost(script: string): { readonly output: string; readonly names: readonly string[] } {
  const dir = mkdtempSync(`${tmpdir()}/skedia-host-`)
  const env = {
    PATH: `${process.env['PATH']}:/usr/sbin:/sbin`,
    DIR: dir,
    HOME: `${dir}/bin`,
    NODE: process.execPath,
    XDG_STATE_HOME: dir,
    KUBECONFIG: `${dir}/skedia/skedia/kubeconfig`,
  }
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
  const { stdout, stderr } = spawnSync(
    'unshare',
    [...namespaces, 'bash', '--norc', '-ec', prelude + script],
    {
      env,
      encoding: 'utf8',
      killSignal: 'SIGKILL',
      ...limits,
    },
  )
  const names = readdirSync(dir).filter((name) => name !== 'bin')
  createNodeFiles().removeTree(dir)
  return { output: stdout + stderr, names }
}

const diagnoses: readonly (readonly [alteration: string, expected: RegExp])[] = [
  ['true', /✓ real containers/],
  ['hide runc', /runc missing\n.*fix: .* runc/],
  ['hide sha256sum', /sha256sum missing\n.*fix: .* coreutils/],
  ['breakProgram runc', /runc does not run/],
  ['breakProgram perl', /perl does not run/],
  ['drop -sys_admin', /cannot create namespaces .*--privileged/],
  ...['chown', 'fowner', 'setuid', 'setgid', 'sys_chroot'].map(
    (name) => [`drop -${name}`, /other users .*--privileged/] as const,
  ),
  ['drop -dac_override', /simulated: .*--privileged/],
  ['mount --bind -o ro /proc/sys /proc/sys', /cannot enable IP forwarding .*--privileged/],
  ['mount -t tmpfs -o ro none /sys/fs/cgroup', /cannot create a cgroup/],
  ['mount -o remount,ro /run', /cannot write to \/run/],
]

for (const [alteration, expected] of diagnoses)
  void t.test(`doctor tells whether containers can run after: ${alteration}`, limits, async (t) => {
    const { output, names } = onAlteredHost(`${alteration}; skedia doctor --quick`)
    t.match(output, expected)
    t.same(names, [], 'the trial leaves no file')
  })

void t.test('without CAP_NET_ADMIN, pods are simulated and up says why', limits, async (t) => {
  const { output } = onAlteredHost('drop -net_admin; up; skedia down --purge; leftovers')
  t.match(output, /SIMULATED.*cannot create a bridge.*left: \[\]/s)
})

void t.test(
  "a pod answers with BusyBox's utilities, and runc and the CNI plugins only on the PATH",
  limits,
  async (t) => {
    const applets = [...programs.filter(({ need }) => need === 'core').map(({ name }) => name), 'du', 'find']
    const { output } = onAlteredHost(`
    mkdir "$DIR/other"; cp "$(type -P runc)" /usr/lib/cni/{bridge,host-local} "$DIR/other"
    hide runc; mount -t tmpfs none /usr/lib/cni; PATH=$PATH:$DIR/other
    for name in ${applets.join(' ')}; do ln -s "$(type -P busybox)" "$DIR/bin/$name"; done
    trap 'skedia down --purge; leftovers' EXIT
    up --runtime runc
    kubectl run web --image=skedia.local/web:1 --image-pull-policy=Never
    kubectl wait pod/web --for=condition=Ready --timeout=90s
    address=$(kubectl get pod web -o 'jsonpath={.status.podIP}')
    curl -fs --retry 5 --retry-connrefused -w 'status %{http_code}' "http://$address:8080"`)
    t.match(output, /status 200.*nothing left.*left: \[\]/s)
  },
)

void t.test('up does not report the nodes as Ready when no kubelet starts', limits, async (t) => {
  const { output } = onAlteredHost(`
    printf '#!/bin/sh\\ncase $* in *" kubelet "*) exit 1;; esac; exec %s "$@"' "$(type -P nsenter)" >"$DIR/bin/nsenter"
    chmod +x "$DIR/bin/nsenter"; up || echo "up: $?"; skedia down --purge; leftovers`)
  t.match(output, /Not ready.*left: \[\]/s)
  t.notMatch(output, /✓[^a-z]*nodes/)
})

/** The trial passes, because nft fails only for the cluster's own table. */
const failedUp = `
  printf '#!/bin/sh\\ntext=$(cat); case $text in *skedia_*) echo broken >&2; exit 1;; esac; echo "$text" | %s "$@"' \\
    "$(type -P nft)" >"$DIR/bin/nft"
  chmod +x "$DIR/bin/nft"; up || echo "up: $?"`

void t.test('the advice of an up that failed in the network works', limits, async (t) => {
  const { output } = onAlteredHost(`${failedUp}; up --runtime fake; skedia down --purge; leftovers`)
  t.match(output, /up: 73.*nothing left.*left: \[\]/s)
})

void t.test(
  'a purge that lacks a privilege deletes the cluster, and its commands remove the rest',
  limits,
  async (t) => {
    const { output } = onAlteredHost(`${failedUp}; rm "$DIR/bin/nft"; drop -net_admin
    skedia down --purge 2>"$DIR/advice" || echo "purge: $?"
    cat "$DIR/advice"; sed -nE 's/^ *(fix|or)? +((ip|nft) .*)/\\2/p' "$DIR/advice" | sh; leftovers`)
    t.match(output, /purge: 73.*deleted cluster.*ip link del sk\w+br.*left: \[\]/s)
  },
)

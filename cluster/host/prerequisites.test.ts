import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { ProcessError, type Processes } from '../../lib/platform/processes.ts'
import type { ClusterFile, RuntimeChoice } from '../definition/cluster-file.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { limitationsOf } from '../lifecycle/limitations.ts'
import { isStaticExecutable } from '../../lib/platform/host/programs.ts'
import { chooseRuntime } from './prerequisites.ts'
import type { NamespacePlatform } from './user-namespace.ts'
import { FakeFiles, fakeShell } from './testing/fakes.ts'

const real = createNodePlatform({ component: 'test', logLevel: 'silent' })
const user = fakeShell({ uid: 1000, env: { USER: 'ada' } })
const fresh = { dir: '/state', requested: undefined, existing: undefined }

/** Has every prerequisite, in a directory that is not on the user's PATH. A null output is a failure. */
function machineWith(outputs: Readonly<Record<string, string | null>> = {}): NamespacePlatform {
  const files = new FakeFiles()
  const programs =
    'dnf runc ip nft nsenter unshare mount umount perl tar slirp4netns newuidmap newgidmap iptables zstd du find'
  for (const name of programs.split(' ')) files.write(`/usr/sbin/${name}`, '')
  for (const path of ['/usr/libexec/cni/bridge', '/sys/fs/cgroup/cgroup.procs']) files.write(path, '')
  for (const path of ['/etc/subuid', '/etc/subgid']) files.write(path, '1000:100000:65536\n')
  files.write('/proc/sys/kernel/osrelease', '6.8.0-generic\n')
  const run: Processes['run'] = async ({ command, args }) => {
    if (outputs[command] === null && args[0] !== '--version')
      throw new ProcessError({ command, code: 'EXIT' })
    return { code: 0, signal: undefined, stdout: outputs[command] ?? '1000', stderr: '' }
  }
  // Stands in for the process that holds a user namespace.
  const spawn = () => real.processes.spawn({ command: 'sh', args: ['-c', 'echo ready; read line'] })
  return { clock: real.clock, files, processes: { ...real.processes, run, spawn } }
}

function clusterWith(runtime: RuntimeChoice): ClusterFile {
  const shape = { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 }
  const identity = { name: 'a', id: 'abc123', token: 't', createdAt: '', skediaVersion: '' }
  return planCluster({ ...identity, shape, basePort: 6443, runtime, networkIndex: 0 })
}

void t.test('an ordinary user gets rootless containers', async (t) => {
  t.same(await chooseRuntime(user, machineWith(), fresh), { kind: 'runc', rootless: true })
  t.same(await chooseRuntime(fakeShell(), machineWith(), fresh), { kind: 'runc' })
})

void t.test('missing prerequisites give simulated pods, and the commands that fix them', async (t) => {
  const machine = machineWith({ unshare: null, id: '1001' })
  machine.files.remove('/usr/sbin/newuidmap')
  machine.files.write('/proc/sys/kernel/apparmor_restrict_unprivileged_userns', '1\n')
  t.has(await chooseRuntime(user, machine, fresh), {
    kind: 'fake',
    fixes: [
      'sudo dnf install shadow-utils busybox conntrack-tools',
      'sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0',
      'sudo usermod --add-subuids 165536-231071 --add-subgids 165536-231071 ada',
    ],
  })
  t.match(await chooseRuntime(fakeShell(), machineWith({ stat: 'overlayfs' }), fresh), {
    reason: /overlayfs/,
  })
})

void t.test('an existing cluster keeps its runtime unless another is requested', async (t) => {
  const simulated = { ...fresh, existing: clusterWith({ kind: 'fake', reason: 'root missing' }) }
  t.has(await chooseRuntime(user, machineWith(), simulated), { kind: 'fake' })
  t.has(await chooseRuntime(user, machineWith(), { ...simulated, requested: 'auto' }), { kind: 'runc' })
  const rootless = { ...fresh, existing: clusterWith({ kind: 'runc', rootless: true }) }
  await t.rejects(chooseRuntime(user, machineWith({ unshare: null }), rootless), { code: 'E_PERMISSION' })
  await t.rejects(chooseRuntime(fakeShell(), machineWith(), rootless), /root cannot start/)
})

void t.test('NetworkPolicy is reported as not enforced until br_netfilter is loaded', async (t) => {
  const machine = machineWith()
  const found = { dir: '/state', cluster: clusterWith({ kind: 'runc' }) }
  t.match(JSON.stringify(limitationsOf(machine, found)), /NetworkPolicy is not enforced.*modprobe/)
  machine.files.write('/proc/sys/net/bridge/bridge-nf-call-iptables', '0')
  t.same(limitationsOf(machine, found), [])
})

void t.test('a dynamically linked program is not static', async (t) => {
  t.notOk(isStaticExecutable(real.files, process.execPath))
})

void t.test("BusyBox's tar does not count, and Alpine's package is suggested", async (t) => {
  const bin = t.testdir({ apk: '', busybox: '', tar: t.fixture('symlink', 'busybox') })
  const machine = { ...machineWith(), files: real.files }
  t.match(await chooseRuntime(fakeShell({ env: { PATH: bin } }), machine, fresh), {
    kind: 'fake',
    fixes: [/^apk add .*\btar\b/],
  })
})

void t.test('the trial decides for a new cluster, and is not repeated at a later start', async (t) => {
  const machine = machineWith({ newuidmap: null })
  t.match(await chooseRuntime(user, machine, fresh), { kind: 'fake', reason: /newuidmap/ })
  await t.rejects(chooseRuntime(user, machine, { ...fresh, requested: 'runc' }), { code: 'E_PERMISSION' })
  const existing = clusterWith({ kind: 'runc', rootless: true })
  t.has(await chooseRuntime(user, machine, { ...fresh, existing }), { kind: 'runc' })
})

/** What the faults of disks do to a pod's files and to real databases, and what a node keeps for itself. */
import { execFile, execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { nodes } from '../../../lib/api/core/node.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { testTimeoutMs as timeout } from '../cluster.ts'
import { etcd, nats } from './databases.ts'
import { requireLoopDisks } from './loop-devices.ts'
import { deployDatabase, podWithClaim, runDatabaseTrial, startWithDisks } from './trial.ts'

requireLoopDisks(t)
t.setTimeout(3 * timeout)
const cluster = await startWithDisks(2, [nats(1), etcd])
t.teardown(() => cluster.close())

const databases = [
  { name: 'nats', database: nats(1), nodes: ['n1'], number: 20 },
  { name: 'etcd', database: etcd, nodes: ['n1'], number: 21 },
]
const disksOf = (node: string) => `${dirname(cluster.kubeconfigPath)}/nodes/${node}/disks`
const now = { atMs: 0, durationMs: 100 }

function kubectl(...args: readonly string[]) {
  return promisify(execFile)('kubectl', ['--kubeconfig', cluster.kubeconfigPath, ...args], {
    timeout: 20_000,
  })
}

async function inPod(pod: string, script: string): Promise<string> {
  const run = () => kubectl('exec', pod, '--', 'sh', '-c', script)
  return (await cluster.waitFor(`${script} in ${pod}`, run)).stdout
}

const nodeInfos = async () =>
  (await cluster.client.resource(nodes).list()).items.map(({ status }) => status?.nodeInfo)
const tryWrite = (pod: string) =>
  inPod(pod, 'dd if=/dev/zero of=/data/probe bs=64k count=1 2>&1; rm -f /data/probe')
const untilFull = (pod: string) =>
  cluster.waitFor('a full disk', async () => /No space/.test(await tryWrite(pod)))

t.test('each node has its own ids, /var/log and /run', { timeout }, async (t) => {
  const pods = Object.entries({ a: 'n1', b: 'n2' })
  for (const [pod, node] of pods)
    await cluster.apply(...podWithClaim(pod, node, { image: 'skedia.local/web:1' }, ['/var/log', '/run']))
  for (const [pod] of pods) await inPod(pod, `echo ${pod} | tee /host/var/log/position /host/run/lock`)
  t.match(await inPod('a', 'cd /host; cat var/log/position run/lock; ls var/log/pods'), /^a\na\ndefault_a_/)
  const ids = (await nodeInfos()).flatMap((info) => [info?.machineID, info?.systemUUID, info?.bootID])
  t.equal(new Set(ids).size, 6)
})

t.test(
  'a power-off keeps unsynced data, but empties /run and changes the boot id',
  { timeout },
  async (t) => {
    const [before] = await nodeInfos()
    await inPod('a', 'echo unsynced >/data/kept')
    for (const one of databases) await deployDatabase(cluster, one)
    const schedule = [{ kind: 'power-off', target: 'node/n1', ...now }] as const
    t.has(await runDatabaseTrial(cluster, databases, { set: 'control', schedule }), {
      nats: { lost: 0 },
      etcd: { lost: 0 },
    })
    t.equal(await inPod('a', 'cat /data/kept /host/var/log/position; ls /host/run'), 'unsynced\na\n')
    await cluster.waitFor('a new boot id', async () => (await nodeInfos())[0]?.bootID !== before?.bootID)
  },
)

t.test('in a power cut NATS loses writes, and neither etcd nor another node does', { timeout }, async (t) => {
  await inPod('b', 'echo unsynced >/data/kept')
  const schedule = [{ kind: 'power-cut', target: 'node/n1', ...now }] as const
  const tallies = await runDatabaseTrial(cluster, databases, { set: 'writes', schedule })
  t.ok(tallies['nats']?.lost, JSON.stringify(tallies))
  t.equal(tallies['etcd']?.lost, 0)
  t.equal(await inPod('b', 'cat /data/kept'), 'unsynced\n')
})

t.test('a disk stays full through other faults, until it is healed', { timeout }, async (t) => {
  // This schedule lasts longer than the test file, and its promise rejects when the cluster closes.
  cluster.faults
    .run([{ kind: 'full-disk', target: 'pvc/b', atMs: 0, durationMs: 3 * timeout }])
    .catch(() => {})
  await untilFull('b')
  t.notMatch(await tryWrite('a'), /No space/)
  const injections = await cluster.faults.run([
    { kind: 'full-disk', target: 'pod/b', ...now },
    { kind: 'power-cut', target: 'node/n2', ...now },
  ])
  t.match(injections.find(({ fault }) => fault.kind === 'power-cut')?.evidence, /unsynced data of default\/b/)
  t.match(await tryWrite('b'), /No space/)
  await cluster.faults.heal()
  t.notMatch(await tryWrite('b'), /No space/)
})

t.test('a flipped bit is in the file that the evidence names', { timeout }, async (t) => {
  await inPod('b', 'rm -f /data/*; printf 00000000 >/data/log')
  const [injection] = await cluster.faults.run([{ kind: 'bit-flip', target: 'pod/b', ...now }])
  t.match(injection?.evidence, /offset 4 of log in default\/b/)
  t.equal(await inPod('b', 'cat /data/log'), '00001000')
  await t.rejects(
    cluster.faults.run([{ kind: 'bit-flip', target: 'pvc/none', ...now }]),
    /no volume with a disk/,
  )
})

t.test('a fault of a claim spares the retained volume of an earlier one', { timeout }, async (t) => {
  const [retained = ''] = readdirSync(disksOf('n2'))
  const retain = '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}'
  await kubectl('patch', `pv/${retained.split('_')[0]}`, '-p', retain)
  await kubectl('delete', 'pod/b', 'pvc/b', '--wait=false')
  await cluster.waitFor('the deletion', async () => !/^b /m.test((await kubectl('get', 'pvc')).stdout))
  await cluster.apply(...podWithClaim('b', 'n2', { image: 'skedia.local/web:1' }))
  await inPod('b', 'printf 22222222 >/data/log')
  await cluster.faults.run([{ kind: 'bit-flip', target: 'pvc/b', ...now }])
  t.equal(await inPod('b', 'cat /data/log'), '22223222')
  t.equal(readFileSync(`${disksOf('n2')}/${retained}/data/log`, 'utf8'), '00001000')
})

t.test('a node boots again after a power cut that fails halfway', { timeout }, async (t) => {
  const [, before] = await nodeInfos()
  // Mount a tmpfs over the retained disk, which no kubelet mounts again, so that the power cut's guard
  // refuses that mount point.
  const retained = readdirSync(disksOf('n2')).find(
    (name) => readFileSync(`${disksOf('n2')}/${name}/data/log`, 'utf8') === '00001000',
  )
  const mountPoint = `${disksOf('n2')}/${defined(retained, 'the retained disk')}`
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', mountPoint])
  t.teardown(() => {
    execFileSync('umount', [mountPoint])
  })
  // Without this file, the supervisor would refuse the fault before the cut.
  writeFileSync(`${mountPoint}/ballast`, '')
  await t.rejects(cluster.faults.powerCut('node/n2'), /not on a loop device/)
  await cluster.waitFor('a new boot id', async () => (await nodeInfos())[1]?.bootID !== before?.bootID)
  t.equal(await inPod('b', 'echo works >/data/new && cat /data/new'), 'works\n')
  t.same(readdirSync(mountPoint), ['ballast'], 'the other file system is still mounted')
})

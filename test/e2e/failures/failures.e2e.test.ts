/**
 * A selection from `matrix.nightly.test.ts`, and the commands that measure a failure. Any gap only has to
 * end.
 */
import t from 'tap'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { portOf, processNamed, readClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { describeUntimed, type UntimedFault } from '../../../lib/faults/fault.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { E2eCluster, parseJsonOutput, testTimeoutMs } from '../cluster.ts'
import { E2eUser } from '../user.ts'
import { FailureTrials } from './trials.ts'

const cluster = new E2eCluster('failures', 16_000)
const user = new E2eUser(cluster)
const options = { timeout: testTimeoutMs }
const limits = { holdMs: 0, boundMs: 120_000 }
const directory = t.testdir({
  'quick.yaml': `extraArgs:
  controllerManager: {node-monitor-grace-period: 12s, node-monitor-period: 1s}
  apiserver: {default-not-ready-toleration-seconds: 2, default-unreachable-toleration-seconds: 2}`,
})

t.setTimeout(3 * testTimeoutMs)
t.teardown(async () => {
  user.close()
  await cluster.purge()
})

async function metricsOf(name: string): Promise<string> {
  const spec = processNamed(
    defined(readClusterFile(cluster.platform.files, cluster.dir), 'cluster.json'),
    name,
  )
  return (await fetch(`http://127.0.0.1:${portOf(spec, 'health')}/metrics`)).text()
}

void t.test('the work goes on during a failure', { ...options }, async (t) => {
  await cluster.create('--runtime=fake', '--nodes=2', `--config=${directory}/quick.yaml`)
  const trials = new FailureTrials(cluster)
  t.teardown(() => trials.close())
  await trials.probe.start()
  const faults: readonly UntimedFault[] = [
    { kind: 'pause', target: 'a1' },
    { kind: 'cut', target: 'a2', to: 'supervisor' },
    { kind: 'kill', target: 'controller-manager' },
    { kind: 'kill', target: 'supervisor' },
  ]
  for (const fault of faults)
    t.same((await trials.run([fault], limits)).violations, [], describeUntimed(fault))
  const during = (name: string) =>
    cluster.waitFor(`status and the metrics to name ${name}`, limits.boundMs, async () => {
      const { problems, toleratesLosing } = await cluster.status()
      const isNamed = toleratesLosing === 0 && problems.some(({ message }) => message.includes(name))
      return isNamed && (await metricsOf(name)).includes(`skedia_process_ready{process="${name}"} 0`)
    })
  t.same(
    (await trials.run([{ kind: 'hung-disk', target: 'follower' }], { ...limits, during })).violations,
    [],
  )
  await trials.untilWhole()
  t.equal(trials.probe.lostWrites, 0)
})

void t.test(
  'cutting the scheduler off reports when scheduling resumed, and leaves nothing',
  { ...options },
  async (t) => {
    const listed = async () => (await user.client.resource(namespaces).list()).items.length
    const before = await listed()
    const printed = await cluster.mustSkedia('cut', 'scheduler')
    t.match(printed, /pod scheduling resumed.*\n ✓ failover \d+ ms/)
    await cluster.mustSkedia('heal', `${/skedia heal (s\d)/.exec(printed)?.[1]}`)
    await cluster.waitFor(
      "the probe's namespace to go",
      limits.boundMs,
      async () => (await listed()) === before,
    )
  },
)

void t.test(
  'the pods of a node that has lost power move as soon as the flags allow',
  { ...options },
  async (t) => {
    await user.createDeployment('web', 'skedia.local/web:1', 1)
    await user.rolledOut('web')
    const node = `${(await user.readyPodsOf('web'))[0]?.spec?.nodeName}`
    t.match(parseJsonOutput(await cluster.mustSkedia('kill', node, '--power-off', '--json')), {
      resumedMs: { move: Number },
    })
    t.match(await user.readyPodsOf('web'), [{ spec: { nodeName: node === 'n1' ? 'n2' : 'n1' } }])
    await cluster.mustSkedia('start', node)
    t.ok(cluster.pids().has(node.replace('n', 'p')), 'its proxy starts with it')
  },
)

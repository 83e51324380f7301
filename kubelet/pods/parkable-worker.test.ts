import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import type { PodSpec } from '../../lib/api/types.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { testContainer } from '../testing/pod-fixtures.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'

async function nodeWithPod(parksPlainPods: boolean, spec: Partial<PodSpec> = {}): Promise<SimulatedNode> {
  const node = new SimulatedNode()
  await node.start({ parksPlainPods, skipsTokens: true })
  await node.create('web', spec)
  await node.run(5000)
  return node
}

/** Every sync of a pod shows that pod to the runtime. */
async function syncsInFiveMinutes(node: SimulatedNode): Promise<number> {
  const { runtime } = node.host
  const observePod = runtime.observePod?.bind(runtime)
  let syncs = 0
  runtime.observePod = (pod) => {
    syncs += 1
    observePod?.(pod)
  }
  await node.run(300_000)
  await node.stop()
  return syncs
}

t.test(
  'a plain pod is parked, and a pod with a probe, a deadline or a volume to refresh is not',
  async (t) => {
    t.equal(await syncsInFiveMinutes(await nodeWithPod(true, { volumes: [{ name: 'v', emptyDir: {} }] })), 0)
    t.ok((await syncsInFiveMinutes(await nodeWithPod(false))) > 0, 'nor is any pod of an ordinary node')
    const specs: Partial<PodSpec>[] = [
      { containers: [testContainer('c', { livenessProbe: { exec: { command: ['true'] } } })] },
      { activeDeadlineSeconds: 1000 },
      { volumes: [{ name: 'v', configMap: { name: 'absent', optional: true } }] },
    ]
    for (const spec of specs)
      t.ok((await syncsInFiveMinutes(await nodeWithPod(true, spec))) > 0, JSON.stringify(spec))
  },
)

function patch(node: SimulatedNode, body: object): Promise<unknown> {
  return node.api.client.resource(pods, 'default').patch('web', body, { type: 'merge' })
}

function annotate(node: SimulatedNode, setting: string, value: string | null): Promise<unknown> {
  return patch(node, { metadata: { annotations: { [`simulation.skedia.dev/${setting}`]: value } } })
}

const actions = {
  kill: (node) => node.host.podFaults.kill('pod/default/web'),
  powerCut: async (node) => node.host.crash(),
  label: (node) => patch(node, { metadata: { labels: { at: String(node.nowMs) } } }),
  becomeUnready: (node) => annotate(node, 'ready-after', 'never'),
  becomeReady: (node) => annotate(node, 'ready-after', null),
  exitLater: (node) => annotate(node, 'exit-after', '100s'),
  newImage: (node) => patch(node, { spec: { containers: [testContainer('c', { image: 'web:2' })] } }),
  deadline: (node) => patch(node, { spec: { activeDeadlineSeconds: 100 } }),
  delete: (node) => node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 30 }),
  forceDelete: (node) => node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 0 }),
  memoryPressure: async (node) => {
    node.usage = { memoryAvailableBytes: 1 }
  },
  markNotReady: async (node) => {
    const pod = node.api.get(pods, 'default', 'web')
    const conditions = pod?.status.conditions?.map((one) =>
      one.type === 'Ready' ? { ...one, status: 'False' } : one,
    )
    if (pod)
      await node.api.client
        .resource(pods, 'default')
        .updateStatus({ ...pod, status: { ...pod.status, conditions } })
  },
} satisfies Record<string, (node: SimulatedNode) => Promise<unknown>>

async function outcomes(parks: boolean, spec: Partial<PodSpec>, names: readonly (keyof typeof actions)[]) {
  const node = await nodeWithPod(parks, spec)
  const seen: unknown[] = []
  for (const name of names) {
    if ((await node.pod('web')) === undefined) break
    await actions[name](node)
    await node.run(45_000)
    const { status } = (await node.pod('web')) ?? {}
    const conditions = status?.conditions?.toSorted((one, other) => one.type.localeCompare(other.type))
    seen.push({ status: { ...status, conditions }, running: await node.running() })
  }
  await node.stop()
  return seen
}

t.test('a parked pod reacts to every change and fault as a pod with a worker does', async (t) => {
  const specs = fc.record({
    restartPolicy: fc.constantFrom('Always', 'OnFailure', 'Never'),
    initContainers: fc.constantFrom(undefined, [testContainer('init')]),
  })
  const sequences = fc.array(fc.constantFrom(...(Object.keys(actions) as (keyof typeof actions)[])), {
    minLength: 1,
    maxLength: 5,
  })
  await fc.assert(
    fc.property(specs, sequences, async (spec, names) => {
      assert.deepEqual(await outcomes(true, spec, names), await outcomes(false, spec, names))
    }),
    { numRuns: runs(60) },
  )
  t.pass('the statuses and the running containers were equal after each action')
})

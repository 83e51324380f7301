/** How a whole kubelet admits, resizes and evicts pods. */
import t from 'tap'
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { testContainer, podWithSpec } from './testing/pod-fixtures.ts'
import { SimulatedNode } from './testing/simulated-node.ts'

async function nodeWith(): Promise<SimulatedNode> {
  const node = new SimulatedNode()
  await node.start()
  return node
}

t.test('a pod that does not fit is rejected with a single status write', async (t) => {
  const node = await nodeWith()
  const containers = [testContainer('c', { resources: { requests: { cpu: '3' } } })]
  const conditions = [{ type: 'PodScheduled', status: 'True' }]
  node.api.set(pods, { ...podWithSpec({ containers }), status: { conditions } })
  await node.run(1000)
  const refused = await node.pod('web')
  t.match(refused?.status, { phase: 'Failed', reason: 'OutOfcpu', conditions })
  await node.run(2000)
  t.same(await node.pod('web'), refused, 'the status is written once')
  t.same(await node.host.runtime.list(), [])
  await node.stop()
})

t.test(
  'a pod is not rejected for the resources of one that was deleted while the kubelet was down',
  async (t) => {
    const node = await nodeWith()
    const containers = [testContainer('c', { resources: { requests: { cpu: '1500m' } } })]
    await node.create('old', { containers })
    await node.run(1000)
    await node.stop()
    node.api.remove(pods, 'default', 'old')
    await node.create('new', { containers })
    await node.start()
    await node.run(2000)
    t.match((await node.pod('new'))?.status, { phase: 'Running' })
    await node.stop()
  },
)

t.test('an extended resource is checked against the current Node', async (t) => {
  const node = await nodeWith()
  const advertise = (count: string) =>
    node.api.change(nodes, undefined, 'n1', (found) => ({
      ...found,
      status: { ...found.status, allocatable: { ...found.status?.allocatable, 'example.com/dongle': count } },
    }))
  advertise('1')
  await node.run(1000)
  node.api.silenceWatches(nodes)
  advertise('2')
  const amounts = { 'example.com/dongle': '2' }
  await node.create('web', {
    containers: [testContainer('c', { resources: { requests: amounts, limits: amounts } })],
  })
  await node.run(1000)
  t.match((await node.pod('web'))?.status, { phase: 'Running' })
  await node.stop()
})

t.test('node affinity is checked against fresh node labels', async (t) => {
  const node = await nodeWith()
  const client = node.api.client.resource(nodes)
  const found = await client.get('n1')
  await client.update({
    ...found,
    metadata: { ...found.metadata, labels: { ...found.metadata.labels, disk: 'ssd' } },
  })
  await node.create('web', { nodeSelector: { disk: 'ssd' } })
  await node.create('other', { nodeSelector: { disk: 'tape' } })
  await node.run(1000)
  t.equal((await node.pod('web'))?.status?.phase, 'Running')
  t.match((await node.pod('other'))?.status, { phase: 'Failed', reason: 'NodeAffinity' })
  await node.stop()
})

t.test(
  'a pod-level resize restarts the containers that inherit the limit and ask for a restart',
  async (t) => {
    const node = await nodeWith()
    const resizePolicy = [{ resourceName: 'cpu', restartPolicy: 'RestartContainer' }]
    const containers = [
      testContainer('inherits', { resizePolicy }),
      testContainer('in-place'),
      testContainer('own', { resizePolicy, resources: { limits: { cpu: '100m' } } }),
    ]
    await node.create('web', { containers, resources: { limits: { cpu: '500m' } } })
    await node.run(1000)
    const resources = { limits: { cpu: '600m' } }
    node.api.change(pods, 'default', 'web', (pod) => ({
      ...pod,
      spec: { containers, ...pod.spec, resources },
    }))
    await node.run(15_000)
    t.same((await node.running()).toSorted(), ['web/in-place/0', 'web/inherits/1', 'web/own/0'])
    await node.stop()
  },
)

t.test("a pod's memory limit is not lowered below its usage, and a condition says so", async (t) => {
  const node = await nodeWith()
  const containers = [testContainer('a'), testContainer('b')]
  await node.create('web', { containers, resources: { limits: { memory: '1000' } } })
  await node.run(1000)
  Object.assign(node.host.runtime, { usage: async () => ({ workingSetBytes: 300 }) })
  const limitTo = async (memory: string) => {
    const resources = { limits: { memory } }
    node.api.change(pods, 'default', 'web', (pod) => ({
      ...pod,
      spec: { containers, ...pod.spec, resources },
    }))
    await node.run(1000)
    const status = (await node.pod('web'))?.status
    const progress = status?.conditions?.find(({ type }) => type === 'PodResizeInProgress')
    return [status?.resources?.limits?.memory, progress?.message]
  }
  t.same(await limitTo('500'), ['1k', 'attempting to set pod memory limit (500) below current usage (600)'])
  t.same(await limitTo('700'), ['700', undefined])
  await node.stop()
})

t.test('a resize is applied if it fits, and otherwise reported as pending', async (t) => {
  const node = await nodeWith()
  const requesting = (cpu: string) => ({
    containers: [testContainer('c', { resources: { requests: { cpu } } })],
  })
  await node.create('web', requesting('500m'))
  await node.create('other', requesting('1'))
  await node.run(1000)
  const resizeTo = async (cpu: string) => {
    node.api.change(pods, 'default', 'web', (pod) => ({ ...pod, spec: { ...pod.spec, ...requesting(cpu) } }))
    await node.run(1000)
    const status = (await node.pod('web'))?.status
    const pending = status?.conditions?.find(({ type }) => type === 'PodResizePending')
    return { has: status?.containerStatuses?.[0]?.resources?.requests?.cpu, reason: pending?.reason }
  }
  t.same(await resizeTo('800m'), { has: '800m', reason: undefined })
  t.same((await node.pod('web'))?.status?.allocatedResources, { cpu: '800m' })
  t.same(await resizeTo('1500m'), { has: '800m', reason: 'Deferred' })
  t.same(await resizeTo('64'), { has: '800m', reason: 'Infeasible' })
  await resizeTo('1500m')
  await node.api.client.resource(pods, 'default').delete('other', { gracePeriodSeconds: 0 })
  await node.run(1000)
  t.match((await node.pod('web'))?.status?.containerStatuses, [
    { restartCount: 0, resources: { requests: { cpu: '1500m' } } },
  ])
  await node.stop()
})

t.test('memory pressure evicts pods one at a time and rejects BestEffort pods', async (t) => {
  const node = await nodeWith()
  const important = { priority: 1000 }
  await node.create('web', important)
  await node.create('batch')
  await node.run(1000)
  node.usage = { memoryAvailableBytes: 50 * 1024 ** 2 }
  await node.run(10_000)
  node.usage = {}
  const batch = await node.pod('batch')
  t.match(batch?.status, {
    phase: 'Failed',
    reason: 'Evicted',
    message: /The node was low on resource: memory/,
  })
  t.match(
    batch?.status?.conditions?.find(({ type }) => type === 'DisruptionTarget'),
    { status: 'True', reason: 'TerminationByKubelet' },
  )
  t.same(await node.running(), ['web/c/0'])
  await node.create('late')
  await node.run(10_000)
  t.match((await node.pod('late'))?.status, { phase: 'Failed', reason: 'Evicted' })
  const pressure = node.api
    .get(nodes, undefined, 'n1')
    ?.status.conditions?.find(({ type }) => type === 'MemoryPressure')
  t.equal(pressure?.status, 'True', 'the condition lasts five minutes')
  await node.stop()
})

t.test('a shortage of inodes evicts the pod with the most files, and says so', async (t) => {
  const node = await nodeWith()
  const scratch = { containers: [testContainer('c', { volumeMounts: [{ name: 'e', mountPath: '/e' }] })] }
  for (const name of ['large', 'litter'])
    await node.create(name, { ...scratch, volumes: [{ name: 'e', emptyDir: {} }] })
  node.host.volumes.measure = async (paths, unit) =>
    paths.map((path) => (path.includes('litter') === (unit === 'inodes') ? 5_000_000 : 2))
  await node.run(1000)
  node.usage = { filesAvailable: 100 }
  await node.run(10_000)
  t.same(await node.running(), ['large/c/0'])
  t.match((await node.pod('litter'))?.status?.message, /low on resource: inodes.*available: 100\./)
  t.match(node.kubelet?.problems(), [{ message: /short of inodes/, fixes: [{ command: /^df -i/ }] }])
  node.usage = {}
  await node.run(60_000)
  t.match(node.kubelet?.problems(), [{ message: /DiskPressure ends in 2\d\d s/ }])
  await node.run(300_000)
  t.match(
    node.kubelet?.problems(),
    [{ message: /has the taint node.kubernetes.io\/not-ready/ }],
    'no controller runs here',
  )
  await node.stop()
})

t.test('a pod for another operating system is refused', async (t) => {
  const node = await nodeWith()
  await node.create('windows', { os: { name: 'windows' } })
  await node.run(1000)
  t.equal((await node.pod('windows'))?.status?.reason, 'PodOSNotSupported')
})

t.test('a pod with a long grace period does not suspend eviction', async (t) => {
  const node = await nodeWith()
  const lifecycle = { preStop: { sleep: { seconds: 3000 } } }
  await node.create('slow', { priority: 9, containers: [testContainer('c', { lifecycle })] })
  await node.create('batch')
  await node.run(1000)
  await node.api.client.resource(pods, 'default').delete('slow', { gracePeriodSeconds: 3600 })
  node.usage = { memoryAvailableBytes: 1 }
  await node.run(15_000)
  t.same(await node.running(), ['slow/c/0'])
  await node.run(15_000)
  t.same(await node.running(), [], 'the terminating pod is evicted next')
})

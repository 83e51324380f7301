import t from 'tap'
import { nodes } from '../lib/api/core/node.ts'
import { leases } from '../lib/api/coordination/lease.ts'
import { events } from '../lib/api/core/event.ts'
import { pods } from '../lib/api/core/pod.ts'
import { isPodReady } from '../lib/api/core/pod-conditions.ts'
import type { Container, PodSpec } from '../lib/api/types.ts'
import { defined } from '../lib/platform/assert.ts'
import { testContainer, podWithSpec } from './testing/pod-fixtures.ts'
import { SimulatedNode } from './testing/simulated-node.ts'

async function nodeWith(): Promise<SimulatedNode> {
  const node = new SimulatedNode()
  await node.start()
  return node
}

async function outdateCheckpoints(node: SimulatedNode): Promise<void> {
  for (const saved of await node.host.checkpoints.load())
    await node.host.checkpoints.save({
      ...saved,
      metadata: { ...saved.metadata, resourceVersion: '1' },
      status: { phase: 'Pending' },
    })
}

t.test('the node registers, reports its capacity, and renews its lease every 10 s', async (t) => {
  const node = await nodeWith()
  const found = node.api.get(nodes, undefined, 'n1')
  t.match(found?.status, {
    capacity: { cpu: '2', pods: '110' },
    nodeInfo: { containerRuntimeVersion: 'simulated://1.0.0' },
  })
  const ready = found?.status.conditions?.find((condition) => condition.type === 'Ready')
  t.match(ready, { status: 'True', reason: 'KubeletReady' })
  t.match(ready?.message, /simulated/, 'it reports that containers are simulated')
  const first = node.api.get(leases, 'kube-node-lease', 'n1')?.spec.renewTime
  await node.run(11_000)
  const second = node.api.get(leases, 'kube-node-lease', 'n1')?.spec.renewTime
  t.ok((second ?? '') > (first ?? ''), `${second} is after ${first}`)
  await node.stop()
})

t.test('a pod runs, reports its status, and is cleaned up after graceful deletion', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  const pod = await node.pod('web')
  t.match(pod?.status, { phase: 'Running', podIP: '10.244.1.2' })
  t.same(await node.running(), ['web/c/0'])
  await node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 30 })
  await node.run(2000)
  t.equal(await node.pod('web'), undefined)
  t.same(await node.host.runtime.list(), [])
  t.same(await node.host.network.list(), [])
  t.same(await node.host.checkpoints.load(), [])
  await node.stop()
})

t.test('a crashing container restarts immediately, then after 10 s, 20 s and 40 s', async (t) => {
  const node = await nodeWith()
  await node.create('web', { containers: [testContainer('c', { command: ['sh', '-c', 'exit 3'] })] })
  const starts = new Map<number, number>()
  for (let second = 0; second < 90; second += 1) {
    await node.run(1000)
    for (const record of await node.host.runtime.list()) starts.set(record.attempt, record.createdAtMs)
  }
  const times = [...starts.values()]
  const gaps = times.slice(1).map((start, index) => Math.round((start - (times[index] ?? 0)) / 1000))
  t.same(gaps.slice(0, 4), [0, 10, 20, 40])
  await node.stop()
})

t.test('a missing image leaves the pod waiting, with a reason and events', async (t) => {
  const node = await nodeWith()
  await node.create('web', { containers: [testContainer('c', { image: 'example.com/missing:1' })] })
  await node.run(5000)
  const waiting = (await node.pod('web'))?.status?.containerStatuses?.[0]?.state?.waiting
  t.equal(waiting?.reason, 'ImagePullBackOff')
  const all = await node.api.client.resource(events).list()
  const reasons = new Set(all.items.map((event) => event.reason))
  t.ok(reasons.has('Failed') && reasons.has('BackOff'), [...reasons].join(', '))
  await node.stop()
})

t.test('a restarted kubelet adopts running containers without duplicating them', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  const before = await node.host.runtime.list()
  await node.stop()
  await node.start()
  await node.run(2000)
  t.same(await node.host.runtime.list(), before)
  t.match((await node.pod('web'))?.status, { phase: 'Running' })
  await node.stop()
})

t.test('crashed containers restart while the apiserver is unreachable', async (t) => {
  const node = await nodeWith()
  await node.create('web', { containers: [testContainer('c', { command: ['sleep', '30'] })] })
  await node.run(1000)
  node.api.isDown = true
  await node.run(32_000)
  t.same(await node.running(), ['web/c/1'])
  node.api.isDown = false
  await node.run(10_000)
  t.equal((await node.pod('web'))?.status?.containerStatuses?.[0]?.restartCount, 1)
  await node.stop()
})

t.test('a kubelet that starts without an apiserver neither stops nor starts containers', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.create('job', { containers: [testContainer('c', { command: ['sleep', '40'] })] })
  await node.run(1000)
  await node.stop()
  node.api.isDown = true
  await node.start()
  await node.run(60_000)
  t.same(
    await node.running(),
    ['web/c/0'],
    'the running pod continues; the other may have been replaced elsewhere',
  )
  node.api.isDown = false
  await node.run(10_000)
  t.same(await node.running(), ['web/c/0', 'job/c/1'])
  await node.stop()
})

t.test('a pod that was deleted while the kubelet was down is terminated after its restart', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  await node.stop()
  await node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 0 })
  await node.start()
  await node.run(2000)
  t.same(await node.host.runtime.list(), [])
  await node.stop()
})

t.test('after a power cut pods run again in new sandboxes', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  await node.stop()
  node.host.crash()
  await node.start()
  await node.run(2000)
  t.same(await node.running(), ['web/c/1'])
  t.match((await node.pod('web'))?.status, {
    phase: 'Running',
    containerStatuses: [{ restartCount: 1, lastState: { terminated: { reason: 'ContainerStatusUnknown' } } }],
  })
  await node.stop()
})

t.test('no status is written for a pod that was force-deleted', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  await node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 0 })
  const calls = t.capture(node.api.client, 'resource', node.api.client.resource.bind(node.api))
  await node.run(60_000)
  t.same(await node.running(), [])
  t.equal(calls().filter(({ args }) => args[0] === pods).length, 0)
  await node.stop()
})

t.test('a pod that exceeds activeDeadlineSeconds is terminated and Failed', async (t) => {
  const node = await nodeWith()
  await node.create('web', { activeDeadlineSeconds: 5 })
  await node.run(8000)
  t.match((await node.pod('web'))?.status, { phase: 'Failed', reason: 'DeadlineExceeded' })
  t.same(await node.running(), [])
  await node.stop()
})

t.test('a pod keeps its start time and its deadline if its checkpoint predates them', async (t) => {
  const node = await nodeWith()
  await node.create('web', { activeDeadlineSeconds: 10 })
  await node.run(6000)
  await node.stop()
  const pod = defined(await node.pod('web'), 'the pod')
  await outdateCheckpoints(node)
  await node.start()
  await node.run(6000)
  t.match((await node.pod('web'))?.status, { reason: 'DeadlineExceeded', startTime: pod.status?.startTime })
  await node.stop()
})

t.test('a pod that has succeeded does not fail for its deadline after a restart', async (t) => {
  const node = await nodeWith()
  const containers = [testContainer('c', { command: ['sh', '-c', 'sleep 1'] })]
  await node.create('job', { restartPolicy: 'Never', activeDeadlineSeconds: 5, containers })
  await node.run(8000)
  await node.stop()
  await node.start()
  await node.run(2000)
  const { phase, reason } = (await node.pod('job'))?.status ?? {}
  t.same([phase, reason], ['Succeeded', undefined])
  await node.stop()
})

t.test('a pod that has succeeded is left alone after its deadline, although the watch stalls', async (t) => {
  const node = await nodeWith()
  const containers = [testContainer('c', { command: ['sh', '-c', 'sleep 1'] })]
  await node.create('job', { restartPolicy: 'Never', activeDeadlineSeconds: 5, containers })
  await node.run(500)
  node.api.silenceWatches(pods)
  await node.run(4000)
  const syncs = t.capture(node.host.runtime, 'list', node.host.runtime.list)
  await node.run(2000)
  t.ok(syncs().length < 5, 'the pod is not synced again and again')
  t.equal((await node.pod('job'))?.status?.phase, 'Succeeded')
  await node.stop()
})

t.test('a pod that its deadline has ended stays Failed after a restart', async (t) => {
  const node = await nodeWith()
  await node.create('web', { restartPolicy: 'Never', activeDeadlineSeconds: 2 })
  await node.run(8000)
  await node.stop()
  await node.start()
  await node.run(2000)
  t.match((await node.pod('web'))?.status, { phase: 'Failed', reason: 'DeadlineExceeded' })
  await node.stop()
})

t.test('a pod that failed without any container keeps its status after a restart', async (t) => {
  const node = await nodeWith()
  const containers = [testContainer('c', { image: 'skedia.local/missing' })]
  await node.create('web', { activeDeadlineSeconds: 2, containers })
  await node.run(8000)
  await node.stop()
  const before = defined(await node.pod('web'), 'the pod')
  t.equal(before.status?.phase, 'Failed')
  await outdateCheckpoints(node)
  await node.start()
  await node.run(2000)
  t.same((await node.pod('web'))?.status, before.status)
  await node.stop()
})

t.test('a completed pod keeps its records for its logs until it is deleted', async (t) => {
  const node = await nodeWith()
  await node.create('job', {
    restartPolicy: 'Never',
    containers: [testContainer('c', { command: ['sh', '-c', 'echo done'] })],
  })
  await node.run(2000)
  t.equal((await node.pod('job'))?.status?.phase, 'Succeeded')
  t.equal((await node.host.runtime.list()).length, 1)
  await node.api.client.resource(pods, 'default').delete('job', { gracePeriodSeconds: 30 })
  await node.run(2000)
  t.equal(await node.pod('job'), undefined)
  t.same(await node.host.runtime.list(), [])
  await node.stop()
})

t.test('a pod that the node controller has marked as not ready becomes ready again', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  const api = node.api.client.resource(pods, 'default')
  const pod = await api.get('web')
  await api.updateStatus({
    ...pod,
    status: { ...pod.status, conditions: [{ type: 'Ready', status: 'False' }] },
  })
  await node.run(1000)
  t.ok(isPodReady(await api.get('web')))
})

t.test('a late write of the scheduler does not leave a running pod unschedulable', async (t) => {
  const node = await nodeWith()
  await node.create('web')
  await node.run(1000)
  const api = node.api.client.resource(pods, 'default')
  const { status, ...pod } = await api.get('web')
  const conditions = [...(status.conditions ?? []), { type: 'PodScheduled', status: 'False' }]
  node.api.set(pods, { ...pod, status: { ...status, conditions, nominatedNodeName: 'other' } })
  await node.run(1000)
  const repaired = (await api.get('web')).status
  t.equal(repaired.nominatedNodeName, undefined)
  t.equal(repaired.conditions?.findLast(({ type }) => type === 'PodScheduled')?.status, 'True')
})

t.test('the Node owns its Lease and reports its features', async (t) => {
  const node = await nodeWith()
  await node.run(11_000)
  const found = node.api.get(nodes, undefined, 'n1')
  t.same(found?.status.features, { supplementalGroupsPolicy: true })
  const lease = node.api.get(leases, 'kube-node-lease', 'n1')
  t.same(lease?.metadata.ownerReferences, [
    { apiVersion: 'v1', kind: 'Node', name: 'n1', uid: found?.metadata.uid },
  ])
})

t.test(
  'a crashing container keeps its resources in the status, and a new image ends its backoff',
  async (t) => {
    const node = await nodeWith()
    const resources = { requests: { cpu: '100m' } }
    const container = testContainer('c', { command: ['sh', '-c', 'exit 1'], resources })
    await node.create('crash', { containers: [container] })
    await node.run(100_000)
    const api = node.api.client.resource(pods, 'default')
    const pod = await api.get('crash')
    t.match(pod.status.containerStatuses, [{ state: { waiting: { reason: 'CrashLoopBackOff' } }, resources }])
    const image = 'skedia.local/web:2'
    await api.update({ ...pod, spec: { ...pod.spec, containers: [{ ...container, image }] } })
    await node.run(3000)
    t.match((await api.get('crash')).status.containerStatuses, [{ image }])
  },
)

/** Changes the image of every container of the pod `web`, and returns the statuses that follow. */
async function statusesAfterNewImage(spec: Partial<PodSpec>, image = 'skedia.local/web:2') {
  const node = await nodeWith()
  await node.create('web', spec)
  await node.run(15_000)
  const api = node.api.client.resource(pods, 'default')
  const pod = await api.get('web')
  const changed = (containers: readonly Container[] = []) => containers.map((one) => ({ ...one, image }))
  const containers = changed(pod.spec.containers)
  const initContainers = changed(pod.spec.initContainers)
  await api.update({ ...pod, spec: { ...pod.spec, containers, initContainers } })
  const seen = []
  for (let step = 0; step < 400; step++) {
    await node.run(step < 200 ? 1 : 100)
    seen.push(await api.get('web'))
  }
  return { seen, last: seen.at(-1)?.status }
}

for (const restartPolicy of ['Always', 'OnFailure', 'Never']) {
  t.test(
    `a new image restarts a container with restartPolicy ${restartPolicy}, and the pod stays Ready`,
    async (t) => {
      const { seen, last } = await statusesAfterNewImage({ restartPolicy })
      t.match(last, {
        phase: 'Running',
        containerStatuses: [{ image: 'skedia.local/web:2', restartCount: 1 }],
      })
      t.equal(seen.filter((pod) => !isPodReady(pod)).length, 0)
    },
  )
}

t.test('a readiness probe makes the pod unready while a new image replaces its container', async (t) => {
  const readinessProbe = { exec: { command: ['true'] }, initialDelaySeconds: 2 }
  const { seen, last } = await statusesAfterNewImage({ containers: [testContainer('c', { readinessProbe })] })
  t.ok(seen.some((pod) => !isPodReady(pod)))
  t.match(last?.containerStatuses, [{ restartCount: 1, ready: true }])
})

t.test('a new image that cannot be pulled is reported', async (t) => {
  const { last } = await statusesAfterNewImage({}, 'example.com/missing:1')
  t.match(last?.containerStatuses, [{ ready: false, state: { waiting: { reason: /Image/ } } }])
})

t.test('a new image does not interrupt an init container', async (t) => {
  const initContainers = [testContainer('init', { command: ['sleep', '25'] })]
  const { last } = await statusesAfterNewImage({ restartPolicy: 'Never', initContainers })
  t.match(last, { phase: 'Running', initContainerStatuses: [{ restartCount: 0 }] })
})

t.test('a node can shorten the back-off of crashing containers', async (t) => {
  const restartsOn = async (restartDelayMsMax?: number) => {
    const node = new SimulatedNode()
    await node.start({ restartDelayMsMax })
    const pod = podWithSpec({}, 'crash')
    const annotations = { 'simulation.skedia.dev/exit-after': '1s' }
    node.api.set(pods, { ...pod, metadata: { ...pod.metadata, annotations } })
    await node.run(60_000)
    return (await node.pod('crash'))?.status?.containerStatuses?.[0]?.restartCount ?? 0
  }
  t.equal(await restartsOn(), 3)
  t.ok((await restartsOn(2000)) > 15)
})

t.test('a deleted Node is registered again within ten seconds', async (t) => {
  const node = await nodeWith()
  await node.run(1000)
  const all = node.api.client.resource(nodes)
  await all.delete('n1')
  await node.run(10_000)
  t.equal((await all.list()).items.length, 1)
  await node.stop()
})

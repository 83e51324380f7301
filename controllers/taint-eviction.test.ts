import t from 'tap'
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { findCondition } from '../lib/api/meta/conditions.ts'
import { evictionMs } from './taint-eviction.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { epochMs, testNode, testPod } from './testing/objects.ts'

const nowMs = epochMs + 100_000
const taint = { key: 'k', effect: 'NoExecute', timeAdded: '2026-01-01T00:01:00Z' }
const tolerating = (tolerationSeconds?: number) =>
  testPod({
    name: 'p',
    spec: { tolerations: [{ key: 'k', operator: 'Exists', effect: 'NoExecute', tolerationSeconds }] },
  })

t.test('a pod is evicted immediately, after tolerationSeconds, or never', (t) => {
  t.equal(evictionMs(testPod({ name: 'p' }), [taint], nowMs), nowMs)
  t.equal(evictionMs(tolerating(300), [taint], nowMs), epochMs + 60_000 + 300_000)
  t.equal(evictionMs(tolerating(), [taint], nowMs), undefined)
  t.equal(evictionMs(testPod({ name: 'p' }), [{ ...taint, effect: 'NoSchedule' }], nowMs), undefined)
  t.equal(evictionMs(testPod({ name: 'p' }), [], nowMs), undefined)
  t.end()
})

t.test('the shortest toleration applies, and any untolerated taint evicts immediately', (t) => {
  const pod = testPod({
    name: 'p',
    spec: {
      tolerations: [
        { key: 'k', operator: 'Exists', tolerationSeconds: 300 },
        { key: 'l', operator: 'Exists', tolerationSeconds: 30 },
      ],
    },
  })
  const other = { ...taint, key: 'l' }
  t.equal(evictionMs(pod, [taint, other], nowMs), epochMs + 90_000)
  t.equal(evictionMs(pod, [taint, other, { ...taint, key: 'm' }], nowMs), nowMs)
  t.end()
})

t.test('a pod that arrives after the taint gets its full tolerationSeconds', (t) => {
  const late = { ...tolerating(300), status: { startTime: '2026-01-01T00:01:30Z' } }
  t.equal(evictionMs(late, [taint], nowMs), epochMs + 90_000 + 300_000)
  const conditions = [{ type: 'PodScheduled', status: 'True', lastTransitionTime: '2026-01-01T00:01:20Z' }]
  const justBound = { ...tolerating(300), status: { conditions } }
  t.equal(evictionMs(justBound, [taint], nowMs), epochMs + 80_000 + 300_000)
  t.end()
})

for (const timeAdded of [undefined, '2026-01-01T00:00:00Z'])
  t.test(`a toleration counts from when the taint appears, with timeAdded ${timeAdded}`, async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['taint-eviction-controller'] })
    const tolerations = [{ key: 'k', operator: 'Exists', tolerationSeconds: 10 }]
    world.api.set(pods, testPod({ name: 'p', nodeName: 'n3', spec: { tolerations } }))
    await world.run(20_000)
    world.api.set(nodes, {
      ...testNode('n3'),
      spec: { taints: [{ key: 'k', effect: 'NoExecute', timeAdded }] },
    })
    await world.run(8000)
    t.equal(world.activePods().length, 1)
    await world.run(5000)
    t.equal(world.activePods().length, 0)
  })

t.test('a new leader does not restart a toleration', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['taint-eviction-controller'] })
  const tolerations = [{ key: 'k', operator: 'Exists', tolerationSeconds: 300 }]
  world.api.set(pods, testPod({ name: 'p', nodeName: 'n3', spec: { tolerations } }))
  await world.run(290_000)
  // The controller finds the node with its taint, as a new leader does.
  const taints = [{ key: 'k', effect: 'NoExecute', timeAdded: '2026-01-01T00:00:00Z' }]
  world.api.remove(nodes, '', 'n3')
  world.api.set(nodes, { ...testNode('n3'), spec: { taints } })
  await world.run(25_000)
  t.equal(world.activePods().length, 1)
  await world.run(10_000)
  t.equal(world.activePods().length, 0)
})

t.test('a new leader does not evict a terminating pod again', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['taint-eviction-controller'] })
  world.deadNodes.add('n3')
  const pod = testPod({ name: 'p', nodeName: 'n3' })
  const conditions = [{ type: 'DisruptionTarget', status: 'True', reason: 'DeletionByTaintManager' }]
  const metadata = {
    ...pod.metadata,
    deletionTimestamp: '2026-01-01T00:00:30Z',
  }
  world.api.set(pods, { ...pod, metadata, status: { conditions } })
  world.api.set(nodes, { ...testNode('n3'), spec: { taints: [taint] } })
  await world.run(1000)
  t.same(findCondition(world.api.all(pods)[0]?.status.conditions, 'DisruptionTarget'), conditions[0])
})

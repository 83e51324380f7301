import t from 'tap'
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { planPodGc } from './pod-gc.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { epochMs, testPod } from './testing/objects.ts'

t.test('orphaned, stuck terminating and excess terminated pods are deleted', (t) => {
  const observed = [
    testPod({ name: 'fine', nodeName: 'n1' }),
    testPod({ name: 'lost', nodeName: 'gone' }),
    testPod({ name: 'never', phase: 'Pending', deleted: true }),
    testPod({ name: 'stuck', nodeName: 'off', deleted: true }),
    testPod({ name: 'tolerant', nodeName: 'off' }),
    testPod({ name: 'going', nodeName: 'n1', deleted: true }),
    testPod({ name: 'old', phase: 'Succeeded', nodeName: 'n1', createdMs: epochMs }),
    testPod({ name: 'new', phase: 'Failed', nodeName: 'n1', createdMs: epochMs + 60_000 }),
  ]
  const plan = planPodGc({
    pods: observed,
    isNodeGone: (name) => name === 'gone',
    shutDownNodes: new Set(['off']),
    terminatedMax: 1,
  })
  const names = (list: readonly { metadata: { name?: string | undefined } }[]) =>
    list.map(({ metadata }) => metadata.name)
  t.same(
    [names(plan.orphaned), names(plan.abandoned), names(plan.terminated)],
    [['lost'], ['never', 'stuck'], ['old']],
  )
  t.end()
})

t.test('pods are deleted only after their node has been missing for the quarantine period', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['pod-garbage-collector-controller'] })
  world.api.set(pods, testPod({ name: 'lost', nodeName: 'n1' }))
  await world.run(5000)
  world.deadNodes.add('n1')
  world.api.remove(nodes, undefined, 'n1')
  await world.run(35_000)
  t.ok(world.api.get(pods, 'default', 'lost'))
  await world.until(() => world.api.get(pods, 'default', 'lost') === undefined, 'the pod to go', 60_000)
})

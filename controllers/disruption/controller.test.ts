import t from 'tap'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import type { Pod } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf, testPod } from '../testing/objects.ts'

const controllers = ['disruption-controller']

t.test("a PDB uses a custom resource's scale, and notices when a pod stops matching", async (t) => {
  const world = await ClusterWorld.start(1n, { controllers })
  const served: Record<string, unknown> = {
    '/apis/x.test/v1': { resources: [{ name: 'herds', kind: 'Herd', namespaced: true }] },
    '/apis/x.test/v1/namespaces/default/herds/h/scale': { metadata: { uid: 'uid-h' }, spec: { replicas: 2 } },
  }
  world.api.serve = (path) => served[path]
  const ownerReferences = [
    { apiVersion: 'x.test/v1', kind: 'Herd', name: 'h', uid: 'uid-h', controller: true },
  ]
  const member = (name: string, app: string): Pod => {
    const pod = testPod({ name, nodeName: 'n1' })
    return { ...pod, metadata: { ...pod.metadata, labels: { app }, ownerReferences } }
  }
  for (const name of ['a', 'b']) world.api.set(pods, member(name, 'herd'))
  world.api.set(podDisruptionBudgets, {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: 'b', namespace: 'default' },
    spec: { maxUnavailable: 1, selector: { matchLabels: { app: 'herd' } } },
  })
  const status = () => world.api.get(podDisruptionBudgets, 'default', 'b')?.status
  await world.run(3000)
  t.match(status(), { expectedPods: 2, disruptionsAllowed: 1 })
  world.api.set(pods, member('b', 'other'))
  await world.run(1000)
  t.match(status(), { currentHealthy: 1, disruptionsAllowed: 0 })
})

t.test('a PDB allows no disruption once the owner of its pods is deleted', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers })
  const ownerReferences = [
    { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'uid-web', controller: true },
  ]
  const pod = testPod({ name: 'a', nodeName: 'n1' })
  world.api.set(deployments, deploymentOf('web', { replicas: 1 }))
  world.api.set(pods, { ...pod, metadata: { ...pod.metadata, ownerReferences } })
  world.api.set(podDisruptionBudgets, {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: 'b', namespace: 'default' },
    spec: { maxUnavailable: 1, selector: {} },
  })
  const status = () => world.api.get(podDisruptionBudgets, 'default', 'b')?.status
  await world.run(3000)
  t.equal(status()?.disruptionsAllowed, 1)
  world.api.remove(deployments, 'default', 'web')
  await world.until(() => status()?.disruptionsAllowed === 0, 'the PDB to close')
  t.match(status()?.conditions, [{ reason: 'SyncFailed' }])
})

t.test('a stale DisruptionTarget condition is reset', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers })
  const reasons = ['PreemptionByScheduler', 'TerminationByKubelet']
  for (const reason of reasons) {
    const conditions = [
      { type: 'DisruptionTarget', status: 'True', reason, lastTransitionTime: '2020-01-01T00:00:00Z' },
    ]
    world.api.set(pods, {
      ...testPod({ name: reason.toLowerCase(), nodeName: 'n1' }),
      status: { phase: 'Running', conditions },
    })
  }
  await world.run(3000)
  const targets = reasons.map(
    (reason) =>
      findCondition(
        world.api.get(pods, 'default', reason.toLowerCase())?.status.conditions,
        'DisruptionTarget',
      )?.status,
  )
  t.same(targets, ['False', 'True'])
})

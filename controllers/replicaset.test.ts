import * as fc from 'fast-check'
import t from 'tap'
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { pods } from '../lib/api/core/pod.ts'
import { forbidden, namespaceTerminating, timeout } from '../lib/api/meta/status.ts'
import type { ReplicaSet, Unsaved } from '../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import { runs } from '../lib/platform/testing/runs.ts'
import { uncertainGraceMs } from './framework/pod-control.ts'
import { planReplicaSet, replicaSetStatus } from './replicaset.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { epochMs, testPod } from './testing/objects.ts'

const now = '2026-01-01T00:00:00Z'

function setOf(replicas: number, more: Partial<NonNullable<ReplicaSet['spec']>> = {}): ReplicaSet {
  const labels = { app: 'web' }
  return persisted<Unsaved<ReplicaSet>>({
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: persistedMeta({ name: 'web', namespace: 'default', generation: 3 }),
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'web:1' }] } },
      ...more,
    },
  })
}

const podsOf = (count: number) =>
  Array.from({ length: count }, (_, index) => testPod({ name: `p${index}`, labels: { app: 'web' } }))
const observe = (replicaSet: ReplicaSet, owned = podsOf(0)) => ({
  replicaSet,
  pods: owned,
  siblings: owned,
  nowMs: epochMs + 60_000,
})

t.test('the plan creates or deletes exactly the difference, up to the burst limit', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 1500 }), fc.integer({ min: 0, max: 700 }), (replicas, count) => {
      const action = planReplicaSet(observe(setOf(replicas), podsOf(count)))
      const change =
        action.type === 'create' ? action.count : action.type === 'delete' ? -action.pods.length : 0
      const wanted = replicas - count
      if (change !== Math.sign(wanted) * Math.min(Math.abs(wanted), 500))
        throw new Error(`${change} for ${wanted}`)
    }),
    { numRuns: runs(60) },
  )
  t.pass('60 sizes')
})

t.test('a ReplicaSet that is being deleted creates and deletes no pods', (t) => {
  const set = setOf(3)
  const terminating = { ...set, metadata: { ...set.metadata, deletionTimestamp: now } }
  t.same(planReplicaSet(observe(terminating)), { type: 'none' })
  t.end()
})

t.test('the status counts total, ready and available pods', (t) => {
  const set = setOf(3, { minReadySeconds: 30 })
  const owned = [
    testPod({ name: 'a', labels: { app: 'web' }, readySinceMs: epochMs }),
    testPod({ name: 'b', labels: { app: 'web' }, readySinceMs: epochMs + 50_000 }),
    testPod({ name: 'c', labels: { app: 'other' }, ready: false }),
  ]
  t.match(replicaSetStatus(observe(set, owned), undefined, now), {
    replicas: 3,
    fullyLabeledReplicas: 2,
    readyReplicas: 2,
    availableReplicas: 1,
    observedGeneration: 3,
  })
  t.end()
})

t.test('ReplicaFailure is set until the failure clears', (t) => {
  const set = setOf(3)
  const failed = replicaSetStatus(observe(set), new Error('no quota'), now)
  t.match(failed.conditions, [
    { type: 'ReplicaFailure', status: 'True', reason: 'FailedCreate', message: 'no quota' },
  ])
  const after = replicaSetStatus(observe({ ...set, status: failed }), undefined, now)
  t.same(after.conditions, [])
  t.end()
})

t.test(
  'an exhausted quota sees one create at a time, and all pods are created once it is raised',
  async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['replicaset-controller'] })
    let isClosed = true
    let attempts = 0
    world.api.intercept = ({ method, target }) => {
      if (!isClosed || method !== 'POST' || target.kind.resource !== 'pods') return undefined
      attempts += 1
      return { type: 'refuse', error: forbidden(target.kind, '', 'exceeded quota') }
    }
    world.api.set(replicaSets, setOf(20))
    const condition = () => world.api.get(replicaSets, 'default', 'web')?.status.conditions?.[0]?.reason
    await world.until(() => condition() === 'FailedCreate', 'the condition')
    await world.run(2000)
    t.ok(attempts < 15, `${attempts} requests`)
    isClosed = false
    await world.until(() => world.activePods().length === 20, 'all pods', 120_000)
    await world.until(() => condition() === undefined, 'the condition to go')
  },
)

t.test(
  'ReplicaFailure stays while the outcome of a create is unknown, unless no pod is missing',
  async (t) => {
    const world = await ClusterWorld.start(3n, { controllers: ['replicaset-controller'] })
    let attempts = 0
    world.api.intercept = ({ method, target }) => {
      if (method !== 'POST' || target.kind.resource !== 'pods') return undefined
      attempts += 1
      const error = attempts === 1 ? forbidden(target.kind, '', 'exceeded quota') : timeout('no response')
      return { type: 'refuse', error }
    }
    const current = () => world.api.get(replicaSets, 'default', 'web')
    const failure = () => current()?.status.conditions?.[0]?.message
    world.api.set(replicaSets, setOf(1))
    await world.until(() => attempts === 4, 'two grace periods')
    t.match(failure(), /exceeded quota/)
    world.api.set(replicaSets, { ...setOf(0), ...current(), spec: setOf(0).spec })
    await world.until(() => failure() === undefined, 'the condition to go', uncertainGraceMs / 2)
  },
)

t.test('creates are not retried in a terminating namespace', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers: ['replicaset-controller'] })
  let attempts = 0
  world.api.intercept = ({ method, target }) => {
    if (method !== 'POST' || target.kind.resource !== 'pods') return undefined
    attempts += 1
    return { type: 'refuse', error: namespaceTerminating(target.kind, '', 'default') }
  }
  world.api.set(replicaSets, setOf(3))
  await world.run(20_000)
  t.ok(attempts <= 3, `${attempts} requests`)
  t.equal(world.api.all(pods).length, 0)
})

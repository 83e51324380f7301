import * as fc from 'fast-check'
import t from 'tap'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import type { Deployment, DeploymentSpec } from '../../lib/api/types.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { deploymentOf, epochMs } from '../testing/objects.ts'
import { desiredReplicasAnnotation, fenceposts, maxReplicasAnnotation, replicaSetSize } from './draft.ts'
import { DeploymentModel } from './deployment.fixture.ts'
import { planDeployment } from './plan.ts'
import { isComplete } from './status.ts'

t.test('the first plan creates the set with its hash, revision and owner', (t) => {
  const deployment = deploymentOf('web')
  const plan = planDeployment({ deployment, replicaSets: [], hasRunningPods: () => false, nowMs: epochMs })
  const [create, annotate] = plan.actions
  t.match(create, { type: 'create-replica-set', replicaSet: { spec: { replicas: 3 } } })
  t.match(annotate, { type: 'annotate', annotations: { 'deployment.kubernetes.io/revision': '1' } })
  const set = create?.type === 'create-replica-set' ? create.replicaSet : undefined
  const hash = set?.metadata.labels?.['pod-template-hash']
  t.equal(set?.metadata.name, `web-${hash}`)
  t.equal(set?.spec?.selector.matchLabels?.['pod-template-hash'], hash)
  t.match(set?.metadata.ownerReferences, [{ kind: 'Deployment', name: 'web', controller: true }])
  t.match(findCondition(plan.status.conditions, 'Progressing'), { reason: 'NewReplicaSetCreated' })
  t.end()
})

t.test(
  'a rollout ends with one active ReplicaSet, NewReplicaSetAvailable and an incremented revision',
  (t) => {
    const model = new DeploymentModel(deploymentOf('web'))
    model.settle()
    model.setImage('web:2')
    model.settle()
    t.same(model.sizes(), { 'web:1': 0, 'web:2': 3 })
    t.match(findCondition(model.deployment.status.conditions, 'Progressing'), {
      status: 'True',
      reason: 'NewReplicaSetAvailable',
    })
    t.match(findCondition(model.deployment.status.conditions, 'Available'), { status: 'True' })
    t.equal(model.deployment.metadata.annotations?.['deployment.kubernetes.io/revision'], '2')
    t.end()
  },
)

t.test('a revision above 2^53 is incremented exactly', (t) => {
  const model = new DeploymentModel(deploymentOf('web'))
  model.settle()
  const annotations = { 'deployment.kubernetes.io/revision': '3546343826724305832' }
  model.replicaSets = model.replicaSets.map((set) => ({
    ...set,
    metadata: { ...set.metadata, annotations: { ...set.metadata.annotations, ...annotations } },
  }))
  model.setImage('web:2')
  model.settle()
  t.equal(model.deployment.metadata.annotations?.['deployment.kubernetes.io/revision'], '3546343826724305833')
  t.end()
})

t.test('a finished rollout whose pods become unready has no deadline to check', (t) => {
  const model = new DeploymentModel(deploymentOf('web'))
  model.settle()
  model.makeUnready(1)
  model.planOnce()
  t.equal(model.lastPlan?.requeueAfterMs, undefined)
  t.end()
})

t.test('a stalled rollout is reported after its progress deadline', (t) => {
  const model = new DeploymentModel(deploymentOf('web', { progressDeadlineSeconds: 60 }))
  model.settle()
  model.brokenImages.add('web:2')
  model.setImage('web:2')
  model.settle()
  t.match(model.lastPlan?.requeueAfterMs, Number)
  model.nowMs += 70_000
  model.settle()
  t.match(findCondition(model.deployment.status.conditions, 'Progressing'), {
    status: 'False',
    reason: 'ProgressDeadlineExceeded',
    message: /^ReplicaSet "web-.*" has timed out progressing\.$/,
  })
  t.end()
})

t.test('old revisions beyond the limit are deleted, oldest first, and only when empty', (t) => {
  const model = new DeploymentModel(deploymentOf('web', { revisionHistoryLimit: 2 }))
  for (const image of ['web:1', 'web:2', 'web:3', 'web:4', 'web:5']) {
    model.setImage(image)
    model.settle()
  }
  t.same(model.sizes(), { 'web:3': 0, 'web:4': 0, 'web:5': 3 })
  t.end()
})

t.test('a Deployment without replicas is complete although its stored status omits the counts', (t) => {
  const deployment = deploymentOf('web', { replicas: 0 })
  t.ok(isComplete(deployment, { observedGeneration: deployment.metadata.generation }))
  t.end()
})

const bound = fc.oneof(
  fc.integer({ min: 0, max: 6 }),
  fc.integer({ min: 0, max: 100 }).map((percent) => `${percent}%`),
)
const event = fc.oneof(
  fc.record({ type: fc.constant('image' as const), image: fc.integer({ min: 1, max: 4 }) }),
  fc.record({ type: fc.constant('replicas' as const), replicas: fc.integer({ min: 0, max: 12 }) }),
  fc.record({ type: fc.constant('pods' as const), count: fc.integer({ min: 0, max: 5 }) }),
  fc.record({ type: fc.constant('unready' as const), count: fc.integer({ min: 1, max: 3 }) }),
  fc.record({ type: fc.constant('step' as const) }),
)

/**
 * Asserts the invariants of one controller step. `maxUnavailable` constrains only rollout steps: like
 * upstream, proportional scaling ignores which pods are available.
 */
function checkStep(
  model: DeploymentModel,
  before: { total: number; available: number },
  isScaling: boolean,
): void {
  const { maxSurge, maxUnavailable } = fenceposts(model.deployment)
  const replicas = model.deployment.spec.replicas
  const total = model.replicaSets.reduce((sum, set) => sum + replicaSetSize(set), 0)
  if (total > Math.max(before.total, replicas + maxSurge)) {
    throw new Error(`${total} pods wanted, from ${before.total}, with ${replicas} + ${maxSurge} allowed`)
  }
  const kept = model.availableWithin()
  if (!isScaling && kept < Math.min(before.available, replicas - maxUnavailable)) {
    throw new Error(
      `${kept} available left of ${before.available}, with ${replicas} - ${maxUnavailable} demanded`,
    )
  }
}

t.test('no step goes beyond maxSurge or below maxUnavailable, and every rollout converges', async (t) => {
  await fc.assert(
    fc.property(
      fc.record({ maxSurge: bound, maxUnavailable: bound, replicas: fc.integer({ min: 0, max: 12 }) }),
      fc.array(event, { maxLength: 40 }),
      ({ maxSurge, maxUnavailable, replicas }, events) => {
        const spec: Partial<DeploymentSpec> = {
          replicas,
          strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge, maxUnavailable } },
        }
        const model = new DeploymentModel(deploymentOf('web', spec))
        for (const each of events) {
          if (each.type === 'image') model.setImage(`web:${each.image}`)
          if (each.type === 'replicas') model.change({ replicas: each.replicas })
          if (each.type === 'pods') model.makeReady(each.count)
          if (each.type === 'unready') model.makeUnready(each.count)
          const before = { ...model.totals(), available: model.availableWithin() }
          model.planOnce()
          checkStep(model, before, each.type === 'replicas')
          // The next sync may come before the ReplicaSets' status has followed their new sizes.
          const stale = { ...model.totals(), available: model.availableWithin() }
          model.planOnce()
          checkStep(model, stale, false)
          model.followSizes()
        }
        model.settle()
        const image = model.image()
        const wanted = model.deployment.spec.replicas
        for (const [name, size] of Object.entries(model.sizes())) {
          if (size !== (name === image ? wanted : 0))
            throw new Error(`did not converge: ${JSON.stringify(model.sizes())}`)
        }
        const { status } = model.deployment satisfies Deployment
        if (status.availableReplicas !== wanted || status.updatedReplicas !== wanted) {
          throw new Error(`status did not converge: ${JSON.stringify(status)}`)
        }
      },
    ),
    { numRuns: runs(400) },
  )
  t.pass('400 schedules')
})

/** A deployment in the middle of a rollout: sets by image, each with a size and available pods. */
function midway(
  replicas: number,
  sets: Readonly<Record<string, readonly [size: number, available: number]>>,
) {
  const rollingUpdate = { maxSurge: 3, maxUnavailable: 2 }
  const model = new DeploymentModel(
    deploymentOf('web', { replicas: 1, strategy: { type: 'RollingUpdate', rollingUpdate } }),
  )
  for (const image of Object.keys(sets)) {
    model.setImage(image)
    model.settle()
  }
  model.change({ replicas })
  model.force(sets)
  return model
}

t.test('unavailable old pods are deleted first, unless new pods have exhausted maxUnavailable', (t) => {
  const healthyNew = midway(10, { 'web:1': [10, 8], 'web:2': [0, 0] })
  healthyNew.makeSized()
  healthyNew.planOnce()
  t.match(healthyNew.sizes(), { 'web:2': 3 })
  const cleaned = midway(10, { 'web:1': [10, 8], 'web:2': [3, 0] })
  cleaned.makeSized()
  cleaned.planOnce()
  t.match(cleaned.sizes(), { 'web:1': 8, 'web:2': 3 }, 'the two that are not available')
  const waiting = midway(10, { 'web:1': [8, 6], 'web:2': [5, 0] })
  waiting.makeSized()
  waiting.planOnce()
  t.match(waiting.sizes(), { 'web:1': 8, 'web:2': 5 }, 'nothing: 13 - 8 - 5 = 0')
  t.end()
})

t.test('proportional scaling totals exactly replicas plus surge, despite rounding', async (t) => {
  const size = fc.integer({ min: 1, max: 20 })
  await fc.assert(
    fc.property(size, size, size, fc.integer({ min: 0, max: 60 }), (a, b, c, replicas) => {
      const model = midway(1, { 'web:1': [a, 0], 'web:2': [b, 0], 'web:3': [c, 0] })
      model.makeSized(a + b + c)
      model.change({ replicas })
      model.planOnce()
      const { maxSurge } = fenceposts(model.deployment)
      const total = model.totals().total
      const wanted = replicas === 0 ? 0 : replicas + maxSurge
      const isUnscaled = replicas === a + b + c - 3
      if (!isUnscaled && total !== wanted) throw new Error(`${JSON.stringify(model.sizes())} for ${wanted}`)
    }),
    { numRuns: runs(300) },
  )
  t.pass('300 scales')
})

t.test('no write of proportional scaling exceeds maxSurge, whatever sizes the sets record', async (t) => {
  const size = fc.integer({ min: 1, max: 8 })
  const triple = fc.tuple(size, size, size)
  let growths = 0
  await fc.assert(
    fc.property(triple, triple, size, ([a, b, c], recorded, replicas) => {
      const model = midway(replicas, { 'web:1': [a, 0], 'web:2': [b, 0], 'web:3': [c, 0] })
      // Without its revision, the new set needs a write before the scaling, as an adopted one does.
      model.replicaSets = model.replicaSets.map((set, index) => {
        const annotations = {
          [desiredReplicasAnnotation]: '100',
          [maxReplicasAnnotation]: `${recorded[index]}`,
        }
        return { ...set, metadata: { ...set.metadata, annotations } }
      })
      model.planOnce()
      let total = a + b + c
      for (const action of model.lastPlan?.actions ?? []) {
        const { from = 0, to = 0 } = (action.type === 'update-replica-set' && action.scaled) || {}
        total += to - from
        if (to <= from) continue
        growths += 1
        if (total > replicas + 3) throw new Error(`${total} pods for ${replicas} + 3`)
      }
    }),
    { numRuns: runs(300) },
  )
  t.ok(growths > 0, 'some plans scale a set up')
})

t.test('pods that a ReplicaSet is about to delete do not count as available', async (t) => {
  const model = midway(3, { 'web:1': [2, 8], 'web:2': [3, 0] })
  model.makeSized()
  model.planOnce()
  t.same(model.sizes(), { 'web:1': 1, 'web:2': 3 })
})

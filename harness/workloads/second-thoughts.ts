/**
 * Verbs for the simulation in which a user changes something just before a controller would act irreversibly.
 * A controller that decides from a lagging cache then deletes what the user has kept.
 */
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { indexes, strategies, taskOf, withImage } from './applications.ts'
import { sampleImageOf, replicated, sampleTemplateOf } from './manifests.ts'
import { type WorkloadVerb, verb } from './workload.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'

/** Takes a pod out of its ReplicaSet, and then scales the ReplicaSet to zero. */
export const keepPod: WorkloadVerb = verb({ index: indexes }, (user, { index }) =>
  user.withOne(pods, index, async (pod) => {
    await user.patch(pods, pod.metadata.name, {
      metadata: { labels: { app: 'kept' }, ownerReferences: null },
    })
    await user.patch(replicaSets, controllerOf(pod)?.name ?? 'a', { spec: { replicas: 0 } })
  }),
)

/**
 * Replaces a ReplicaSet, and creates a pod that both the old and the new one select. An earlier orphan makes
 * the controller wait at its barrier meanwhile, so the controller may then see the new pod together with the
 * deleted owner.
 */
export const replaceOwner: WorkloadVerb = verb({ pauseMs: [20, 200] }, async (user, { pauseMs }) => {
  const name = `replaced-${user.serial}`
  const create = () => user.create(replicaSets, name, { spec: replicated(name, 2) })
  await create()
  await user.create(pods, `${name}-early`, { ...sampleTemplateOf(name) })
  await user.sleep(pauseMs)
  await user.delete(replicaSets, name, { propagationPolicy: 'Background' })
  await create()
  await user.create(pods, `${name}-late`, { ...sampleTemplateOf(name) })
})

/**
 * Removes the owner references of completed Jobs, and then sets the history limit of their CronJobs to zero.
 */
export const keepJobs: WorkloadVerb = verb({}, async (user) => {
  // The first Jobs complete just after the full minute.
  const untilMs = 60_500 - (user.context.platform.clock.wallMs() % 60_000)
  if (untilMs < 10_000) await user.sleep(untilMs)
  for (const job of user.all(jobs)) {
    const owner = controllerOf(job)
    if (!owner || !isConditionTrue(job.status.conditions, 'Complete')) continue
    await user.patch(jobs, job.metadata.name, { metadata: { ownerReferences: null } })
    await user.patch(cronJobs, owner.name, { spec: { successfulJobsHistoryLimit: 0 } })
  }
})

/** Changes a StatefulSet's retention policy from Delete to Retain, after one of its pods is gone. */
export const keepClaims: WorkloadVerb = verb({}, async (user) => {
  const retaining = (whenDeleted: string): object => ({
    persistentVolumeClaimRetentionPolicy: { whenDeleted, whenScaled: 'Retain' },
  })
  for (const spec of [{ ...retaining('Delete'), replicas: 2 }, { replicas: 1 }, retaining('Retain')]) {
    await user.patch(statefulSets, 'a', { spec })
    await user.sleep(200)
  }
})

/** Scales down and up again, before the claims of the last ordinal have been deleted. */
export const scaleBackUp: WorkloadVerb = verb({}, async (user) => {
  for (const replicas of [2, 1, 2]) {
    const persistentVolumeClaimRetentionPolicy = { whenScaled: 'Delete' }
    await user.patch(statefulSets, 'a', { spec: { replicas, persistentVolumeClaimRetentionPolicy } })
    await user.sleep(replicas === 1 ? 1 : 200)
  }
})

/** A Job whose pod can come and go while a cache lags. Only the Job's status then records the success. */
export const runOnce: WorkloadVerb = verb({}, (user) =>
  user.create(jobs, `once-${user.serial}`, { spec: { template: taskOf('true') } }),
)

/** Extends the time to live of a finished Job just before it ends. */
export const keepFinishedJob: WorkloadVerb = verb({}, async (user) => {
  const name = `kept-${user.serial}`
  await user.create(jobs, name, { spec: { template: taskOf('true'), ttlSecondsAfterFinished: 2 } })
  await user.sleep(1000)
  const finishedMs = parseApiTime(
    user.all(jobs).find(({ metadata }) => metadata.name === name)?.status.completionTime,
  )
  if (finishedMs === undefined) return
  await user.sleep(Math.max(0, finishedMs + 1950 - user.context.platform.clock.wallMs()))
  await user.patch(jobs, name, { spec: { ttlSecondsAfterFinished: 3600 } })
})

export const daemonSetRollouts: Readonly<Record<string, WorkloadVerb>> = {
  'label-and-select': verb({}, async (user) => {
    const labels = { [`example.com/pool-${user.serial}`]: 'yes' }
    await user.create(daemonSets, 'pooled', { spec: replicated('pooled', undefined) })
    await user.sleep(500)
    for (const { metadata } of user.all(nodes))
      await user.patch(nodes, metadata.name, { metadata: { labels } })
    await user.patch(daemonSets, 'pooled', { spec: { template: { spec: { nodeSelector: labels } } } })
  }),
  // Rolls out a DaemonSet with a limit of two. Other rollouts rarely last long enough, on enough nodes, to
  // reach a limit above one.
  'roll-in-pairs': verb({ limit: ['maxSurge', 'maxUnavailable'] }, async (user, { limit }) => {
    const updateStrategy = { rollingUpdate: { maxSurge: 0, maxUnavailable: 0, [limit]: 2 } }
    await user.create(daemonSets, 'paired', { spec: { ...replicated('paired', undefined), updateStrategy } })
    await user.sleep(1000)
    await user.patch(daemonSets, 'paired', withImage(sampleImageOf(2)))
  }),
  // Rolls out a missing image. A healthy pod becomes available within milliseconds, so only a broken pod
  // keeps a rollout at its limit.
  'roll-to-broken': verb({ maxUnavailable: [1, 2] }, async (user, { maxUnavailable }) => {
    const name = `stuck-${user.serial}`
    const updateStrategy = { rollingUpdate: { maxSurge: 0, maxUnavailable } }
    await user.create(daemonSets, name, { spec: { ...replicated(name, undefined), updateStrategy } })
    await user.sleep(1000)
    await user.patch(daemonSets, name, withImage('skedia.local/missing'))
    await user.sleep(1000)
    await user.delete(daemonSets, name)
  }),
  // Rolls out two missing images in a row. A node then has two outdated pods that were created in the same
  // second, and only one of them works.
  'fail-twice': verb({}, async (user) => {
    const name = 'stuck-surge'
    await user.create(daemonSets, name, {
      spec: { ...replicated(name, undefined), updateStrategy: strategies.surge },
    })
    for (const version of [1, 2]) {
      await user.sleep(200)
      await user.patch(daemonSets, name, withImage(`skedia.local/missing:${version}`))
    }
  }),
}

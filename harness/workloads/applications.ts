/** Workloads for the controllers that own pods. */
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { horizontalPodAutoscalers } from '../../lib/api/autoscaling/horizontal-pod-autoscaler.ts'
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { replicationControllers } from '../../lib/api/core/replication-controller.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { type ApiObject, objectKey } from '../../lib/client/index.ts'
import { sampleImageOf, replicated, sampleTemplateOf, versions } from './manifests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, rarely, type WorkloadVerb, verb, type SimWorkload } from './workload.ts'

export const garbageCollectorName = 'garbage-collector-controller'
export const indexes: readonly number[] = [0, 1, 2, 3]
const names = ['a', 'a', 'a', 'b']
const counts = [2, 0, 1, 3, 4] as const
const policies = ['Background', 'Foreground', 'Orphan'] as const

export const deletePod: WorkloadVerb = verb({ index: indexes }, (user, { index }) =>
  user.withOne(pods, index, ({ metadata }) => user.delete(pods, metadata.name)),
)

export const killContainerVerb: WorkloadVerb = verb({ index: indexes }, (user, { index }) =>
  user.withOne(pods, index, async (pod) => user.context.nodes?.killContainer(pod)),
)

export function scaleVerb<T extends ApiObject>(kind: Kind<T>): WorkloadVerb {
  return verb({ name: names, replicas: counts }, (user, { name, replicas }) =>
    user.patch(kind, name, { spec: { replicas } }),
  )
}

export function withImage(image: string): object {
  return { spec: { template: { spec: { containers: [{ name: 'c', image }] } } } }
}

function setImage<T extends ApiObject>(kind: Kind<T>): WorkloadVerb {
  return verb({ name: names, version: versions }, (user, { name, version }) =>
    user.patch(kind, name, withImage(sampleImageOf(version))),
  )
}

export function remove<T extends ApiObject>(kind: Kind<T>): WorkloadVerb {
  return verb({ name: ['b', 'a'], propagationPolicy: policies }, (user, { name, propagationPolicy }) =>
    user.delete(kind, name, { propagationPolicy }),
  )
}

/** Moves a pod out of its owner's selector, or into another's. */
export const relabel: WorkloadVerb = verb(
  { index: indexes, app: ['none', 'a', 'b'] },
  (user, { index, app }) =>
    user.withOne(pods, index, ({ metadata }) =>
      user.patch(pods, metadata.name, { metadata: { labels: { app } } }),
    ),
)

/**
 * Replaces a ControllerRevision with an unrelated object of the same name, so that its controller meets a
 * hash collision.
 */
const takeRevisionName: WorkloadVerb = verb({ index: indexes }, (user, { index }) =>
  user.withOne(controllerRevisions, index, async ({ metadata: { name } }) => {
    await Promise.all([
      user.delete(controllerRevisions, name),
      user.sleep(1).then(() => user.create(controllerRevisions, name, { revision: 1, data: {} })),
    ])
  }),
)

export const replicaSetsWorkload: SimWorkload = {
  name: 'replicasets',
  controllers: ['replicaset-controller', garbageCollectorName],
  verbs: {
    create: verb(
      { name: names, replicas: counts, minReadySeconds: [0, 1] },
      (user, { name, replicas, minReadySeconds }) =>
        user.create(replicaSets, name, { spec: { ...replicated(name, replicas), minReadySeconds } }),
    ),
    scale: scaleVerb(replicaSets),
    'scale-again': scaleVerb(replicaSets),
    delete: remove(replicaSets),
    'delete-pod': deletePod,
    'kill-container': killContainerVerb,
    'create-pod': verb({ app: names }, (user, { app }) =>
      user.create(pods, '', { ...sampleTemplateOf(app) }),
    ),
    // The new pod is an orphan, which a controller with a stale cache would adopt for the deleted owner.
    abandon: verb({ name: names, propagationPolicy: policies }, async (user, { name, propagationPolicy }) => {
      await user.delete(replicaSets, name, { propagationPolicy })
      await user.create(pods, `abandoned-${user.serial}`, { ...sampleTemplateOf(name) })
    }),
    relabel,
  },
}

export const replicationWorkload: SimWorkload = {
  name: 'replication',
  controllers: ['replicationcontroller-controller', 'horizontal-pod-autoscaler-controller'],
  verbs: {
    create: verb({ name: names, replicas: counts }, (user, { name, replicas }) =>
      user.create(replicationControllers, name, {
        spec: { replicas, selector: { app: name }, template: sampleTemplateOf(name) },
      }),
    ),
    scale: scaleVerb(replicationControllers),
    autoscale: verb(
      { name: names, minReplicas: [1, 2], maxReplicas: [2, 3], load: ['absent', '0', '2', '9'] },
      async (user, { name, load, ...limits }) => {
        const scaleTargetRef = { apiVersion: 'v1', kind: 'ReplicationController', name }
        const target = { type: 'AverageValue', averageValue: '1' }
        const metrics = [{ type: 'External', external: { metric: { name: `load-${load}` }, target } }]
        const spec = { scaleTargetRef, metrics, ...limits }
        await user.ensure(horizontalPodAutoscalers, name, { spec })
        await user.patch(horizontalPodAutoscalers, name, { spec })
      },
    ),
    'delete-pod': deletePod,
  },
  // Delete the autoscalers. They act on a timer, so the cluster would never be at rest.
  finish: (user) => user.of(horizontalPodAutoscalers).deleteCollection(),
}

export const strategies: Readonly<Record<'surge' | 'shrink' | 'recreate', object>> = {
  surge: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
  shrink: { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } },
  recreate: { type: 'Recreate' },
}

export const deploymentsWorkload: SimWorkload = {
  name: 'deployments',
  controllers: ['deployment-controller', 'replicaset-controller', garbageCollectorName],
  verbs: {
    create: verb(
      {
        name: names,
        replicas: counts,
        strategy: ['surge', 'shrink', 'recreate'],
        minReadySeconds: [0, 1],
        revisionHistoryLimit: [10, 0],
      },
      (user, { name, replicas, strategy, ...rest }) =>
        user.create(deployments, name, {
          spec: { ...replicated(name, replicas), strategy: strategies[strategy], ...rest },
        }),
    ),
    scale: scaleVerb(deployments),
    'set-image': setImage(deployments),
    'set-image-again': setImage(deployments),
    pause: verb({ name: names, paused: rarely }, (user, { name, paused }) =>
      user.patch(deployments, name, { spec: { paused } }),
    ),
    delete: remove(deployments),
    'delete-pod': deletePod,
    'delete-replicaset': verb({ index: indexes }, (user, { index }) =>
      user.withOne(replicaSets, index, ({ metadata }) => user.delete(replicaSets, metadata.name)),
    ),
  },
}

/** Adds whole rollouts as verbs, for simulated nodes, on which more pods and a failing pull cost nothing. */
export function withScriptedRollouts(workload: SimWorkload): SimWorkload {
  return {
    ...workload,
    verbs: {
      ...workload.verbs,
      // Scales a rollout that is stuck. Other rollouts end so soon that scaling hardly ever meets two active
      // ReplicaSets.
      'scale-stuck-rollout': verb(
        { replicas: [2, 2, 2, 5], maxSurge: [1, 2] },
        async (user, { replicas, maxSurge }) => {
          const stuck = `stuck-${user.serial}`
          const strategy = { rollingUpdate: { maxSurge, maxUnavailable: 1 } }
          await user.create(deployments, stuck, { spec: { ...replicated(stuck, 4), strategy } })
          await user.sleep(1000)
          await user.patch(deployments, stuck, withImage('skedia.local/missing'))
          await user.sleep(500)
          await user.patch(deployments, stuck, { spec: { replicas } })
          await user.sleep(500)
          await user.delete(deployments, stuck)
        },
      ),
      // Plays one undisturbed rollout with the strategy Recreate. The invariant needs one, and the other
      // verbs rarely leave a Deployment alone for so long.
      recreate: verb({ replicas: [1, 2] }, async (user, { replicas }) => {
        const name = `recreated-${user.serial}`
        await user.create(deployments, name, {
          spec: { ...replicated(name, replicas), strategy: strategies.recreate },
        })
        await user.sleep(1500)
        await user.patch(deployments, name, withImage(sampleImageOf(2)))
      }),
    },
    finish: removeStuckRollouts,
  }
}

/**
 * Deletes all objects of stuck rollouts, including those that races have orphaned and those that controllers
 * with stale caches create meanwhile.
 */
export async function removeStuckRollouts(user: SimUser): Promise<void> {
  const kinds = [anyKind(deployments), anyKind(daemonSets), anyKind(replicaSets), anyKind(pods)]
  const findStuck = () =>
    kinds.flatMap((kind) =>
      user
        .all(kind)
        .filter(({ metadata: { labels, name } }) => (labels?.['app'] ?? name).startsWith('stuck-'))
        .map(({ metadata: { name } }) => ({ kind, name })),
    )
  for (let stuck = findStuck(); stuck.length > 0; stuck = findStuck()) {
    for (const { kind, name } of stuck) await user.delete(kind, name)
    await user.sleep(8000)
  }
}

export const statefulSetsWorkload: SimWorkload = {
  name: 'statefulsets',
  controllers: ['statefulset-controller', garbageCollectorName],
  verbs: {
    create: verb(
      {
        name: names,
        replicas: counts,
        podManagementPolicy: ['OrderedReady', 'Parallel'],
        minReadySeconds: [0, 1],
      },
      (user, { name, replicas, ...rest }) =>
        user.create(statefulSets, name, {
          spec: { ...replicated(name, replicas), serviceName: name, ...rest },
        }),
    ),
    scale: scaleVerb(statefulSets),
    'set-image': setImage(statefulSets),
    'set-strategy': verb(
      { name: names, partition: [0, 1, 2], isManual: rarely },
      (user, { name, partition, isManual }) => {
        const updateStrategy = isManual
          ? { type: 'OnDelete', rollingUpdate: null }
          : { type: 'RollingUpdate', rollingUpdate: { partition } }
        return user.patch(statefulSets, name, { spec: { updateStrategy } })
      },
    ),
    delete: remove(statefulSets),
    'take-revision-name': takeRevisionName,
    'delete-pod': deletePod,
    'kill-container': killContainerVerb,
  },
}

export const daemonSetsWorkload: SimWorkload = {
  name: 'daemonsets',
  controllers: ['daemonset-controller', garbageCollectorName],
  verbs: {
    create: verb(
      { name: names, strategy: ['shrink', 'surge'], isSelective: eitherBoolean, minReadySeconds: [0, 1] },
      (user, { name, strategy, isSelective, minReadySeconds }) => {
        const shared = replicated(name, undefined, isSelective ? { nodeSelector: { daemon: 'yes' } } : {})
        return user.create(daemonSets, name, {
          spec: { ...shared, updateStrategy: strategies[strategy], minReadySeconds },
        })
      },
    ),
    'set-image': setImage(daemonSets),
    'label-node': verb({ node: ['n1', 'n2'], daemon: ['yes', 'no'] }, (user, { node, daemon }) =>
      user.patch(nodes, node, { metadata: { labels: { daemon } } }),
    ),
    delete: remove(daemonSets),
    'take-revision-name': takeRevisionName,
    'delete-pod': deletePod,
  },
}

export function taskOf(script: string): object {
  const containers = [{ name: 'c', image: sampleImageOf(1), command: ['sh', '-c', script] }]
  return { spec: { containers, restartPolicy: 'Never', terminationGracePeriodSeconds: 2 } }
}

export const jobsWorkload: SimWorkload = {
  name: 'jobs',
  controllers: [
    'job-controller',
    'ttl-after-finished-controller',
    'pod-garbage-collector-controller',
    garbageCollectorName,
  ],
  verbs: {
    create: verb(
      {
        name: ['a', 'b', 'c'],
        script: ['sleep 1', 'true', 'sleep 3', 'false'],
        completions: [2, 1, 4],
        parallelism: [1, 2, 3],
        completionMode: ['NonIndexed', 'Indexed'],
        backoffLimit: [1, 0],
        podReplacementPolicy: ['TerminatingOrFailed', 'Failed'],
        limit: ['none', 'none', 'ttlSecondsAfterFinished', 'activeDeadlineSeconds'],
      },
      (user, { name, script, limit, ...rest }) =>
        user.create(jobs, name, {
          spec: { ...rest, ...(limit !== 'none' && { [limit]: 2 }), template: taskOf(script) },
        }),
    ),
    suspend: verb({ index: indexes, suspend: eitherBoolean }, (user, { index, suspend }) =>
      user.withOne(jobs, index, ({ metadata }) => user.patch(jobs, metadata.name, { spec: { suspend } })),
    ),
    resize: verb({ index: indexes, parallelism: [1, 2, 3] }, (user, { index, parallelism }) =>
      user.withOne(jobs, index, ({ metadata }) => user.patch(jobs, metadata.name, { spec: { parallelism } })),
    ),
    'set-ttl': verb({ index: indexes, ttlSecondsAfterFinished: [0, 2, 3600] }, (user, { index, ...spec }) =>
      user.withOne(jobs, index, ({ metadata }) => user.patch(jobs, metadata.name, { spec })),
    ),
    'create-external': verb({ suspend: eitherBoolean }, (user, { suspend }) =>
      user.create(jobs, 'external', {
        spec: { suspend, managedBy: 'example.com/queue', template: taskOf('true') },
      }),
    ),
    delete: remove(jobs),
    'delete-pod': deletePod,
  },
  finish: async (user) => {
    // Resume suspended Jobs that count failures per index. A failed pod carries the count of its index, so it
    // stays tracked until its replacement exists.
    for (const { metadata, spec } of user.all(jobs))
      if (spec.suspend && spec.backoffLimitPerIndex !== undefined)
        await user.patch(jobs, metadata.name, { spec: { suspend: false } })
    // Delete orphaned pods that restart on failure, because only a Job would end their restarts. First wait
    // for any orphaning deletion that is in progress.
    const restarting = () => user.all(pods).filter(({ spec }) => spec.restartPolicy === 'OnFailure')
    const isOrphaning = () => user.all(jobs).some(({ metadata }) => metadata.finalizers?.includes('orphan'))
    while (restarting().length > 0 && isOrphaning()) await user.sleep(500)
    // Also delete a pod that a user created for a Job after the Job had finished, because the Job ignores
    // such a pod.
    const isLate = ({ ownerReferences, creationTimestamp = '' }: ApiObject['metadata']): boolean =>
      user
        .all(jobs)
        .filter(({ metadata }) => ownerReferences?.some(({ uid }) => uid === metadata.uid))
        .flatMap(({ status }) => status.conditions ?? [])
        .some(
          ({ type, lastTransitionTime = '' }) =>
            ['Complete', 'Failed'].includes(type) && lastTransitionTime <= creationTimestamp,
        )
    // A later deletion can replace the finalizer while the patch that orphans a pod is still in flight.
    const mayBeOrphaned = ({ namespace, ownerReferences = [] }: ApiObject['metadata']): boolean =>
      ownerReferences.every(({ name, uid }) =>
        user.context.objects
          .states(jobs, objectKey(namespace, name), 0)
          .some((job) => job?.metadata.uid === uid && job.metadata.finalizers?.includes('orphan')),
      )
    for (const { metadata } of restarting())
      if (mayBeOrphaned(metadata) || isLate(metadata)) await user.delete(pods, metadata.name)
  },
}

/** A simulation begins at 00:00:52, so both schedules are first due during its faults. */
export const cronJobsWorkload: SimWorkload = {
  name: 'cronjobs',
  controllers: ['cronjob-controller', 'job-controller', garbageCollectorName],
  verbs: {
    create: verb(
      {
        name: ['a', 'b', 'c'],
        schedule: ['1 0 * * *', '1 0 * * *', '1,2 0 * * *'],
        concurrencyPolicy: ['Allow', 'Forbid', 'Replace'],
        successfulJobsHistoryLimit: [3, 0],
        seconds: [0, 2, 2, 62],
      },
      (user, { name, seconds, ...rest }) =>
        user.create(cronJobs, name, {
          spec: { ...rest, jobTemplate: { spec: { template: taskOf(`sleep ${seconds}`) } } },
        }),
    ),
    suspend: verb({ name: names, suspend: rarely }, (user, { name, suspend }) =>
      user.patch(cronJobs, name, { spec: { suspend } }),
    ),
    delete: verb(
      { name: ['b', 'c'], propagationPolicy: ['Background', 'Foreground'] },
      (user, { name, propagationPolicy }) => user.delete(cronJobs, name, { propagationPolicy }),
    ),
    'delete-job': verb({ index: indexes }, (user, { index }) =>
      user.withOne(jobs, index, ({ metadata }) =>
        user.delete(jobs, metadata.name, { propagationPolicy: 'Background' }),
      ),
    ),
  },
  // Suspend a CronJob whose Job lost its owner reference before the run was recorded. As in Kubernetes, that
  // run stays due. See "a run stays due after its Job is disowned" in `transcripts/exemptions.txt`.
  finish: async (user) => {
    for (const { metadata, status } of user.all(cronJobs)) {
      const firstRun = Math.floor(user.context.platform.clock.wallMs() / 86_400_000) * 1440 + 1
      const job = user.recall(jobs, `${metadata.name}-${firstRun}`)
      if (job && !job.metadata.ownerReferences && !status.lastScheduleTime)
        await user.patch(cronJobs, metadata.name, { spec: { suspend: true } })
    }
  },
}

/**
 * The Job controller. It writes the status, then removes finalizers, then creates and deletes pods.
 * Exactly-once counting depends on this order (see `plan.ts`).
 * Source: Kubernetes pkg/controller/job/job_controller.go.
 */
import { jobs } from '../../lib/api/batch/job.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { Job, Pod } from '../../lib/api/persisted.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { addOwnerIndexes, adoptAndRelease } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { catchRejection, throwIfFailed } from '../framework/errors.ts'
import { createPods, deletePods, uncertainWaitMs } from '../framework/pod-control.ts'
import { existence } from '../framework/reads.ts'
import { isSameStatus } from '../framework/status.ts'
import type { ObservedJob } from './facts.ts'
import { isTracked, newJobPod, trackingFinalizer } from './job-pods.ts'
import { isFinished, type JobPlan, planJob, recentFailuresMs } from './plan.ts'

const component = 'job-controller'

export const jobController: ControllerDefinition = {
  name: component,
  start: (setup) => {
    addOwnerIndexes(setup.watch(podResource))
    setup.reconcileEach(jobs, {
      name: 'job',
      when: ({ spec }) => spec.managedBy === undefined || spec.managedBy === 'kubernetes.io/job-controller',
      reconcile,
    })
    setup.reconcileEach(podResource, {
      name: 'job-orphan-pods',
      when: (pod) => isTracked(pod) && (controllerOf(pod)?.kind ?? 'Job') === 'Job',
      reconcile: releaseIfOrphaned,
    })
  },
}

/** Removes the finalizer from a pod whose Job is gone, which could otherwise never be deleted. */
async function releaseIfOrphaned(context: ReconcileContext, pod: Pod): Promise<void> {
  const owner = controllerOf(pod)
  const job = owner && context.read(jobs).only(existence).get(pod.metadata.namespace, owner.name)
  if (job && job.metadata.uid === owner?.uid) return
  await release(context, pod)
  sometimes('job: a pod has outlived its Job', owner !== undefined)
}

/** The memory of one Job; see `ObservedJob.failuresMs`. */
const noFailures = (): { failuresMs: ReadonlyMap<string, number> } => ({ failuresMs: new Map() })

async function reconcile(context: ReconcileContext, job: Job): Promise<ReconcileResult | void> {
  const pods = await adoptAndRelease(context, {
    owner: job,
    ownerResource: jobs,
    resource: podResource,
    selector: labelSelectorFrom(job.spec.selector),
    isCandidate: (pod) => !isFinished(job) || controllerOf(pod) !== undefined,
    adoptMetadata: ({ metadata }) => ({
      finalizers: [...new Set([...(metadata.finalizers ?? []), trackingFinalizer])],
    }),
  })
  if (!pods) return
  const memory = context.memory(noFailures)
  const waitMs = uncertainWaitMs(context, job)
  const observed: ObservedJob = {
    job,
    pods,
    mayAct: waitMs === undefined && job.metadata.deletionTimestamp === undefined,
    failuresMs: memory.failuresMs,
    resetsStartTime: context.features.gates.MutableSchedulingDirectivesForSuspendedJobs,
    nowMs: context.nowMs(),
  }
  const plan = planJob(observed)
  memory.failuresMs = recentFailuresMs(observed)
  await execute(context, job, plan)
  return { requeueAfterMs: waitMs ?? plan.requeueAfterMs }
}

async function execute(context: ReconcileContext, job: Job, plan: JobPlan): Promise<void> {
  // Removing a pod's finalizer gives the pod a new resourceVersion, and its deletion must use that version.
  const released = new Map<Pod, Pod | undefined>()
  const releaseAll = async (pods: readonly Pod[]): Promise<void> => {
    for (const pod of pods) if (!released.has(pod)) released.set(pod, await release(context, pod))
  }
  const refusal = await catchRejection(writeStatus(context, job, plan).then(() => releaseAll(plan.release)))
  await releaseAll(plan.discard)
  const gone = [...plan.discard, ...plan.terminate]
    .map((pod) => (released.has(pod) ? released.get(pod) : pod))
    .filter(isDefined)
  const owner = { owner: job, component }
  const deleteError = await deletePods(context, owner, gone)
  const pods = plan.create.map(({ index, annotations }) => newJobPod(job, index, annotations))
  throwIfFailed(deleteError ?? (await createPods(context, owner, pods)) ?? refusal)
}

async function writeStatus(context: ReconcileContext, job: Job, { status, event }: JobPlan): Promise<void> {
  const recorder = context.recorder(component)
  if (!isSameStatus(status, job.status)) await context.updateStatus(jobs, { ...job, status })
  if (event?.reason === 'Completed' && (status.succeeded ?? 0) > (job.spec.completions ?? Infinity)) {
    const message = 'Too many succeeded pods running after completion count reached'
    recorder.event(job, 'Warning', 'TooManySucceededPods', message)
  }
  if (event) recorder.event(job, event.type, event.reason, event.message)
}

/** Removes the tracking finalizer, and returns the new version. Undefined if the pod is gone. */
function release(context: ReconcileContext, pod: Pod): Promise<Pod | undefined> {
  return context.removeFinalizer(podResource, pod, trackingFinalizer)
}

/**
 * The Job controller. It writes the status, then removes finalizers, then creates and deletes pods.
 * Exactly-once counting depends on this order (see `plan.ts`).
 * Source: Kubernetes pkg/controller/job/job_controller.go.
 */
import { jobs } from '../../lib/api/batch/job.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import { failedValidation, isNotFound } from '../../lib/api/meta/status.ts'
import type { Job, Pod } from '../../lib/api/persisted.ts'
import { keyOf, splitKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { addOwnerIndexes, adoptAndRelease, candidatesFor } from '../framework/adoption.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { refusalOf, throwIfFailed } from '../framework/errors.ts'
import { Expectations } from '../framework/expectations.ts'
import { handleOwned, ownerKeyIn } from '../framework/owned.ts'
import { createPods, deletePods } from '../framework/pod-control.ts'
import { isSameStatus } from '../framework/status.ts'
import type { ObservedJob } from './facts.ts'
import { isTracked, newJobPod, trackingFinalizer } from './job-pods.ts'
import { isFinished, type JobPlan, planJob, recentFailuresMs } from './plan.ts'

interface JobState {
  readonly context: ControllerContext
  readonly expectations: Expectations
  /** By pod uid, the resourceVersion at which the finalizer was removed. Kept until the cache catches up. */
  readonly released: Map<string, number>
  /** By Job uid; see `ObservedJob`. */
  readonly failuresMs: Map<string, ReadonlyMap<string, number>>
}

export const jobController: Controller = {
  name: 'job-controller',
  start: (context) => {
    const all = context.informer(jobs)
    const pods = context.informer(podResource)
    addOwnerIndexes(pods)
    const state: JobState = {
      context,
      expectations: new Expectations(context.platform.clock),
      released: new Map(),
      failuresMs: new Map(),
    }
    const queue = context.reconciler('job', { reconcile: (key, signal) => reconcile(state, key, signal) })
    const orphans = context.reconciler('job-orphan-pods', {
      reconcile: (key, signal) => releaseOrphan(state, key, signal),
    })
    all.onChange({
      add: (job) => queue.add(keyOf(job)),
      update: (_, job) => queue.add(keyOf(job)),
      delete: (job) => {
        state.failuresMs.delete(job.metadata.uid)
        queue.cancelDelay(keyOf(job))
        queue.add(keyOf(job))
        for (const pod of candidatesFor(pods, job)) if (isTracked(pod)) orphans.add(keyOf(pod))
      },
    })
    watchReleases(state)
    handleOwned({
      owners: all,
      kind: 'Job',
      selectorOf,
      owned: pods,
      queue,
      expectations: state.expectations,
    })
    const ownerKey = ownerKeyIn(all, 'Job')
    watchOrphans(context, orphans, ownerKey)
  },
}

function selectorOf(job: Job) {
  return labelSelectorFrom(job.spec?.selector)
}

/** Forgets a finalizer removal once the cache has caught up. */
function settleRelease({ released }: JobState, pod: Pod): void {
  if (showsRelease(pod, released.get(pod.metadata.uid) ?? Infinity)) released.delete(pod.metadata.uid)
}

/**
 * A removal that deletes the pod responds with its last stored version, which still has the finalizer. In a
 * later version, an adoption may have added the finalizer again.
 */
export function showsRelease(cached: Pod, responseVersion: number): boolean {
  const version = Number(cached.metadata.resourceVersion)
  return isTracked(cached) ? version > responseVersion : version >= responseVersion
}

function watchReleases(state: JobState): void {
  const { context, released } = state
  context.informer(podResource).onChange({
    add: (pod) => settleRelease(state, pod),
    update: (_, pod) => settleRelease(state, pod),
    delete: (pod) => released.delete(pod.metadata.uid),
  })
}

/** Removes the finalizer from pods whose Job is gone, which could otherwise never be deleted. */
function watchOrphans(
  context: ControllerContext,
  orphans: WorkQueue,
  ownerKey: (pod: Pod) => string | undefined,
): void {
  const enqueue = (pod: Pod) => {
    if (!isTracked(pod) || ownerKey(pod) !== undefined) return
    const controller = controllerOf(pod)
    if (controller === undefined || controller.kind === 'Job') orphans.add(keyOf(pod))
  }
  context.informer(podResource).onChange({ add: enqueue, update: (_, pod) => enqueue(pod) })
}

async function releaseOrphan(
  state: JobState,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const { context } = state
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (!pod || !isTracked(pod)) return
  const controller = controllerOf(pod)
  if (controller) {
    const job = await context.client
      .resource(jobs, namespace)
      .get(controller.name, { signal })
      .catch((error: unknown) => {
        if (isNotFound(error)) return undefined
        throw error
      })
    sometimes('job: a pod has outlived its Job', job?.metadata.uid !== controller.uid)
    const isCached = context.informer(jobs).get(namespace, controller.name)?.metadata.uid === controller.uid
    if (job?.metadata.uid === controller.uid) return isCached ? undefined : afterCacheMiss
  }
  await release(state, pod, signal)
}

async function reconcile(
  state: JobState,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { context, expectations, released } = state
  const { namespace, name } = splitKey(key)
  const job = context.informer(jobs).get(namespace, name)
  if (!job) return undefined
  if (job.spec?.managedBy !== undefined && job.spec.managedBy !== 'kubernetes.io/job-controller')
    return undefined
  const mayAct = expectations.isSatisfied(job.metadata.uid)
  const candidates = candidatesFor(context.informer(podResource), job)
  // Read together with the pods: during the await, the cache can catch up and `released` forget a pod.
  const releasedUids = new Set(
    candidates.map(({ metadata }) => metadata.uid).filter((uid) => released.has(uid)),
  )
  const pods = await adoptAndRelease({
    client: context.client,
    owner: job,
    ownerResource: jobs,
    resource: podResource,
    selector: selectorOf(job),
    candidates: isFinished(job) ? candidates.filter((pod) => controllerOf(pod) !== undefined) : candidates,
    adoptMetadata: (pod) => ({ finalizers: [...(pod.metadata.finalizers ?? []), trackingFinalizer] }),
    signal,
  })
  const observed: ObservedJob = {
    job,
    pods,
    mayAct: mayAct && job.metadata.deletionTimestamp === undefined,
    isReleased: (uid) => releasedUids.has(uid),
    failuresMs: state.failuresMs.get(job.metadata.uid) ?? new Map(),
    resetsStartTime: context.features.gates.MutableSchedulingDirectivesForSuspendedJobs,
    nowMs: context.nowMs(),
  }
  const plan = planJob(observed)
  if (context.informer(jobs).get(namespace, name))
    state.failuresMs.set(job.metadata.uid, recentFailuresMs(observed))
  await execute(state, { job, plan, signal })
  return { requeueAfterMs: plan.requeueAfterMs ?? expectations.retryAfterMs(job.metadata.uid) }
}

async function execute(
  state: JobState,
  { job, plan, signal }: { job: Job; plan: JobPlan; signal: AbortSignal },
): Promise<void> {
  const { context, expectations } = state
  const recorder = context.recorder('job-controller')
  const refusal = await refusalOf(count(state, job, plan, signal))
  for (const pod of plan.discard) await release(state, pod, signal)
  const control = { client: context.client, recorder, expectations, random: context.platform.random }
  const gone = [...plan.discard, ...plan.end]
  const deleteError = await deletePods(control, { owner: job, pods: gone, signal })
  const pods = plan.create.map(({ index, annotations }) => newJobPod(job, index, annotations))
  throwIfFailed(deleteError ?? (await createPods(control, { owner: job, pods, signal })) ?? refusal)
}

/** Writes the status, and then lets go of the pods that it accounts for. */
async function count(
  state: JobState,
  job: Job,
  { status, event, release: counted }: JobPlan,
  signal: AbortSignal,
): Promise<void> {
  const { context } = state
  const recorder = context.recorder('job-controller')
  if (!isSameStatus(status, job.status))
    await context.client.resource(jobs, job.metadata.namespace).updateStatus({ ...job, status }, { signal })
  if (event?.reason === 'Completed' && (status.succeeded ?? 0) > (job.spec?.completions ?? Infinity)) {
    const message = 'Too many succeeded pods running after completion count reached'
    recorder.event(job, 'Warning', 'TooManySucceededPods', message)
  }
  if (event) recorder.event(job, event.type, event.reason, event.message)
  for (const pod of counted) await release(state, pod, signal)
}

/** Removes the tracking finalizer. A missing pod is not an error. */
async function release(state: JobState, pod: Pod, signal: AbortSignal): Promise<void> {
  const { name, namespace, uid } = pod.metadata
  if (!isTracked(pod) || state.released.has(uid)) return
  const patch = {
    metadata: { uid, '$deleteFromPrimitiveList/finalizers': [trackingFinalizer] },
  }
  try {
    const { metadata } = await state.context.client
      .resource(podResource, namespace)
      .patch(name, patch, { type: 'strategic', signal })
    // The watch event may have arrived before the response.
    const cached = state.context.informer(podResource).get(namespace, name)
    if (cached?.metadata.uid !== uid) return
    sometimes('job: a finalizer is removed before the cache shows it')
    state.released.set(uid, Number(metadata.resourceVersion))
    settleRelease(state, cached)
  } catch (error) {
    if (!isNotFound(error) && !failedValidation(error)) throw error
  }
}

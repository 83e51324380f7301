/** Builds a Job's pods and reads their state. */
import { jobs } from '../../lib/api/batch/job.ts'
import { isPodTerminal, isPodTerminating, podCondition } from '../../lib/api/core/pod-conditions.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Job, Pod, Unsaved } from '../../lib/api/persisted.ts'
import type { Container, PodSpec } from '../../lib/api/types.ts'
import { podFromTemplate } from '../framework/pod-control.ts'

export const trackingFinalizer = 'batch.kubernetes.io/job-tracking'
export const indexAnnotation = 'batch.kubernetes.io/job-completion-index'
const indexVariable = 'JOB_COMPLETION_INDEX'
/** The maximum length of `generateName` before the random suffix. */
const generatedNameMax = 58

export function isTracked(pod: Pod): boolean {
  return pod.metadata.finalizers?.includes(trackingFinalizer) ?? false
}

export function isIndexed(job: Job): boolean {
  return job.spec.completionMode === 'Indexed'
}

/** The pod's completion index, or undefined if it has none. */
export function indexOf(pod: Pod): number | undefined {
  const text = pod.metadata.annotations?.[indexAnnotation]
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : undefined
}

/** Whether podReplacementPolicy is Failed, so that terminating pods are not replaced yet. */
export function replacesOnlyFailed(job: Job): boolean {
  return job.spec.podReplacementPolicy === 'Failed' || job.spec.podFailurePolicy !== undefined
}

/** Whether the pod has failed, or is being deleted and therefore counts as failed. */
export function isFailed(pod: Pod, job: Job): boolean {
  if (pod.status.phase === 'Failed') return true
  return !replacesOnlyFailed(job) && isPodTerminating(pod) && pod.status.phase !== 'Succeeded'
}

export function isSucceeded(pod: Pod): boolean {
  return pod.status.phase === 'Succeeded'
}

/** Being deleted, but not yet in a terminal phase. */
export function isEnding(pod: Pod): boolean {
  return isPodTerminating(pod) && !isPodTerminal(pod)
}

/**
 * When a pod finished. Uses its containers' times, then its Ready transition, its deletion, or its creation.
 */
export function finishedMs(pod: Pod): number {
  const { spec, status, metadata } = pod
  const sidecars = (spec.initContainers ?? [])
    .filter(({ restartPolicy }) => restartPolicy === 'Always')
    .map(({ name }) => name)
  const containers = [
    ...(status.containerStatuses ?? []),
    ...(status.initContainerStatuses ?? []).filter(({ name }) => sidecars.includes(name)),
  ]
  const ends = containers.map(({ state }) => parseApiTime(state?.terminated?.finishedAt))
  const known = ends.filter((ms) => ms !== undefined)
  if (known.length > 0 && known.length === ends.length) return Math.max(...known)
  const ready = podCondition(pod, 'Ready')
  const unreadyMs = ready?.status === 'False' ? parseApiTime(ready.lastTransitionTime) : undefined
  if (unreadyMs !== undefined) return unreadyMs
  const deletedMs = parseApiTime(metadata.deletionTimestamp)
  if (deletedMs !== undefined) return deletedMs - (metadata.deletionGracePeriodSeconds ?? 0) * 1000
  return parseApiTime(metadata.creationTimestamp) ?? 0
}

/**
 * Builds a pod with the tracking finalizer. An index goes into its name, label, annotation and environment.
 */
export function newJobPod(
  job: Job,
  index: number | undefined,
  annotations: Readonly<Record<string, string>> = {},
): Unsaved<Pod> {
  const pod = podFromTemplate(job.spec.template, job, jobs)
  const name = job.metadata.name
  const tracked: Unsaved<Pod> = {
    ...pod,
    metadata: {
      ...pod.metadata,
      labels: { ...pod.metadata.labels, ...jobLabels(job) },
      finalizers: [...(pod.metadata.finalizers ?? []), trackingFinalizer],
    },
  }
  if (index === undefined) return tracked
  const { metadata, spec } = tracked
  return {
    ...tracked,
    metadata: {
      ...metadata,
      generateName: indexedName(name, index),
      labels: { ...metadata.labels, [indexAnnotation]: String(index) },
      annotations: { ...metadata.annotations, [indexAnnotation]: String(index), ...annotations },
    },
    spec: spec && withIndex(spec, `${name}-${index}`),
  }
}

/** `name-3-`. A long name is truncated to preserve the index. */
function indexedName(name: string, index: number): string {
  const suffix = `-${index}-`
  return `${name.slice(0, generatedNameMax - suffix.length)}${suffix}`
}

/** The labels by which a Job's generated selector finds its pods. */
export function jobLabels(job: Job): Record<string, string> {
  if (job.spec.manualSelector) return {}
  const uid = job.metadata.uid
  const name = job.metadata.name
  return {
    'batch.kubernetes.io/controller-uid': uid,
    'batch.kubernetes.io/job-name': name,
    'controller-uid': uid,
    'job-name': name,
  }
}

function withIndex(spec: PodSpec, hostname: string): PodSpec {
  return {
    ...spec,
    hostname: hostname.slice(0, 63),
    containers: spec.containers.map(withIndexVariable),
    ...(spec.initContainers ? { initContainers: spec.initContainers.map(withIndexVariable) } : {}),
  }
}

function withIndexVariable(container: Container): Container {
  if (container.env?.some(({ name }) => name === indexVariable)) return container
  const fieldPath = `metadata.labels['${indexAnnotation}']`
  const variable = { name: indexVariable, valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath } } }
  return { ...container, env: [...(container.env ?? []), variable] }
}

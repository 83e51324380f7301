/**
 * Computes a ContainerStatus, with Kubernetes' states and reasons. Pure.
 * Source: kubelet `kubelet_pods.go` convertToAPIContainerStatuses, `kuberuntime_container.go`.
 */
import type {
  Container,
  ContainerState,
  ContainerStatus,
  VolumeMount,
  VolumeMountStatus,
} from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { retryAtMs } from '../pods/backoff.ts'
import {
  allContainersOf,
  initContainersOf,
  isAlive,
  isSuperseded,
  latestRecord,
  mainContainersOf,
  type PodObservation,
  reportedRecord,
  shouldRestart,
} from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerKind, ContainerRecord, ResolvedUser } from '../runtime/oci-runtime.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

/** How long a failed pull is shown as ErrImagePull before it is shown as a back-off. */
export const pullErrorShownMs = 2000
/** The termination messages of a pod's containers share this equally. */
const podMessageBytesMax = 12 * 1024

export interface ContainerStatusInput {
  readonly pod: KubeletPod
  readonly observed: PodObservation
  readonly monotonicMs: number
  readonly phase: string
  readonly hasRecursiveReadOnly?: boolean | undefined
}

export function containerStatusOf(
  input: ContainerStatusInput,
  container: Container,
  kind: ContainerKind,
): ContainerStatus {
  const { observed } = input
  const record = reportedRecord(observed, container.name)
  const before = observed.containers.find(
    (one) => one.containerName === container.name && one.attempt === (record?.attempt ?? 0) - 1,
  )
  const { state, last } = statesOf(input, container, kind, record, before)
  const messageBytesMax = Math.floor(podMessageBytesMax / allContainersOf(input.pod).length)
  const probeState = record?.state === 'running' ? observed.work.get(container.name)?.probeState : undefined
  const isReady =
    kind === 'init' && !isSidecar(container)
      ? record?.state === 'exited' && record.exitCode === 0
      : probeState?.isReady === true && !record?.isUnready
  return {
    name: container.name,
    image: record?.imageName ?? record?.image ?? container.image ?? '',
    imageID: record?.imageRef ?? record?.imageId ?? '',
    restartCount: record?.attempt ?? 0,
    ready: kind !== 'ephemeral' && isReady,
    ...(kind === 'ephemeral' ? {} : { started: probeState?.isStarted ?? false }),
    state: truncated(state, messageBytesMax),
    lastState: truncated(last, messageBytesMax),
    ...(record?.resources !== undefined
      ? { resources: record.resources, allocatedResources: container.resources?.requests }
      : {}),
    ...(container.volumeMounts?.length
      ? { volumeMounts: container.volumeMounts.map((mount) => mountStatusOf(input, mount)) }
      : {}),
    ...(record?.user === undefined ? {} : { user: userOf(record.user) }),
    ...(record === undefined ? {} : { containerID: containerIdText(record) }),
  }
}

function truncated(state: ContainerState, bytesMax: number): ContainerState {
  if (!state.terminated?.message) return state
  const message = Buffer.from(state.terminated.message).toString('utf8', 0, bytesMax)
  return { terminated: { ...state.terminated, message } }
}

function mountStatusOf(
  { hasRecursiveReadOnly }: ContainerStatusInput,
  mount: VolumeMount,
): VolumeMountStatus {
  const { name, mountPath, readOnly, recursiveReadOnly = 'Disabled' } = mount
  if (!readOnly) return { name, mountPath }
  const isRecursive = hasRecursiveReadOnly && recursiveReadOnly !== 'Disabled'
  return { name, mountPath, readOnly, recursiveReadOnly: isRecursive ? 'Enabled' : 'Disabled' }
}

/** The status's `containerID`: `skedia://<id>`, or the CRI runtime's id. */
export function containerIdText(record: Pick<ContainerRecord, 'id' | 'runtimeId'>): string {
  return record.runtimeId ?? `skedia://${record.id}`
}

function userOf({ uid, gid, additionalGids }: ResolvedUser): ContainerStatus['user'] {
  return { linux: { uid, gid, supplementalGroups: additionalGids } }
}

function statesOf(
  input: ContainerStatusInput,
  container: Container,
  kind: ContainerKind,
  record: ContainerRecord | undefined,
  before: ContainerRecord | undefined,
): { readonly state: ContainerState; readonly last: ContainerState } {
  const ofBefore = before === undefined ? {} : terminated(before)
  if (record === undefined) return { state: neverStarted(input, container, kind), last: {} }
  if (record.state === 'running') {
    return {
      state: { running: { startedAt: formatTime(record.startedAtMs ?? record.createdAtMs) } },
      last: ofBefore,
    }
  }
  const isOver =
    input.phase === 'Succeeded' || input.phase === 'Failed' || input.observed.termination !== undefined
  if (!isOver && kind !== 'ephemeral' && isSuperseded(record))
    return {
      state: { waiting: restartWaiting(input, container, record) ?? { reason: 'RestartingAllContainers' } },
      last: terminated(record),
    }
  const runsAgain = !isOver && shouldRestart(input.pod, container, kind, record.exitCode)
  const waiting = runsAgain ? restartWaiting(input, container, record) : undefined
  if (waiting === undefined) return { state: terminated(record), last: ofBefore }
  return { state: { waiting }, last: terminated(record) }
}

/** Why an exited container is waiting to restart; undefined if the restart is imminent. */
function restartWaiting(
  input: ContainerStatusInput,
  container: Container,
  record: ContainerRecord,
): { readonly reason: string; readonly message?: string } | undefined {
  const { observed, monotonicMs, pod } = input
  const failure = failureOf(input, container)
  if (failure !== undefined) return failure
  const work = observed.work.get(container.name)
  const endedAtMs = work?.exitedAtMs ?? monotonicMs
  const restartAtMs = retryAtMs(work?.crashBackoff, endedAtMs)
  // CrashLoopBackOff is reported until the next attempt is running, so that the status does not flap.
  const isRestarting = work?.operation === 'pulling' || work?.operation === 'starting'
  if (work?.crashBackoff !== undefined && restartAtMs > (isRestarting ? endedAtMs : monotonicMs)) {
    const where = `pod=${pod.metadata.name}_${pod.metadata.namespace}(${pod.metadata.uid})`
    const delay = formatDelay(work.crashBackoff.delayMs)
    const message = `back-off ${delay} restarting failed container=${container.name} ${where}`
    return { reason: 'CrashLoopBackOff', message }
  }
  if (record.hasNotStarted !== true) return undefined
  return { reason: 'RunContainerError', message: record.terminationMessage ?? '' }
}

/** `10s`, `1m20s`, as Go prints durations. */
function formatDelay(delayMs: number): string {
  const seconds = Math.round(delayMs / 1000)
  return seconds < 60 ? `${seconds}s` : `${Math.floor(seconds / 60)}m${seconds % 60}s`
}

function failureOf({ observed, monotonicMs }: ContainerStatusInput, container: Container) {
  const failure = observed.work.get(container.name)?.failure
  if (failure === undefined) return undefined
  const { atMs, waiting } = failure
  if (waiting.reason !== 'ErrImagePull' || monotonicMs - atMs < pullErrorShownMs) return waiting
  return {
    reason: 'ImagePullBackOff',
    message: `Back-off pulling image "${container.image}": ${waiting.message}`,
  }
}

/** The state of a container without a record. */
function neverStarted(
  input: ContainerStatusInput,
  container: Container,
  kind: ContainerKind,
): ContainerState {
  const { phase, pod, observed } = input
  const isOver = (phase === 'Succeeded' || phase === 'Failed') && !observed.containers.some(isAlive)
  const wasDue = kind === 'main' ? !hasInitPending(input) : container.name === initContainersOf(pod)[0]?.name
  if (isOver && wasDue) {
    const message = 'The container could not be located when the pod was terminated'
    return { terminated: { exitCode: 137, reason: 'ContainerStatusUnknown', message } }
  }
  const failure = failureOf(input, container)
  if (failure !== undefined) return { waiting: failure }
  const hasInit = initContainersOf(pod).length > 0
  return { waiting: { reason: hasInit ? 'PodInitializing' : 'ContainerCreating' } }
}

function isInitPending(input: ContainerStatusInput, container: Container): boolean {
  const record = latestRecord(input.observed, container.name)
  if (record === undefined) return true
  if (isSidecar(container)) return !(input.observed.work.get(container.name)?.probeState?.isStarted ?? false)
  return !(record.state === 'exited' && record.exitCode === 0)
}

function hasInitPending(input: ContainerStatusInput): boolean {
  const hasMain = mainContainersOf(input.pod).some(
    (one) => latestRecord(input.observed, one.name) !== undefined,
  )
  return !hasMain && initContainersOf(input.pod).some((one) => isInitPending(input, one))
}

function terminated(record: ContainerRecord): ContainerState {
  if (record.state !== 'exited') return {}
  const exitCode = record.exitCode ?? 137
  return {
    terminated: {
      exitCode,
      reason: terminatedReason(record, exitCode),
      ...(record.terminationMessage ? { message: record.terminationMessage } : {}),
      // Kubernetes reports the Unix epoch for a container that never started.
      startedAt: formatTime(record.hasNotStarted === true ? 0 : (record.startedAtMs ?? record.createdAtMs)),
      finishedAt: formatTime(record.finishedAtMs ?? record.createdAtMs),
      containerID: containerIdText(record),
    },
  }
}

function terminatedReason(record: ContainerRecord, exitCode: number): string {
  if (record.hasNotStarted === true) return 'StartError'
  if (record.isExitUnknown === true) return 'ContainerStatusUnknown'
  if (record.wasOomKilled === true) return 'OOMKilled'
  return exitCode === 0 ? 'Completed' : 'Error'
}

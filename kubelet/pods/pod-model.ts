/**
 * A pod worker's observed state as plain data: the input of `pod-plan.ts` and `pod-status.ts`. Each container
 * name has at most one live record, and keeps the previous, exited one. The times in records are on the wall
 * clock, and all others on the monotonic clock.
 */
import { restartActionOf, restartsAfter } from '../../lib/api/core/restart-rules.ts'
import type { Container, EphemeralContainer } from '../../lib/api/types.ts'
import type { BackoffState } from './backoff.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import type { KubeletPod } from './pod.ts'
import type { ContainerKind, ContainerRecord } from '../runtime/oci-runtime.ts'
import { isStaticPod } from '../static/local-pod.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

export type ContainerOperation = 'pulling' | 'starting' | 'resizing' | 'killing' | 'removing'

/** The `waiting` state of a container status. */
export interface WaitingState {
  readonly reason: string
  readonly message: string
}

/** The probe results of a running container. */
export interface ProbeState {
  readonly isStarted: boolean
  readonly isReady: boolean
  /** Set if the container must be killed after a failed startup probe, liveness probe or postStart hook. */
  readonly failure?: {
    readonly probe: 'startup' | 'liveness' | 'postStart'
    readonly message: string
    readonly graceSeconds?: number
  }
}

/** A request to terminate the pod. */
export interface Termination {
  /** Counted from `startedAtMs`. */
  readonly graceSeconds: number
  readonly startedAtMs: number
  /** Set if the kubelet initiated the termination. The pod becomes Failed with this reason. */
  readonly failure?: { readonly reason: string; readonly message: string }
}

/** A failed attempt, which is retried after the backoff. */
export interface AttemptFailure {
  readonly atMs: number
  readonly backoff: BackoffState
  readonly waiting: WaitingState
}

/** The last state of a container that the kubelet stops because its image or resources have changed. */
export interface ReplacedContainer {
  readonly record: ContainerRecord
  readonly probeState: ProbeState | undefined
}

/** A container's in-memory state. */
export interface ContainerWork {
  /** The operation in flight. The plan starts no other until it completes. */
  readonly operation?: ContainerOperation | undefined
  /** Undefined unless the container is running. */
  readonly probeState?: ProbeState | undefined
  /** The attempt for which the image has been pulled. */
  readonly imageReadyFor?: number | undefined
  readonly crashBackoff?: BackoffState | undefined
  /** When the container last exited. */
  readonly exitedAtMs?: number | undefined
  /** The last pull, start or resize failure. Cleared on success. */
  readonly failure?: AttemptFailure | undefined
  /**
   * Set until the replacement container has started or has failed to start. The replacement starts regardless
   * of the restartPolicy.
   */
  readonly replaced?: ReplacedContainer | undefined
}

export interface PodObservation {
  readonly sandbox: PodSandbox | undefined
  readonly sandboxWork: {
    readonly operation?: 'creating' | 'removing' | undefined
    readonly failure?: AttemptFailure | undefined
  }
  /** Includes exited containers. */
  readonly containers: readonly ContainerRecord[]
  /** By container name. */
  readonly work: ReadonlyMap<string, ContainerWork>
  readonly termination: Termination | undefined
}

export interface PodView {
  readonly pod: KubeletPod
  readonly observed: PodObservation
  readonly nowMs: number
}

const unknownExitCode = 137
const criticalPriority = 2_000_000_000

/** Critical pods are admitted under node pressure and are never evicted because of it. */
export function isCriticalPod(pod: KubeletPod): boolean {
  return isStaticPod(pod) || (pod.spec.priority ?? 0) >= criticalPriority
}

export function deadlineMsOf({ startedAtMs, graceSeconds }: Termination): number {
  return startedAtMs + graceSeconds * 1000
}

/** The newest record of a container name; undefined before the first attempt. */
export function latestRecord(
  observed: Pick<PodObservation, 'containers'>,
  name: string,
): ContainerRecord | undefined {
  let latest: ContainerRecord | undefined
  for (const record of observed.containers) {
    if (record.containerName === name && (latest === undefined || record.attempt > latest.attempt))
      latest = record
  }
  return latest
}

/**
 * The record to report in the status. While a container is being created or its postStart hook is running,
 * this is still the previous record.
 */
export function reportedRecord(observed: PodObservation, name: string): ContainerRecord | undefined {
  const isStarting = observed.work.get(name)?.operation === 'starting'
  const containers = observed.containers.filter(
    ({ state }) => state === 'exited' || (state === 'running' && !isStarting),
  )
  return latestRecord({ containers }, name)
}

/** The newest record, if it belongs to the current sandbox. Init containers run once per sandbox. */
export function presentRecord(observed: PodObservation, name: string): ContainerRecord | undefined {
  const record = latestRecord(observed, name)
  return record !== undefined && record.sandboxId === observed.sandbox?.id ? record : undefined
}

export function isAlive(record: ContainerRecord | undefined): boolean {
  return record !== undefined && record.state !== 'exited'
}

/** Applies the restart rules and policies to an exited container. */
export function shouldRestart(
  pod: KubeletPod,
  container: Container,
  kind: ContainerKind,
  exitCode = unknownExitCode,
): boolean {
  if (kind === 'ephemeral') return false
  if (kind === 'init' && isSidecar(container)) return true
  const policy = pod.spec.restartPolicy
  return restartsAfter(container, kind === 'init' && policy === 'Always' ? 'OnFailure' : policy, exitCode)
}

/**
 * Whether a container's exit matches a `RestartAllContainers` rule, and the pod has not been restarted for
 * that exit yet.
 */
export function mustRestartAll(pod: KubeletPod, observed: PodObservation): boolean {
  return [...initContainersOf(pod), ...mainContainersOf(pod)].some((container) => {
    const record = container.restartPolicyRules && latestRecord(observed, container.name)
    if (record?.state !== 'exited' || isSuperseded(record)) return false
    return restartActionOf(container, record.exitCode ?? unknownExitCode) === 'RestartAllContainers'
  })
}

/**
 * Marks a record as preceding a restart of all containers. It then counts as the record of an earlier
 * sandbox, although the pod keeps its sandbox.
 */
export function superseded(record: ContainerRecord): ContainerRecord {
  return { ...record, sandboxId: '' }
}

export function isSuperseded(record: ContainerRecord): boolean {
  return record.sandboxId === ''
}

/** Whether the container has an operation in flight. */
export function isContainerBusy(observed: PodObservation, name: string): boolean {
  return observed.work.get(name)?.operation !== undefined
}

/** Whether the pod has no operation in flight. */
export function isIdle(observed: PodObservation): boolean {
  if (observed.sandboxWork.operation !== undefined) return false
  return ![...observed.work.values()].some(({ operation }) => operation !== undefined)
}

export function initContainersOf(pod: KubeletPod): readonly Container[] {
  return pod.spec.initContainers ?? []
}

export function mainContainersOf(pod: KubeletPod): readonly Container[] {
  return pod.spec.containers
}

export function ephemeralContainersOf(pod: KubeletPod): readonly EphemeralContainer[] {
  return pod.spec.ephemeralContainers ?? []
}

export function allContainersOf(pod: KubeletPod): readonly Container[] {
  return [...initContainersOf(pod), ...mainContainersOf(pod), ...ephemeralContainersOf(pod)]
}

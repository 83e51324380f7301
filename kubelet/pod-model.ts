/**
 * What a pod's worker knows, as plain data: the input of `pod-plan` and `pod-status`. One container name
 * has at most one record that lives and one that has ended before it.
 */
import type { Container, EphemeralContainer, Pod } from '../api/types.ts'
import type { Backoff } from './backoff.ts'
import type { Sandbox } from './network/pod-network.ts'
import type { ContainerKind, ContainerRecord } from './runtime/oci-runtime.ts'
import { isStaticPod } from './static/local-pod.ts'

/** What is under way for a pod's sandbox. */
export type SandboxOperation = 'creating' | 'removing'

/** What is under way for one container. */
export type ContainerOperation = 'pulling' | 'starting' | 'resizing' | 'killing' | 'removing'

/** Why a container waits, as its status shows it. */
export interface Waiting {
  readonly reason: string
  readonly message: string
}

/** What the probes of one running container have found. */
export interface ProbeFindings {
  readonly isStarted: boolean
  readonly isReady: boolean
  /** A startup or liveness probe has failed often enough, or the postStart hook has: kill it. */
  readonly failure?: {
    readonly probe: 'startup' | 'liveness' | 'postStart'
    readonly message: string
    readonly graceSeconds?: number
  }
}

/** Why the pod must end. */
export interface Termination {
  /** Seconds given, from `startedAtMs`. */
  readonly graceSeconds: number
  readonly startedAtMs: number
  /** Set when the kubelet ends it by itself: the pod becomes Failed with this. */
  readonly failure?: { readonly reason: string; readonly message: string }
}

/** The last try failed; the next one waits for its back-off. */
export interface Failure {
  readonly atMs: number
  readonly backoff: Backoff
  readonly waiting: Waiting
}

/** What is known of one container beside its records. */
export interface ContainerWork {
  /** One at a time: the plan asks for nothing while something is under way. */
  readonly operation?: ContainerOperation | undefined
  /** Of its running record; undefined while there is none. */
  readonly findings?: ProbeFindings | undefined
  /** The attempt for which its image is here. */
  readonly imageReadyFor?: number | undefined
  readonly crashBackoff?: Backoff | undefined
  /** Of the last pull or start, until one succeeds. */
  readonly failure?: Failure | undefined
}

export interface PodObservation {
  readonly sandbox: Sandbox | undefined
  readonly sandboxWork: {
    readonly operation?: SandboxOperation | undefined
    readonly failure?: Failure | undefined
  }
  /** All records of the pod, ended ones too. */
  readonly containers: readonly ContainerRecord[]
  /** By container name. */
  readonly work: ReadonlyMap<string, ContainerWork>
  readonly termination: Termination | undefined
}

export interface PodView {
  readonly pod: Pod
  readonly observed: PodObservation
  readonly nowMs: number
}

const criticalPriority = 2_000_000_000

/** The node's own pods: they are admitted under pressure and never evicted for it. */
export function isCriticalPod(pod: Pod): boolean {
  return isStaticPod(pod) || (pod.spec?.priority ?? 0) >= criticalPriority
}

/** A sidecar is an init container that goes on running (KEP-753). */
export function isSidecar(container: Container): boolean {
  return container.restartPolicy === 'Always'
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
 * The newest record that the status tells of. One that is being made, or whose postStart hook still runs, is
 * not told of yet: until then the one before it counts.
 */
export function shownRecord(observed: PodObservation, name: string): ContainerRecord | undefined {
  const isStarting = observed.work.get(name)?.operation === 'starting'
  const containers = observed.containers.filter(
    ({ state }) => state === 'exited' || (state === 'running' && !isStarting),
  )
  return latestRecord({ containers }, name)
}

/** The newest record below the present sandbox: what counts for init containers. */
export function presentRecord(observed: PodObservation, name: string): ContainerRecord | undefined {
  const record = latestRecord(observed, name)
  return record !== undefined && record.sandboxId === observed.sandbox?.id ? record : undefined
}

export function isAlive(record: ContainerRecord | undefined): boolean {
  return record !== undefined && record.state !== 'exited'
}

/** Whether a container that ended with `exitCode` runs again, by the pod's restartPolicy. */
export function shouldRestart(
  pod: Pod,
  container: Container,
  kind: ContainerKind,
  exitCode: number | undefined,
): boolean {
  if (kind === 'ephemeral') return false
  if (isSidecar(container)) return true
  const policy = pod.spec?.restartPolicy ?? 'Always'
  if (policy === 'Never') return false
  const hasFailed = exitCode !== 0
  if (kind === 'init' || policy === 'OnFailure') return hasFailed
  return true
}

/** Whether an operation of any kind is under way for that container. */
export function isBusy(observed: PodObservation, name: string): boolean {
  return observed.work.get(name)?.operation !== undefined
}

/** Whether nothing at all is under way for the pod. */
export function isIdle(observed: PodObservation): boolean {
  if (observed.sandboxWork.operation !== undefined) return false
  return ![...observed.work.values()].some(({ operation }) => operation !== undefined)
}

export function initContainersOf(pod: Pod): readonly Container[] {
  return pod.spec?.initContainers ?? []
}

export function mainContainersOf(pod: Pod): readonly Container[] {
  return pod.spec?.containers ?? []
}

/** Those that were added while the pod ran. */
export function ephemeralContainersOf(pod: Pod): readonly EphemeralContainer[] {
  return pod.spec?.ephemeralContainers ?? []
}

export function allContainersOf(pod: Pod): readonly Container[] {
  return [...initContainersOf(pod), ...mainContainersOf(pod), ...ephemeralContainersOf(pod)]
}

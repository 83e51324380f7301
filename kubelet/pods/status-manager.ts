/**
 * Writes pod statuses to the apiserver, and completes the deletion of terminated pods.
 *
 * As upstream, one write is in flight at a time, with the newest status of its pod. A slow apiserver
 * therefore gets fewer writes. An unchanged status is skipped. Writes are conditional on the resourceVersion
 * and preserve other writers' conditions. They are retried while the apiserver is unreachable.
 */
import { containerStatusLists, finalStatusUndoneBy } from '../../lib/api/core/container-status-validation.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { isPodReady, isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { ApiError, failedValidation, isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { PodCondition, PodStatus } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep, type Timer } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { Backoff, backoffs } from '../../lib/platform/timeouts/liveness.ts'
import type { Log } from '../../lib/platform/log.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { ownConditions } from './pod-status.ts'
import type { KubeletPod } from './pod.ts'

interface Entry {
  /** The newest known version, from the informer or from a write's response. */
  pod: KubeletPod
  status: PodStatus
  isFinished: boolean
  written: PodStatus | undefined
  isDeleted: boolean
  isWriting: boolean
  /** The entry is dropped as soon as its status has been written. */
  isReleased: boolean
  /** Runs while a new pod's Pending status is held back. */
  hold: Timer | undefined
}

const refusedRetryMs = 30_000
const conflictsMax = 5

export class StatusManager {
  readonly #client: ComponentClient
  readonly #clock: Clock
  readonly #log: Log
  readonly #pendingDelayMs: number
  readonly #tasks: TaskGroup
  readonly #writing = new Semaphore(1)
  readonly #entries = new Map<string, Entry>()

  constructor(options: {
    readonly client: ComponentClient
    readonly clock: Clock
    readonly log: Log
    readonly pendingDelayMs?: number | undefined
  }) {
    this.#pendingDelayMs = options.pendingDelayMs ?? 0
    this.#client = options.client
    this.#clock = options.clock
    this.#log = options.log
    this.#tasks = new TaskGroup((error, name) =>
      options.log.error('status writer failed', { name, error: messageOf(error) }),
    )
  }

  /** Queues a status. With `isFinished`, a pod that is marked for deletion is then deleted. */
  set(pod: KubeletPod, status: PodStatus, isFinished: boolean): void {
    const uid = pod.metadata.uid
    const entry = this.#entries.get(uid)
    if (entry === undefined) {
      this.#entries.set(uid, {
        pod,
        status,
        isFinished,
        written: undefined,
        isDeleted: false,
        isWriting: false,
        isReleased: false,
        hold:
          this.#pendingDelayMs > 0
            ? this.#clock.setTimer(this.#pendingDelayMs, () => this.#wake(uid))
            : undefined,
      })
    } else {
      // If both copies have the same resourceVersion, keep the informer's, so that the pod is in memory only
      // once.
      if (versionOf(pod) >= versionOf(entry.pod)) {
        // The node controller marks the pods of an unresponsive node as not ready. Only the kubelet can undo
        // that, so it writes the status again.
        if (isPodReady(pod) !== isPodReady(entry.pod) || seemsUnscheduled(pod)) entry.written = undefined
        entry.pod = pod
      }
      // Likewise, equal statuses share one copy.
      if (deepEqual(entry.written, status)) entry.written = status
      entry.status = status
      entry.isFinished = isFinished
      entry.isReleased = false
    }
    const isHeld = this.#entries.get(uid)?.hold && status.phase === 'Pending' && !isFinished
    if (!isHeld) this.#wake(uid)
  }

  /** Called when the pod has been deleted. */
  forget(uid: string): void {
    this.#entries.delete(uid)
  }

  /** Frees the memory of a pod's status, without losing a status that still has to be written. */
  forgetOnceWritten(uid: string): void {
    const entry = this.#entries.get(uid)
    if (entry === undefined) return
    entry.isReleased = true
    if (!needsWork(entry)) this.forget(uid)
  }

  async close(): Promise<void> {
    await this.#tasks.close()
  }

  #wake(uid: string): void {
    const entry = this.#entries.get(uid)
    if (entry === undefined) return
    entry.hold?.cancel()
    entry.hold = undefined
    if (entry.isWriting || !needsWork(entry)) return
    entry.isWriting = true
    this.#tasks.run('write pod status', async (signal) => {
      try {
        await this.#work(uid, entry, signal)
      } finally {
        entry.isWriting = false
        if (entry.isReleased && this.#entries.get(uid) === entry) this.forget(uid)
      }
    })
  }

  async #work(uid: string, entry: Entry, signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(backoffs.costly)
    while (this.#entries.get(uid) === entry && needsWork(entry)) {
      try {
        await this.#writing.run(() => this.#send(uid, entry, signal), signal)
        backoff.reset()
      } catch (error) {
        if (signal.aborted) return
        if (isNotFound(error)) {
          // Remember the deletion. Otherwise every sync of the pod would repeat the write until the watch
          // reports the deletion.
          entry.isDeleted = true
          return
        }
        // A denial is retried too. The Node authorizer also denies writes to a pod that is gone, or that the
        // apiserver's cache does not have yet.
        const isDenied = error instanceof ApiError && (error.code === 403 || error.code === 422)
        this.#log[isDenied ? 'warn' : 'debug']('failed to update a pod status; retrying', {
          pod: entry.pod.metadata.name,
          error: messageOf(error),
        })
        const isPermanent = failedValidation(error)
        if (isPermanent)
          this.#log.error('the apiserver rejected a pod status', {
            pod: entry.pod.metadata.name,
            error: messageOf(error),
          })
        await sleep(this.#clock, isPermanent ? refusedRetryMs : backoff.nextMs(), signal)
      }
    }
  }

  async #send(uid: string, entry: Entry, signal: AbortSignal): Promise<void> {
    if (this.#entries.get(uid) !== entry || !needsWork(entry)) return
    await (isWritten(entry) ? this.#delete(entry, signal) : this.#write(entry, signal))
  }

  async #write(entry: Entry, signal: AbortSignal): Promise<void> {
    const status = entry.status
    const client = this.#client.resource(pods, entry.pod.metadata.namespace)
    for (let tries = 0; tries < conflictsMax; tries += 1) {
      try {
        const next = withStatus(entry.pod, status)
        // After a kubelet restart, most statuses are already up to date.
        if (!deepEqual(next.status, entry.pod.status)) {
          const stored = await client.updateStatus(next, { signal })
          // The watch may already have delivered a later write, which may have undone this one. In that case,
          // do not record the status as written.
          sometimes(
            'kubelet: the watch overtakes the response to a status',
            versionOf(stored) < versionOf(entry.pod),
          )
          if (versionOf(stored) < versionOf(entry.pod)) return
          if (versionOf(stored) > versionOf(entry.pod)) entry.pod = stored
        }
        entry.written = status
        return
      } catch (error) {
        if (!isConflict(error)) throw error
        sometimes('kubelet: a status update conflicts')
        const uid = entry.pod.metadata.uid
        const current = await client.get(entry.pod.metadata.name, { signal })
        // The pod was deleted and recreated under the same name, so this status is obsolete.
        if (current.metadata.uid !== uid) {
          sometimes('kubelet: a status belongs to a pod that was replaced')
          entry.written = status
          entry.isDeleted = true
          return
        }
        entry.pod = current
      }
    }
    throw new Error(
      `updating the status of pod ${entry.pod.metadata.name} failed with ${conflictsMax} consecutive conflicts`,
    )
  }

  async #delete(entry: Entry, signal: AbortSignal): Promise<void> {
    const { name, namespace, uid } = entry.pod.metadata
    await this.#client
      .resource(pods, namespace)
      .delete(name, { gracePeriodSeconds: 0, preconditions: { uid }, signal })
    entry.isDeleted = true
  }
}

function isWritten({ written, status }: Entry): boolean {
  return written !== undefined && deepEqual(written, status)
}

function needsWork(entry: Entry): boolean {
  if (!isWritten(entry)) return !entry.isDeleted
  return entry.isFinished && entry.pod.metadata.deletionTimestamp !== undefined && !entry.isDeleted
}

/** Whether the status says that the pod is unscheduled, as after a delayed write of the scheduler. */
function seemsUnscheduled({ status }: KubeletPod): boolean {
  return Boolean(status?.nominatedNodeName) || (status?.conditions ?? []).some(isUnscheduled)
}

function isUnscheduled({ type, status }: PodCondition): boolean {
  return type === 'PodScheduled' && status !== 'True'
}

function versionOf(pod: KubeletPod): number {
  return Number(pod.metadata.resourceVersion ?? 0)
}

/** Merges the status into the pod, preserving other writers' conditions. Each condition type appears once. */
export function withStatus(pod: KubeletPod, status: PodStatus): KubeletPod {
  const isFinished = status.phase === 'Succeeded' || status.phase === 'Failed'
  // The pod garbage collector can fail a pod whose node is out of reach. A final phase never changes.
  if (isPodTerminal(pod) && !isFinished) return pod
  const own = new Set<string>([...ownConditions, ...(status.conditions ?? []).map(({ type }) => type)])
  const stored = pod.status?.conditions ?? []
  // The kubelet adds PodScheduled if no scheduler has, as for a pod that was created with `nodeName`. A pod
  // that it has rejected has none, and must not gain one when the kubelet restarts.
  const isUnmarked =
    status.conditions && !isPodTerminal(pod) && !stored.some(({ type }) => type === 'PodScheduled')
  const others = stored
    .concat(isUnmarked ? { type: 'PodScheduled', status: 'True', lastTransitionTime: status.startTime } : [])
    .filter((condition) => !own.has(condition.type))
    .map((condition) => {
      const { type, lastTransitionTime } = condition
      if (type !== 'PodScheduled') return condition
      const { observedGeneration } = status
      const scheduled = isUnscheduled(condition) ? { type, status: 'True', lastTransitionTime } : condition
      return observedGeneration === undefined ? scheduled : { ...scheduled, observedGeneration }
    })
  // Keep the start time, the IPs and the failure reason from the API. After a kubelet restart, the checkpoint
  // can predate them, and a finished pod no longer has a sandbox from which to read the IPs.
  const { phase, podIP, podIPs, reason, message } = pod.status ?? {}
  const addresses = isFinished && podIP !== undefined ? { podIP, podIPs } : {}
  const final = isPodTerminal(pod) ? { phase, ...addresses, ...(reason && { reason, message }) } : {}
  const shown = withFinalStatuses(pod, status)
  const conditions = [...(shown.conditions ?? []), ...others]
  const { resourceClaimStatuses } = pod.status ?? {}
  const startTime = pod.status?.startTime ?? status.startTime
  return {
    ...pod,
    status: {
      ...addresses,
      ...shown,
      ...final,
      ...(startTime && { startTime }),
      ...(resourceClaimStatuses && { resourceClaimStatuses }),
      conditions,
    },
  }
}

/**
 * Keeps the stored status of each container that has terminated for good. An init container runs again in a
 * new sandbox, and so does any container whose records were lost. But the apiserver rejects a status in which
 * a container runs again against its restartPolicy.
 */
function withFinalStatuses(pod: KubeletPod, status: PodStatus): PodStatus {
  let result = status
  for (const list of containerStatusLists) {
    if (!status[list]?.some((one) => finalStatusUndoneBy(one, list, pod))) continue
    result = { ...result, [list]: status[list].map((one) => finalStatusUndoneBy(one, list, pod) ?? one) }
  }
  if (result.containerStatuses === status.containerStatuses) return result
  // A pod is not ready while one of its containers is shown as terminated.
  const conditions = status.conditions?.map((condition) =>
    condition.status === 'True' && (condition.type === 'Ready' || condition.type === 'ContainersReady')
      ? (findCondition(pod.status?.conditions, condition.type) ?? condition)
      : condition,
  )
  return { ...result, conditions }
}

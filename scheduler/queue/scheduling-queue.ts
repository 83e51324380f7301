/**
 * The scheduling queue. A pending pod is in one of three sub-queues:
 *
 *              add                                    pop
 *   ───────────────────────▶ active ─────────────────────────────▶ in flight ──done──▶
 *                             ▲    ▲                                  │
 *          backoff expired    │    └─────── relevant change ──────┐   │ requeue
 *          or active is empty │                                   │   ▼
 *                          backoff ◀───── relevant change ───── unschedulable
 *
 * `active` is a heap ordered by the queue-sort plugin. `backoff` holds pods for 1 s, 2 s, … 10 s. While
 * `active` is empty, rejected pods are popped from it early (KEP-5142), but pods that hit an error are not.
 * `unschedulable` is flushed after five minutes, so a wrong hint can delay a pod but never lose it.
 *
 * Invariants: a known pod is in exactly one sub-queue or in flight. A gated pod is never active. A change
 * between pop and requeue is never missed (see in-flight.ts).
 *
 * Source: `pkg/scheduler/backend/queue`, KEP-4247.
 */
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { type PodInfo } from '../cache/pod-info.ts'
import { type ClusterChange, hintCovers, type QueueingHint } from '../framework/cluster-change.ts'
import type { Orderable } from '../framework/extension-points.ts'
import type { SchedulingRejection } from '../framework/rejection.ts'
import { KeyedHeap } from './heap.ts'
import { InFlight } from './in-flight.ts'
import { Nominator } from './nominator.ts'
import { ParkedPods } from './parked-pods.ts'
import { ownPodChanges } from './pod-changes.ts'
import type { QueuedPod } from './queued-pod.ts'

/** After this time, a pod is tried again even without a relevant event. */
const unschedulableMaxMs = 300_000
const flushPeriodMs = 30_000

export interface QueueOptions {
  readonly clock: Clock
  readonly less: (a: Orderable, b: Orderable) => boolean
  readonly preEnqueue: (pod: PodInfo) => SchedulingRejection | undefined
  /** The hints of a plugin in the pod's profile. */
  readonly hintsOf: (pod: PodInfo, plugin: string) => readonly QueueingHint[]
  readonly initialBackoffMs?: number
  readonly maxBackoffMs?: number
  readonly changesInFlightMax?: number
}

/** The result of a failed scheduling attempt. */
export interface FailedAttempt {
  readonly rejectedBy: ReadonlySet<string>
  readonly pendingOn: ReadonlySet<string>
}

/** The number of pending pods in each sub-queue. */
export interface QueueLengths {
  readonly active: number
  readonly backoff: number
  readonly unschedulable: number
  readonly gated: number
  readonly inFlight: number
}

export class SchedulingQueue {
  readonly nominator = new Nominator()
  readonly #options: Required<QueueOptions>
  readonly #active: KeyedHeap<QueuedPod>
  readonly #backoff: KeyedHeap<QueuedPod>
  readonly #errorBackoff: KeyedHeap<QueuedPod>
  readonly #unschedulable = new ParkedPods()
  readonly #inFlight: InFlight
  /** Pods that were activated while in flight. */
  readonly #activateWhenBack = new Set<string>()
  readonly #waiting = new Set<() => void>()
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY
  #nextSequence = 0
  #isClosed = false

  constructor(options: QueueOptions) {
    this.#options = {
      initialBackoffMs: 1000,
      maxBackoffMs: 10_000,
      changesInFlightMax: 10_000,
      ...options,
    }
    const keyOf = (pod: QueuedPod) => pod.info.uid
    const byExpiry = (a: QueuedPod, b: QueuedPod) =>
      a.backoffUntilMs === b.backoffUntilMs ? a.sequence < b.sequence : a.backoffUntilMs < b.backoffUntilMs
    this.#active = new KeyedHeap({ keyOf, less: options.less })
    this.#backoff = new KeyedHeap({ keyOf, less: byExpiry })
    this.#errorBackoff = new KeyedHeap({ keyOf, less: byExpiry })
    this.#inFlight = new InFlight(this.#options.changesInFlightMax)
  }

  get lengths(): QueueLengths {
    const gated = this.#unschedulable.gatedSize
    return {
      active: this.#active.size,
      backoff: this.#backoff.size + this.#errorBackoff.size,
      unschedulable: this.#unschedulable.size - gated,
      gated,
      inFlight: this.#inFlight.size,
    }
  }

  has(uid: string): boolean {
    return this.#find(uid) !== undefined || this.#inFlight.has(uid)
  }

  /** Adds an unscheduled pod, unless it is already known. */
  add(info: PodInfo): void {
    if (this.has(info.uid)) return
    const nowMs = this.#nowMs()
    this.nominator.nominate(info, info.pod.status.nominatedNodeName ?? '')
    this.#activate({
      info,
      queuedAtMs: nowMs,
      firstSeenMs: nowMs,
      sequence: this.#sequence(),
      attempts: 0,
      rejections: 0,
      errors: 0,
      rejectedBy: new Set(),
      pendingOn: new Set(),
      isGated: false,
      backoffUntilMs: 0,
    })
  }

  /** Updates a pending pod, or adds it if it is unknown. */
  update(previous: PodInfo, next: PodInfo): void {
    const changes = ownPodChanges(previous.pod, next.pod)
    const nominated = next.pod.status.nominatedNodeName ?? ''
    if (nominated !== (previous.pod.status.nominatedNodeName ?? '')) {
      // The stored nomination differs from this scheduler's, because a later attempt chose differently before
      // it could see the write. Retry the pod, so that the nomination is corrected.
      if (nominated !== (this.nominator.nodeOf(next.uid) ?? '')) this.retry(next.uid)
      this.nominator.nominate(next, nominated)
    }
    // If the pod is in `unschedulable`, a newly stored error is outdated too, because an attempt that ends in
    // an error never leaves the pod there.
    if (reportsError(next) && !reportsError(previous)) this.retry(next.uid)
    if (this.#inFlight.has(next.uid)) {
      for (const change of changes) this.#inFlight.record(change, next.uid)
      return
    }
    const pod = this.#find(next.uid)
    if (pod === undefined) {
      this.add(next)
      return
    }
    pod.info = next
    if (this.#active.get(next.uid)) {
      this.#active.set(pod)
    } else if (this.#unschedulable.get(next.uid)) {
      for (const change of changes) {
        if (this.#requeueIfRelevant(pod, change)) break
      }
    }
  }

  /** Removes a pod that was deleted or assigned. */
  delete(uid: string): void {
    this.nominator.remove(uid)
    this.#takeOut(uid)
  }

  /** The next pod to schedule, which is then in flight until `done` or `requeue`. */
  pop(): QueuedPod | undefined {
    this.#flushBackoff()
    const pod = this.#active.pop() ?? this.#backoff.pop()
    if (pod === undefined) return undefined
    pod.attempts += 1
    this.#inFlight.start(pod.info.uid)
    return pod
  }

  /** Resolves when `pop` may return a pod, or when the queue is closed. */
  whenReady(signal: AbortSignal): Promise<void> {
    this.#flushBackoff()
    if (this.#isReady() || this.#isClosed || signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = () => {
        this.#waiting.delete(wake)
        signal.removeEventListener('abort', wake)
        resolve()
      }
      this.#waiting.add(wake)
      signal.addEventListener('abort', wake, { once: true })
    })
  }

  /** Finishes a pod that was bound or no longer needs scheduling. */
  done(uid: string): void {
    this.#inFlight.end(uid)
    this.#activateWhenBack.delete(uid)
  }

  /** Requeues a pod after a failed attempt. `info` is its latest version. */
  requeue(pod: QueuedPod, info: PodInfo, outcome: FailedAttempt): void {
    const { uid } = info
    const changes = this.#inFlight.changesFor(uid)
    const isWanted = this.#activateWhenBack.has(uid)
    this.done(uid)
    if (this.#find(uid)) return
    pod.info = info
    pod.queuedAtMs = this.#nowMs()
    pod.sequence = this.#sequence()
    pod.rejectedBy = outcome.rejectedBy
    pod.pendingOn = outcome.pendingOn
    if (outcome.rejectedBy.size === 0) {
      pod.errors += 1
    } else {
      pod.errors = 0
      pod.rejections += 1
    }
    pod.backoffUntilMs = this.#nowMs() + this.#backoffMs(pod)
    if (isWanted) {
      this.#activate(pod)
    } else if (outcome.rejectedBy.size === 0 || changes === 'overtaken') {
      this.#wait(pod)
    } else {
      this.#park(pod)
      for (const change of changes) {
        if (this.#requeueIfRelevant(pod, change)) break
      }
    }
  }

  /** Requeues the pods that a cluster change may have made schedulable. */
  move(change: ClusterChange): void {
    this.#inFlight.record(change)
    for (const pod of this.#unschedulable.waitingFor(change)) this.#requeueIfRelevant(pod, change)
  }

  /** Moves a pod to the active queue, unless it is gated. */
  activate(uid: string): void {
    if (this.#inFlight.has(uid)) {
      this.#activateWhenBack.add(uid)
      return
    }
    if (this.#active.get(uid)) return
    const pod = this.#takeOut(uid)
    if (pod) this.#activate(pod)
  }

  /** Attempts an unschedulable pod again after its full backoff, although nothing has changed. */
  retry(uid: string): void {
    const pod = this.#unschedulable.get(uid)
    if (pod === undefined || pod.isGated) return
    this.#unschedulable.delete(uid)
    pod.backoffUntilMs = this.#nowMs() + this.#backoffMs(pod)
    pod.errors += 1
    this.#wait(pod)
  }

  /** Wakes all waiters and stops returning pods. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const wake of Array.from(this.#waiting)) wake()
  }

  #requeueIfRelevant(pod: QueuedPod, change: ClusterChange): boolean {
    const verdict = this.#verdictOn(pod, change)
    if (verdict === 'skip') return false
    this.#unschedulable.delete(pod.info.uid)
    if (verdict === 'at once') this.#activate(pod)
    else this.#wait(pod)
    return !pod.isGated
  }

  #verdictOn(pod: QueuedPod, change: ClusterChange): 'skip' | 'after back-off' | 'at once' {
    if (change.resource === '*') return 'after back-off'
    let verdict: 'skip' | 'after back-off' = 'skip'
    for (const plugin of pod.rejectedBy) {
      for (const hint of this.#options.hintsOf(pod.info, plugin)) {
        if (!hintCovers(hint, change) || hint.shouldRequeue?.(pod.info, change) === false) continue
        if (pod.pendingOn.has(plugin)) return 'at once'
        verdict = 'after back-off'
      }
    }
    return verdict
  }

  /** Moves a pod to `active`, unless a preEnqueue plugin gates it. */
  #activate(pod: QueuedPod): void {
    if (!this.#passesGates(pod)) return
    this.#active.set(pod)
    this.#wake()
  }

  /** Moves a pod to `backoff`, or to `active` if its backoff has expired. */
  #wait(pod: QueuedPod): void {
    if (pod.backoffUntilMs <= this.#nowMs()) {
      this.#activate(pod)
      return
    }
    if (!this.#passesGates(pod)) return
    if (pod.errors > 0) this.#errorBackoff.set(pod)
    else this.#backoff.set(pod)
    this.#wake()
    this.#arm()
  }

  #park(pod: QueuedPod): void {
    const hints = [...pod.rejectedBy].flatMap((plugin) => this.#options.hintsOf(pod.info, plugin))
    this.#unschedulable.add(pod, hints)
    this.#arm()
  }

  #passesGates(pod: QueuedPod): boolean {
    const rejection = this.#options.preEnqueue(pod.info)
    pod.isGated = rejection !== undefined
    if (rejection === undefined) return true
    pod.rejectedBy = new Set([...pod.rejectedBy, rejection.plugin])
    this.#park(pod)
    return false
  }

  #flushBackoff(): void {
    const nowMs = this.#nowMs()
    for (const heap of [this.#backoff, this.#errorBackoff]) {
      for (let head = heap.peek(); head && head.backoffUntilMs <= nowMs; head = heap.peek()) {
        heap.pop()
        this.#activate(head)
      }
    }
  }

  #flushUnschedulable(): void {
    const nowMs = this.#nowMs()
    for (const pod of this.#unschedulable.all()) {
      if (pod.isGated || pod.queuedAtMs + unschedulableMaxMs > nowMs) continue
      this.#unschedulable.delete(pod.info.uid)
      pod.queuedAtMs = nowMs
      this.#wait(pod)
    }
  }

  #isReady(): boolean {
    return this.#active.size > 0 || this.#backoff.size > 0
  }

  #wake(): void {
    if (!this.#isReady()) return
    for (const wake of Array.from(this.#waiting)) wake()
  }

  /** Schedules the next flush. */
  #arm(): void {
    if (this.#isClosed) return
    const nowMs = this.#nowMs()
    const due = Math.min(
      this.#errorBackoff.peek()?.backoffUntilMs ?? Number.POSITIVE_INFINITY,
      this.#unschedulable.size > 0 ? nowMs + flushPeriodMs : Number.POSITIVE_INFINITY,
    )
    if (due >= this.#timerAtMs || due === Number.POSITIVE_INFINITY) return
    this.#timer?.cancel()
    this.#timerAtMs = due
    this.#timer = this.#options.clock.setTimer(Math.max(0, due - nowMs), () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY
      this.#flushBackoff()
      this.#flushUnschedulable()
      this.#arm()
    })
  }

  #backoffMs(pod: QueuedPod): number {
    const doublings = (pod.errors > 0 ? pod.errors : pod.rejections) - 1
    return backoffMs({ baseMs: this.#options.initialBackoffMs, maxMs: this.#options.maxBackoffMs }, doublings)
  }

  #find(uid: string): QueuedPod | undefined {
    return (
      this.#active.get(uid) ??
      this.#backoff.get(uid) ??
      this.#errorBackoff.get(uid) ??
      this.#unschedulable.get(uid)
    )
  }

  #takeOut(uid: string): QueuedPod | undefined {
    const parked = this.#unschedulable.delete(uid)
    return parked ?? this.#active.delete(uid) ?? this.#backoff.delete(uid) ?? this.#errorBackoff.delete(uid)
  }

  #sequence(): number {
    this.#nextSequence += 1
    return this.#nextSequence
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}

function reportsError({ pod }: PodInfo): boolean {
  return findCondition(pod.status.conditions, 'PodScheduled')?.reason === 'SchedulerError'
}

/**
 * A queue of keys to reconcile (client-go `util/workqueue`).
 *
 * - Keys are returned in the order in which they were first added.
 * - A key that is added several times before it is taken is returned once.
 * - A key is never processed concurrently. If it is added during processing, it is requeued after `done`.
 * - `addAfter` keeps the earliest time for each key. `addRateLimited` waits base * 2^failures.
 * - A held queue only collects keys. After `release`, those keys are queued a few at a time, the latest
 *   first, so that they do not delay new work.
 * - After `close`, adds are ignored and `next` returns undefined.
 * - Each key appears once, so the length is bounded by the number of objects.
 */
import type { Clock, Timer } from '../platform/clock.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import { backoffMs } from '../platform/timeouts/liveness.ts'
import {
  type MetricCounter,
  type Gauge,
  type Histogram,
  type Metrics,
  silentMetrics,
} from '../platform/metrics.ts'
import type { Timeline } from '../platform/instrumentation/timeline.ts'

/** The delay of a key's first retry, as in client-go. */
const baseDelayMs = 5

export interface WorkQueueOptions {
  readonly clock: Clock
  /** The label of its metrics. */
  readonly name: string
  readonly metrics?: Metrics | undefined
  readonly isHeld?: boolean
  readonly maxDelayMs?: number | undefined
}

/** The number of held keys that are added in one turn of the event loop. */
const releasedPerTurn = 16
const durationBuckets = [0.00001, 0.0001, 0.001, 0.01, 0.1, 1, 10]

interface Instruments {
  readonly timeline: Timeline
  readonly depth: Gauge
  readonly adds: MetricCounter
  readonly retries: MetricCounter
  readonly waiting: Histogram
  readonly working: Histogram
  readonly unfinished: Gauge
  readonly longest: Gauge
}

function instruments(metrics: Metrics): Instruments {
  const labels = ['name']
  return {
    timeline: metrics.timeline,
    depth: metrics.gauge({ name: 'workqueue_depth', help: 'Keys waiting.', labels }),
    adds: metrics.counter({ name: 'workqueue_adds_total', help: 'Keys added.', labels }),
    retries: metrics.counter({
      name: 'workqueue_retries_total',
      help: 'Keys added after a failure.',
      labels,
    }),
    waiting: metrics.histogram({
      name: 'workqueue_queue_duration_seconds',
      help: 'How long a key waits.',
      labels,
      buckets: durationBuckets,
    }),
    working: metrics.histogram({
      name: 'workqueue_work_duration_seconds',
      help: 'How long processing a key takes.',
      labels,
      buckets: durationBuckets,
    }),
    unfinished: metrics.gauge({
      name: 'workqueue_unfinished_work_seconds',
      help: 'Total age of the work in progress.',
      labels,
    }),
    longest: metrics.gauge({
      name: 'workqueue_longest_running_processor_seconds',
      help: 'Age of the oldest work in progress.',
      labels,
    }),
  }
}

export class WorkQueue<K extends string = string> {
  readonly #clock: Clock
  readonly #labels: { readonly name: string }
  readonly #instruments: Instruments
  readonly #maxDelayMs: number
  /** Waiting keys and when they were added, oldest first. */
  readonly #waiting = new Map<K, number>()
  /** Keys being processed, with their start times. */
  readonly #working = new Map<K, number>()
  /** Keys that were added during processing. */
  readonly #again = new Set<K>()
  readonly #delayed = new Map<K, { readonly atMs: number; readonly timer: Timer }>()
  readonly #failures = new Map<K, number>()
  #waiters: ((key: K | undefined) => void)[] = []
  readonly #stopMeasuring: () => void
  /** Keys that were added before `release`, and are not waiting yet. The latest is last. */
  readonly #held = new Set<K>()
  #isHeld: boolean
  #isClosed = false

  constructor(options: WorkQueueOptions) {
    this.#clock = options.clock
    this.#isHeld = options.isHeld ?? false
    this.#labels = { name: options.name }
    const metrics = options.metrics ?? silentMetrics
    this.#instruments = instruments(metrics)
    this.#stopMeasuring = metrics.collect(() => this.#measureWork())
    this.#maxDelayMs = options.maxDelayMs ?? 1_000_000
  }

  /** Excludes keys that are delayed or being processed. */
  get length(): number {
    return this.#waiting.size
  }

  /** True if no key is queued, delayed or being processed. */
  get isIdle(): boolean {
    return (
      this.#waiting.size + this.#working.size + this.#delayed.size + this.#again.size + this.#held.size === 0
    )
  }

  add(key: K): void {
    if (this.#isClosed) return
    this.#held.delete(key)
    if (this.#isHeld) {
      this.#held.add(key)
      return
    }
    if (this.#working.has(key)) {
      sometimes('work queue: a key changes while it is being processed')
      this.#again.add(key)
      return
    }
    if (this.#waiting.has(key)) return
    this.#instruments.adds.add(1, this.#labels)
    this.#waiting.set(key, this.#clock.monotonicMs())
    this.#measureDepth()
    this.#waiters.shift()?.(this.#take())
  }

  release(): void {
    this.#isHeld = false
    const keys = [...this.#held]
    const addSome = (): void => {
      for (const key of keys.splice(-releasedPerTurn)) if (this.#held.has(key)) this.add(key)
      if (this.#held.size > 0) this.#clock.setTimer(0, addSome)
    }
    addSome()
  }

  /** Adds `key` after `delayMs`, unless it is already due sooner. */
  addAfter(key: K, delayMs: number): void {
    if (this.#isClosed) return
    if (delayMs <= 0) {
      this.add(key)
      return
    }
    const atMs = this.#clock.monotonicMs() + delayMs
    const known = this.#delayed.get(key)
    if (known && known.atMs <= atMs) return
    known?.timer.cancel()
    const timer = this.#clock.setTimer(delayMs, () => {
      this.#delayed.delete(key)
      this.add(key)
    })
    this.#delayed.set(key, { atMs, timer })
  }

  /** Takes back an `addAfter`, as for an object that has been deleted. */
  cancelDelay(key: K): void {
    this.#delayed.get(key)?.timer.cancel()
    this.#delayed.delete(key)
  }

  /** Adds all delayed keys now. */
  endDelays(): void {
    for (const key of [...this.#delayed.keys()]) {
      this.cancelDelay(key)
      this.add(key)
    }
  }

  /** Adds `key` after its back-off, which doubles with each call until `forget`. */
  addRateLimited(key: K): void {
    const failures = this.#failures.get(key) ?? 0
    this.#failures.set(key, failures + 1)
    this.#instruments.retries.add(1, this.#labels)
    this.addAfter(key, backoffMs({ baseMs: baseDelayMs, maxMs: this.#maxDelayMs }, failures))
  }

  /** Calls of `addRateLimited` since the last `forget`. */
  failures(key: K): number {
    return this.#failures.get(key) ?? 0
  }

  /** Resets the backoff of `key`. */
  forget(key: K): void {
    this.#failures.delete(key)
  }

  /** The next key. Call `done` after processing it. Undefined once the queue is closed. */
  next(): Promise<K | undefined> {
    if (this.#isClosed) return Promise.resolve(undefined)
    if (this.#waiting.size > 0) return Promise.resolve(this.#take())
    return new Promise((resolve) => {
      this.#waiters.push(resolve)
    })
  }

  /** Finishes processing `key`, and requeues it if it was added meanwhile. */
  done(key: K): void {
    const sinceMs = this.#working.get(key)
    if (sinceMs === undefined) return
    this.#working.delete(key)
    const durationMs = this.#clock.monotonicMs() - sinceMs
    this.#instruments.working.observe(durationMs / 1000, this.#labels)
    this.#instruments.timeline.span(this.#labels.name, key, durationMs)
    if (this.#again.delete(key)) this.add(key)
  }

  /** Drops queued keys and wakes all workers. Idempotent. */
  close(): void {
    this.#isClosed = true
    this.#stopMeasuring()
    for (const { timer } of this.#delayed.values()) timer.cancel()
    this.#delayed.clear()
    this.#waiting.clear()
    this.#again.clear()
    this.#held.clear()
    const waiters = this.#waiters
    this.#waiters = []
    for (const waiter of waiters) waiter(undefined)
  }

  #take(): K | undefined {
    const [first] = this.#waiting
    if (first === undefined) return undefined
    const [key, sinceMs] = first
    const nowMs = this.#clock.monotonicMs()
    this.#waiting.delete(key)
    this.#working.set(key, nowMs)
    this.#instruments.timeline.span('queued', key, nowMs - sinceMs)
    this.#instruments.waiting.observe((nowMs - sinceMs) / 1000, this.#labels)
    this.#measureDepth()
    return key
  }

  #measureWork(): void {
    const nowMs = this.#clock.monotonicMs()
    const seconds = [...this.#working.values()].map((sinceMs) => (nowMs - sinceMs) / 1000)
    this.#instruments.unfinished.set(
      seconds.reduce((sum, one) => sum + one, 0),
      this.#labels,
    )
    this.#instruments.longest.set(Math.max(0, ...seconds), this.#labels)
  }

  #measureDepth(): void {
    this.#instruments.depth.set(this.#waiting.size, this.#labels)
  }
}

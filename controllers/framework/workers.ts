/** The loops that run a controller's reconciles: the workers of a queue, and periodic tasks. */
import {
  ApiError,
  isAlreadyExists,
  isConflict,
  isNamespaceTerminating,
  isNotFound,
} from '../../lib/api/meta/status.ts'
import type { LeaderTerm, WorkQueue } from '../../lib/client/index.ts'
import { AssertionFailed, messageOf } from '../../lib/platform/assert.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { pollingClock, sleep } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import type { ReconcileContext, ControllerPlatform, KeyReconciler } from './controller.ts'
import { Decider, type DeciderOptions } from './decider.ts'
import { KeyRateLimiter } from './key-rate-limiter.ts'
import { ReadSet } from './reads.ts'
import type { KeyState } from './run.ts'

const workersDefault = 5
/**
 * If every worker is busy and none makes progress for this long, the number of workers doubles, up to
 * `workersMax`.
 */
const hungMs = 1000
const workersMax = 100
/** A task with a shorter period polls for changes. One with a longer period waits for objects to age. */
const pollPeriodMsMax = 60_000

export interface LoopOptions extends DeciderOptions {
  readonly tasks: TaskGroup
  /** Runs each reconcile. For a controller with `callsOutside`, this is `LeaderTerm.exclusively`. */
  readonly run: LeaderTerm['exclusively']
  /** Receives each `ReconcileResult.wait`, by queue and key. */
  readonly waits: Map<string, StallRecord>
}

interface QueuedKey extends KeyState {
  /**
   * The value of `ReconcileKeySource.find` to which `memory` belongs. A new object of the same name starts
   * with an empty memory.
   */
  subject: string | undefined
}

export class QueueWorkers {
  readonly #options: LoopOptions
  readonly #queue: WorkQueue
  readonly #reconciler: KeyReconciler
  readonly #states = new Map<string, QueuedKey>()
  readonly #limiter: KeyRateLimiter
  readonly #usualCount: number
  #workerCount = 0
  #busyCount = 0
  /** Counts the reconciles that have ended, and the changes that they have made. */
  #progressCount = 0
  #isWatchingForHang = false

  constructor(options: LoopOptions, queue: WorkQueue, reconciler: KeyReconciler) {
    const onChange = (): void => {
      this.#progressCount += 1
    }
    this.#options = { ...options, onChange }
    this.#queue = queue
    this.#reconciler = reconciler
    this.#limiter = new KeyRateLimiter(options.environment.platform.clock)
    this.#usualCount = reconciler.workers ?? workersDefault
  }

  start(): void {
    this.#addWorkers(this.#usualCount)
  }

  #addWorkers(count: number): void {
    for (let added = 0; added < count; added += 1) {
      this.#workerCount += 1
      runDecider(this.#options, `${this.#reconciler.name} worker`, (decider, signal) =>
        this.#loop(decider, signal),
      )
    }
  }

  /** The loop of one worker. The worker exits when more workers are idle than the queue normally has. */
  async #loop(decider: Decider, signal: AbortSignal): Promise<void> {
    do {
      const key = await this.#queue.next()
      if (key === undefined || signal.aborted) return
      this.#busyCount += 1
      this.#watchForHang()
      const waitMs = this.#limiter.admit(key)
      if (waitMs === 0) await this.#work(decider, key, signal)
      else this.#queue.addAfter(key, waitMs)
      this.#busyCount -= 1
      this.#progressCount += 1
      this.#queue.done(key)
    } while (this.#workerCount - this.#busyCount <= this.#usualCount)
    this.#workerCount -= 1
  }

  /**
   * Adds workers while all of them hang. Otherwise keys whose requests hang, as in one namespace with a
   * broken webhook, would delay all other keys.
   */
  #watchForHang(): void {
    if (this.#isWatchingForHang || this.#busyCount < this.#workerCount || this.#usualCount === 1) return
    const { environment, tasks } = this.#options
    const progressCount = this.#progressCount
    this.#isWatchingForHang = true
    tasks.run(`${this.#reconciler.name} hang`, async (signal) => {
      await sleep(stretched(environment.platform.clock), hungMs, signal)
      this.#isWatchingForHang = false
      const isHung = this.#progressCount === progressCount && this.#busyCount === this.#workerCount
      if (isHung) this.#addWorkers(Math.min(this.#workerCount, workersMax - this.#workerCount))
      if (this.#workerCount < workersMax) this.#watchForHang()
    })
  }

  /** Reconciles one key, then forgets it, requeues it, or retries it with backoff. */
  async #work(decider: Decider, key: string, signal: AbortSignal): Promise<void> {
    const { name, reconcile, sources } = this.#reconciler
    const queue = this.#queue
    const state = this.#states.get(key) ?? newState(new ReadSet(() => queue.add(key)))
    this.#states.set(key, state)
    let isFirstRun = true
    const reconcileKey = async (context: ReconcileContext) => {
      const subject = sources[0]?.find(key)
      // The key's object was replaced between two runs, and this run's snapshot may still show the old one.
      // Stop here, because the source has already queued the key again.
      if (subject !== state.subject && !isFirstRun) return
      if (subject !== state.subject) state.memory.clear()
      state.subject = subject
      isFirstRun = false
      return await reconcile(context, key)
    }
    try {
      const { wait, requeueAfterMs } = await this.#options.run(() => decider.decide(state, reconcileKey))
      this.#noteWait(key, wait)
      if (wait && requeueAfterMs === undefined) return queue.addRateLimited(key)
      queue.forget(key)
      if (requeueAfterMs !== undefined) return queue.addAfter(key, requeueAfterMs)
      if (sources.some((source) => source.find(key) !== undefined)) return
      if (sources.length > 0) queue.cancelDelay(key)
      state.reader?.clear()
      this.#states.delete(key)
    } catch (error) {
      if (signal.aborted) return
      report(this.#options.environment.platform, name, key, error)
      queue.addRateLimited(key)
    }
  }

  #noteWait(key: string, wait: string | undefined): void {
    const { waits, environment } = this.#options
    const id = `${this.#reconciler.name} ${key}`
    if (wait === undefined) {
      waits.delete(id)
      return
    }
    const record = waits.get(id) ?? new StallRecord(environment.platform.clock)
    record.failed(wait)
    waits.set(id, record)
  }
}

export function runPeriodically(
  options: LoopOptions,
  { name, periodMs }: { readonly name: string; readonly periodMs: number },
  task: (context: ReconcileContext) => Promise<void>,
): void {
  const { platform } = options.environment
  const clock = periodMs < pollPeriodMsMax ? pollingClock(platform.clock) : platform.clock
  const state = newState(undefined)
  runDecider(options, name, async (decider, signal) => {
    while (!signal.aborted) {
      await options
        .run(() => decider.decide(state, task))
        .catch((error: unknown) => {
          if (!signal.aborted) report(platform, name, '', error)
        })
      await sleep(clock, periodMs, signal).catch(() => {})
    }
  })
}

function newState(reader: ReadSet | undefined): QueuedKey {
  return { reader, memory: new Map(), subject: undefined }
}

function runDecider(
  options: LoopOptions,
  name: string,
  loop: (decider: Decider, signal: AbortSignal) => Promise<void>,
): void {
  options.tasks.run(name, (shared) => withAnySignal([shared], (own) => loop(new Decider(options, own), own)))
}

/**
 * A failed assertion stops the process, and a standby takes over. Any other error may be due to one object,
 * which must not stop the work on all others.
 */
function report(platform: ControllerPlatform, controller: string, key: string, error: unknown): void {
  if (error instanceof AssertionFailed) return platform.fatal(error)
  const fields = { controller, key, error: messageOf(error) }
  if (isConflict(error) || isNotFound(error) || isAlreadyExists(error) || isNamespaceTerminating(error)) {
    platform.log.debug('reconcile again', fields)
  } else if (error instanceof ApiError || error instanceof NetworkError) {
    platform.log.warn('reconcile failed', fields)
  } else {
    platform.log.error('reconcile failed unexpectedly', {
      ...fields,
      stack: error instanceof Error ? error.stack : undefined,
    })
  }
}

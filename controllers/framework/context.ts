/** Builds the controllers' context for one leadership term, and runs its queues and loops. */
import { defaultFeatures } from '../../lib/api/features.ts'
import {
  ApiError,
  isAlreadyExists,
  isConflict,
  isNamespaceTerminating,
  isNotFound,
} from '../../lib/api/meta/status.ts'
import {
  createEventRecorder,
  type EventRecorder,
  type Informers,
  type StallDegree,
  type Syncing,
  type NextTerm,
  WorkQueue,
} from '../../lib/client/index.ts'
import { assert, AssertionFailed, messageOf } from '../../lib/platform/assert.ts'
import { formatTime, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { beginDecision } from '../../lib/platform/instrumentation/decisions.ts'
import { StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { accountOf } from '../accounts.ts'
import type {
  Controller,
  ControllerContext,
  ControllerManagerConfig,
  ControllerPlatform,
  Reconciler,
} from './controller.ts'
import { KeyRateLimiter } from './key-rate-limiter.ts'

const workersDefault = 5
const clockCheckMs = 10_000
/** The maximum retry delay for a failing key. */
const retryDelayMsMax = 60_000

export interface RunningContext {
  contextOf(controller: Omit<Controller, 'start'>): ControllerContext
  /**
   * Starts the informers, and each controller once the term has begun and its own caches have synced.
   * Resolves when all have.
   * @throws the signal's reason
   */
  start(): Promise<void>
  hasStarted(): boolean
  /** By controller, the failure of a cache that it depends on. */
  stalls(degree?: StallDegree): ReadonlyMap<string, string>
  /** Each `ReconcileResult.wait` that has lasted for some seconds. */
  waits(): readonly string[]
}

/** What one controller has asked for during its setup. */
interface Setup extends Omit<Controller, 'start'> {
  readonly caches: Set<Syncing>
  readonly starters: (() => void)[]
  readonly queues: WorkQueue[]
  /** By queue and key. */
  readonly waits: Map<string, StallRecord>
  isRunning: boolean
}

/** A task with a longer period waits for objects to age, and not for them to change. */
const pollPeriodMsMax = 60_000

/** The controllers' handlers run while the replica stands by, and their keys wait for the term. */
export function createContext(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
  term: NextTerm,
): RunningContext {
  const { clock } = platform
  const { informers, tasks } = term
  const recorders = new Map<string, EventRecorder>()
  const setups: Setup[] = []
  let hasStarted = false
  const startWhenReady = async (setup: Setup, signal: AbortSignal): Promise<void> => {
    const overlapMs = (await term.begun()).exclusiveFromMs - clock.monotonicMs()
    if (setup.callsOutside && overlapMs > 0) await sleep(clock, overlapMs, signal)
    await informers.waitForSync(signal, setup.caches)
    setup.isRunning = true
    for (const queue of setup.queues) queue.release()
    for (const start of setup.starters) start()
  }
  return {
    contextOf: (controller) => {
      const setup: Setup = {
        ...controller,
        caches: new Set(),
        starters: [],
        queues: [],
        waits: new Map(),
        isRunning: false,
      }
      setups.push(setup)
      const account = accountOf(controller.name)
      const client = (account === undefined ? undefined : config.clientOf?.(account)) ?? config.client
      return {
        ...loopsOf(platform, tasks, setup),
        ...cachesOf(term, setup),
        platform,
        config,
        client: term.fenced(client, () => setup.isRunning),
        features: config.features ?? defaultFeatures,
        signal: tasks.signal,
        recorder: (component) => {
          const recorder =
            recorders.get(component) ??
            term.during(createEventRecorder(platform, term.fenced(client), { component }))
          recorders.set(component, recorder)
          return recorder
        },
        nowMs: () => clock.wallMs(),
        now: () => formatTime(clock.wallMs()),
      }
    },
    start: async () => {
      informers.start()
      tasks.run('clock steps', (signal) => followClockSteps(platform, setups, signal))
      for (const setup of setups) tasks.run(setup.name, (signal) => startWhenReady(setup, signal))
      const { started } = await term.begun()
      await informers.waitForSync(tasks.signal)
      hasStarted = true
      started()
    },
    hasStarted: () => hasStarted,
    stalls: (degree) => (informers.stall() ? stallsOf(informers, setups, degree) : new Map()),
    waits: () => setups.flatMap(({ waits }) => [...waits.values()].flatMap(({ reason }) => reason ?? [])),
  }
}

/**
 * Most delays stand for a deadline on the wall clock, such as a CronJob's next run. When that clock steps, or
 * a laptop wakes, every delayed key is reconciled again.
 */
async function followClockSteps(
  { clock }: ControllerPlatform,
  setups: readonly Setup[],
  signal: AbortSignal,
): Promise<void> {
  const offsetMs = (): number => clock.wallMs() - clock.monotonicMs()
  for (;;) {
    const beforeMs = offsetMs()
    await sleep(pollingClock(clock), clockCheckMs, signal)
    if (Math.abs(offsetMs() - beforeMs) < clockCheckMs) continue
    for (const { queues } of setups) for (const queue of queues) queue.endDelays()
  }
}

function stallsOf(
  informers: Informers,
  setups: readonly Setup[],
  degree: StallDegree | undefined,
): ReadonlyMap<string, string> {
  const stalls = new Map<string, string>()
  for (const { name, caches } of setups) {
    const stall = informers.stall(caches, degree)
    if (stall !== undefined) stalls.set(name, stall)
  }
  return stalls
}

function cachesOf(
  { informers, tasks }: NextTerm,
  setup: Setup,
): Pick<ControllerContext, 'informer' | 'current' | 'lateInformer'> {
  return {
    informer: (resource, scope) => {
      const informer = informers.for(resource, scope)
      if (!setup.isRunning) setup.caches.add(informer)
      // An empty cache would look as if every object had been deleted.
      else
        assert(
          informer.hasSynced(),
          () => `${setup.name} reads ${resource.resource} without having waited for them`,
        )
      return informer.stale
    },
    current: (resource) => informers.for(resource).current(tasks.signal),
    lateInformer: (resource) => informers.for(resource).stale,
  }
}

function loopsOf(
  platform: ControllerPlatform,
  tasks: TaskGroup,
  { starters, queues, waits }: Setup,
): Pick<ControllerContext, 'reconciler' | 'every'> {
  const { clock, metrics } = platform
  return {
    reconciler: (name, reconciler) => {
      const queue = new WorkQueue({ clock, name, metrics, maxDelayMs: retryDelayMsMax, isHeld: true })
      tasks.signal.addEventListener('abort', () => queue.close(), { once: true })
      queues.push(queue)
      starters.push(() => startWorkers(tasks, { platform, name, queue, reconciler, waits }))
      return queue
    },
    every: (name, periodMs, task) => {
      starters.push(() =>
        tasks.run(name, async (signal) => {
          while (!signal.aborted) {
            await task(signal).catch((error: unknown) => {
              if (!signal.aborted) report(platform, name, '', error)
            })
            await sleep(periodMs < pollPeriodMsMax ? pollingClock(clock) : clock, periodMs, signal).catch(
              () => {},
            )
          }
        }),
      )
    },
  }
}

interface Loop extends Pick<Setup, 'waits'> {
  readonly platform: ControllerPlatform
  readonly name: string
  readonly queue: WorkQueue
  readonly reconciler: Reconciler
}

function startWorkers(tasks: TaskGroup, loop: Loop): void {
  const { platform, name, queue, reconciler } = loop
  const workers = reconciler.workers ?? workersDefault
  const limiter = new KeyRateLimiter(platform.clock)
  for (let worker = 0; worker < workers; worker += 1) {
    tasks.run(`${name} worker ${worker}`, async (signal) => {
      for (;;) {
        const key = await queue.next()
        if (key === undefined || signal.aborted) return
        const waitMs = limiter.admit(key)
        if (waitMs === 0) await work(loop, key, signal)
        else queue.addAfter(key, waitMs)
        queue.done(key)
      }
    })
  }
}

/** Reconciles one key, then forgets it, requeues it, or retries it with backoff. */
async function work(loop: Loop, key: string, signal: AbortSignal): Promise<void> {
  const { platform, name, queue, reconciler } = loop
  try {
    beginDecision(signal)
    const result = await reconciler.reconcile(key, signal)
    noteWait(loop, key, result?.wait)
    if (result?.wait && result.requeueAfterMs === undefined) return queue.addRateLimited(key)
    queue.forget(key)
    if (result?.requeueAfterMs !== undefined) queue.addAfter(key, result.requeueAfterMs)
  } catch (error) {
    if (signal.aborted) return
    report(platform, name, key, error)
    queue.addRateLimited(key)
  }
}

function noteWait({ platform, name, waits }: Loop, key: string, wait: string | undefined): void {
  const id = `${name} ${key}`
  if (wait === undefined) return void waits.delete(id)
  const record = waits.get(id) ?? new StallRecord(platform.clock)
  record.failed(wait)
  waits.set(id, record)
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

/** Builds the controllers' context for one leadership term, and runs its queues and loops. */
import { defaultFeatures } from '../../api/features.ts'
import { ApiError, isAlreadyExists, isConflict, isNotFound } from '../../api/meta/status.ts'
import { createEventRecorder, createInformers, type EventRecorder, WorkQueue } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { formatTime, sleep, type Timer } from '../../platform/clock.ts'
import { NetworkError } from '../../platform/network.ts'
import type { TaskGroup } from '../../platform/tasks.ts'
import { accountOf } from '../accounts.ts'
import type {
  ControllerContext,
  ControllerManagerConfig,
  ControllerPlatform,
  Reconciler,
} from './controller.ts'
import { Pacer } from './pacer.ts'

const workersDefault = 5
/** The maximum retry delay for a failing key. */
const retryDelayMsMax = 60_000
const syncWarningMs = 10_000

export interface RunningContext {
  contextOf(controller: string): ControllerContext
  /** Starts informers, waits for them, then starts queues and loops. @throws the signal's reason */
  start(): Promise<void>
  /** Closes the event recorders. The caller closes the task group. */
  close(): Promise<void>
}

/** A context whose background work runs in `tasks`. */
export function createContext(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
  tasks: TaskGroup,
): RunningContext {
  const informers = createInformers(platform, config.client, tasks)
  const recorders = new Map<string, EventRecorder>()
  const starters: (() => void)[] = []
  const shared: Omit<ControllerContext, 'client' | 'recorder'> = {
    platform,
    config,
    features: config.features ?? defaultFeatures,
    signal: tasks.signal,
    informer: (resource, scope) => informers.for(resource, scope),
    reconciler: (name, reconciler) => {
      const { clock, metrics } = platform
      const queue = new WorkQueue({ clock, name, metrics, maxDelayMs: retryDelayMsMax })
      tasks.signal.addEventListener('abort', () => queue.close(), { once: true })
      starters.push(() => startWorkers({ platform, tasks, name, queue, reconciler }))
      return queue
    },
    every: (name, periodMs, task) => {
      starters.push(() =>
        tasks.run(name, async (signal) => {
          while (!signal.aborted) {
            await task(signal).catch((error: unknown) => {
              if (!signal.aborted) report(platform, name, '', error)
            })
            await sleep(platform.clock, periodMs, signal).catch(() => {})
          }
        }),
      )
    },
    nowMs: () => platform.clock.wallMs(),
    now: () => formatTime(platform.clock.wallMs()),
  }
  return {
    contextOf: (controller) => {
      const account = accountOf(controller)
      const client = (account === undefined ? undefined : config.clientOf?.(account)) ?? config.client
      return {
        ...shared,
        client,
        recorder: (component) => {
          const recorder = recorders.get(component) ?? createEventRecorder(platform, client, { component })
          recorders.set(component, recorder)
          if (tasks.isClosed) recorder.close().catch(platform.fatal)
          return recorder
        },
      }
    },
    start: async () => {
      informers.start()
      const syncWarning = warnUnsynced(platform, () => informers.missing())
      try {
        await informers.waitForSync(tasks.signal)
      } finally {
        syncWarning.cancel()
      }
      for (const start of starters) start()
    },
    close: async () => {
      await Promise.all([...recorders.values()].map((recorder) => recorder.close()))
    },
  }
}

/** Logs the unsynced caches every ten seconds. */
function warnUnsynced(platform: ControllerPlatform, missing: () => readonly string[]): Timer {
  let timer: Timer
  const arm = () => {
    timer = platform.clock.setTimer(syncWarningMs, () => {
      platform.log.warn('waiting for caches', { missing: missing() })
      arm()
    })
  }
  arm()
  return { cancel: () => timer.cancel() }
}

function startWorkers(options: {
  platform: ControllerPlatform
  tasks: TaskGroup
  name: string
  queue: WorkQueue
  reconciler: Reconciler
}): void {
  const { platform, tasks, name, queue, reconciler } = options
  const workers = reconciler.workers ?? workersDefault
  const pacer = new Pacer(platform.clock)
  for (let worker = 0; worker < workers; worker += 1) {
    tasks.run(`${name} worker ${worker}`, async (signal) => {
      for (;;) {
        const key = await queue.next()
        if (key === undefined || signal.aborted) return
        const waitMs = pacer.admit(key)
        if (waitMs === 0) await work({ platform, name, queue, reconciler, key, signal })
        else queue.addAfter(key, waitMs)
        queue.done(key)
      }
    })
  }
}

/** Reconciles one key, then forgets it, requeues it, or retries it with backoff. */
async function work(options: {
  platform: ControllerPlatform
  name: string
  queue: WorkQueue
  reconciler: Reconciler
  key: string
  signal: AbortSignal
}): Promise<void> {
  const { platform, name, queue, reconciler, key, signal } = options
  try {
    const result = await reconciler.reconcile(key, signal)
    queue.forget(key)
    if (result?.requeueAfterMs !== undefined) queue.addAfter(key, result.requeueAfterMs)
  } catch (error) {
    if (signal.aborted) return
    report(platform, name, key, error)
    queue.addRateLimited(key)
  }
}

/** Logs routine API rejections at debug level, bugs as errors, and everything else as warnings. */
function report(platform: ControllerPlatform, controller: string, key: string, error: unknown): void {
  const fields = { controller, key, error: messageOf(error) }
  if (isConflict(error) || isNotFound(error) || isAlreadyExists(error)) {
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

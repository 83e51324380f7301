/**
 * Keeps a local copy of a collection in sync with the server: lists once, then watches.
 *
 *   list ──► replace(items, rv) ──► watch from rv ──► apply(event) …
 *    ▲                                 │  end, disconnect, timeout, 5xx: watch again from the last rv
 *    └──────────── 410 ────────────────┘
 *
 * `replace` is called first, unless there is a `catchUpFrom`. Between two `replace` calls, every event is
 * delivered once, in the server's order. The copy never goes back in time, because lists are consistent and
 * watches resume from the last resourceVersion. A relist skips intermediate states. A partition is detected
 * by the client's probe, or at the latest by the watch timeout.
 *
 * Source: client-go `tools/cache/reflector.go`.
 */
import { ApiError, isGone } from '../api/meta/status.ts'
import { messageOf } from '../platform/assert.ts'
import { pollingClock, sleep } from '../platform/clock.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import { absenceLevel, Backoff, backoffs, StallRecord } from '../platform/timeouts/liveness.ts'
import type { Random } from '../platform/random.ts'
import type {
  ClientPlatform,
  ResourceClient,
  CollectionOptions,
  WatchEvent,
  WatchOptions,
} from './api-client.ts'
import { listAll } from './pages.ts'

/** Receives a reflector's lists and events, synchronously and in order. */
export interface ReflectorTarget<T> {
  replace(items: readonly T[], resourceVersion: string): void
  apply(event: WatchEvent<T>): void
  /** A list or watch has failed, and is repeated after a pause. */
  fail?(error: unknown): void
}

export interface ReflectorOptions<T> {
  readonly name: string
  readonly client: Pick<ResourceClient<unknown, T>, 'list' | 'watch'>
  readonly selectors: CollectionOptions
  readonly target: ReflectorTarget<T>
  /** See `InformerScope`. */
  readonly isOptional?: boolean | undefined
  /** Receives the outcome of each list and watch. */
  readonly progress?: StallRecord
  /**
   * The resourceVersion of a copy that the target already has. The target then gets either the changes since
   * that version and a bookmark with `isInitialEventsEnd`, or a new list. Either way, its copy then includes
   * all writes that preceded the start of the reflector.
   */
  readonly catchUpFrom?: string | undefined
  readonly resourceVersionOf: (object: T) => string
}

/** As in client-go, watches last a random 5 to 10 minutes, so that clients do not reconnect together. */
const watchSecondsMin = 300
/** A shorter watch counts as a failure and triggers backoff. */
const watchMsMin = 1000
const unservedRetryMs = 30_000

/** Runs until `signal` aborts. API and network errors are retried. */
export async function runReflector<T>(
  platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>,
  options: ReflectorOptions<T>,
  signal: AbortSignal,
): Promise<void> {
  const random = platform.random.fork(`reflector/${options.name}`)
  const backoff = new Backoff(backoffs.costly, random)
  const { progress = new StallRecord(platform.clock) } = options
  const polling = pollingClock(platform.clock)
  const level = absenceLevel(platform.clock)
  let resourceVersion = options.catchUpFrom
  let isCatchingUp = resourceVersion !== undefined
  const watchOnce = async (from: string) => {
    const stream = await options.client.watch({
      ...options.selectors,
      ...resuming(from, isCatchingUp, random),
      signal,
    })
    progress.succeeded()
    const startMs = platform.clock.monotonicMs()
    const hasLasted = (): boolean => platform.clock.monotonicMs() - startMs >= watchMsMin
    try {
      for (let event = await stream.read(); event && !signal.aborted; event = await stream.read()) {
        backoff.reset()
        if (event.type === 'BOOKMARK' && event.isInitialEventsEnd) isCatchingUp = false
        resourceVersion =
          event.type === 'BOOKMARK' ? event.resourceVersion : options.resourceVersionOf(event.object)
        options.target.apply(event)
      }
    } finally {
      stream.cancel()
      // Reset the backoff even if the watch ended with an error. Otherwise each failover would double the
      // next delay for a resource that seldom changes.
      if (hasLasted()) backoff.reset()
    }
    if (!hasLasted()) throw new Error('the watch ended immediately')
  }
  while (!signal.aborted) {
    try {
      if (resourceVersion === undefined) {
        const all = await listAll(options.client, { ...options.selectors, signal })
        if (signal.aborted) return
        resourceVersion = all.resourceVersion
        options.target.replace(all.items, all.resourceVersion)
      }
      await watchOnce(resourceVersion)
    } catch (error) {
      if (signal.aborted) return
      const fields = { resource: options.name, error: messageOf(error) }
      if (isCatchingUp && error instanceof ApiError && (error.code < 429 || error.code === 500)) {
        sometimes('reflector: a cache that cannot catch up is listed again')
        isCatchingUp = false
        resourceVersion = undefined
        continue
      }
      if (resourceVersion === undefined && options.isOptional && isUnserved(error)) {
        progress.succeeded()
        platform.log.debug('the resource is not available', fields)
        options.target.fail?.(error)
        await sleep(polling, error.code === 404 ? unservedRetryMs : backoff.nextMs(), signal).catch(() => {})
        continue
      }
      sometimes('reflector: an expired watch causes a relist', isGone(error))
      if (isGone(error)) resourceVersion = undefined
      progress.failed(messageOf(error))
      options.target.fail?.(error)
      // Log a short failure quietly: a CRD may be deleted, or the roles of a new cluster may not exist yet.
      platform.log[progress.reason ? level() : 'debug']('watch interrupted', fields)
      // A failure that has lasted for a while will not end by itself, so further retries count as polling;
      // see `pollingClock`.
      const clock = progress.reason ? polling : platform.clock
      await sleep(clock, retryAfterMs(error) + backoff.nextMs(), signal).catch(() => {})
    }
  }
}

function resuming(from: string, isCatchingUp: boolean, random: Random): WatchOptions {
  return {
    resourceVersion: from,
    ...(isCatchingUp && { resourceVersionMatch: 'CatchUp' }),
    allowWatchBookmarks: true,
    timeoutSeconds: watchSecondsMin + random.int(watchSecondsMin),
  }
}

function isUnserved(error: unknown): error is ApiError {
  return error instanceof ApiError && (error.code === 403 || error.code === 404)
}

function retryAfterMs(error: unknown): number {
  return error instanceof ApiError ? (error.status.details?.retryAfterSeconds ?? 0) * 1000 : 0
}

/**
 * Reads the changes that preceded a cache's load from the store's history. Idle watches hold a revision of up
 * to a minute ago. Without these changes, they would all list again when they move to a new apiserver.
 */
import { type Clock, DeadlineExceeded } from '../../lib/platform/clock.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { prefixEnd, type StoreClient, StoreError, type KeyEvent } from '../../store/client/store-client.ts'
import { keyBytes, keyText } from '../storage/keys.ts'
import { fromStore } from '../storage/stored-object.ts'
import type { ValueTransformer } from '../storage/value-transformer.ts'
import { CacheEvent } from './cache-event.ts'
import type { CacheLimits } from './cache-limits.ts'

/** Progress requests are repeated at this interval, as etcd ignores them while it replays the history. */
const progressIntervalMs = 20

export interface HistorySource {
  readonly clock: Clock
  readonly store: StoreClient
  /** The resource's key prefix, such as `/registry/pods/`. */
  readonly prefix: string
  readonly limits: CacheLimits
  /** How objects are encrypted in the store; the cache holds them in plain text. */
  readonly transformer?: ValueTransformer | undefined
}

/**
 * Returns all changes with `after < revision <= upTo`. Returns undefined if some have been compacted, if they
 * exceed the limits of a window, or if the store cannot say when it has sent them all.
 * @throws DeadlineExceeded, StoreError
 */
export async function readEarlierEvents(
  { clock, store, prefix, limits, transformer }: HistorySource,
  after: number,
  upTo: number,
): Promise<readonly CacheEvent[] | undefined> {
  const key = keyBytes(prefix)
  const watch = store.watch({ key, rangeEnd: prefixEnd(key), startRevision: after + 1, prevKv: true })
  const startMs = clock.monotonicMs()
  let isLate = false
  const poll = (): void => {
    isLate = clock.monotonicMs() - startMs > stretchMs(deadlinesMs.call, clock.slowdown())
    if (isLate || !watch.requestProgress()) watch.cancel()
    else timer = clock.setTimer(stretchMs(progressIntervalMs, clock.slowdown()), poll)
  }
  let timer = clock.setTimer(0, poll)
  const events: CacheEvent[] = []
  let bytes = 0
  try {
    for (let batch = await watch.read(); batch; batch = await watch.read()) {
      for (const change of batch.events.filter(({ kv }) => kv.modRevision <= upTo)) {
        const event = await eventOf(change, transformer)
        bytes += event?.retainedBytes ?? 0
        if (!event || events.length >= limits.ring.eventsMax || bytes > limits.ring.bytesMax) return undefined
        events.push(event)
      }
      if (batch.revision >= upTo) return events
    }
    if (isLate) throw new DeadlineExceeded(`read the history of ${prefix}`, deadlinesMs.call)
    return undefined
  } catch (error) {
    if (error instanceof StoreError && error.code === 'compacted') return undefined
    throw error
  } finally {
    timer.cancel()
    watch.cancel()
  }
}

/**
 * Converts a store event to a cache event. Returns undefined if the object's previous state has been
 * compacted.
 */
async function eventOf(
  { type, kv, prevKv }: KeyEvent,
  transformer: ValueTransformer | undefined,
): Promise<CacheEvent | undefined> {
  const isCreation = type === 'put' && kv.createRevision === kv.modRevision
  if (!isCreation && !prevKv) return undefined
  const [current] = await fromStore(type === 'put' ? [kv] : [], transformer)
  const [previous] = await fromStore(prevKv ? [prevKv] : [], transformer)
  return new CacheEvent({ revision: kv.modRevision, key: keyText(kv.key), current, previous })
}

/** The sizes and intervals of the watch caches. The simulation shrinks them to reach the fallback paths. */
import { storePageMax } from '../storage/current-objects.ts'
import { defaultRingLimits, type RingLimits } from './event-ring.ts'
import { queuedEventsMax } from './watcher.ts'

export interface CacheLimits {
  readonly ring: RingLimits
  /** A watch is closed when this many events wait for its client. */
  readonly queuedEventsMax: number
  /** The number of objects per store request, when a cache loads or a list is filtered. */
  readonly storePageMax: number
  /** Watchers that allow bookmarks get one about this often. */
  readonly bookmarkIntervalMs: number
}

export const defaultCacheLimits: CacheLimits = {
  ring: defaultRingLimits,
  queuedEventsMax,
  storePageMax,
  bookmarkIntervalMs: 60_000,
}

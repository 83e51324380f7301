/** Buffers, windows and timeouts above the store. Small values make fallback paths run within seconds. */
import { defaultRingLimits } from '../../../../apiserver/cacher/event-ring.ts'
import type { ApiserverConfig } from '../../../../apiserver/index.ts'
import { pageLimit } from '../../../../lib/client/index.ts'
import type { ApiBackend } from '../../../../lib/client/model/api-backend.ts'

export const limitChoices = {
  /** The number of recent changes that the apiserver keeps, so that a watch can resume from them. */
  windowEvents: [20_000, 1, 3, 8],
  watcherEvents: [4096, 1, 3],
  storePage: [500, 1, 2],
  bookmarkMs: [60_000, 700],
  compactEveryMs: [300_000, 150, 800],
  requestTimeoutMs: [60_000, 60_000, 1500],
  inFlightMax: [400, 400, 4],
  /** The page size of informers. */
  clientPage: [pageLimit, 1, 2],
  watchSeconds: [300, 2],
} as const

export type SimApiserverLimits = Readonly<Record<keyof typeof limitChoices, number>>

export function apiserverLimits(limits: SimApiserverLimits): Partial<ApiserverConfig> {
  return {
    cacheLimits: {
      ring: {
        ...defaultRingLimits,
        eventsMin: Math.min(100, limits.windowEvents),
        eventsMax: limits.windowEvents,
      },
      queuedEventsMax: limits.watcherEvents,
      storePageMax: limits.storePage,
      bookmarkIntervalMs: limits.bookmarkMs,
    },
    compactionIntervalMs: limits.compactEveryMs,
    requestTimeoutMs: limits.requestTimeoutMs,
    flowLimits: { readsMax: limits.inFlightMax, writesMax: limits.inFlightMax / 2 },
  }
}

/** Shortens the pages and watches of informers. */
export function withClientLimits(
  backend: ApiBackend,
  { clientPage, watchSeconds }: Pick<SimApiserverLimits, 'clientPage' | 'watchSeconds'>,
): ApiBackend {
  return {
    ...backend,
    list: (collection, options) =>
      backend.list(collection, options.limit === pageLimit ? { ...options, limit: clientPage } : options),
    watch: (collection, options) =>
      backend.watch(collection, {
        ...options,
        timeoutSeconds: Math.min(options.timeoutSeconds ?? 30, watchSeconds),
      }),
  }
}

/**
 * Measures the staleness of an apiserver's watch cache. Leases change every few seconds, so the probe reads
 * the newest Lease revision from the store and checks whether the cache has reached it. Without a quorum, the
 * staleness keeps growing.
 */
import { leases } from '../../lib/api/coordination/lease.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import type { ApiserverCache } from '../dashboard/index.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { prefixEnd, type StoreClient } from '../../store/client/index.ts'
import { encodeKey, unlessUnavailable } from './scratch-keys.ts'

const namespace = 'kube-system'
const timeoutMs = 1_000

interface ProbedApiserver {
  readonly apiserver: string
  readonly api: ComponentClient
  readonly store: StoreClient
}

export class CacheProbe {
  readonly #clock: Clock
  readonly #probed: ProbedApiserver
  #currentMs: number
  #found: ApiserverCache

  constructor(clock: Clock, probed: ProbedApiserver) {
    this.#clock = clock
    this.#probed = probed
    this.#currentMs = clock.monotonicMs()
    this.#found = { apiserver: probed.apiserver, revision: null, staleMs: 0 }
  }

  get found(): ApiserverCache {
    return this.#found
  }

  async look(signal: AbortSignal): Promise<void> {
    const { apiserver, api, store } = this.#probed
    const key = encodeKey(`/registry/${leases.storagePath}/${namespace}/`)
    const stored = await unlessUnavailable(
      store.range({ key, rangeEnd: prefixEnd(key), keysOnly: true }, { timeoutMs, signal }),
    )
    const revision = await api
      .resource(leases, namespace)
      .list({ resourceVersion: '0', timeoutMs, signal })
      .then(
        ({ resourceVersion }) => Number(resourceVersion),
        () => null,
      )
    const nowMs = this.#clock.monotonicMs()
    if (revision !== null && stored?.kvs.every(({ modRevision }) => modRevision <= revision))
      this.#currentMs = nowMs
    this.#found = { apiserver, revision, staleMs: Math.round(nowMs - this.#currentMs) }
  }
}

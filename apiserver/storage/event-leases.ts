/**
 * Store leases for objects with a TTL (Events). A lease is reused for up to 1,000 objects, and for 60 s or 5%
 * of the TTL, whichever is longer. An object can outlive its TTL by that period but never expires early.
 * Source: k8s.io/apiserver/pkg/storage/etcd3/lease_manager.go.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { StoreClient } from '../../store/client/store-client.ts'

const reuseMsMin = 60_000
const reuseShare = 0.05
const objectsPerLeaseMax = 1_000

interface SharedLease {
  readonly id: Promise<string>
  readonly until: number
  objects: number
}

export class EventLeases {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #store: StoreClient
  readonly #byTtl = new Map<number, SharedLease>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, store: StoreClient) {
    this.#clock = clock
    this.#store = store
  }

  /** Returns a lease that lasts at least `ttlSeconds`. @throws StoreError */
  leaseFor(ttlSeconds: number): Promise<string> {
    const now = this.#clock.monotonicMs()
    const shared = this.#byTtl.get(ttlSeconds)
    if (shared && now < shared.until && shared.objects < objectsPerLeaseMax) {
      shared.objects += 1
      return shared.id
    }
    const reuseMs = Math.max(reuseMsMin, ttlSeconds * 1000 * reuseShare)
    const id = this.#store.leaseGrant(ttlSeconds + Math.ceil(reuseMs / 1000))
    const fresh: SharedLease = { id, until: now + reuseMs, objects: 1 }
    this.#byTtl.set(ttlSeconds, fresh)
    id.catch(() => {
      if (this.#byTtl.get(ttlSeconds) === fresh) this.#byTtl.delete(ttlSeconds)
    })
    return id
  }

  /** Discards a cached lease that no longer exists, so that the next call grants a new one. */
  forget(ttlSeconds: number): void {
    this.#byTtl.delete(ttlSeconds)
  }
}

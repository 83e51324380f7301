/**
 * The replicated lease table. Expiry uses the *lease clock*, the total time in milliseconds that the cluster
 * has had a leader, instead of any wall clock. The leader stamps every command frame with it, including
 * forwarded ones (`withLeaseClock`), and applying the entry advances the clock on all members.
 *
 *   leader m1      |---- 4 s ----|               m1 dies; its last entry was stamped 4,000
 *   leader m2                      |-- 3 s --|   continues from 4,000
 *   6 s lease      granted at 1,000, expires at 7,000, after m2 has led for 3 s
 *
 * A leader change therefore neither resets a lease (etcd 9888) nor expires it early. The clock can only lag,
 * by the time since the last entry. While leases exist, the leader proposes an entry at least once a second
 * (`server/leases.ts`).
 */
import { StoreRefusal } from '../errors.ts'

export interface StoreLease {
  readonly id: string
  readonly ttlMs: number
  /** On the lease clock. */
  readonly expiresAtMs: number
}

/** Limited because every lease is kept in memory and written to every checkpoint. */
const leasesMax = 1_000_000

export class LeaseTable {
  readonly #leases = new Map<string, StoreLease>()
  #clockMs = 0
  /** A lower bound on the next expiry, so that frequent polling need not scan all leases. */
  #noneBeforeMs = 0

  /** The lease clock as of the last applied entry. */
  get clockMs(): number {
    return this.#clockMs
  }

  get size(): number {
    return this.#leases.size
  }

  /** No lease expires before this time. */
  get noneBeforeMs(): number {
    return this.#noneBeforeMs
  }

  /** Advances the clock to an entry's timestamp. The clock never goes back. */
  advance(clockMs: number): void {
    this.#clockMs = Math.max(this.#clockMs, clockMs)
  }

  has(id: string): boolean {
    return this.#leases.has(id)
  }

  get(id: string): StoreLease | undefined {
    return this.#leases.get(id)
  }

  /** @throws Refusal when the id is taken or there are too many */
  grant(id: string, ttlMs: number): void {
    if (this.#leases.has(id)) throw new StoreRefusal('lease-exists', `lease ${id} already exists`)
    if (this.#leases.size >= leasesMax) {
      throw new StoreRefusal(
        'too-many-requests',
        `the limit of ${leasesMax} leases has been reached; revoke some`,
      )
    }
    this.restore({ id, ttlMs, expiresAtMs: this.#clockMs + ttlMs })
  }

  /** @throws Refusal `lease-not-found` */
  keepAlive(id: string): StoreLease {
    const lease = this.#get(id)
    const renewed = { ...lease, expiresAtMs: this.#clockMs + lease.ttlMs }
    this.#leases.set(id, renewed)
    return renewed
  }

  /** @throws Refusal `lease-not-found` */
  revoke(id: string): void {
    this.#get(id)
    this.#leases.delete(id)
  }

  #get(id: string): StoreLease {
    const lease = this.#leases.get(id)
    if (!lease) throw new StoreRefusal('lease-not-found', `lease ${id} does not exist; it may have expired`)
    return lease
  }

  /** Restores a lease from a checkpoint or snapshot. */
  restore(lease: StoreLease): void {
    this.#leases.set(lease.id, lease)
    this.#noneBeforeMs = Math.min(this.#noneBeforeMs, lease.expiresAtMs)
  }

  /** Returns all leases, sorted by id. */
  list(): readonly StoreLease[] {
    return [...this.#leases.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** Whether the lease exists and has expired on the replicated clock. */
  isExpired(id: string): boolean {
    const lease = this.#leases.get(id)
    return lease !== undefined && lease.expiresAtMs <= this.#clockMs
  }

  /** Returns up to `countMax` leases that have expired at `clockMs`, most overdue first. */
  expired(clockMs: number, countMax: number): readonly StoreLease[] {
    if (clockMs < this.#noneBeforeMs) return []
    const over = [...this.#leases.values()].filter((lease) => lease.expiresAtMs <= clockMs)
    over.sort((a, b) => a.expiresAtMs - b.expiresAtMs || (a.id < b.id ? -1 : 1))
    // Skip further scans until the next lease can expire.
    if (over.length === 0) this.#noneBeforeMs = this.#earliestMs()
    return over.slice(0, countMax)
  }

  /** False only if no lease can have expired at `clockMs`. */
  mayExpireBy(clockMs: number): boolean {
    if (clockMs >= this.#noneBeforeMs) this.#noneBeforeMs = this.#earliestMs()
    return clockMs >= this.#noneBeforeMs
  }

  #earliestMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const { expiresAtMs } of this.#leases.values()) earliestMs = Math.min(earliestMs, expiresAtMs)
    return earliestMs
  }
}

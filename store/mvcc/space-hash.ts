/**
 * An incremental hash of the key space: the sum, modulo 2^32, of the scrambled checksums of all uncompacted
 * records. A checksum covers the key, value, revisions, lease and id, so members with different records
 * collide with probability 2^-32.
 *
 * A sum is order-independent: a put adds one number and a compaction subtracts some, with no scan. The value
 * agrees across Skedia members but differs from etcd's hash, which scans all records on every check.
 *
 *   sum(now)        = Σ of records that are not garbage at the compact revision
 *   sum(revision R) = sum(now) − Σ of records written after R          R in [compact revision, now]
 *
 * Sums for recent revisions are cached. For older ones, the caller must subtract the records.
 */
import { assert, AssertionFailed } from '../../lib/platform/assert.ts'

/** Number of recent revisions whose sums are cached. Must be a power of two. */
const recentCount = 65_536

/** Applies MurmurHash3's finalizer to a checksum. CRCs are linear, so their plain sum would be weak. */
export function scrambled(checksum: number): number {
  let hash = checksum
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

export class SpaceHash {
  /** The sum over records that are not garbage. */
  #sum = 0
  /** The sum over all records ever added. */
  #added = 0
  /** `#added` after each of the latest revisions. */
  readonly #recent = new Uint32Array(recentCount)
  #revision = 1
  #firstRecent = 1

  /** Adds a record to the current revision. */
  add(hash: number): void {
    this.#sum = (this.#sum + hash) >>> 0
    this.#added = (this.#added + hash) >>> 0
  }

  /** Subtracts the hash, or summed hashes, of records that became garbage. */
  remove(hash: number): void {
    this.#sum = (this.#sum - hash) >>> 0
  }

  /** Marks `revision` as complete. Revisions may be skipped, for example while loading. */
  endRevision(revision: number): void {
    if (revision < this.#revision)
      throw new AssertionFailed(`hash: revision ${revision} follows ${this.#revision}`)
    if (revision > this.#revision + 1) this.#firstRecent = revision
    this.#revision = revision
    this.#recent[revision % recentCount] = this.#added
    this.#firstRecent = Math.max(this.#firstRecent, revision - recentCount + 1)
  }

  /** The oldest revision that `at` accepts. */
  get firstRecent(): number {
    return this.#firstRecent
  }

  /** The sum as of `revision`, in [firstRecent, now]. */
  at(revision: number): number {
    assert(
      revision >= this.#firstRecent && revision <= this.#revision,
      () =>
        `no cached hash for revision ${revision}; the cache covers ${this.#firstRecent} to ${this.#revision}`,
    )
    const later = this.#added - (this.#recent[revision % recentCount] ?? 0)
    return (this.#sum - later) >>> 0
  }
}

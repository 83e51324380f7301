/**
 * A running hash of the key space: the sum, modulo 2^32, of a scrambled checksum of every record that
 * compaction has not made garbage. A record's checksum covers key, value, revisions, lease and id, so members
 * whose records differ have, but for one chance in 2^32, different sums; and as a sum has no order, a put
 * adds one number, a compaction takes some away, and nobody ever walks the keys. It is a definition of our
 * own, the same on all members; etcd's CRC over its bucket in file order would be a walk of all records at
 * every check.
 *
 *   sum(now)        = Σ of records that are not garbage at the compact revision
 *   sum(revision R) = sum(now) − Σ of records made after R          R in [compact revision, now]
 *
 * The sums of the latest revisions are at hand; for older ones the caller takes the records away by itself.
 */
import { assert, AssertionFailed } from '../../platform/assert.ts'

/** Revisions whose sums are at hand: a power of two. */
const recentCount = 65_536

/**
 * Scrambles a record's checksum (MurmurHash3's finalizer): checksums are linear, their plain sum would be
 * weak.
 */
export function scrambled(checksum: number): number {
  let hash = checksum
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

export class SpaceHash {
  /** Of the records that are not garbage. */
  #sum = 0
  /** Of all records ever added. */
  #added = 0
  /** `#added` after each of the latest revisions. */
  readonly #recent = new Uint32Array(recentCount)
  #revision = 1
  #firstRecent = 1

  /** A record of the revision that ends next. */
  add(hash: number): void {
    this.#sum = (this.#sum + hash) >>> 0
    this.#added = (this.#added + hash) >>> 0
  }

  /** A record became garbage, or many with this sum. */
  remove(hash: number): void {
    this.#sum = (this.#sum - hash) >>> 0
  }

  /** All records of `revision` have been added. Revisions may be left out, as while loading. */
  endRevision(revision: number): void {
    if (revision < this.#revision)
      throw new AssertionFailed(`hash: revision ${revision} follows ${this.#revision}`)
    if (revision > this.#revision + 1) this.#firstRecent = revision
    this.#revision = revision
    this.#recent[revision % recentCount] = this.#added
    this.#firstRecent = Math.max(this.#firstRecent, revision - recentCount + 1)
  }

  /** The oldest revision that `at` knows. */
  get firstRecent(): number {
    return this.#firstRecent
  }

  /** The sum as of `revision`, in [firstRecent, now]. */
  at(revision: number): number {
    assert(
      revision >= this.#firstRecent && revision <= this.#revision,
      () => `hash of ${revision} is asked for, known are ${this.#firstRecent} to ${this.#revision}`,
    )
    const later = this.#added - (this.#recent[revision % recentCount] ?? 0)
    return (this.#sum - later) >>> 0
  }
}

/**
 * A ring buffer of recent key creations and deletions, used to count a range at an old revision without
 * scanning it. The count is the current count, minus keys created since, plus keys deleted since. Revisions
 * older than the ring require a scan.
 *
 *   revision   5: b created   7: a deleted   8: c created
 *   count now  {b, c} = 2
 *   count at 6        = 2 − 1 (c) + 1 (a) = 2: {a, b}
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'

/** Must be a power of two. Beyond this many changes, a scan is no more expensive. */
const capacity = tunable('creation log items', 32_768, [4, 64])

export class CreationLog {
  readonly #revisions = new Float64Array(capacity())
  /** Each element is the key's slot in the revision table × 2, plus 1 for a creation. */
  readonly #changes = new Float64Array(capacity())
  /** The total number of changes ever pushed. The newest is at `(#count - 1) % capacity`. */
  #count = 0
  /** The ring contains every change after this revision. */
  #completeAfter = 0

  push(revision: number, keySlot: number, isCreation: boolean): void {
    const at = this.#count % capacity()
    if (this.#count >= capacity()) this.#completeAfter = this.#revisions[at] ?? 0
    this.#revisions[at] = revision
    this.#changes[at] = keySlot * 2 + (isCreation ? 1 : 0)
    this.#count += 1
  }

  /**
   * Returns creations minus deletions after `revision`, for keys that satisfy `isCounted`. Returns undefined
   * if the ring does not reach that far back or there are more than `scanMax` changes.
   */
  growthSince(
    revision: number,
    isCounted: (keySlot: number) => boolean,
    scanMax = capacity(),
  ): number | undefined {
    sometimes('store: an old count needs a scan', revision < this.#completeAfter)
    if (revision < this.#completeAfter) return undefined
    let growth = 0
    const oldest = Math.max(0, this.#count - capacity())
    for (let i = this.#count - 1; i >= oldest; i -= 1) {
      const at = i % capacity()
      if ((this.#revisions[at] ?? 0) <= revision) break
      if (this.#count - i > scanMax) return undefined
      const change = this.#changes[at] ?? 0
      if (isCounted(Math.floor(change / 2))) growth += change % 2 === 1 ? 1 : -1
    }
    return growth
  }
}

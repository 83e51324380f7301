/**
 * The latest births and deaths of keys, so that a range can be counted at an old revision without walking it:
 * the live keys of now, less those born since, plus those that died since. What compaction may still ask
 * about is bounded by the ring; for older revisions the range has to be walked.
 *
 *   revision   5: b born   7: a died   8: c born
 *   count now  {b, c} = 2
 *   count at 6          = 2 − (c: +1) − (a: −1) = 2: {a, b}
 */

/** Births and deaths remembered: a power of two. Beyond, walking costs no more than they do. */
const rememberedMax = 32_768

export class BirthLog {
  readonly #revisions = new Float64Array(rememberedMax)
  /** Slot × 2, and 1 for a birth. */
  readonly #changes = new Float64Array(rememberedMax)
  /** All ever pushed; the newest lies at `(#count - 1) % rememberedMax`. */
  #count = 0
  /** Everything after this revision is remembered. */
  #completeAfter = 0

  push(revision: number, slot: number, isBirth: boolean): void {
    const at = this.#count % rememberedMax
    if (this.#count >= rememberedMax) this.#completeAfter = this.#revisions[at] ?? 0
    this.#revisions[at] = revision
    this.#changes[at] = slot * 2 + (isBirth ? 1 : 0)
    this.#count += 1
  }

  /**
   * Births less deaths after `revision`, of the slots that `isCounted` takes; undefined when too many
   * happened to be remembered, or more than `lookMax`.
   */
  growthSince(
    revision: number,
    isCounted: (slot: number) => boolean,
    lookMax = rememberedMax,
  ): number | undefined {
    if (revision < this.#completeAfter) return undefined
    let growth = 0
    const oldest = Math.max(0, this.#count - rememberedMax)
    for (let i = this.#count - 1; i >= oldest; i -= 1) {
      const at = i % rememberedMax
      if ((this.#revisions[at] ?? 0) <= revision) break
      if (this.#count - i > lookMax) return undefined
      const change = this.#changes[at] ?? 0
      if (isCounted(Math.floor(change / 2))) growth += change % 2 === 1 ? 1 : -1
    }
    return growth
  }
}

/**
 * Many record ids in revision order, flat: most transactions write one record, so first records are a
 * sorted column of revisions, and only the others are pairs.
 */
import { assert } from '../../platform/assert.ts'
import type { RecordId } from './record.ts'

export class RecordIdList {
  /** Revisions whose first record is held. */
  readonly #firsts: Float64Array
  #firstCount = 0
  readonly #later: RecordId[] = []
  /** Whether the firsts came in order. */
  #isSorted = true

  /** `countMax`: ids to come at most. */
  constructor(countMax: number) {
    this.#firsts = new Float64Array(countMax)
  }

  get length(): number {
    return this.#firstCount + this.#later.length
  }

  add(main: number, sub: number): void {
    if (sub > 0) {
      this.#later.push({ main, sub })
      return
    }
    assert(
      this.#firstCount < this.#firsts.length,
      () => `more records than the ${this.#firsts.length} announced`,
    )
    if (this.#firstCount > 0 && (this.#firsts[this.#firstCount - 1] ?? 0) > main) this.#isSorted = false
    this.#firsts[this.#firstCount] = main
    this.#firstCount += 1
  }

  /** Once all have been added. */
  sort(): void {
    if (!this.#isSorted) this.#firsts.subarray(0, this.#firstCount).sort()
    this.#later.sort((a, b) => a.main - b.main || a.sub - b.sub)
  }

  /** Each id once, by revision. */
  *inOrder(): Generator<RecordId> {
    let next = 0
    for (const main of this.#firsts.subarray(0, this.#firstCount)) {
      for (let recordId = this.#later[next]; recordId && recordId.main < main; recordId = this.#later[next]) {
        yield recordId
        next += 1
      }
      yield { main, sub: 0 }
    }
    yield* this.#later.slice(next)
  }
}

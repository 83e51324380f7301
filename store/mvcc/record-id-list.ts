/**
 * A compact list of record ids in revision order. Most transactions write one record, so ids with
 * sub-revision 0 are stored as a typed array of revisions, and only the rest as pairs.
 */
import { assert } from '../../platform/assert.ts'
import type { RecordId } from './record.ts'

export class RecordIdList {
  /** Revisions of the ids with sub-revision 0. */
  readonly #firsts: Float64Array
  #firstCount = 0
  readonly #later: RecordId[] = []
  /** Whether `#firsts` was filled in order. */
  #isSorted = true

  /** `countMax` is the capacity. */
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
      () => `more records than the capacity of ${this.#firsts.length}`,
    )
    if (this.#firstCount > 0 && (this.#firsts[this.#firstCount - 1] ?? 0) > main) this.#isSorted = false
    this.#firsts[this.#firstCount] = main
    this.#firstCount += 1
  }

  /** Call after the last `add`. */
  sort(): void {
    if (!this.#isSorted) this.#firsts.subarray(0, this.#firstCount).sort()
    this.#later.sort((a, b) => a.main - b.main || a.sub - b.sub)
  }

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

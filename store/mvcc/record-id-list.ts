/** A compact list of record ids. It is filled without yielding, so sorting is left to `inOrder`. */
import { assert } from '../../lib/platform/assert.ts'
import type { RecordId } from './record.ts'

export class RecordIdList {
  readonly #mains: Float64Array
  readonly #subs: Uint32Array
  length = 0

  /** `countMax` is the capacity. */
  constructor(countMax: number) {
    this.#mains = new Float64Array(countMax)
    this.#subs = new Uint32Array(countMax)
  }

  add(main: number, sub: number): void {
    assert(this.length < this.#mains.length, 'more records than the capacity')
    this.#mains[this.length] = main
    this.#subs[this.length] = sub
    this.length += 1
  }

  /**
   * Yields the ids in order, and can be called only once. It uses heapsort, so most of the sorting happens
   * incrementally as the ids are consumed.
   */
  *inOrder(): Generator<RecordId> {
    for (let at = (this.length >> 1) - 1; at >= 0; at -= 1) this.#siftDown(at, at, this.length)
    for (let left = this.length - 1; left >= 0; left -= 1) {
      yield { main: this.#mains[0] ?? 0, sub: this.#subs[0] ?? 0 }
      this.#siftDown(left, 0, left)
    }
  }

  /** Moves the id at `from` to its place at or below `top`, in a heap of `count` ids. */
  #siftDown(from: number, top: number, count: number): void {
    const mains = this.#mains
    const subs = this.#subs
    const main = mains[from] ?? 0
    const sub = subs[from] ?? 0
    let at = top
    for (let child = 2 * at + 1; child < count; at = child, child = 2 * at + 1) {
      if (child + 1 < count && this.#isBefore(child + 1, mains[child] ?? 0, subs[child] ?? 0)) child += 1
      if (!this.#isBefore(child, main, sub)) break
      mains[at] = mains[child] ?? 0
      subs[at] = subs[child] ?? 0
    }
    mains[at] = main
    subs[at] = sub
  }

  #isBefore(at: number, main: number, sub: number): boolean {
    return ((this.#mains[at] ?? 0) - main || (this.#subs[at] ?? 0) - sub) < 0
  }
}

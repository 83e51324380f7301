/**
 * Numbers tuples of 32-bit integers in the order in which they are first seen. A search makes millions, so
 * they are kept in typed arrays, which the garbage collector does not scan. Whole tuples are compared: a
 * collision of hashes cannot change a verdict.
 */
export class TupleTable {
  readonly #width: number
  /** Each row has a hash, followed by its tuple. */
  #rows = new Int32Array(0)
  /** Open addressing, at most half full. A bucket has the number of a row plus one, or 0. */
  #buckets = new Int32Array(0)
  #size = 0

  constructor(width: number) {
    this.#width = width
  }

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    return this.#rows.byteLength + this.#buckets.byteLength
  }

  /** A new tuple gets the number `size`. */
  numberOf(tuple: Int32Array): number {
    if (this.#size * 2 === this.#buckets.length) this.#grow()
    const width = this.#width
    const rows = this.#rows
    const buckets = this.#buckets
    let hash = 0
    for (let at = 0; at < width; at += 1) {
      hash = Math.imul(hash ^ (tuple[at] ?? 0), 0x9e3779b1)
      hash ^= hash >>> 15
    }
    let bucket = hash & (buckets.length - 1)
    for (let found = buckets[bucket]; found; found = buckets[bucket]) {
      const start = (found - 1) * (width + 1) + 1
      let equal = 0
      while (equal < width && rows[start + equal] === tuple[equal]) equal += 1
      if (equal === width) return found - 1
      bucket = (bucket + 1) & (buckets.length - 1)
    }
    const start = this.#size * (width + 1)
    rows[start] = hash
    for (let at = 0; at < width; at += 1) rows[start + 1 + at] = tuple[at] ?? 0
    buckets[bucket] = this.#size + 1
    return this.#size++
  }

  #grow(): void {
    const capacity = Math.max(4, this.#size * 2)
    const rows = new Int32Array(capacity * (this.#width + 1))
    const buckets = new Int32Array(capacity * 2)
    rows.set(this.#rows)
    for (let row = 0; row < this.#size; row += 1) {
      let bucket = (rows[row * (this.#width + 1)] ?? 0) & (buckets.length - 1)
      while (buckets[bucket]) bucket = (bucket + 1) & (buckets.length - 1)
      buckets[bucket] = row + 1
    }
    this.#rows = rows
    this.#buckets = buckets
  }
}

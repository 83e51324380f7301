/** A map that also keeps its keys sorted. Namespaces are key prefixes, so their objects are contiguous. */

/** Bounds the keys that one insertion or deletion moves. */
const chunkKeysMax = 512

export class SortedMap<V> {
  readonly #map = new Map<string, V>()
  /** All keys in order. No chunk is empty. Names are ASCII, so UTF-16 order equals the store's byte order. */
  readonly #chunks: string[][] = []

  get size(): number {
    return this.#map.size
  }

  get(key: string): V | undefined {
    return this.#map.get(key)
  }

  set(key: string, value: V): void {
    if (!this.#map.has(key)) this.#insert(key)
    this.#map.set(key, value)
  }

  delete(key: string): void {
    if (!this.#map.delete(key)) return
    const { index, chunk, at } = this.#locate(key)
    chunk.splice(at, 1)
    if (chunk.length === 0) this.#chunks.splice(index, 1)
  }

  /** Values whose key starts with `prefix`, in key order. */
  withPrefix(prefix: string): V[] {
    const values: V[] = []
    for (let { index, at } = this.#locate(prefix); index < this.#chunks.length; index += 1, at = 0) {
      for (const key of this.#chunks[index]?.slice(at) ?? []) {
        if (!key.startsWith(prefix)) return values
        const value = this.#map.get(key)
        if (value !== undefined) values.push(value)
      }
    }
    return values
  }

  #insert(key: string): void {
    const { index, chunk, at } = this.#locate(key)
    chunk.splice(at, 0, key)
    this.#chunks[index] = chunk
    if (chunk.length > chunkKeysMax) this.#chunks.splice(index + 1, 0, chunk.splice(chunkKeysMax / 2))
  }

  /** Where `key` is or would be inserted. An empty map gives a new chunk. */
  #locate(key: string): { readonly index: number; readonly chunk: string[]; readonly at: number } {
    const chunks = this.#chunks
    const index = lowerBound(chunks.length - 1, key, (at) => chunks[at]?.at(-1))
    const chunk = chunks[index] ?? []
    return { index, chunk, at: lowerBound(chunk.length, key, (at) => chunk[at]) }
  }
}

/** The first position below `length` whose key is not less than `key`, or else `length`. At least 0. */
function lowerBound(length: number, key: string, keyAt: (at: number) => string | undefined): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((keyAt(middle) ?? '') < key) low = middle + 1
    else high = middle
  }
  return low
}

/** A map that also keeps its keys sorted. Namespaces are key prefixes, so their objects are contiguous. */
export class SortedMap<V> {
  readonly #map = new Map<string, V>()
  /** Names are ASCII, so UTF-16 order equals the store's byte order. */
  #keys: string[] = []

  get size(): number {
    return this.#map.size
  }

  get(key: string): V | undefined {
    return this.#map.get(key)
  }

  set(key: string, value: V): void {
    if (!this.#map.has(key)) this.#keys.splice(lowerBound(this.#keys, key), 0, key)
    this.#map.set(key, value)
  }

  delete(key: string): void {
    if (this.#map.delete(key)) this.#keys.splice(lowerBound(this.#keys, key), 1)
  }

  clear(): void {
    this.#map.clear()
    this.#keys = []
  }

  /** Values whose key starts with `prefix`, in key order. */
  withPrefix(prefix: string): V[] {
    const keys = this.#keys
    const values: V[] = []
    for (let at = lowerBound(keys, prefix); at < keys.length; at += 1) {
      const key = keys[at]
      if (key === undefined || !key.startsWith(prefix)) break
      const value = this.#map.get(key)
      if (value !== undefined) values.push(value)
    }
    return values
  }
}

function lowerBound(keys: readonly string[], prefix: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((keys[middle] ?? '') < prefix) low = middle + 1
    else high = middle
  }
  return low
}

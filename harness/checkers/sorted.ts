/** Binary search and index construction. */
import type { KeySelector } from '../history/history.ts'

/** The number of leading items for which `isBefore` is true. It must be false for all later items. */
export function countBefore<T>(items: readonly T[], isBefore: (item: T) => boolean): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const item = items[middle]
    if (item !== undefined && isBefore(item)) low = middle + 1
    else high = middle
  }
  return low
}

/** The keys that a selector names: its one key, or the keys of `sorted` that have its prefix. */
export function selectedKeys(sorted: readonly string[], { key, isPrefix }: KeySelector): readonly string[] {
  if (!isPrefix) return [key]
  return sorted.slice(
    countBefore(sorted, (each) => each < key),
    countBefore(sorted, (each) => each < key || each.startsWith(key)),
  )
}

export function addTo<K, V>(index: Map<K, V[]>, key: K, value: V): void {
  const values = index.get(key)
  if (values) values.push(value)
  else index.set(key, [value])
}

/** Sets of keys as disjoint half-open ranges, for permission checks. */
import type { KeyRange } from '../mvcc/key.ts'

/** Sorted and disjoint. Adjacent ranges are merged, so a covered range is always within a single one. */
export type KeyRanges = readonly KeyRange[]

const isBefore = (a: string | undefined, b: string | undefined): boolean =>
  a !== undefined && (b === undefined || a < b)

/** Merges ranges in any order into one set, ignoring empty ones. */
export function mergeRanges(ranges: readonly KeyRange[]): KeyRanges {
  const sorted = ranges
    .filter(({ start, end }) => isBefore(start, end))
    .sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0))
  const merged: KeyRange[] = []
  for (const range of sorted) {
    const last = merged.at(-1)
    if (last === undefined || isBefore(last.end, range.start)) merged.push(range)
    else if (isBefore(last.end, range.end)) merged[merged.length - 1] = { start: last.start, end: range.end }
  }
  return merged
}

/** Whether the set contains every key in `range`. An empty range is treated as its start key. */
export function coversRange(ranges: KeyRanges, range: KeyRange): boolean {
  const end = isBefore(range.start, range.end) ? range.end : `${range.start}\0`
  let low = 0
  let high = ranges.length
  // Find the last range that starts at or before `range.start`.
  while (low < high) {
    const middle = (low + high) >>> 1
    const at = ranges[middle]
    if (at !== undefined && at.start <= range.start) low = middle + 1
    else high = middle
  }
  const found = ranges[low - 1]
  return found !== undefined && !isBefore(found.end, end)
}

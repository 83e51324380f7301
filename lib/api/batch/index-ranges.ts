/** Parses the completion index lists of a Job, such as `1,3-5`. */

/** Both ends are inclusive. */
export type IndexRange = readonly [first: number, last: number]

/** Returns undefined unless the indexes and ranges are ascending and below `completions`. */
export function parseIndexRanges(text: string, completions: number): readonly IndexRange[] | undefined {
  if (text === '') return []
  const ranges: IndexRange[] = []
  for (const part of text.split(',')) {
    const match = /^(\d+)(?:-(\d+))?$/.exec(part)
    if (!match) return undefined
    const first = Number(match[1])
    const last = Number(match[2] ?? first)
    const previous = ranges.at(-1)
    const followsPrevious = previous === undefined || first > previous[1]
    const isValid = followsPrevious && last >= first && last < completions
    if (!isValid) return undefined
    ranges.push([first, last])
  }
  return ranges
}

/** Parses the completion index lists of a Job, such as `1,3-5`. */

/** Both ends are inclusive. */
export type IndexRange = readonly [first: number, last: number]

/** Returns undefined unless the indexes and ranges are ascending and below `completions`. */
export function parseIndexRanges(text: string, completions: number): readonly IndexRange[] | undefined {
  const ranges: IndexRange[] = []
  for (const part of text === '' ? [] : text.split(',')) {
    const match = /^(\d+)(?:-(\d+))?$/.exec(part)
    const first = Number(match?.[1])
    const last = Number(match?.[2] ?? first)
    if (!(first > (ranges.at(-1)?.[1] ?? -1) && last >= first && last < completions)) return undefined
    ranges.push([first, last])
  }
  return ranges
}

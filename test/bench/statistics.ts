/** The few statistics that the reports show. */

/** The middle value, or the mean of the two middle ones. @throws when there is none */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((one, other) => one - other)
  const middle = Math.floor(sorted.length / 2)
  const upper = sorted[middle]
  const lower = sorted[sorted.length % 2 === 0 ? middle - 1 : middle]
  if (upper === undefined || lower === undefined) throw new Error('cannot take the median of no values')
  return (lower + upper) / 2
}

/** The median and the range, to three digits: `4.4 (1.2–9.7)`. Empty without values. */
export function spread(values: readonly number[]): string {
  if (values.length === 0) return ''
  const middle = Number(median(values).toPrecision(3))
  const min = Number(Math.min(...values).toPrecision(3))
  const max = Number(Math.max(...values).toPrecision(3))
  return min === max ? `${middle}` : `${middle} (${min}–${max})`
}

/** The smallest value that at least `share` of the values do not exceed. @throws when there is none */
export function percentile(values: readonly number[], share: number): number {
  const value = values.toSorted((one, other) => one - other)[Math.ceil(values.length * share) - 1]
  if (value === undefined) throw new Error('cannot take a percentile of no values')
  return value
}

/**
 * IntOrString: `3` or `"25%"`.
 *
 * Source: k8s.io/apimachinery pkg/util/intstr (GetScaledValueFromIntOrPercent).
 */

/** Parses `"25%"` as 25. Returns undefined if the string is not a percentage. */
export function parsePercent(text: string): number | undefined {
  const match = /^(\d+)%$/.exec(text)
  return match?.[1] === undefined ? undefined : Number(match[1])
}

/**
 * Returns an integer unchanged, or resolves a percentage of `total`.
 * @throws RangeError if a string is not a percentage
 */
export function resolveIntOrPercent(value: number | string, total: number, roundUp: boolean): number {
  if (typeof value === 'number') return value
  const percent = parsePercent(value)
  if (percent === undefined) {
    throw new RangeError(
      `invalid value for IntOrString: ${JSON.stringify(value)} is neither a number nor a percentage`,
    )
  }
  const exact = (percent * total) / 100
  return roundUp ? Math.ceil(exact) : Math.floor(exact)
}

/** Caches the results of a pure parser whose inputs mostly repeat. */

const entriesMax = 512

/** Callers share the results, which must therefore be immutable. Errors are not cached. */
export function memoize<R extends object>(
  parse: (text: string) => R,
  { textLengthMax = 256 } = {},
): (text: string) => R {
  const results = new Map<string, R>()
  return (text) => {
    if (text.length > textLengthMax) return parse(text)
    const known = results.get(text)
    if (known !== undefined) return known
    const result = parse(text)
    if (results.size >= entriesMax) results.clear()
    results.set(text, result)
    return result
  }
}

/**
 * Finds misspelt fields. Most fields of an operation are optional, so a misspelling would change its meaning
 * in silence. Users also add fields of their own, so only one that resembles an absent field is refused.
 */

const synonyms: Readonly<Record<string, RegExp>> = {
  returnMs: /^(ret|return(ed)?|end(ed)?|completed?|finish(ed)?)(at|time|[mun]s)*$/,
  output: /^(out|result|response)$/,
  value: /^(val|output)$/,
  expected: /^(expect|expectedvalue|old|oldvalue)$/,
}
const cachedNamesMax = 1000

/** The returned function completes the sentence "operation 3 …" if a field is misspelt. */
export function misspellingIn(fields: readonly string[]): (operation: object) => string | undefined {
  const meanings = new Map<string, string>()
  return (operation) => {
    for (const name in operation) {
      let meant = meanings.get(name)
      if (meant === undefined) {
        meant = fields.find((field) => resembles(name, field)) ?? name
        if (meanings.size < cachedNamesMax) meanings.set(name, meant)
      }
      if (meant !== name && !(meant in operation) && Reflect.get(operation, name) !== undefined)
        return `has the field "${name}", but not "${meant}"`
    }
    return undefined
  }
}

/**
 * Apart from case and separators, the two names differ by one letter or by two swapped ones, or mean the
 * same.
 */
function resembles(name: string, field: string): boolean {
  const found = name.toLowerCase().replace(/[-_ ]/g, '')
  const wanted = field.toLowerCase()
  let at = 0
  while (at < wanted.length && found[at] === wanted[at]) at += 1
  const rest = found.slice(at)
  const wantedRest = wanted.slice(at)
  return (
    [rest.slice(1), `${rest[1]}${rest[0]}${rest.slice(2)}`].includes(wantedRest) ||
    [rest, rest.slice(1)].includes(wantedRest.slice(1)) ||
    (synonyms[field]?.test(found) ?? false)
  )
}

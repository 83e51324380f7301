/** Validates request headers (RFC 9113, 8.2 and 8.3). */

const pseudoFields: readonly string[] = [':method', ':scheme', ':path', ':authority']
/** One bit per required pseudo-header. `:authority` is optional. */
const neededBits = 0b111
/** Hop-by-hop headers, which could be used for request smuggling. */
const connectionFields = new Set([
  'connection',
  'proxy-connection',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
])

/**
 * Checks a flat name/value list: known, unique pseudo-headers come first, and the other names are lower case
 * and not hop-by-hop.
 */
export function isRequestHead(fields: readonly string[]): boolean {
  let seenBits = 0
  let at = 0
  for (; fields[at]?.startsWith(':') === true; at += 2) {
    const position = pseudoFields.indexOf(fields[at] ?? '')
    const bit = 1 << position
    if (position < 0 || (seenBits & bit) !== 0) return false
    seenBits |= bit
  }
  for (; at < fields.length; at += 2) {
    const name = fields[at] ?? ''
    if (name.startsWith(':') || connectionFields.has(name) || name !== name.toLowerCase()) return false
  }
  return (seenBits & neededBits) === neededBits
}

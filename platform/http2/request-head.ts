/**
 * What a request's header fields must look like (RFC 9113, 8.2 and 8.3), so that nothing behind has to
 * wonder.
 */

const pseudoFields: readonly string[] = [':method', ':scheme', ':path', ':authority']
/** A bit for each of the first three: all but the authority, which may be missing. */
const neededBits = 0b111
/** Fields of one hop of HTTP/1.1, which mean nothing here and are a way to smuggle requests. */
const connectionFields = new Set([
  'connection',
  'proxy-connection',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
])

/**
 * Whether `fields` (name, value, name, value …) begin with the pseudo-fields of a request, each once and none
 * that is unknown, and whether the rest has lower-case names that belong to no single connection.
 */
export function isRequestHead(fields: readonly string[]): boolean {
  let seenBits = 0
  let at = 0
  for (; fields[at]?.startsWith(':') === true; at += 2) {
    const place = pseudoFields.indexOf(fields[at] ?? '')
    const bit = 1 << place
    if (place < 0 || (seenBits & bit) !== 0) return false
    seenBits |= bit
  }
  for (; at < fields.length; at += 2) {
    const name = fields[at] ?? ''
    if (name.startsWith(':') || connectionFields.has(name) || name !== name.toLowerCase()) return false
  }
  return (seenBits & neededBits) === neededBits
}

/**
 * `Warning: 299` headers (RFC 7234), bounded: clients refuse an answer whose headers are too large, and then
 * do not hear of a write that happened. Source: k8s.io/apiserver/pkg/endpoints/filters/warning.go.
 */

/** Characters of all texts together. */
export const warningCharactersMax = 4096
/** Characters of each text, once all of them are too many. */
export const warningTextMax = 256

/** The headers for collected texts, each text once; what does not fit is cut, then left out. */
export function warningHeaders(warnings: readonly string[]): Readonly<Record<string, readonly string[]>> {
  if (warnings.length === 0) return {}
  return { warning: bounded([...new Set(warnings)]).map((text) => `299 - ${quoted(text)}`) }
}

function bounded(texts: readonly string[]): readonly string[] {
  if (texts.reduce((sum, text) => sum + text.length, 0) <= warningCharactersMax) return texts
  const kept: string[] = []
  let left = warningCharactersMax
  for (const text of texts) {
    const cut = text.slice(0, warningTextMax)
    left -= cut.length
    if (left < 0) return kept
    kept.push(cut)
  }
  return kept
}

/**
 * A header carries bytes: UTF-8 is written one character per byte. Control characters have no place in it.
 */
function quoted(text: string): string {
  const printable = text.replace(/\p{Cc}/gu, ' ').replace(/["\\]/g, '\\$&')
  return `"${Buffer.from(printable).toString('latin1')}"`
}

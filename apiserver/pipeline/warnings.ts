/**
 * `Warning: 299` headers (RFC 7234). Their size is limited, because a client that rejects oversized headers
 * would not learn that its write succeeded.
 * Source: k8s.io/apiserver/pkg/endpoints/filters/warning.go.
 */

/** The limit for all warnings together. */
export const warningCharactersMax = 4096
/** The limit for each warning, once the total is exceeded. */
export const warningTextMax = 256

/** Deduplicates the warnings. If they do not fit, they are truncated, and the last ones are dropped. */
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

/** Header values are Latin-1 strings, so UTF-8 is written byte by byte. Control characters are replaced. */
function quoted(text: string): string {
  const printable = text.replace(/\p{Cc}/gu, ' ').replace(/["\\]/g, '\\$&')
  return `"${Buffer.from(printable).toString('latin1')}"`
}

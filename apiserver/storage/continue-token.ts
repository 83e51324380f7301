/**
 * Continue tokens for paginated lists. A token pins a revision and is valid on any replica. The format
 * matches `k8s.io/apiserver/pkg/storage/continue.go`.
 */
export interface ContinueToken {
  /** The revision of the first page, or -1 to continue inconsistently after compaction. */
  readonly revision: number
  /** The first key of the next page, relative to the list's prefix. */
  readonly start: string
}

const version = 'meta.k8s.io/v1'

export function encodeContinue(token: ContinueToken): string {
  const json = JSON.stringify({ v: version, rv: token.revision, start: token.start })
  return Buffer.from(json, 'utf8').toString('base64url')
}

/** Returns undefined if the token is malformed. */
export function decodeContinue(text: string): ContinueToken | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(text, 'base64url').toString('utf8'))
    if (typeof value !== 'object' || value === null) return undefined
    const fields = new Map<string, unknown>(Object.entries(value))
    const revision = fields.get('rv')
    const start = fields.get('start')
    if (fields.get('v') !== version || typeof revision !== 'number' || typeof start !== 'string')
      return undefined
    if (start === '' || start.startsWith('/') || start.includes('../')) return undefined
    return { revision, start }
  } catch {
    return undefined
  }
}

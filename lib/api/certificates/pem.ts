/**
 * PEM encoding (RFC 7468). As in Go's encoding/pem, surrounding text is ignored and headers are allowed.
 * Unlike in Go, a block with invalid base64 is an error instead of being skipped.
 */
import { DerError } from '../../platform/encoding/der.ts'

export interface PemBlock {
  /** `CERTIFICATE REQUEST` */
  readonly type: string
  readonly hasHeaders: boolean
  readonly bytes: Uint8Array
}

const blocks =
  /(?:^|\n)-----BEGIN ([^\n]*?)-----[ \t\r]*\n((?:(?!-----BEGIN )[\s\S])*?)-----END ([^\n]*?)-----/g

/** Returns all blocks in order. @throws DerError */
export function pemBlocks(text: string): readonly PemBlock[] {
  return [...text.matchAll(blocks)].map(([, type = '', content = '', end = '']) => {
    if (type !== end) throw new DerError(`PEM block begins with type ${type} but ends with type ${end}`)
    const lines = content.split('\n')
    const headersEnd = lines.findLastIndex((line) => line.includes(':')) + 1
    const base64 = lines.slice(headersEnd).join('').replace(/\s+/g, '')
    if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64) || base64.length % 4 !== 0)
      throw new DerError(`a PEM block of type ${type} is not base64`)
    return { type, hasHeaders: headersEnd > 0, bytes: new Uint8Array(Buffer.from(base64, 'base64')) }
  })
}

/** Encodes one PEM block. */
export function pemOf(type: string, bytes: Uint8Array): string {
  const lines =
    Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/g) ?? []
  return `-----BEGIN ${type}-----\n${lines.join('\n')}\n-----END ${type}-----\n`
}

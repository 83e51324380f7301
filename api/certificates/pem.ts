/**
 * PEM blocks in a text (RFC 7468), found as Go's encoding/pem finds them: text around them does not count,
 * headers are allowed. What is no base64 is an error here, and not skipped. Pure.
 */
import { DerError } from '../../platform/der.ts'

export interface PemBlock {
  /** `CERTIFICATE REQUEST` */
  readonly type: string
  readonly hasHeaders: boolean
  readonly bytes: Uint8Array
}

const blocks = /(?:^|\n)-----BEGIN ([^\n]*?)-----[ \t\r]*\n([\s\S]*?)-----END ([^\n]*?)-----/g

/** Every block, in order. @throws DerError */
export function pemBlocks(text: string): readonly PemBlock[] {
  return [...text.matchAll(blocks)].map(([, type = '', content = '', end = '']) => {
    if (type !== end) throw new DerError(`a PEM block of type ${type} ends as ${end}`)
    const lines = content.split('\n')
    const headersEnd = lines.findLastIndex((line) => line.includes(':')) + 1
    const base64 = lines.slice(headersEnd).join('').replace(/\s+/g, '')
    if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64) || base64.length % 4 !== 0)
      throw new DerError(`a PEM block of type ${type} is not base64`)
    return { type, hasHeaders: headersEnd > 0, bytes: new Uint8Array(Buffer.from(base64, 'base64')) }
  })
}

/** One block. */
export function pemOf(type: string, bytes: Uint8Array): string {
  const lines =
    Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/g) ?? []
  return `-----BEGIN ${type}-----\n${lines.join('\n')}\n-----END ${type}-----\n`
}

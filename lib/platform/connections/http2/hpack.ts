/**
 * HPACK header compression (RFC 7541). The decoder is complete. The encoder indexes only fields that are
 * marked for it, and never evicts.
 */
import { decodeHuffman } from './huffman.ts'
import { http2ErrorCodes, Http2Error } from './protocol.ts'

/** `name:value`, entries 1 to 61 (RFC 7541, appendix A). */
const staticTable: readonly (readonly [name: string, value: string])[] = [
  ['', ''],
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  ...['200', '204', '206', '304', '400', '404', '500'].map((status) => [':status', status] as const),
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
  ...[
    ...['accept-language', 'accept-ranges', 'accept', 'access-control-allow-origin', 'age', 'allow'],
    ...['authorization', 'cache-control', 'content-disposition', 'content-encoding', 'content-language'],
    ...['content-length', 'content-location', 'content-range', 'content-type', 'cookie', 'date', 'etag'],
    ...['expect', 'expires', 'from', 'host', 'if-match', 'if-modified-since', 'if-none-match', 'if-range'],
    ...['if-unmodified-since', 'last-modified', 'link', 'location', 'max-forwards', 'proxy-authenticate'],
    ...['proxy-authorization', 'range', 'referer', 'refresh', 'retry-after', 'server', 'set-cookie'],
    ...['strict-transport-security', 'transfer-encoding', 'user-agent', 'vary', 'via', 'www-authenticate'],
  ].map((name) => [name, ''] as const),
]

const staticCount = staticTable.length - 1
const staticNames = new Map<string, number>()
const staticFields = new Map<string, number>()
for (const [index, [name, value]] of staticTable.entries()) {
  if (index === 0) continue
  if (!staticNames.has(name)) staticNames.set(name, index)
  if (value !== '') staticFields.set(`${name}\0${value}`, index)
}

/** RFC 7541, 4.1. */
const entryOverheadBytes = 32
/** The default of SETTINGS_HEADER_TABLE_SIZE. */
const defaultTableBytes = 4096
/** The default limit on a decoded header list, advertised as SETTINGS_MAX_HEADER_LIST_SIZE. */
export const headerListBytesMax = 64 * 1024

function malformed(what: string): Http2Error {
  return new Http2Error(http2ErrorCodes.compressionError, `malformed header block: ${what}`)
}

/** Reads the header blocks of one direction of one connection, in order. */
export class HpackDecoder {
  /** Oldest first. Entries before `#head` have been evicted and cleared. */
  #names: string[] = []
  #values: string[] = []
  #head = 0
  #bytes = 0
  #bytesMax = defaultTableBytes
  #block: Buffer = Buffer.alloc(0)
  #at = 0
  #listBytes = 0
  readonly #listBytesMax: number

  constructor(listBytesMax: number = headerListBytesMax) {
    this.#listBytesMax = listBytesMax
  }

  /** Size of the last list of fields, as RFC 9113 counts it (6.5.2). */
  get listBytes(): number {
    return this.#listBytes
  }

  /**
   * Decodes a complete block to a flat name/value list. @throws Http2Error, which is fatal to the connection
   */
  decode(block: Buffer): string[] {
    const fields: string[] = []
    this.#block = block
    this.#at = 0
    this.#listBytes = 0
    while (this.#at < block.length) {
      const first = block[this.#at] ?? 0
      if (first >= 0x80) {
        this.#indexed(fields)
      } else if (first >= 0x40) {
        this.#literal(fields, { prefixBits: 6, isKept: true })
      } else if (first >= 0x20) {
        this.#resize(fields.length > 0)
        continue
      } else {
        this.#literal(fields, { prefixBits: 4, isKept: false })
      }
      this.#listBytes += entryOverheadBytes + (fields.at(-1)?.length ?? 0) + (fields.at(-2)?.length ?? 0)
      if (this.#listBytes > this.#listBytesMax)
        throw new Http2Error(
          http2ErrorCodes.enhanceYourCalm,
          `a header list of more than ${this.#listBytesMax} bytes`,
        )
    }
    return fields
  }

  #indexed(fields: string[]): void {
    const index = this.#integer(7)
    fields.push(this.#nameAt(index), this.#valueAt(index))
  }

  #literal(fields: string[], kind: { prefixBits: number; isKept: boolean }): void {
    const index = this.#integer(kind.prefixBits)
    const name = index === 0 ? this.#text() : this.#nameAt(index)
    const value = this.#text()
    fields.push(name, value)
    if (kind.isKept) this.#insert(name, value)
  }

  #resize(isLate: boolean): void {
    const bytes = this.#integer(5)
    if (isLate || bytes > defaultTableBytes) throw malformed(`a table size of ${bytes} bytes`)
    this.#bytesMax = bytes
    this.#evict()
  }

  #insert(name: string, value: string): void {
    this.#names.push(name)
    this.#values.push(value)
    this.#bytes += name.length + value.length + entryOverheadBytes
    this.#evict()
  }

  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      const name = this.#names[this.#head] ?? ''
      const value = this.#values[this.#head] ?? ''
      this.#bytes -= name.length + value.length + entryOverheadBytes
      this.#names[this.#head] = ''
      this.#values[this.#head] = ''
      this.#head += 1
    }
    if (this.#head < 128) return
    this.#names = this.#names.slice(this.#head)
    this.#values = this.#values.slice(this.#head)
    this.#head = 0
  }

  #nameAt(index: number): string {
    return index <= staticCount ? this.#static(index)[0] : this.#dynamic(this.#names, index)
  }

  #valueAt(index: number): string {
    return index <= staticCount ? this.#static(index)[1] : this.#dynamic(this.#values, index)
  }

  #static(index: number): readonly [string, string] {
    const entry = index > 0 ? staticTable[index] : undefined
    if (entry === undefined) throw malformed(`index ${index}`)
    return entry
  }

  #dynamic(column: readonly string[], index: number): string {
    const at = column.length - (index - staticCount)
    const text = at >= this.#head ? column[at] : undefined
    if (text === undefined) throw malformed(`index ${index}`)
    return text
  }

  #integer(prefixBits: number): number {
    const mask = 2 ** prefixBits - 1
    let value = (this.#block[this.#at++] ?? 0) & mask
    if (value < mask) return value
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#block[this.#at++]
      if (byte === undefined) break
      value += (byte & 0x7f) * 2 ** shift
      if (byte < 0x80) return value
    }
    throw malformed('integer overflow')
  }

  #text(): string {
    const isHuffman = ((this.#block[this.#at] ?? 0) & 0x80) !== 0
    const length = this.#integer(7)
    const start = this.#at
    const end = start + length
    if (end > this.#block.length) throw malformed('truncated string')
    this.#at = end
    const text = isHuffman
      ? decodeHuffman(this.#block, start, end)
      : this.#block.toString('latin1', start, end)
    if (text === undefined) throw malformed('invalid Huffman code')
    return text
  }
}

/**
 * A header field to send. An indexed field is matched by object identity, and takes one byte when repeated.
 */
export interface HeaderField {
  readonly name: string
  readonly value: string
  /** Add it to the dynamic table, because it will be sent again. */
  readonly isIndexed: boolean
}

export function indexedField(name: string, value: string): HeaderField {
  return { name, value, isIndexed: true }
}

export function literalField(name: string, value: string): HeaderField {
  return { name, value, isIndexed: false }
}

/** Writes the header blocks of one direction of one connection, in the order in which they are sent. */
export class HpackEncoder {
  /** Each indexed field's insertion number, from 1. Negative for the static table. */
  readonly #positions = new Map<HeaderField, number>()
  #bytes = 0
  #bytesMax = defaultTableBytes
  #mustShrink = false
  #block: Buffer = Buffer.allocUnsafeSlow(1024)
  #length = 0

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE. Less than the default disables the dynamic table. */
  setTableBytes(bytes: number): void {
    if (bytes >= defaultTableBytes || this.#bytesMax === 0) return
    this.#bytesMax = 0
    this.#positions.clear()
    this.#mustShrink = true
  }

  /** The block; valid until the next call. */
  encode(fields: readonly HeaderField[]): Buffer {
    this.#length = 0
    if (this.#mustShrink) {
      this.#mustShrink = false
      this.#integer(0x20, 5, 0)
    }
    for (const field of fields) {
      if (field.isIndexed) this.#known(field)
      else this.#literal(field, { first: 0, prefixBits: 4 })
    }
    return this.#block.subarray(0, this.#length)
  }

  #known(field: HeaderField): void {
    const position = this.#positions.get(field)
    if (position !== undefined) {
      this.#integer(0x80, 7, position < 0 ? -position : staticCount + 1 + this.#dynamicCount - position)
      return
    }
    const inStatic = staticFields.get(`${field.name}\0${field.value}`)
    if (inStatic !== undefined) {
      this.#positions.set(field, -inStatic)
      this.#integer(0x80, 7, inStatic)
      return
    }
    const bytes = field.name.length + field.value.length + entryOverheadBytes
    if (this.#bytes + bytes > this.#bytesMax) {
      this.#literal(field, { first: 0, prefixBits: 4 })
      return
    }
    this.#literal(field, { first: 0x40, prefixBits: 6 })
    this.#bytes += bytes
    this.#dynamicCount += 1
    this.#positions.set(field, this.#dynamicCount)
  }

  #dynamicCount = 0

  #literal(field: HeaderField, form: { first: number; prefixBits: number }): void {
    const name = staticNames.get(field.name)
    this.#integer(form.first, form.prefixBits, name ?? 0)
    if (name === undefined) this.#text(field.name)
    this.#text(field.value)
  }

  #integer(first: number, prefixBits: number, value: number): void {
    this.#reserve(8)
    const mask = 2 ** prefixBits - 1
    if (value < mask) {
      this.#block[this.#length++] = first | value
      return
    }
    this.#block[this.#length++] = first | mask
    let rest = value - mask
    while (rest >= 0x80) {
      this.#block[this.#length++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#block[this.#length++] = rest
  }

  #text(text: string): void {
    this.#integer(0, 7, text.length)
    this.#reserve(text.length)
    this.#length += this.#block.write(text, this.#length, 'latin1')
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#block.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(this.#block.length * 2, this.#length + bytes))
    this.#block.copy(grown, 0, 0, this.#length)
    this.#block = grown
  }
}

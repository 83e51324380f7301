/** gRPC's wire format: length-prefixed messages, percent-encoded status messages, timeouts and metadata. */
import { grpcCodes, GrpcError } from '../../grpc.ts'
import { type HeaderField, indexedField, literalField } from './hpack.ts'

const prefixBytes = 5

/** Names that belong to the protocol; metadata must not use them. */
const reservedNames = new Set([
  'content-type',
  'te',
  'grpc-timeout',
  'grpc-status',
  'grpc-message',
  'grpc-encoding',
])

export const contentType = indexedField('content-type', 'application/grpc')

/** Builds the five-byte prefix of an uncompressed message. Each call overwrites the previous result. */
export function createPrefixer(): (length: number) => Uint8Array {
  const prefix = Buffer.alloc(prefixBytes)
  return (length) => {
    prefix.writeUInt32BE(length, 1)
    return prefix
  }
}

/** Returns the message if `data` is exactly one uncompressed message within the size limit. */
export function soleMessage(data: Buffer, messageBytesMax: number): Buffer | undefined {
  const length = data.length - prefixBytes
  const isSole = length >= 0 && data[0] === 0 && data.readUInt32BE(1) === length && length <= messageBytesMax
  return isSole ? data.subarray(prefixBytes) : undefined
}

/** Splits a stream's data into messages. */
export class MessageReader {
  readonly #messageBytesMax: number
  readonly #encoding: string
  #pieces: Buffer[] = []
  #bytes = 0
  /** The size of the incomplete message, including its prefix. 0 while the prefix is incomplete. */
  #neededBytes = 0

  constructor(options: { readonly messageBytesMax: number; readonly encoding: string | undefined }) {
    this.#messageBytesMax = options.messageBytesMax
    this.#encoding = options.encoding ?? 'identity'
  }

  /** Whether a message is incomplete. */
  get hasPartialMessage(): boolean {
    return this.#bytes > 0
  }

  /** Calls `onMessage` for each complete message. @throws GrpcError with grpc-go's messages */
  read(chunk: Buffer, onMessage: (message: Uint8Array) => void): void {
    let bytes = chunk
    if (this.#bytes > 0) {
      this.#pieces.push(bytes)
      this.#bytes += bytes.length
      const awaitedBytes = this.#neededBytes > 0 ? this.#neededBytes : prefixBytes
      if (this.#bytes < awaitedBytes) return
      bytes = Buffer.concat(this.#pieces, this.#bytes)
      this.#pieces = []
      this.#bytes = 0
    }
    let at = 0
    this.#neededBytes = 0
    while (bytes.length - at >= prefixBytes) {
      const end = at + prefixBytes + this.#check(bytes, at)
      if (end > bytes.length) {
        this.#neededBytes = end - at
        break
      }
      onMessage(bytes.subarray(at + prefixBytes, end))
      at = end
    }
    if (at === bytes.length) return
    this.#pieces = [at === 0 ? bytes : bytes.subarray(at)]
    this.#bytes = bytes.length - at
  }

  /** The length of the message at `at`. */
  #check(bytes: Buffer, at: number): number {
    const length = bytes.readUInt32BE(at + 1)
    if (length > this.#messageBytesMax) {
      throw new GrpcError({
        code: grpcCodes.resourceExhausted,
        message: `grpc: received message larger than max (${length} vs. ${this.#messageBytesMax})`,
        maybeDelivered: false,
      })
    }
    if (bytes[at] === 0) return length
    const isNamed = this.#encoding !== 'identity' && this.#encoding !== ''
    throw new GrpcError({
      code: isNamed ? grpcCodes.unimplemented : grpcCodes.internal,
      message: isNamed
        ? `grpc: Decompressor is not installed for grpc-encoding "${this.#encoding}"`
        : 'grpc: compressed flag set with identity or empty encoding',
      maybeDelivered: false,
    })
  }
}

/** Percent-encodes `%` and non-printable bytes for `grpc-message`. */
export function encodeText(text: string): string {
  // oxlint-disable-next-line no-control-regex
  if (!/[^\x20-\x7e]|%/.test(text)) return text
  let encoded = ''
  for (const byte of Buffer.from(text, 'utf8')) {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25
    encoded += isPlain ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return encoded
}

/** Reverses `encodeText`. Malformed escapes are left unchanged. */
export function decodeStatusText(encoded: string): string {
  if (!encoded.includes('%')) return encoded
  const bytes: number[] = []
  for (let index = 0; index < encoded.length; index += 1) {
    const hex = encoded.slice(index + 1, index + 3)
    if (encoded[index] === '%' && /^[0-9a-fA-F]{2}$/.test(hex)) {
      bytes.push(Number.parseInt(hex, 16))
      index += 2
    } else {
      bytes.push(encoded.charCodeAt(index) & 0xff)
    }
  }
  return Buffer.from(bytes).toString('utf8')
}

const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 }

/** Parses `grpc-timeout` to milliseconds. Undefined if it is invalid. */
export function parseTimeout(text: string): number | undefined {
  const unit = unitMs[text.slice(-1)]
  const digits = text.slice(0, -1)
  return unit === undefined || !/^\d{1,8}$/.test(digits) ? undefined : Number(digits) * unit
}

export function formatTimeout(timeoutMs: number): string {
  const ms = Math.max(1, Math.ceil(timeoutMs))
  return ms < 100_000_000 ? `${ms}m` : `${Math.min(Math.ceil(ms / 1000), 99_999_999)}S`
}

/** Converts a flat name/value list to a record, without pseudo-headers. */
export function metadataOf(fields: readonly string[]): Readonly<Record<string, string>> {
  const metadata: Record<string, string> = {}
  for (let index = 0; index < fields.length; index += 2) {
    const name = fields[index] ?? ''
    const value = fields[index + 1] ?? ''
    if (name.startsWith(':')) continue
    const before = metadata[name]
    metadata[name] = before === undefined ? value : `${before}, ${value}`
  }
  return metadata
}

export function metadataFields(
  metadata: Readonly<Record<string, string>> | undefined,
): readonly HeaderField[] {
  if (metadata === undefined) return []
  return Object.entries(metadata)
    .map(([name, value]) => literalField(name.toLowerCase(), value))
    .filter(({ name }) => !reservedNames.has(name) && !name.startsWith(':'))
}

/** Returns a header field's value, or undefined if it is absent. */
export function headerFieldOf(fields: readonly string[], name: string): string | undefined {
  for (let index = 0; index < fields.length; index += 2) if (fields[index] === name) return fields[index + 1]
  return undefined
}

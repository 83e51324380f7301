/**
 * A protobuf decoder. Byte fields are views into the message, and unknown fields are skipped. Source:
 * protobuf.dev/programming-guides/encoding.
 */

/** A malformed message. The error texts match Go's decoder, as etcd's clients expect. */
export class ProtoError extends Error {
  readonly code = 'proto'
  constructor(message: string) {
    super(message)
    this.name = 'ProtoError'
  }
}

/** A message contains more nested messages than `nestedMax` allows. */
export class TooManyMessages extends ProtoError {}

const two32 = 0x1_0000_0000
const two28 = 0x1000_0000
const depthMax = 100

export class ProtoReader {
  /** Optional limit on the total number of nested messages. Set it on the outermost reader before reading. */
  nestedMax: number | undefined
  readonly #bytes: Uint8Array
  readonly #depth: number
  /** The outermost reader, which counts nested messages. */
  readonly #root: ProtoReader
  #nestedCount = 0
  #at: number
  readonly #end: number
  /** Halves of the last 64-bit varint. */
  #low = 0
  #high = 0

  constructor(bytes: Uint8Array, start = 0, end = bytes.length, parent?: ProtoReader) {
    this.#bytes = bytes
    this.#at = start
    this.#end = end
    this.#depth = parent === undefined ? 0 : parent.#depth + 1
    this.#root = parent === undefined ? this : parent.#root
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#end
  }

  #byte(): number {
    if (this.#at >= this.#end) throw new ProtoError('unexpected EOF')
    const byte = this.#bytes[this.#at] ?? 0
    this.#at += 1
    return byte
  }

  /** The next field's tag: number × 8 + wire type. */
  tag(): number {
    const tag = this.uint()
    if (tag < 8 || tag > 0xffff_ffff)
      throw new ProtoError(`proto: illegal tag ${Math.floor(tag / 8)} (wire type ${tag % 8})`)
    return tag
  }

  #varint64(): void {
    let low = 0
    let high = 0
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.#byte()
      const bits = byte & 0x7f
      if (shift < 28) {
        low |= bits << shift
      } else if (shift === 28) {
        low |= bits << 28
        high = bits >>> 4
      } else if (shift < 63) {
        high |= bits << (shift - 32)
      } else {
        high |= (bits & 1) << 31
      }
      if (byte < 0x80) {
        this.#low = low >>> 0
        this.#high = high >>> 0
        return
      }
    }
    throw new ProtoError('proto: integer overflow')
  }

  /** A uint64 as a Number; inexact from 2^53 on. */
  uint(): number {
    const first = this.#at < this.#end ? (this.#bytes[this.#at] ?? 0) : 0x80
    if (first < 0x80) {
      this.#at += 1
      return first
    }
    this.#varint64()
    return this.#high * two32 + this.#low
  }

  /** An int64 as a Number; inexact beyond ±2^53. */
  int(): number {
    const value = this.uint()
    return value < two28 ? value : (this.#high | 0) * two32 + this.#low
  }

  int32(): number {
    const value = this.uint()
    return value < two28 ? value : this.#low | 0
  }

  uint32(): number {
    return this.uint() >>> 0
  }

  flag(): boolean {
    this.#varint64()
    return this.#low !== 0 || this.#high !== 0
  }

  /** 64 bits as 16 lower-case hex digits. */
  id(): string {
    this.#varint64()
    return hex8(this.#high) + hex8(this.#low)
  }

  /** An exact int64. */
  big(): bigint {
    this.#varint64()
    return (BigInt(this.#high | 0) << 32n) | BigInt(this.#low)
  }

  double(): number {
    this.#pass(8)
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset).getFloat64(this.#at - 8, true)
  }

  #length(): number {
    const length = this.uint()
    if (length > this.#end - this.#at) throw new ProtoError('unexpected EOF')
    return length
  }

  /** Returns a view into the message, without copying. */
  bytes(): Uint8Array {
    const length = this.#length()
    const start = this.#at
    this.#at += length
    return this.#bytes.subarray(start, this.#at)
  }

  text(): string {
    const length = this.#length()
    const start = this.#at
    this.#at += length
    const { buffer, byteOffset } = this.#bytes
    return Buffer.from(buffer, byteOffset + start, length).toString('utf8')
  }

  /** Returns a reader for the next nested message. */
  nested(): ProtoReader {
    const length = this.#length()
    if (this.#depth >= depthMax) throw new ProtoError('proto: message is nested too deeply')
    const root = this.#root
    root.#nestedCount += 1
    if (root.nestedMax !== undefined && root.#nestedCount > root.nestedMax)
      throw new TooManyMessages(`proto: more than ${root.nestedMax} nested messages`)
    const start = this.#at
    this.#at += length
    return new ProtoReader(this.#bytes, start, this.#at, this)
  }

  /** Skips an unknown field. */
  skip(tag: number): void {
    switch (tag & 7) {
      case 0:
        this.#varint64()
        return
      case 1:
        this.#pass(8)
        return
      case 2:
        this.#pass(this.#length())
        return
      case 5:
        this.#pass(4)
        return
      default:
        throw new ProtoError(`proto: illegal wireType ${tag & 7}`)
    }
  }

  #pass(bytes: number): void {
    if (bytes > this.#end - this.#at) throw new ProtoError('unexpected EOF')
    this.#at += bytes
  }
}

function hex8(value: number): string {
  return value === 0 ? '00000000' : value.toString(16).padStart(8, '0')
}

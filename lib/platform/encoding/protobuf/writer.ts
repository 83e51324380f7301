/**
 * A protobuf encoder that writes backwards, from the last byte to the first. A nested message's length is
 * then known by the time it is needed, so there is no sizing pass and each value is copied once. Messages
 * share slabs, like `Buffer`'s pool. Bytes returned by `finish` are never overwritten.
 *
 *     slab  [ …free…        │ current message   │ finished messages … ]
 *                           at                  end
 *
 * A negative int64 takes ten bytes. Source: protobuf.dev/programming-guides/encoding.
 */
const noSlab = Buffer.alloc(0)
const slabRestBytes = 512
/** Extra space for the key and tags that precede a large value. */
const headroomBytes = 256
const two32 = 0x1_0000_0000

export class ProtoWriter {
  readonly #slabBytes: number
  #slab = noSlab
  #at = 0
  #end = 0

  /** Use a large `slabBytes` for a long-lived writer and a small one for a single message. */
  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes
  }

  /** Bytes written so far. Read it before and after a nested message to get that message's length. */
  get length(): number {
    return this.#end - this.#at
  }

  /** Preallocates space for a large message. */
  reserve(bytes: number): void {
    if (this.#at < bytes) this.#grow(bytes)
  }

  #grow(bytes: number): void {
    const written = this.length
    const size = Math.max(this.#slabBytes, written * 2 + bytes + headroomBytes)
    const slab = Buffer.allocUnsafe(size)
    this.#slab.copy(slab, size - written, this.#at, this.#end)
    this.#slab = slab
    this.#end = size
    this.#at = size - written
  }

  /** Returns the message, which the caller then owns, and starts the next one. */
  finish(): Uint8Array {
    const message = this.#slab.subarray(this.#at, this.#end)
    this.#end = this.#at
    if (this.#at < slabRestBytes) {
      this.#slab = noSlab
      this.#end = 0
      this.#at = 0
    }
    return message
  }

  /** A copy of the last `bytes` bytes written, to be written again with `raw`. */
  copyOfLast(bytes: number): Uint8Array {
    return Uint8Array.prototype.slice.call(this.#slab, this.#at, this.#at + bytes)
  }

  byte(value: number): void {
    if (this.#at < 1) this.#grow(1)
    this.#at -= 1
    this.#slab[this.#at] = value
  }

  /** An integer in [0, 2^53). */
  varint(value: number): void {
    if (value < 0x80) {
      this.byte(value)
      return
    }
    this.reserve(10)
    let length = 2
    for (let rest = value; rest >= 0x4000; rest = Math.floor(rest / 0x80)) length += 1
    let at = this.#at - length
    this.#at = at
    let rest = value
    while (rest >= 0x80) {
      this.#slab[at] = (rest % 0x80) | 0x80
      rest = rest >= two32 ? Math.floor(rest / 0x80) : rest >>> 7
      at += 1
    }
    this.#slab[at] = rest
  }

  /** An integer in (-2^53, 2^53), as int64. */
  signed(value: number): void {
    if (value >= 0) this.varint(value)
    else this.varint64(Math.floor(value / two32), value)
  }

  /** Writes a 64-bit varint from its 32-bit halves. */
  varint64(high: number, low: number): void {
    let h = high >>> 0
    let l = low >>> 0
    if (h === 0) {
      this.varint(l)
      return
    }
    this.reserve(10)
    const length =
      h < 0x8 ? 5 : h < 0x400 ? 6 : h < 0x2_0000 ? 7 : h < 0x100_0000 ? 8 : h < 0x8000_0000 ? 9 : 10
    let at = this.#at - length
    this.#at = at
    for (let left = length - 1; left > 0; left -= 1) {
      this.#slab[at] = (l & 0x7f) | 0x80
      l = ((l >>> 7) | (h << 25)) >>> 0
      h >>>= 7
      at += 1
    }
    this.#slab[at] = l
  }

  /** Writes a 64-bit varint from 16 hex digits. */
  id(hex: string): void {
    this.varint64(Number.parseInt(hex.slice(0, 8), 16), Number.parseInt(hex.slice(8), 16))
  }

  double(value: number): void {
    this.reserve(8)
    this.#at -= 8
    this.#slab.writeDoubleLE(value, this.#at)
  }

  /** Writes bytes without a length prefix. */
  raw(bytes: Uint8Array): void {
    this.reserve(bytes.length)
    this.#at -= bytes.length
    this.#slab.set(bytes, this.#at)
  }

  /** Writes length-prefixed bytes. */
  bytes(bytes: Uint8Array): void {
    this.raw(bytes)
    this.varint(bytes.length)
  }

  text(value: string): void {
    const length = Buffer.byteLength(value)
    this.reserve(length)
    this.#at -= length
    this.#slab.write(value, this.#at)
    this.varint(length)
  }
}

/**
 * Verifies LevelDB's table files at startup. LevelDB reads blocks without verifying their checksums, and a
 * corrupt block can trip an assertion that aborts the process with no explanation. This checks the footer and
 * every index, filter and data block first.
 *
 *   data blocks · filter block · metaindex block · index block · footer (48 bytes: two handles, magic)
 *   block: contents · u8 compression (0 none, 1 snappy) · u32 masked CRC-32C of both
 *
 * Source: LevelDB doc/table_format.md, table/format.cc, and google/snappy format_description.txt.
 */
import { crc32c } from '../../../lib/platform/encoding/crc32c.ts'

const footerBytes = 48
const trailerBytes = 5
const magic = 0xdb4775248b80fb57n
const maskDelta = 0xa282ead8

/** The location of a block in the file. */
interface Handle {
  readonly offset: number
  readonly size: number
}

/** Returns the first corruption in a table and its offset, or undefined if the table is intact. */
export function findTableCorruption(
  table: Uint8Array,
): { readonly offset: number; readonly what: string } | undefined {
  try {
    checkTable(table)
    return undefined
  } catch (error) {
    if (error instanceof TableCorruption) return { offset: error.offset, what: error.message }
    throw error
  }
}

class TableCorruption extends Error {
  readonly offset: number
  constructor(offset: number, message: string) {
    super(message)
    this.offset = offset
  }
}

function checkTable(table: Uint8Array): void {
  const footer = table.length - footerBytes
  const view = new DataView(table.buffer, table.byteOffset, table.byteLength)
  if (footer < 0 || view.getBigUint64(table.length - 8, true) !== magic) {
    throw new TableCorruption(Math.max(0, footer), 'the table footer is invalid')
  }
  const reader = new Reader(table.subarray(footer), footer)
  const metaindex = reader.handle()
  const index = reader.handle()
  for (const filter of handlesIn(checkedBlock(table, metaindex), metaindex.offset))
    checkedBlock(table, filter)
  for (const data of handlesIn(checkedBlock(table, index), index.offset)) checkedBlock(table, data)
}

/** Verifies a block's checksum and returns its raw contents. The last byte is the compression type. */
function checkedBlock(table: Uint8Array, { offset, size }: Handle): Uint8Array {
  const end = offset + size
  if (end + trailerBytes > table.length)
    throw new TableCorruption(offset, 'a block extends past the end of the file')
  const view = new DataView(table.buffer, table.byteOffset, table.byteLength)
  const crc = crc32c(table.subarray(offset, end + 1))
  const masked = (((crc >>> 15) | (crc << 17)) + maskDelta) >>> 0
  if (masked !== view.getUint32(end + 1, true))
    throw new TableCorruption(offset, 'the checksum of a block does not match')
  const contents = table.subarray(offset, end)
  return table[end] === 1 ? decompressSnappy(contents, offset) : contents
}

/** The handles that an index block holds as its values. */
function handlesIn(block: Uint8Array, at: number): readonly Handle[] {
  if (block.length < 4) throw new TableCorruption(at, 'an index block is too short')
  const view = new DataView(block.buffer, block.byteOffset, block.byteLength)
  const end = block.length - 4 - 4 * view.getUint32(block.length - 4, true)
  const reader = new Reader(block, at)
  const handles: Handle[] = []
  while (reader.position < end) {
    reader.varint() // length of the shared key prefix
    const keyBytes = reader.varint()
    reader.varint() // length of the handle
    reader.skip(keyBytes)
    handles.push(reader.handle())
  }
  return handles
}

class Reader {
  position = 0
  readonly #bytes: Uint8Array
  readonly #at: number

  /** `at` is the file offset of `bytes`, for error messages. */
  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes
    this.#at = at
  }

  byte(): number {
    const byte = this.#bytes[this.position]
    if (byte === undefined) throw new TableCorruption(this.#at, 'unexpected end of data')
    this.position += 1
    return byte
  }

  skip(count: number): void {
    this.position += count
  }

  varint(): number {
    let value = 0
    for (let factor = 1; factor < 2 ** 56; factor *= 128) {
      const byte = this.byte()
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new TableCorruption(this.#at, 'unterminated varint')
  }

  handle(): Handle {
    return { offset: this.varint(), size: this.varint() }
  }

  take(count: number): Uint8Array {
    if (this.position + count > this.#bytes.length)
      throw new TableCorruption(this.#at, 'unexpected end of data')
    this.position += count
    return this.#bytes.subarray(this.position - count, this.position)
  }

  get isAtEnd(): boolean {
    return this.position >= this.#bytes.length
  }
}

/** Decompresses a Snappy block. */
function decompressSnappy(bytes: Uint8Array, at: number): Uint8Array {
  const reader = new Reader(bytes, at)
  const output = new Uint8Array(reader.varint())
  let end = 0
  while (!reader.isAtEnd) {
    const tag = reader.byte()
    if ((tag & 3) === 0) {
      const short = tag >> 2
      const literal = reader.take(1 + (short < 60 ? short : littleEndian(reader, short - 59)))
      if (end + literal.length > output.length)
        throw new TableCorruption(at, 'a block exceeds its declared length')
      output.set(literal, end)
      end += literal.length
    } else {
      const isNear = (tag & 3) === 1
      const length = isNear ? ((tag >> 2) & 7) + 4 : (tag >> 2) + 1
      const back = isNear ? ((tag >> 5) << 8) + reader.byte() : littleEndian(reader, (tag & 3) === 2 ? 2 : 4)
      if (back === 0 || back > end || end + length > output.length)
        throw new TableCorruption(at, 'a block has an invalid back-reference')
      for (let i = 0; i < length; i += 1, end += 1) output[end] = output[end - back] ?? 0
    }
  }
  if (end !== output.length) throw new TableCorruption(at, 'a block is shorter than its declared length')
  return output
}

function littleEndian(reader: Reader, count: number): number {
  let value = 0
  for (let i = 0; i < count; i += 1) value += reader.byte() * 256 ** i
  return value
}

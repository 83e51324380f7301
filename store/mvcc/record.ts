/**
 * A record is one key at one revision. It is encoded once, and the same bytes are used in LevelDB, the change
 * log, snapshots and the native protocol.
 *
 *   offset 0   u32  CRC32C of everything after this field, seeded with the sub-revision
 *          4   u8   format (high nibble, 1) and flags (low nibble)
 *          5   u8   reserved, 0
 *          6   f64  modRevision          14  f64  createRevision (0 for a tombstone)
 *         22   f64  version              30  u64  lease id (0: none)
 *         38   u32  key length           42  key, then value to the end
 *
 * Fields are big-endian, and f64 holds integers below 2^53. The sub-revision is not stored in the record, but
 * it seeds the checksum, so a record found under the wrong id is rejected as corrupt.
 */
import { assert } from '../../lib/platform/assert.ts'
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { KeyValue } from '../client/store-client.ts'
import { asBuffer, fromKeyText, toKeyText } from './key.ts'

const format = 1
const headerBytes = 42
const flagTombstone = 1
const flagLast = 2
const flagKeysOnly = 4

/** Identifies a record by its transaction's revision (`main`) and its position in it (`sub`), as in etcd. */
export interface RecordId {
  readonly main: number
  readonly sub: number
}

export interface RecordWithId extends RecordId {
  readonly record: Uint8Array
}

export interface RecordFields {
  readonly modRevision: number
  /** 0 for a tombstone. */
  readonly createRevision: number
  /** 0 for a tombstone. */
  readonly version: number
  readonly lease: string | undefined
  readonly isTombstone: boolean
}

/** A record without checksum; `sealRecord` completes it once its position in the revision is known. */
export function encodeRecord(fields: RecordFields, key: string, value: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(headerBytes + key.length + value.length)
  setUint32(bytes, 0, 0)
  bytes[4] = (format << 4) | (fields.isTombstone ? flagTombstone : 0)
  bytes[5] = 0
  bytes.writeDoubleBE(fields.modRevision, 6)
  bytes.writeDoubleBE(fields.createRevision, 14)
  bytes.writeDoubleBE(fields.version, 22)
  if (fields.lease === undefined) bytes.writeDoubleBE(0, 30)
  else bytes.writeBigUInt64BE(BigInt(`0x${fields.lease}`), 30)
  setUint32(bytes, 38, key.length)
  for (let i = 0; i < key.length; i += 1) bytes[headerBytes + i] = key.charCodeAt(i)
  bytes.set(value, headerBytes + key.length)
  return bytes
}

/** Sets the last-of-revision mark and the checksum. The record is not changed afterwards. */
export function sealRecord(bytes: Uint8Array, options: { sub: number; isLast: boolean }): void {
  if (options.isLast) bytes[4] = (bytes[4] ?? 0) | flagLast
  setUint32(bytes, 0, checksum(bytes, options.sub))
}

function checksum(bytes: Uint8Array, sub: number): number {
  return crc32c(bytes, sub, 4)
}

/** Returns a sealed record's stored checksum. */
export function recordChecksum(bytes: Uint8Array): number {
  return uint32At(bytes, 0)
}

/** Returns undefined if `bytes` is the intact record for `recordId`, or else a description of the problem. */
export function checkRecord(bytes: Uint8Array, recordId: RecordId): string | undefined {
  if (bytes.length < headerBytes) return `${bytes.length} bytes are too few for a record`
  const found = checksum(bytes, recordId.sub)
  const stored = recordChecksum(bytes)
  if (found !== stored)
    return `checksum ${found.toString(16)} does not match the stored ${stored.toString(16)}`
  const foundFormat = (bytes[4] ?? 0) >> 4
  if (foundFormat !== format) return `unknown record format ${foundFormat}`
  const modRevision = float64At(bytes, 6)
  if (modRevision !== recordId.main) return `it is the record of revision ${modRevision}`
  if (keyEndOf(bytes) > bytes.length) return 'its key is longer than the record'
  return undefined
}

export function recordFields(bytes: Uint8Array): RecordFields {
  return {
    modRevision: float64At(bytes, 6),
    createRevision: float64At(bytes, 14),
    version: float64At(bytes, 22),
    lease: leaseOf(bytes),
    isTombstone: isTombstone(bytes),
  }
}

/** Where the key ends and the value begins. */
function keyEndOf(bytes: Uint8Array): number {
  return headerBytes + uint32At(bytes, 38)
}

function leaseOf(bytes: Uint8Array): string | undefined {
  const high = uint32At(bytes, 30)
  const low = uint32At(bytes, 34)
  if (high === 0 && low === 0) return undefined
  return high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0')
}

export function isTombstone(bytes: Uint8Array): boolean {
  return ((bytes[4] ?? 0) & flagTombstone) !== 0
}

export function isLastOfRevision(bytes: Uint8Array): boolean {
  return ((bytes[4] ?? 0) & flagLast) !== 0
}

export function recordKeyText(bytes: Uint8Array): string {
  return toKeyText(recordKey(bytes))
}

/** Returns a view of the key without copying. */
export function recordKey(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(headerBytes, keyEndOf(bytes))
}

/** Returns a view of the value without copying. */
export function recordValue(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(keyEndOf(bytes))
}

const noValue = new Uint8Array(0)

/** Builds a record with no value or checksum from index data, for keys-only responses. */
export function keyRecord(fields: RecordFields, key: string): Uint8Array {
  const bytes = encodeRecord(fields, key, noValue)
  bytes[4] = (bytes[4] ?? 0) | flagKeysOnly
  return bytes
}

/** Copies a record without its value or checksum, for keys-only responses. */
export function withoutValue(bytes: Uint8Array): Uint8Array {
  const copy = new Uint8Array(bytes.subarray(0, keyEndOf(bytes)))
  copy[4] = (copy[4] ?? 0) | flagKeysOnly
  return copy
}

/** Decodes a record for clients. The key and value are views of `bytes`. */
export function decodeKeyValue(bytes: Uint8Array): KeyValue {
  const keyEnd = keyEndOf(bytes)
  const lease = leaseOf(bytes)
  const keyValue = {
    key: bytes.subarray(headerBytes, keyEnd),
    value: bytes.subarray(keyEnd),
    createRevision: float64At(bytes, 14),
    modRevision: float64At(bytes, 6),
    version: float64At(bytes, 22),
  }
  return lease === undefined ? keyValue : { ...keyValue, lease }
}

const backendKeyPrefix = 0x72 // 'r'
const backendKeyBytes = 13

/**
 * Returns a record's backend key: `r`, revision (u64), sub-revision (u32), so that keys sort by revision. It
 * uses Node's buffer pool, because separate allocations would be several times larger and slower to collect.
 */
export function backendKeyOf(recordId: RecordId): Uint8Array {
  assert(recordId.main > 0 && recordId.sub >= 0, () => `invalid record id ${recordId.main}/${recordId.sub}`)
  const key = Buffer.allocUnsafe(backendKeyBytes)
  key[0] = backendKeyPrefix
  setUint32(key, 1, Math.floor(recordId.main / 0x1_0000_0000))
  setUint32(key, 5, recordId.main >>> 0)
  setUint32(key, 9, recordId.sub)
  return key
}

/** Writes big-endian without the cost of allocating a DataView. */
function setUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

function uint32At(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] ?? 0) << 24) |
      ((bytes[at + 1] ?? 0) << 16) |
      ((bytes[at + 2] ?? 0) << 8) |
      (bytes[at + 3] ?? 0)) >>>
    0
  )
}

function float64At(bytes: Uint8Array, at: number): number {
  return asBuffer(bytes).readDoubleBE(at)
}

/** Parses a backend key. Returns undefined if it is not a record key. */
export function recordIdOf(key: Uint8Array): RecordId | undefined {
  if (key.length !== backendKeyBytes || key[0] !== backendKeyPrefix) return undefined
  return { main: uint32At(key, 1) * 0x1_0000_0000 + uint32At(key, 5), sub: uint32At(key, 9) }
}

/** Half-open range of all record keys in the backend. */
export const allRecordKeys = {
  start: Uint8Array.of(backendKeyPrefix),
  end: Uint8Array.of(backendKeyPrefix + 1),
}

/** Formats a key for error messages. */
export function describeKey(text: string): string {
  return JSON.stringify(new TextDecoder().decode(fromKeyText(text)))
}

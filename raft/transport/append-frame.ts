/**
 * A fast encoder for appends that contain only commands from one term, which make up nearly all peer traffic.
 * It writes into a single preallocated buffer that peers can share. `codec.ts` decodes the result like any
 * other frame.
 *
 *   9m · (98 · 01 term prevIndex prevTerm commitIndex · term 00 · dd n · (c6 length bytes) × n) × m
 */
import type { AppendRequest, WireMessage } from '../message.ts'
import type { Entry } from '../types.ts'

/** Enough for the tags, six numbers and the entry count. */
const headBytesMax = 80
/** Tag and length of an entry's bytes. */
const entryHeadBytes = 5

interface Cursor {
  readonly bytes: Buffer
  at: number
}

function putByte(into: Cursor, value: number): void {
  into.bytes[into.at] = value
  into.at += 1
}

function putUint32(into: Cursor, tag: number, value: number): void {
  putByte(into, tag)
  into.at = into.bytes.writeUInt32BE(value, into.at)
}

/** Writes a msgpack uint32 if the value fits, or else a double, which is exact below 2^53. */
function putNumber(into: Cursor, value: number): void {
  if (value < 0x1_0000_0000) {
    putUint32(into, 0xce, value)
  } else {
    putByte(into, 0xcb)
    into.at = into.bytes.writeDoubleBE(value, into.at)
  }
}

/** The limit of a msgpack fixarray. Larger batches are rare. */
const appendsMax = 15

/** Encodes the messages as one frame. Returns undefined unless all are appends of single-term commands. */
export function encodeAppends(messages: readonly WireMessage[]): Uint8Array | undefined {
  if (messages.length === 0 || messages.length > appendsMax || !messages.every(hasOnlyCommands))
    return undefined
  const sizeBytesMax = messages.reduce((sum, { entries }) => sum + sizeOf(entries), 1)
  const into: Cursor = { bytes: Buffer.allocUnsafe(sizeBytesMax), at: 0 }
  putByte(into, 0x90 | messages.length)
  for (const message of messages) putAppend(into, message)
  return into.bytes.subarray(0, into.at)
}

function hasOnlyCommands(message: WireMessage): message is AppendRequest {
  if (message.type !== 'append' || message.entries.length === 0) return false
  const term = message.entries[0]?.term
  return message.entries.every((entry) => entry.term === term && entry.kind === 'normal')
}

function sizeOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + entryHeadBytes + data.length, headBytesMax)
}

function putAppend(into: Cursor, message: AppendRequest): void {
  const { entries } = message
  const term = entries[0]?.term ?? 0
  putByte(into, 0x98)
  putByte(into, 1)
  for (const number of [message.term, message.prevIndex, message.prevTerm, message.commitIndex, term]) {
    putNumber(into, number)
  }
  putByte(into, 0)
  putUint32(into, 0xdd, entries.length)
  for (const { data } of entries) {
    putUint32(into, 0xc6, data.length)
    into.bytes.set(data, into.at)
    into.at += data.length
  }
}

/** Whether two lists of appends encode to the same frame. Entries are compared by identity. */
export function areSameFrame(some: readonly WireMessage[], others: readonly WireMessage[]): boolean {
  if (some.length !== others.length) return false
  return some.every((one, i) => {
    const other = others[i]
    return one.type === 'append' && other?.type === 'append' && isSameAppend(one, other)
  })
}

function isSameAppend(one: AppendRequest, other: AppendRequest): boolean {
  return (
    one.entries.length === other.entries.length &&
    one.entries.every((entry, i) => entry === other.entries[i]) &&
    one.term === other.term &&
    one.prevIndex === other.prevIndex &&
    one.prevTerm === other.prevTerm &&
    one.commitIndex === other.commitIndex
  )
}

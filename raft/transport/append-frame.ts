/**
 * The frame of appends of commands of one term, which is what nearly all bytes between members are: written
 * into one buffer of the right size, and only once where several peers are sent the same. `codec` reads it
 * like any other frame.
 *
 *   9m · (98 · 01 term prevIndex prevTerm commitIndex · term 00 · dd n · (c6 length bytes) × n) × m
 */
import type { AppendRequest, WireMessage } from '../message.ts'
import type { Entry } from '../types.ts'

/** Tags, six numbers, the count. */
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

/** Msgpack's uint32 where it suffices, else a double: below 2^53 nothing is lost. */
function putNumber(into: Cursor, value: number): void {
  if (value < 0x1_0000_0000) {
    putUint32(into, 0xce, value)
  } else {
    putByte(into, 0xcb)
    into.at = into.bytes.writeDoubleBE(value, into.at)
  }
}

/** More messages need another tag; so many at once are rare. */
const appendsMax = 15

/** The frame that holds just these; undefined when they are not all appends of commands of one term. */
export function encodeAppends(messages: readonly WireMessage[]): Uint8Array | undefined {
  if (messages.length === 0 || messages.length > appendsMax || !messages.every(isOfCommands)) return undefined
  const sizeBytesMax = messages.reduce((sum, { entries }) => sum + sizeOf(entries), 1)
  const into: Cursor = { bytes: Buffer.allocUnsafe(sizeBytesMax), at: 0 }
  putByte(into, 0x90 | messages.length)
  for (const message of messages) putAppend(into, message)
  return into.bytes.subarray(0, into.at)
}

function isOfCommands(message: WireMessage): message is AppendRequest {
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

/**
 * Whether two lists of messages have the same frame: appends of the same entries, not only equal ones, and
 * numbers.
 */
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

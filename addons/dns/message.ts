/** Parses and serializes DNS queries and responses. dns-packet encodes the records. Pure. */
import { type Answer, decode, encode, type Question, type RecordType } from 'dns-packet'
import { endOfName, endOfQuestion, truncatedTo, headerBytes, packetViewOf, DnsFormatError } from './wire.ts'

export type ReplyCode = 'NOERROR' | 'FORMERR' | 'SERVFAIL' | 'NXDOMAIN' | 'NOTIMP' | 'REFUSED'

const codeNumbers: Readonly<Record<ReplyCode, number>> = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
}

/** UDP payload limits without and with EDNS. Larger datagrams would be fragmented. */
const plainSizeMax = 512
const ednsSizeMax = 1232
const streamSizeMax = 65_535
const recursionDesired = 0x0100
const recursionAvailable = 0x0080
const checkingDisabled = 0x0010
const authoritative = 0x0400
const isResponse = 0x8000
const dnssecOk = 0x8000

export interface Query {
  readonly id: number
  readonly question: Question
  /** The question as it was received, because some clients check that the reply preserves its case. */
  readonly questionBytes: Uint8Array
  readonly isRecursionDesired: boolean
  readonly isCheckingDisabled: boolean
  /** Undefined if the client does not use EDNS. */
  readonly edns: { readonly sizeMax: number; readonly isDnssecOk: boolean } | undefined
}

/** Returns the query, an error code to respond with, or undefined if the message must be ignored. */
export function readQuery(bytes: Uint8Array): Query | ReplyCode | undefined {
  if (bytes.length < headerBytes) return undefined
  const view = packetViewOf(bytes)
  const flags = view.getUint16(2)
  if ((flags & isResponse) !== 0) return undefined
  if (((flags >> 11) & 15) !== 0) return 'NOTIMP'
  try {
    const questionBytes = bytes.slice(headerBytes, endOfQuestion(bytes))
    const { questions, additionals } = decode(bufferOf(bytes))
    const [question] = questions ?? []
    if (question === undefined) return 'FORMERR'
    const opt = additionals?.find((record) => record.type === 'OPT')
    return {
      id: view.getUint16(0),
      question,
      questionBytes,
      isRecursionDesired: (flags & recursionDesired) !== 0,
      isCheckingDisabled: (flags & checkingDisabled) !== 0,
      edns: opt && { sizeMax: opt.udpPayloadSize, isDnssecOk: opt.flag_do },
    }
  } catch {
    return 'FORMERR'
  }
}

/** The largest reply that `query` may get. */
export function replySizeMax(query: Query, transport: 'udp' | 'tcp'): number {
  if (transport === 'tcp') return streamSizeMax
  return Math.min(ednsSizeMax, Math.max(plainSizeMax, query.edns?.sizeMax ?? 0))
}

/** Builds a query, for example for the target of a CNAME. */
export function queryFor(name: string, type: RecordType, recordClass: 'IN' | 'CH' = 'IN'): Query {
  const question: Question = { name, type, class: recordClass }
  return {
    id: 0,
    question,
    questionBytes: encode({ questions: [question] }).subarray(headerBytes),
    isRecursionDesired: true,
    isCheckingDisabled: false,
    edns: { sizeMax: ednsSizeMax, isDnssecOk: false },
  }
}

/** Serializes a query for an upstream server. */
export function writeQuery(query: Query, id: number): Uint8Array {
  const flags =
    (query.isRecursionDesired ? recursionDesired : 0) | (query.isCheckingDisabled ? checkingDisabled : 0)
  return assemble({ id, flags, query, sections: [[], [], []] })
}

export interface ReplyRecords {
  readonly code: ReplyCode
  /** The AA bit. */
  readonly isAuthoritative: boolean
  readonly answers?: readonly Answer[]
  readonly authorities?: readonly Answer[]
  readonly additionals?: readonly Answer[]
}

export function writeReply(query: Query, reply: ReplyRecords, sizeMax: number): Uint8Array {
  const flags =
    isResponse |
    recursionAvailable |
    (query.isRecursionDesired ? recursionDesired : 0) |
    (reply.isAuthoritative ? authoritative : 0) |
    codeNumbers[reply.code]
  const sections = [reply.answers, reply.authorities, reply.additionals].map((records = []) =>
    records.map((record) => recordBytes(record, query.question.name)),
  )
  return truncatedTo(assemble({ id: query.id, flags, query, sections }), sizeMax)
}

/** A header-only error response to a malformed query. */
export function writeRefusal(bytes: Uint8Array, code: ReplyCode): Uint8Array {
  const reply = new Uint8Array(headerBytes)
  const view = packetViewOf(reply)
  view.setUint16(0, packetViewOf(bytes).getUint16(0))
  view.setUint16(2, isResponse | (packetViewOf(bytes).getUint16(2) & 0x7900) | codeNumbers[code])
  return reply
}

/** Adapts an upstream response to `query`, which has the same question. */
export function readdressed(reply: Uint8Array, query: Query): Uint8Array {
  const copy = reply.slice()
  packetViewOf(copy).setUint16(0, query.id)
  copy.set(query.questionBytes, headerBytes)
  return copy
}

/** Whether `reply` has this id and the question of `query`. */
export function isReplyTo(reply: Uint8Array, query: Query, id: number): boolean {
  if (reply.length < headerBytes + query.questionBytes.length) return false
  const view = packetViewOf(reply)
  if (view.getUint16(0) !== id || (view.getUint16(2) & isResponse) === 0) return false
  const echoed = reply.subarray(headerBytes, headerBytes + query.questionBytes.length)
  return textOf(echoed) === textOf(query.questionBytes)
}

export function isTruncated(reply: Uint8Array): boolean {
  return (packetViewOf(reply).getUint16(2) & 0x0200) !== 0
}

/** Parses an upstream response. @throws WireError */
export function readReply(reply: Uint8Array): {
  readonly isNameError: boolean
  readonly answers: readonly Answer[]
} {
  try {
    const isNameError = (packetViewOf(reply).getUint16(2) & 15) === codeNumbers.NXDOMAIN
    return { isNameError, answers: decode(bufferOf(reply)).answers ?? [] }
  } catch (error) {
    throw new DnsFormatError(error instanceof Error ? error.message : String(error))
  }
}

/** A case-insensitive cache key. */
export function questionKey({ questionBytes, edns, isCheckingDisabled }: Query): string {
  return `${textOf(questionBytes)}${edns ? (edns.isDnssecOk ? 'd' : 'e') : 'p'}${isCheckingDisabled ? 'c' : ''}`
}

/** Lower-cases the name, but not the four bytes of type and class that follow it. */
function textOf(question: Uint8Array): string {
  const text = String.fromCharCode(...question)
  return text.slice(0, -4).toLowerCase() + text.slice(-4)
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Encodes a record. An owner name equal to the question's is compressed to a pointer. */
function recordBytes(record: Answer, questionName: string): Uint8Array {
  const encoded = encode({ type: 'response', answers: [record] }).subarray(headerBytes)
  if (record.name.toLowerCase() !== questionName.toLowerCase()) return encoded
  const rest = encoded.subarray(endOfName(encoded, 0))
  const short = new Uint8Array(2 + rest.length)
  short.set([0xc0, headerBytes])
  short.set(rest, 2)
  return short
}

function assemble(parts: {
  readonly id: number
  readonly flags: number
  readonly query: Query
  readonly sections: readonly (readonly Uint8Array[])[]
}): Uint8Array {
  const { query, sections } = parts
  const opt = query.edns ? [optRecord(query.edns.isDnssecOk)] : []
  const pieces = [query.questionBytes, ...sections.flat(), ...opt]
  const message = new Uint8Array(pieces.reduce((size, piece) => size + piece.length, headerBytes))
  const view = packetViewOf(message)
  view.setUint16(0, parts.id)
  view.setUint16(2, parts.flags)
  view.setUint16(4, 1)
  sections.forEach((records, index) => view.setUint16(6 + 2 * index, records.length))
  view.setUint16(10, (sections[2] ?? []).length + opt.length)
  let at = headerBytes
  for (const piece of pieces) {
    message.set(piece, at)
    at += piece.length
  }
  return message
}

function optRecord(isDnssecOk: boolean): Uint8Array {
  const record = new Uint8Array(11)
  const view = packetViewOf(record)
  view.setUint16(1, 41)
  view.setUint16(3, ednsSizeMax)
  view.setUint16(7, isDnssecOk ? dnssecOk : 0)
  return record
}

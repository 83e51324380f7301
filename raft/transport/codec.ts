/**
 * The wire encoding of messages. A frame is a msgpack array of messages, and each message is an array that
 * starts with its type code and term. The connection implies the sender and receiver. Field order is part of
 * the format, which the handshake versions. Entries are encoded as columns, so a batch needs three arrays
 * instead of one per entry.
 *
 * `useRecords: false` keeps each frame decodable even if earlier frames were lost.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { createPackr, describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import type { Epoch } from '../lineage.ts'
import type { MessageEnvelope, Forwarded, HeartbeatTiming, VoteRequest, WireMessage } from '../message.ts'
import type { ConfState, Entry, EntryKind, LogIndex, MemberId, Term } from '../types.ts'
import { toLogIndex, toMemberId, toTerm } from '../types.ts'
import { encodeAppends } from './append-frame.ts'

/** A frame from a peer is malformed or unsupported. */
export class FrameError extends Error {
  readonly code = 'E_RAFT_FRAME'
  constructor(message: string) {
    super(`cannot read a raft frame: ${message}`)
    this.name = 'FrameError'
  }
}

const kinds: readonly EntryKind[] = ['normal', 'empty', 'conf-change']
const packr = createPackr()

/** Encodes a plain value as msgpack. */
export function packValue(value: unknown): Uint8Array {
  return packr.pack(value)
}

/** @throws FrameError */
export function unpackValue(frame: Uint8Array): unknown {
  // Decode from a plain Uint8Array so that byte fields are not Buffers, whose `slice` does not copy.
  const view = new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength)
  try {
    return packr.unpack(view)
  } catch (error) {
    throw new FrameError(messageOf(error))
  }
}

/** Encodes messages with the same sender and receiver as one frame. */
export function encodeRaftMessages(messages: readonly WireMessage[]): Uint8Array {
  return encodeAppends(messages) ?? packValue(messages.map(encodeMessage))
}

function encodeMessage(m: WireMessage): readonly unknown[] {
  switch (m.type) {
    case 'append':
      return [1, m.term, m.prevIndex, m.prevTerm, m.commitIndex, ...encodeEntries(m.entries)]
    case 'append-accepted':
      return [2, m.term, m.matchIndex]
    case 'append-rejected':
      return [3, m.term, m.prevIndex, m.hintIndex, m.hintTerm]
    case 'heartbeat':
      return [4, m.term, m.commitIndex, m.readId, ...encodeTiming(m.timing)]
    case 'heartbeat-response':
      return [5, m.term, m.readId, m.commitIndex, ...encodeTiming(m.timing)]
    case 'vote':
      return [6, m.term, m.isPre, m.isTransfer, m.lastIndex, m.lastTerm, ...encodeCommit(m)]
    case 'vote-response':
      return [7, m.term, m.isPre, m.isGranted, m.commitIndex, m.commitTerm]
    case 'snapshot':
      return [8, m.term, m.meta.index, m.meta.term, encodeConfState(m.meta.confState)]
    case 'stale-term':
      return [9, m.term]
    case 'timeout-now':
      return [10, m.term]
    case 'read-index':
      return [11, m.term, m.requestId]
    case 'read-index-response':
      return [12, m.term, m.requestId, m.index]
    case 'forward':
      return [13, m.term, m.requestId, m.data]
    case 'forwarded':
      return [14, m.term, m.requestId, ...encodeProposeResult(m.result)]
    case 'peer-request':
      return [15, m.term, m.requestId, m.data]
    case 'peer-response':
      return [16, m.term, m.requestId, m.data]
    case 'history':
      return [17, m.term, m.isLeader, m.commitIndex, m.lineage.map((e) => [e.index, e.term, e.incarnation])]
    case 'history-request':
      return [18, m.term]
  }
}

/** Releases before 0.4.0 ignore these last fields. */
function encodeTiming(timing: Partial<HeartbeatTiming> | undefined): readonly unknown[] {
  return timing ? [timing.sentMs, timing.slowdown, timing.quietMs ?? 0] : []
}

/** Releases before 0.4.0 ignore these last fields, and send none. */
function encodeCommit({ commitIndex, commitTerm }: VoteRequest): readonly unknown[] {
  return commitIndex === 0 && commitTerm === 0 ? [] : [commitIndex, commitTerm]
}

function encodeEntries(entries: readonly Entry[]): readonly unknown[] {
  const terms: Term[] = []
  const kindCodes: number[] = []
  const data: Uint8Array[] = []
  let isUniform = true
  for (const entry of entries) {
    const kind = kinds.indexOf(entry.kind)
    isUniform &&= entry.term === entries[0]?.term && kind === 0
    terms.push(entry.term)
    kindCodes.push(kind)
    data.push(entry.data)
  }
  // A batch usually has only commands from one term, so encode the term and kind once.
  return isUniform ? [terms[0] ?? 0, 0, data] : [terms, kindCodes, data]
}

/**
 * The messages of a frame that `from` sent to `to`. Entry data are views into `frame`.
 * @throws FrameError
 */
export function decodeRaftMessages(
  frame: Uint8Array,
  ends: { from: MemberId; to: MemberId },
): readonly WireMessage[] {
  return expectList(unpackValue(frame)).map((value) => decodeMessage(expectList(value), ends))
}

/**
 * Builds each message as one object literal. Spreading creates a new hidden class each time and defeats V8's
 * inline caches, which costs a loaded leader about 10% of its CPU time.
 */
function decodeMessage(f: readonly unknown[], ends: { from: MemberId; to: MemberId }): WireMessage {
  const { from, to } = ends
  const sent = term(f[1])
  switch (f[0]) {
    case 1:
      return {
        type: 'append',
        from,
        to,
        term: sent,
        prevIndex: index(f[2]),
        prevTerm: term(f[3]),
        entries: decodeEntries(f),
        commitIndex: index(f[4]),
      }
    case 2:
      return { type: 'append-accepted', from, to, term: sent, matchIndex: index(f[2]) }
    case 3:
      return {
        type: 'append-rejected',
        from,
        to,
        term: sent,
        prevIndex: index(f[2]),
        hintIndex: index(f[3]),
        hintTerm: term(f[4]),
      }
    case 4:
    case 5:
      return decodeHeartbeat(f, ends)
    case 9:
      return { type: 'stale-term', from, to, term: sent }
    case 10:
      return { type: 'timeout-now', from, to, term: sent }
    case 11:
      return { type: 'read-index', from, to, term: sent, requestId: expectNumber(f[2]) }
    case 12:
      return {
        type: 'read-index-response',
        from,
        to,
        term: sent,
        requestId: expectNumber(f[2]),
        index: index(f[3]),
      }
    default:
      return decodeRareMessage(f, { from, to, term: sent })
  }
}

function decodeHeartbeat(f: readonly unknown[], { from, to }: Omit<MessageEnvelope, 'term'>): WireMessage {
  const cells = f.length > 4 ? f.slice(4, 7).map(expectNumber) : undefined
  const [sentMs = 0, slowdown = 1, quietMs = 0] = cells ?? []
  const sent = term(f[1])
  if (f[0] === 4) {
    const timing = cells && { sentMs, slowdown, quietMs }
    return {
      type: 'heartbeat',
      from,
      to,
      term: sent,
      commitIndex: index(f[2]),
      readId: expectNumber(f[3]),
      timing,
    }
  }
  const readId = expectNumber(f[2])
  const commitIndex = index(f[3])
  const timing = cells && { sentMs, slowdown }
  return { type: 'heartbeat-response', from, to, term: sent, readId, commitIndex, timing }
}

function decodeRareMessage(f: readonly unknown[], envelope: MessageEnvelope): WireMessage {
  const { from, to, term: sent } = envelope
  switch (f[0]) {
    case 6:
      return {
        type: 'vote',
        from,
        to,
        term: sent,
        isPre: flag(f[2]),
        isTransfer: flag(f[3]),
        lastIndex: index(f[4]),
        lastTerm: term(f[5]),
        commitIndex: index(f[6] ?? 0),
        commitTerm: term(f[7] ?? 0),
      }
    case 7:
      return {
        type: 'vote-response',
        from,
        to,
        term: sent,
        isPre: flag(f[2]),
        isGranted: flag(f[3]),
        commitIndex: index(f[4]),
        commitTerm: term(f[5]),
      }
    case 8:
      return {
        type: 'snapshot',
        from,
        to,
        term: sent,
        meta: { index: index(f[2]), term: term(f[3]), confState: decodeConfState(f[4]) },
      }
    default:
      return decodeDriverMessage(f, envelope)
  }
}

/** The messages that the driver handles itself, and that never reach Raft's core. */
function decodeDriverMessage(f: readonly unknown[], envelope: MessageEnvelope): WireMessage {
  const { from, to, term: sent } = envelope
  switch (f[0]) {
    case 13:
      return { type: 'forward', from, to, term: sent, requestId: expectNumber(f[2]), data: expectBytes(f[3]) }
    case 14:
      return {
        type: 'forwarded',
        from,
        to,
        term: sent,
        requestId: expectNumber(f[2]),
        result: decodeProposeResult(f),
      }
    case 15:
      return {
        type: 'peer-request',
        from,
        to,
        term: sent,
        requestId: expectNumber(f[2]),
        data: expectBytes(f[3]),
      }
    case 16:
      return {
        type: 'peer-response',
        from,
        to,
        term: sent,
        requestId: expectNumber(f[2]),
        data: expectBytes(f[3]),
      }
    case 17: {
      const lineage = expectList(f[4]).map(decodeEpoch)
      return {
        type: 'history',
        from,
        to,
        term: sent,
        isLeader: flag(f[2]),
        commitIndex: index(f[3]),
        lineage,
      }
    }
    case 18:
      return { type: 'history-request', from, to, term: sent }
    default:
      throw new FrameError(`unknown message type ${describeDecoded(f[0])}`)
  }
}

function decodeEpoch(value: unknown): Epoch {
  const f = expectList(value)
  return { index: index(f[0]), term: term(f[1]), incarnation: expectNumber(f[2]) }
}

function decodeEntries(f: readonly unknown[]): readonly Entry[] {
  const prevIndex = index(f[2])
  const terms = f[5]
  const codes = f[6]
  return expectList(f[7]).map((data, i): Entry => {
    const kind = kinds[Array.isArray(codes) ? expectNumber(codes[i]) : expectNumber(codes)]
    if (!kind) throw new FrameError('unknown entry kind')
    return {
      index: toLogIndex(prevIndex + 1 + i),
      term: term(Array.isArray(terms) ? terms[i] : terms),
      kind,
      data: expectBytes(data),
    }
  })
}

const refusals = ['not-leader', 'transferring', 'busy', 'closing'] as const

function encodeProposeResult(result: Forwarded['result']): readonly unknown[] {
  if (result.accepted) return [true, result.term, result.index]
  return [false, refusals.indexOf(result.reason), result.leaderId ?? '']
}

function decodeProposeResult(f: readonly unknown[]): Forwarded['result'] {
  if (flag(f[3])) return { accepted: true, term: term(f[4]), index: index(f[5]) }
  const reason = refusals[expectNumber(f[4])]
  if (!reason) throw new FrameError('unknown rejection reason')
  const leaderId = expectText(f[5])
  return { accepted: false, reason, leaderId: leaderId === '' ? undefined : toMemberId(leaderId) }
}

/** Encodes a configuration as plain arrays. */
export function encodeConfState(conf: ConfState): readonly unknown[] {
  return [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext, conf.autoLeave]
}

/** @throws FrameError */
export function decodeConfState(value: unknown): ConfState {
  const f = expectList(value)
  return {
    voters: ids(f[0]),
    votersOutgoing: ids(f[1]),
    learners: ids(f[2]),
    learnersNext: ids(f[3]),
    autoLeave: flag(f[4]),
  }
}

export function expectList(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new FrameError(`expected a list, found ${typeof value}`)
  return value
}

export function expectNumber(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) {
    throw new FrameError(`expected a non-negative integer, found ${describeDecoded(value)}`)
  }
  return value
}

export function expectText(value: unknown): string {
  if (typeof value !== 'string') throw new FrameError(`expected a string, found ${typeof value}`)
  return value
}

export function expectBytes(value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array)) throw new FrameError(`expected bytes, found ${typeof value}`)
  return value
}

function flag(value: unknown): boolean {
  if (typeof value !== 'boolean')
    throw new FrameError(`expected true or false, found ${describeDecoded(value)}`)
  return value
}

function ids(value: unknown): readonly MemberId[] {
  return expectList(value).map((id) => toMemberId(expectText(id)))
}

const term = (value: unknown): Term => toTerm(expectNumber(value))
const index = (value: unknown): LogIndex => toLogIndex(expectNumber(value))

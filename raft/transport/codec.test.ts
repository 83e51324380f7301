import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Message, WireMessage } from '../message.ts'
import type { Entry } from '../types.ts'
import { toLogIndex, toMemberId, toTerm } from '../types.ts'
import { decodeRaftMessages, encodeRaftMessages, FrameError, packValue } from './codec.ts'
import {
  decodeHelloResponse,
  decodeHello,
  encodeHello,
  encodeRefusal,
  HandshakeRefused,
  checkHello,
} from './handshake.ts'

const ends = { from: toMemberId('1'), to: toMemberId('2') }
const number = fc.nat({ max: 2 ** 31 }).map((n) => n * 1000)
const index = number.map(toLogIndex)
const term = number.map(toTerm)
const flag = fc.boolean()

const batch: fc.Arbitrary<{ prevIndex: ReturnType<typeof toLogIndex>; entries: readonly Entry[] }> = fc
  .record({
    prevIndex: index,
    entries: fc.array(
      fc.record({
        term,
        kind: fc.constantFrom('normal' as const, 'normal' as const, 'empty' as const, 'conf-change' as const),
        data: fc.uint8Array({ maxLength: 50 }),
      }),
    ),
  })
  .map(({ prevIndex, entries }) => {
    return {
      prevIndex,
      entries: entries.map((entry, i) => ({ ...entry, index: toLogIndex(prevIndex + 1 + i) })),
    }
  })

const message: fc.Arbitrary<WireMessage> = fc.oneof(
  fc.record({ term, prevTerm: term, commitIndex: index, batch }).map(({ batch: b, ...rest }): Message => {
    return { ...ends, type: 'append', ...rest, ...b }
  }),
  fc.record({ term, matchIndex: index }).map((m): Message => ({ ...ends, type: 'append-accepted', ...m })),
  fc
    .record({ term, prevIndex: index, hintIndex: index, hintTerm: term })
    .map((m): Message => ({ ...ends, type: 'append-rejected', ...m })),
  fc
    .record({ term, commitIndex: index, readId: number })
    .map((m): Message => ({ ...ends, type: 'heartbeat', ...m })),
  fc
    .record({ term, commitIndex: index, readId: number })
    .map((m): Message => ({ ...ends, type: 'heartbeat-response', ...m })),
  fc
    .record({
      term,
      isPre: flag,
      isTransfer: flag,
      lastIndex: index,
      lastTerm: term,
      commitIndex: index,
      commitTerm: term,
    })
    .map((m): Message => ({ ...ends, type: 'vote', ...m })),
  fc
    .record({ term, isPre: flag, isGranted: flag, commitIndex: index, commitTerm: term })
    .map((m): Message => ({ ...ends, type: 'vote-response', ...m })),
  fc.record({ term }).map((m): Message => ({ ...ends, type: 'stale-term', ...m })),
  fc.record({ term }).map((m): Message => ({ ...ends, type: 'timeout-now', ...m })),
  fc.record({ term, requestId: number }).map((m): Message => ({ ...ends, type: 'read-index', ...m })),
  fc
    .record({ term, requestId: number, index })
    .map((m): Message => ({ ...ends, type: 'read-index-response', ...m })),
  fc
    .record({ term, requestId: number, data: fc.uint8Array({ maxLength: 50 }) })
    .map((m): WireMessage => ({ ...ends, type: 'forward', ...m })),
  fc
    .record({ term, requestId: number, data: fc.uint8Array({ maxLength: 50 }), isResponse: flag })
    .map(({ isResponse, ...m }): WireMessage => {
      return isResponse ? { ...ends, type: 'peer-response', ...m } : { ...ends, type: 'peer-request', ...m }
    }),
  fc
    .record({
      term,
      requestId: number,
      index,
      isAccepted: flag,
      leaderId: fc.constantFrom(undefined, ends.to),
    })
    .map(({ index: at, isAccepted, leaderId, ...m }): WireMessage => {
      const refusal = { accepted: false as const, reason: 'busy' as const, leaderId }
      const result = isAccepted ? { accepted: true as const, term: m.term, index: at } : refusal
      return { ...ends, type: 'forwarded', ...m, result }
    }),
)

/** Converts byte arrays to lists of numbers for comparison. */
function plain(messages: readonly WireMessage[]): unknown {
  return messages.map((m) => {
    if (m.type === 'forward' || m.type === 'peer-request' || m.type === 'peer-response')
      return { ...m, data: [...m.data] }
    if (m.type !== 'append') return m
    return { ...m, entries: m.entries.map((entry) => ({ ...entry, data: [...entry.data] })) }
  })
}

void t.test('every message round-trips through the codec', async (t) => {
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 5 }), (messages) => {
      const decoded = decodeRaftMessages(encodeRaftMessages(messages), ends)
      t.same(plain(decoded), plain(messages))
      for (const m of decoded)
        if (m.type === 'append') for (const { data } of m.entries) t.notOk(Buffer.isBuffer(data))
    }),
    { numRuns: runs(100) },
  )
})

void t.test('a snapshot announcement keeps its membership', async (t) => {
  const confState = {
    voters: [toMemberId('1')],
    votersOutgoing: [toMemberId('1'), toMemberId('2')],
    learners: [toMemberId('3')],
    learnersNext: [toMemberId('2')],
    autoLeave: true,
  }
  const meta = { index: toLogIndex(7), term: toTerm(3), confState }
  const sent: Message = { ...ends, type: 'snapshot', term: toTerm(4), meta }
  t.same(decodeRaftMessages(encodeRaftMessages([sent]), ends), [sent])
})

void t.test('any malformed frame is rejected with a FrameError', async (t) => {
  let refused = 0
  const attempt = (frame: Uint8Array) => {
    try {
      decodeRaftMessages(frame, ends)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      refused += 1
    }
  }
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 80 }), attempt), { numRuns: runs(100) })
  await fc.assert(
    fc.property(
      fc.array(message, { minLength: 1, maxLength: 3 }),
      fc.nat(),
      fc.nat({ max: 7 }),
      (messages, where, bit) => {
        const frame = encodeRaftMessages(messages).slice()
        const at = where % frame.length
        frame[at] = (frame[at] ?? 0) ^ (1 << bit)
        attempt(frame)
      },
    ),
    { numRuns: runs(100) },
  )
  for (const value of [
    [[99, 1]],
    [[1, -1, 0, 0, 0, 0, 0, []]],
    [[2, 1.5, 0]],
    'x',
    [[6, 1, 'yes', false, 0, 0]],
    [[{ toString: 1, valueOf: 1 }, 1]],
    [[2, { toString: 1, valueOf: 1 }, 0]],
  ])
    attempt(packValue(value))
  t.ok(refused > 50)
})

void t.test(
  'a handshake is refused for the wrong cluster, the wrong member or a changed store UUID',
  async (t) => {
    const known = new Map<string, string>()
    const levels = new Map<string, number>()
    const rules = {
      clusterId: 'c1',
      id: ends.to,
      storeUuid: 'store-2',
      level: 2,
      address: { host: 'me', port: 2 },
      isRemoved: (id: string) => id === '7',
      onLevel: (id: string, level: number) => levels.set(id, level),
      rememberStore: (id: string, storeUuid: string) => {
        if (!known.has(id)) known.set(id, storeUuid)
        return known.get(id) ?? ''
      },
    }
    const hello = {
      clusterId: 'c1',
      ...ends,
      storeUuid: 'store-1',
      channel: 'raft' as const,
      level: 3,
      address: { host: 'h', port: 1 },
    }
    t.same(decodeHello(encodeHello(hello)), hello)
    t.equal(checkHello(rules, hello), undefined)
    t.equal(levels.get(ends.from), 3)
    const old = packValue(['skedia-raft', 1, 'c1', ends.from, ends.to, 'store-1', 'raft'])
    t.match(decodeHello(old), { level: 1, address: undefined }, 'a missing level defaults to 1')
    const why = (changed: object) => checkHello(rules, { ...hello, ...changed })?.reason
    t.match(why({ clusterId: 'c2' }), /belongs to cluster c2/)
    t.match(why({ to: toMemberId('9') }), /expected to reach 9, but this is 2/)
    const wiped = checkHello(rules, { ...hello, storeUuid: 'store-x' })
    const expected = { code: 'E_RAFT_OTHER_STORE', message: /has lost its votes and log/ }
    t.throws(() => wiped && decodeHelloResponse(encodeRefusal(wiped)), expected)
    t.throws(() => decodeHelloResponse(encodeRefusal({ reason: 'no', isRemoved: false })), HandshakeRefused)
    const removed = checkHello(rules, { ...hello, from: toMemberId('7') })
    t.match(removed, { reason: /was removed from the cluster/, isRemoved: true })
    if (removed) t.throws(() => decodeHelloResponse(encodeRefusal(removed)), /was removed from the cluster/)
    t.throws(
      () => decodeHello(packValue(['skedia-raft', 2, '', '', '', '', 'raft'])),
      /uses raft protocol 2, but this member uses 1/,
    )
    t.throws(() => decodeHello(packValue(['hello'])), /not a Skedia/)
  },
)

void t.test('a single-term append round-trips, including large numbers', async () => {
  const numbers = fc.record({ term, prevTerm: term, prevIndex: index, commitIndex: index })
  const data = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 40 })
  await fc.assert(
    fc.property(numbers, term, data, (rest, entryTerm, datas) => {
      const entries = datas.map(
        (each, i): Entry => ({
          index: toLogIndex(rest.prevIndex + 1 + i),
          term: entryTerm,
          kind: 'normal',
          data: each,
        }),
      )
      const sent: Message = { ...ends, type: 'append', ...rest, entries }
      const read = decodeRaftMessages(encodeRaftMessages([sent]), ends)
      assert.deepEqual(plain(read), plain([sent]))
    }),
    { numRuns: runs(100) },
  )
})

t.test('a vote request of 0.3.0 has no commit position', (t) => {
  t.match(decodeRaftMessages(packValue([[6, 2, true, false, 7, 1]]), ends), [
    { lastIndex: 7, commitIndex: 0, commitTerm: 0 },
  ])
  t.end()
})

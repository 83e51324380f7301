import t from 'tap'
import { initialConfState } from '../conf-change.ts'
import { type RaftRole, toLogIndex, toMemberId, toTerm } from '../index.ts'
import type { WireMessage } from '../message.ts'
import type { WalRecord } from '../wal/records.ts'
import { type ObservedMemberState, RaftSafety } from './safety.ts'

const confState = initialConfState(['a', 'b', 'c'].map(toMemberId))
const zero = { index: toLogIndex(0), term: toTerm(0) }

const voteRecord = (term: number, vote: string): WalRecord => ({
  type: 'hard-state',
  hardState: { term: toTerm(term), vote: toMemberId(vote), commitIndex: zero.index },
})
const firstEntry = (term: number, byte = 0): WalRecord => ({
  type: 'entries',
  prev: zero,
  entries: [{ index: toLogIndex(1), term: toTerm(term), kind: 'normal', data: Uint8Array.of(byte) }],
})
const envelope = (from: string, to: string, term: number) => ({
  from: toMemberId(from),
  to: toMemberId(to),
  term: toTerm(term),
})
const grant = (from: string, to: string, term: number): WireMessage => ({
  ...envelope(from, to, term),
  type: 'vote-response',
  isPre: false,
  isGranted: true,
  commitIndex: zero.index,
  commitTerm: zero.term,
})
const ack: WireMessage = { ...envelope('b', 'a', 1), type: 'append-accepted', matchIndex: toLogIndex(1) }

interface Event {
  readonly role?: RaftRole
  readonly term?: number
  readonly last?: number
  readonly commit?: number
  readonly applied?: number
  readonly records?: readonly WalRecord[]
  readonly sent?: readonly WireMessage[]
}

type Trace = readonly (readonly [member: string, event: Event])[]

function detectorsOf(story: Trace): readonly string[] {
  const found = new Set<string>()
  const safety = new RaftSafety((checker) => found.add(checker))
  const beliefs = new Map<string, ObservedMemberState>()
  for (const [
    name,
    { role = 'follower', term = 1, last = 1, commit = 0, applied = 0, records = [], sent = [] },
  ] of story) {
    const after = {
      id: toMemberId(name),
      role,
      term: toTerm(term),
      lastIndex: toLogIndex(last),
      commitIndex: toLogIndex(commit),
      appliedIndex: toLogIndex(applied),
      confState,
    }
    safety.observe({ name, before: beliefs.get(name), after, records, sent, checkpointIndex: 0 })
    beliefs.set(name, after)
  }
  return [...found]
}

const elect = (name: string, term: number): Trace => [
  ['b', { term, records: [voteRecord(term, name)], sent: [grant('b', name, term)] }],
  [name, { term, role: 'leader', records: [voteRecord(term, name)] }],
]
const written: Trace = [...elect('a', 1), ['a', { role: 'leader', records: [firstEntry(1)] }]]
const replicated: Trace = [...written, ['b', { records: [firstEntry(1)], sent: [ack] }]]
const committed: Trace = [...replicated, ['a', { role: 'leader', commit: 1, applied: 1 }]]

t.test('a valid election, replication and commit cause no violation', (t) => {
  t.same(detectorsOf(committed), [])
  t.end()
})

const wrongs: readonly (readonly [what: string, detector: string, story: Trace])[] = [
  ['a second leader of a term', 'election safety', [...written, ...elect('c', 1)]],
  ['a leader that shortens its log', 'leader append-only', [...written, ['a', { role: 'leader', last: 0 }]]],
  ['two entries of one index and term', 'log matching', [...written, ['b', { records: [firstEntry(1, 7)] }]]],
  ['a leader without a committed entry', 'leader completeness', [...committed, ...elect('c', 2)]],
  [
    'applying another entry',
    'state machine safety',
    [...committed, ['c', { records: [firstEntry(2)], commit: 1, applied: 1 }]],
  ],
  ['a vote that is not on disk', 'durability', [['b', { sent: [grant('b', 'a', 1)] }]]],
  ['an acknowledgement that is not on disk', 'durability', [...written, ['b', { sent: [ack] }]]],
  ['a commit on one disk of three', 'commit rule', [...written, ['a', { role: 'leader', commit: 1 }]]],
  ['a commit by a follower', 'commit rule', [...replicated, ['b', { commit: 1 }]]],
  [
    "counting an earlier term's entry",
    'commit rule',
    [...replicated, ...elect('a', 2), ['a', { role: 'leader', term: 2, commit: 1 }]],
  ],
  ['a commit index that falls', 'monotonicity', [...committed, ['a', { role: 'leader' }]]],
]

for (const [what, detector, story] of wrongs) {
  t.test(`${what} violates ${detector}`, (t) => {
    t.ok(detectorsOf(story).includes(detector))
    t.end()
  })
}

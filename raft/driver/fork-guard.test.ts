/** The guard's verdicts on single frames. `store/fork.slow.test.ts` has whole clusters. */
import t from 'tap'
import { silentLog } from '../../lib/platform/log.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { initialConfState } from '../conf-change.ts'
import type { WireMessage } from '../message.ts'
import { initialState, RawNode } from '../raw-node.ts'
import { decodeRaftMessages, encodeRaftMessages } from '../transport/codec.ts'
import { type Entry, toLogIndex, toMemberId, toTerm } from '../types.ts'
import { ForkGuard } from './fork-guard.ts'
import { coreOptions, defaultTuning } from './tuning.ts'

const self = toMemberId('1')
const peer = toMemberId('2')
const envelope = (term: number) => ({ from: peer, to: self, term: toTerm(term) })
const heartbeat = (term: number): WireMessage => ({
  ...envelope(term),
  type: 'heartbeat',
  commitIndex: toLogIndex(0),
  readId: 0,
})

/** A member in term 3, whose entries have the terms 1 1 2 2 3, and whose leaders had the incarnation 7. */
function member({ commitIndex = 4, level = 3 } = {}) {
  const entries = [1, 1, 2, 2, 3].map(
    (term, at): Entry => ({
      index: toLogIndex(at + 1),
      term: toTerm(term),
      kind: 'empty',
      data: Uint8Array.of(0, 0, 0, 7),
    }),
  )
  const initial = initialState(initialConfState([self]))
  const hardState = { term: toTerm(3), vote: undefined, commitIndex: toLogIndex(commitIndex) }
  const core = new RawNode({
    id: self,
    core: coreOptions(defaultTuning),
    random: seededRandom(1n),
    restored: { ...initial, hardState, entries },
    nowMs: 0,
  })
  const events: string[] = []
  const guard = new ForkGuard({
    log: silentLog,
    core,
    stateMachine: {
      applied: () => ({ ...initial.offset, confState: undefined }),
      lineage: () => [],
      appliedBeforeRestart: 0,
    },
    levelWith: () => level,
    isRemoved: () => false,
    send: ({ type }) => events.push(`sends ${type}`),
    onFork: ({ index }) => events.push(`halts at ${index}`),
  })
  const receive = (...frame: readonly WireMessage[]): string => {
    guard.receive(decodeRaftMessages(encodeRaftMessages(frame), envelope(0)), () => events.push('delivers'))
    return events.splice(0).join() || 'ignores'
  }
  return { core, guard, receive }
}

/** A leader's first frame. Each epoch is written as `index/term/incarnation`. */
function announcement(epochs: string, commitIndex: number): readonly WireMessage[] {
  const lineage = epochs.split(' ').map((epoch) => {
    const [index = 0, term = 0, incarnation = 0] = epoch.split('/').map(Number)
    return { index: toLogIndex(index), term: toTerm(term), incarnation }
  })
  const term = lineage.at(-1)?.term ?? 0
  return [
    { ...envelope(term), type: 'history', isLeader: true, lineage, commitIndex: toLogIndex(commitIndex) },
    heartbeat(term),
  ]
}

void t.test('a member halts only on proof, from a leader that has a quorum without it', (t) => {
  const cases = [
    ['only an uncommitted entry differs', '1/1/7 3/2/7 5/4/9', 9, 'delivers'],
    ['a deposed leader', '1/1/7', 2, 'delivers'],
    ['a lineage that begins at an upgrade', '4/2/0 5/4/9', 9, 'delivers'],
    ['a lineage that begins after this log', '8/4/9', 9, 'delivers'],
    ['a committed entry is missing', '1/1/7 3/2/7 4/4/9', 3, 'ignores'],
    ['another entry is committed in its place', '1/1/7 3/2/7 4/4/9', 4, 'halts at 4'],
    ['a forked leader that has not committed', '1/1/7 3/2/8 7/4/9', 6, 'ignores'],
    ['the same terms from another leader', '1/1/7 3/2/8', 4, 'halts at 3'],
    ['a second leader of an uncommitted term', '1/1/7 3/2/7 5/3/8', 5, 'halts at 5'],
  ] as const
  for (const [what, epochs, commitIndex, verdict] of cases) {
    const { guard, receive } = member()
    const frame = announcement(epochs, commitIndex)
    t.equal(receive(...frame), verdict, what)
    t.equal(guard.mayFollow(peer, toTerm(frame[0]?.term ?? 0)), verdict === 'delivers', 'its snapshots')
  }
  t.end()
})

void t.test('a leader is asked for its history in each term', (t) => {
  const { receive } = member()
  t.equal(receive(heartbeat(4)), 'sends history-request')
  receive(...announcement('1/1/7 3/2/7 5/4/9', 4))
  t.equal(receive(heartbeat(4)), 'delivers')
  t.equal(receive(heartbeat(5)), 'sends history-request')
  t.end()
})

void t.test("an older release's append is compared by term below both commit indexes", (t) => {
  const append = (prevTerm: number, commitIndex: number): WireMessage => ({
    ...envelope(4),
    type: 'append',
    prevIndex: toLogIndex(3),
    prevTerm: toTerm(prevTerm),
    entries: [],
    commitIndex: toLogIndex(commitIndex),
  })
  t.equal(member({ level: 2 }).receive(append(2, 3)), 'delivers')
  t.equal(member({ level: 2, commitIndex: 2 }).receive(append(4, 3)), 'delivers')
  t.equal(member({ level: 2 }).receive(append(4, 3)), 'halts at 3')
  t.end()
})

void t.test('a leader stops counting a peer that claims an entry beyond its log', (t) => {
  const accepted = (index: number): WireMessage => ({
    ...envelope(4),
    type: 'append-accepted',
    matchIndex: toLogIndex(index),
  })
  const response: WireMessage = {
    ...envelope(4),
    type: 'heartbeat-response',
    readId: 0,
    commitIndex: toLogIndex(7),
  }
  for (const claim of [accepted(7), response]) {
    const { core, guard, receive } = member()
    core.campaign(0)
    core.durable(core.ready()?.syncSequence ?? 0, 0)
    t.same(
      [1, 2].map(() => guard.withHistory(peer, [heartbeat(4)]).length),
      [2, 1],
      'it announces once',
    )
    t.equal(receive(accepted(6)), 'delivers')
    t.equal(receive(claim), 'ignores')
    t.equal(receive(accepted(6)), 'ignores')
    t.equal(receive({ ...envelope(4), type: 'read-index', requestId: 1 }), 'ignores')
  }
  t.end()
})

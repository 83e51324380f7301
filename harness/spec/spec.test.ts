import t from 'tap'
import { initialConfState } from '../../raft/conf-change.ts'
import { toLogIndex, toMemberId, toTerm } from '../../raft/types.ts'
import { brokenProperty } from './properties.ts'
import { initialSpecState, perform, type SpecState } from './raft-model.ts'
import { followObservation, type MemberObservation } from './trace.ts'

type Seen = Partial<MemberObservation> & Pick<MemberObservation, 'server'>

const servers = ['a', 'b', 'c']
const nothing = {
  hardStates: [],
  entries: [],
  sent: [],
  checkpointIndex: 0,
  leadsTerm: undefined,
  commitIndex: 0,
  appliedIndex: 0,
  confStates: [initialConfState(servers.map(toMemberId))],
}
const votes = (server: string, term: number, vote: string): Seen => ({
  server,
  hardStates: [{ term: toTerm(term), vote: toMemberId(vote), commitIndex: toLogIndex(0) }],
})
const stores = (server: string, index: number, term: number): Seen => ({
  server,
  entries: [{ index: toLogIndex(index), term: toTerm(term) }],
})
const elected = (server: string, term: number, voter: string): Seen[] => [
  votes(server, term, server),
  votes(voter, term, server),
  { server, leadsTerm: term },
]
const replay = (trace: readonly Seen[], from = initialSpecState) =>
  trace.reduce<SpecState | string>(
    (state, seen) => (typeof state === 'string' ? state : followObservation(state, { ...nothing, ...seen })),
    from,
  )

const begun = [...elected('a', 1, 'b'), stores('a', 1, 1)]

t.test('an invalid trace is rejected with the name of the broken rule', async (t) => {
  const cases: readonly [readonly Seen[], RegExp][] = [
    [[votes('c', 1, 'c'), votes('b', 1, 'c')], /votes once in a term/],
    [[votes('c', 2, 'c'), { server: 'c', leadsTerm: 2 }], /a majority has voted/],
    [elected('c', 2, 'a'), /at least as up to date/],
    [[{ server: 'a', commitIndex: 1 }], /a majority has stored/],
    [[stores('b', 1, 1), { server: 'b', commitIndex: 1 }], /only the leader commits/],
    [[stores('b', 2, 1)], /the entry before matches/],
    [[...elected('c', 2, 'b'), stores('b', 1, 1)], /no leader since term 2/],
    [[stores('a', 2, 1), stores('a', 1, 1)], /without a conflict/],
    [[{ server: 'a', appliedIndex: 1 }], /only committed entries/],
  ]
  for (const [trace, rule] of cases) t.match(replay([...begun, ...trace]), rule)
})

t.test('an entry and a vote in one write are applied in a valid order', async (t) => {
  const together = (server: string, entry: Seen, vote: Seen): Seen => ({ ...entry, ...vote, server })
  const entryFirst = [votes('a', 2, 'a'), together('b', stores('b', 1, 1), votes('b', 2, 'a'))]
  const voteFirst = [
    ...elected('a', 2, 'b'),
    stores('c', 1, 1),
    together('c', stores('c', 2, 2), votes('c', 2, 'a')),
  ]
  t.match(replay([...begun, ...entryFirst]), { servers: { b: { matchIndex: { 1: 1 } } } })
  t.match(replay([...begun, ...voteFirst]), { servers: { c: { matchIndex: { 2: 2 } } } })
})

t.test(
  "Figure 8: an old term's entry on a majority may not be committed, because it can still be lost",
  async (t) => {
    const state = replay([
      ...begun,
      ...elected('c', 2, 'b'),
      stores('c', 1, 2),
      ...elected('a', 3, 'b'),
      stores('b', 1, 1),
    ])
    if (typeof state === 'string') throw new Error(state)
    t.match(replay([{ server: 'a', commitIndex: 1 }], state), /own term \(5.4.2\)/)
    const forced = perform(state, {
      type: 'commit',
      server: 'a',
      term: 3,
      index: 1,
      configuration: [servers],
    })
    t.equal(brokenProperty(forced), undefined)
    t.equal(replay(elected('c', 4, 'b'), forced), 'Leader Completeness does not hold')
  },
)

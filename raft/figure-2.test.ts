/**
 * One test per rule in Figure 2 of the Raft paper, on a single core with scripted peers. The rules also hold
 * with Skedia's extensions (pre-vote, rejection hints). `paper-sections.test.ts` covers the rest of the
 * paper.
 */
import t from 'tap'
import { seededRandom } from '../lib/platform/random.ts'
import { initialConfState } from './conf-change.ts'
import { initialState, RawNode } from './raw-node.ts'
import {
  core,
  accepted,
  append,
  entries,
  me,
  noCommit,
  other,
  CoreUnderTest,
  third,
  vote,
} from './subject.fixture.ts'
import { toLogIndex, toMemberId, toTerm } from './types.ts'

void t.test('state: term, vote and log are on stable storage before the response to an RPC', async (t) => {
  const voter = new CoreUnderTest().receive(vote(1, [0, 0]))
  t.same(voter.take('vote-response'), [], 'the vote waits')
  t.match(voter.sync().take('vote-response'), [{ isGranted: true }])
  const follower = new CoreUnderTest().receive(append(1, [0, 0], { entries: entries(1, 1) }))
  t.same(follower.take('append-accepted'), [], 'the ack waits')
  t.match(follower.sync().take('append-accepted'), [{ matchIndex: 1 }])
  const candidate = new CoreUnderTest()
  candidate.node.campaign(0)
  candidate.settle().receive({
    type: 'vote-response',
    from: other,
    to: me,
    term: toTerm(1),
    isPre: true,
    isGranted: true,
    ...noCommit,
  })
  t.notOk(
    candidate.take('vote').some(({ isPre }) => !isPre),
    'the vote request waits',
  )
  t.equal(candidate.sync().take('vote').length, 2)
})

void t.test(
  'AppendEntries 1: an append of an older term is not accepted, and its sender learns the newer one',
  async (t) => {
    const s = new CoreUnderTest({ term: 3, terms: [1] })
      .receive(append(2, [1, 1], { entries: entries(2, 2) }))
      .sync()
    t.same(s.log, ['1/1'])
    t.match(s.sentMessages, [{ type: 'stale-term', term: 3 }])
  },
)

void t.test('AppendEntries 2: rejected when there is no entry prevLogIndex with prevLogTerm', async (t) => {
  const s = new CoreUnderTest({ term: 2, terms: [1, 1] })
  t.match(s.receive(append(2, [3, 2])).take('append-rejected'), [{ prevIndex: 3, hintIndex: 2, hintTerm: 1 }])
  t.match(s.receive(append(2, [2, 2])).take('append-rejected'), [{ prevIndex: 2, hintIndex: 2, hintTerm: 1 }])
  t.match(
    s
      .receive(append(2, [2, 1]))
      .sync()
      .take('append-accepted'),
    [{ matchIndex: 2 }],
  )
})

void t.test('AppendEntries 3: a conflicting entry is deleted with all that follow it', async (t) => {
  const s = new CoreUnderTest({ term: 2, terms: [1, 1, 1] }).receive(
    append(3, [1, 1], { entries: entries(2, 3) }),
  )
  t.same(s.log, ['1/1', '2/3'])
})

void t.test('AppendEntries 4: a stale append does not truncate existing entries', async (t) => {
  const s = new CoreUnderTest({ term: 1, terms: [1, 1, 1] })
    .receive(append(1, [0, 0], { entries: entries(1, 1) }))
    .sync()
  t.same(s.log, ['1/1', '2/1', '3/1'])
  t.match(s.take('append-accepted'), [{ matchIndex: 1 }], 'the ack covers only the compared entries')
})

void t.test(
  'AppendEntries 5: the commit index follows the leader up to the last new entry, no further',
  async (t) => {
    const s = new CoreUnderTest({ term: 1, terms: [1, 1, 1] })
    s.receive(append(2, [0, 0], { entries: entries(1, 1), commitIndex: toLogIndex(3) }))
    t.equal(s.commitIndex, 1, 'entries 2 and 3 are not known to be the leader’s')
    s.receive({
      type: 'heartbeat',
      from: other,
      to: me,
      term: toTerm(2),
      commitIndex: toLogIndex(3),
      readId: 0,
    })
    t.equal(s.commitIndex, 1, 'a heartbeat does not commit them either')
    s.receive(append(2, [1, 1], { entries: entries(2, 1), commitIndex: toLogIndex(3) }))
    t.equal(s.commitIndex, 2)
  },
)

void t.test('RequestVote 1: no vote for a candidate of an older term', async (t) => {
  const s = new CoreUnderTest({ term: 3 }).receive(vote(2, [9, 2])).sync()
  t.notOk(s.take('vote-response').some(({ isGranted }) => isGranted))
})

void t.test(
  'RequestVote 2: one vote per term, first come first served, repeatable for the same candidate',
  async (t) => {
    const s = new CoreUnderTest()
    t.match(
      s
        .receive(vote(1, [0, 0]))
        .sync()
        .take('vote-response'),
      [{ to: '2', isGranted: true }],
    )
    t.match(
      s
        .receive(vote(1, [0, 0], { from: third } as object))
        .sync()
        .take('vote-response'),
      [{ to: '3', isGranted: false }],
    )
    t.match(
      s
        .receive(vote(1, [0, 0]))
        .sync()
        .take('vote-response'),
      [{ to: '2', isGranted: true }],
    )
    const restarted = new CoreUnderTest({ term: 1, vote: '2' })
      .receive(vote(1, [0, 0], { from: third } as object))
      .sync()
    t.match(restarted.take('vote-response'), [{ isGranted: false }], 'after a restart too')
  },
)

void t.test('RequestVote 2: the log of the candidate must be at least as up to date', async (t) => {
  const grants = (last: readonly [number, number]) => {
    const s = new CoreUnderTest({ term: 3, terms: [1, 2, 2] }).receive(vote(4, last)).sync()
    return s.take('vote-response').some(({ isGranted }) => isGranted)
  }
  t.notOk(grants([2, 2]), 'shorter')
  t.ok(grants([3, 2]), 'equal')
  t.ok(grants([4, 2]), 'longer')
  t.ok(grants([1, 3]), 'shorter, of a later term')
  t.notOk(grants([9, 1]), 'longer, of an earlier term')
})

void t.test('all servers: committed entries are applied once, in order', async (t) => {
  const s = new CoreUnderTest()
    .receive(append(1, [0, 0], { entries: entries(1, 1, 1), commitIndex: toLogIndex(1) }))
    .sync()
  t.same(s.applied, [1])
  s.receive(append(1, [2, 1], { entries: entries(3, 1), commitIndex: toLogIndex(3) })).sync()
  t.same(s.applied, [1, 2, 3])
})

void t.test('all servers: a higher term converts any role to follower', async (t) => {
  const leader = new CoreUnderTest().lead()
  t.equal(leader.role, 'leader')
  leader.receive({ type: 'stale-term', from: third, to: me, term: toTerm(7) })
  t.same([leader.role, leader.term], ['follower', 7])
  const follower = new CoreUnderTest().receive(append(5, [0, 0]))
  t.same([follower.role, follower.term], ['follower', 5])
})

void t.test(
  'followers: campaign after an election timeout with no leader contact and no vote granted',
  async (t) => {
    const s = new CoreUnderTest().receive(append(1, [0, 0])).sync()
    s.pass(175)
    t.equal(s.role, 'follower')
    s.receive({
      type: 'heartbeat',
      from: other,
      to: me,
      term: toTerm(1),
      commitIndex: toLogIndex(0),
      readId: 0,
    })
    s.pass(175)
    t.equal(s.role, 'follower', 'a heartbeat resets the timeout')
    s.pass(150)
    t.equal(s.role, 'pre-candidate')
    t.equal(s.term, 1, 'a pre-vote changes no state')
  },
)

void t.test('followers: election timeouts are randomized', async (t) => {
  const timeouts = new Set<number>()
  for (let seed = 0n; seed < 50n; seed += 1n) {
    const restored = initialState(initialConfState([me, other, third]))
    const node = new RawNode({
      id: me,
      core,
      random: seededRandom(seed),
      restored,
      nowMs: 0,
    })
    node.step(append(1, [0, 0]), 0)
    timeouts.add(Math.round(node.nextDeadlineMs()))
  }
  t.ok(timeouts.size > 30)
  t.ok(Math.min(...timeouts) >= 200 && Math.max(...timeouts) < 300)
})

void t.test('candidates: increment the term, vote for self and request votes from all peers', async (t) => {
  const s = new CoreUnderTest({ term: 4, terms: [4] })
  s.node.campaign(0)
  s.settle().take('vote')
  s.receive({
    type: 'vote-response',
    from: third,
    to: me,
    term: toTerm(5),
    isPre: true,
    isGranted: true,
    ...noCommit,
  }).sync()
  t.same([s.role, s.term, s.node.status().vote], ['candidate', 5, '1'])
  t.match(s.take('vote'), [
    { to: '2', term: 5, isPre: false, lastIndex: 1, lastTerm: 4 },
    { to: '3', term: 5, isPre: false, lastIndex: 1, lastTerm: 4 },
  ])
})

void t.test('candidates: become leader with a majority, counting each voter once', async (t) => {
  const five = ['1', '2', '3', '4', '5'].map(toMemberId)
  const restored = initialState(initialConfState(five))
  const node = new RawNode({ id: me, core, random: seededRandom(1n), restored, nowMs: 0 })
  const respond = (from: string, isPre: boolean) =>
    node.step(
      {
        type: 'vote-response',
        from: toMemberId(from),
        to: me,
        term: toTerm(1),
        isPre,
        isGranted: true,
        ...noCommit,
      },
      0,
    )
  node.campaign(0)
  respond('2', true)
  respond('3', true)
  const write = node.ready()?.write
  node.durable(write?.sequence ?? 0, 0)
  respond('2', false)
  respond('2', false)
  t.equal(node.status().role.kind, 'candidate')
  respond('3', false)
  t.equal(node.status().role.kind, 'leader')
})

void t.test('candidates: a vote of an older election does not count', async (t) => {
  const s = new CoreUnderTest({ term: 5 })
  s.node.campaign(0)
  s.settle()
    .receive({
      type: 'vote-response',
      from: other,
      to: me,
      term: toTerm(6),
      isPre: true,
      isGranted: true,
      ...noCommit,
    })
    .sync()
  s.receive({
    type: 'vote-response',
    from: other,
    to: me,
    term: toTerm(5),
    isPre: false,
    isGranted: true,
    ...noCommit,
  })
  s.receive({
    type: 'vote-response',
    from: other,
    to: me,
    term: toTerm(6),
    isPre: true,
    isGranted: true,
    ...noCommit,
  })
  t.equal(s.role, 'candidate', 'neither an old vote nor a pre-vote')
  s.receive({
    type: 'vote-response',
    from: other,
    to: me,
    term: toTerm(6),
    isPre: false,
    isGranted: true,
    ...noCommit,
  })
  t.equal(s.role, 'leader')
})

void t.test('candidates: convert to follower on an append from a new leader', async (t) => {
  const s = new CoreUnderTest()
  s.node.campaign(0)
  s.settle()
    .receive({
      type: 'vote-response',
      from: third,
      to: me,
      term: toTerm(1),
      isPre: true,
      isGranted: true,
      ...noCommit,
    })
    .sync()
  t.equal(s.role, 'candidate')
  s.receive(append(1, [0, 0]))
  t.same([s.role, s.node.status().leaderId], ['follower', '2'])
})

void t.test('candidates: campaign again when the election times out', async (t) => {
  const s = new CoreUnderTest()
  s.node.campaign(0)
  s.settle()
    .receive({
      type: 'vote-response',
      from: third,
      to: me,
      term: toTerm(1),
      isPre: true,
      isGranted: true,
      ...noCommit,
    })
    .sync()
  s.take('vote')
  s.pass(175)
  t.equal(s.role, 'pre-candidate')
  t.match(s.take('vote'), [
    { isPre: true, term: 2 },
    { isPre: true, term: 2 },
  ])
})

void t.test('leaders: contact all peers upon election and send heartbeats while idle', async (t) => {
  const s = new CoreUnderTest().lead()
  t.match(s.take('append'), [{ to: '2' }, { to: '3' }])
  s.pass(50)
  t.match(s.take('heartbeat'), [{ to: '2' }, { to: '3' }])
})

void t.test('leaders: append a command and respond once it is applied', async (t) => {
  const s = new CoreUnderTest().lead().sync()
  const result = s.node.propose(new TextEncoder().encode('x'))
  t.match(result, { accepted: true, term: 1, index: 2 })
  s.sync()
  t.same(s.applied, [], 'not before a quorum has it')
  s.receive(accepted(other, 1, 2))
  t.same(s.applied, [1, 2])
})

void t.test(
  'leaders: send entries from nextIndex, and update nextIndex and matchIndex on success',
  async (t) => {
    const s = new CoreUnderTest().lead().sync()
    s.receive(accepted(other, 1, 1)).take('append')
    s.node.propose(new TextEncoder().encode('x'))
    s.settle()
    t.match(
      s.take('append').filter(({ to }) => to === other),
      [{ prevIndex: 1, entries: [{ index: 2 }] }],
    )
    s.receive(accepted(other, 1, 2))
    const { role } = s.node.status()
    t.match(role.kind === 'leader' && role.progress.get(other), {
      matchIndex: 2,
      nextIndex: 3,
      state: 'replicate',
    })
  },
)

void t.test('leaders: decrease nextIndex and retry on rejection', async (t) => {
  const s = new CoreUnderTest({ term: 2, terms: [1, 1, 2, 2] }).lead().sync()
  s.take('append')
  const term = s.term
  s.receive({
    type: 'append-rejected',
    from: other,
    to: me,
    term,
    prevIndex: toLogIndex(4),
    hintIndex: toLogIndex(4),
    hintTerm: toTerm(1),
  })
  t.match(
    s.take('append').filter(({ to }) => to === other),
    [{ prevIndex: 2, prevTerm: 1, entries: [{ index: 3 }, { index: 4 }, { index: 5 }] }],
    'a whole term is skipped',
  )
})

void t.test('leaders: an entry of an earlier term is not committed by counting', async (t) => {
  const s = new CoreUnderTest({ term: 2, terms: [1, 2] }).lead().sync()
  s.receive(accepted(other, s.term, 2))
  t.equal(s.commitIndex, 0)
  s.receive(accepted(other, s.term, 3))
  t.equal(s.commitIndex, 3)
})

void t.test('leaders: an ack from an earlier term is ignored', async (t) => {
  const s = new CoreUnderTest({ term: 2 }).lead().sync()
  s.receive(accepted(other, 2, 1))
  t.equal(s.commitIndex, 0)
})

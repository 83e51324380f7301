/**
 * Tests the claims of the extended Raft paper that `figure-2.test.ts` does not cover: volatile state, section
 * 5, InstallSnapshot (section 7, Figure 13) and client interaction (section 8).
 */
import t from 'tap'
import { initialConfState } from './conf-change.ts'
import type { Message } from './message.ts'
import {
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
import { toLogIndex, toTerm } from './types.ts'

const sixCommitted = () =>
  new CoreUnderTest({ term: 2, terms: [1, 1, 2, 2, 2, 2] }).receive(
    append(2, [6, 2], { commitIndex: toLogIndex(3) }),
  )

/** A complete snapshot from `other`, leader of `term`. */
function snapshot(term: number, [index, indexTerm]: readonly [number, number]): Message {
  const meta = {
    index: toLogIndex(index),
    term: toTerm(indexTerm),
    confState: initialConfState([me, other]),
  }
  return { type: 'snapshot', from: other, to: me, term: toTerm(term), meta }
}

void t.test(
  'Figure 2, state: a new leader initializes nextIndex from its log and matchIndex to 0',
  async (t) => {
    const leader = new CoreUnderTest({ term: 1, terms: [1, 1, 1] }).lead()
    const { role } = leader.node.status()
    t.equal(role.kind, 'leader')
    if (role.kind !== 'leader') return
    for (const [id, { nextIndex, matchIndex }] of role.progress) {
      t.same(
        [id, nextIndex, matchIndex],
        [id, 4, 0],
        'nextIndex follows the last entry at the time of election',
      )
    }
  },
)

void t.test('Figure 2, state: the commit index never decreases', async (t) => {
  const follower = sixCommitted()
  t.equal(follower.commitIndex, 3)
  follower.receive(append(2, [6, 2], { commitIndex: toLogIndex(1) }))
  t.equal(follower.commitIndex, 3)
  follower.receive({
    type: 'heartbeat',
    from: other,
    to: me,
    term: toTerm(2),
    commitIndex: toLogIndex(2),
    readId: 0,
  })
  t.equal(follower.commitIndex, 3)
})

void t.test('5.1: leaders and followers reject requests from an older term', async (t) => {
  const old = vote(1, [9, 9], { isPre: true })
  for (const subject of [new CoreUnderTest({ term: 3 }), new CoreUnderTest({ term: 3 }).lead()]) {
    const { term } = subject
    subject.sentMessages.splice(0)
    subject.receive(old)
    t.match(subject.take('vote-response'), [{ isGranted: false, term }])
    subject.receive(append(1, [0, 0]))
    t.match(subject.take('stale-term'), [{ term }])
    t.equal(subject.term, term)
  }
})

void t.test('5.2: a candidate yields to a leader of the same term, but not of an older term', async (t) => {
  const candidate = new CoreUnderTest({ term: 1 })
  candidate.node.campaign(0)
  candidate.settle()
  candidate
    .receive({
      type: 'vote-response',
      from: other,
      to: me,
      term: toTerm(2),
      isPre: true,
      isGranted: true,
      ...noCommit,
    })
    .sync()
  t.same([candidate.role, candidate.term], ['candidate', 2])
  candidate.receive(append(1, [0, 0]))
  t.same([candidate.role, candidate.term], ['candidate', 2])
  candidate.receive(append(2, [0, 0]))
  t.same([candidate.role, candidate.term], ['follower', 2])
})

void t.test('5.3: one rejection takes the leader past all entries of a conflicting term', async (t) => {
  const leader = new CoreUnderTest({ term: 6, terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6] }).lead()
  leader.sentMessages.splice(0)
  // The follower's log has the terms 1 1 1 4, so its hint is its last entry.
  leader.receive({
    type: 'append-rejected',
    from: other,
    to: me,
    term: leader.term,
    prevIndex: toLogIndex(10),
    hintIndex: toLogIndex(4),
    hintTerm: toTerm(4),
  })
  t.match(leader.take('append'), [{ to: other, prevIndex: 4, prevTerm: 4 }])
})

void t.test('5.4.1: logs are compared by last term, then by length', async (t) => {
  const voter = () => new CoreUnderTest({ term: 3, terms: [1, 1, 3] })
  const voteFor = (last: readonly [number, number]) => {
    const [response] = voter().receive(vote(4, last)).sync().take('vote-response')
    return response?.isGranted
  }
  t.same([voteFor([9, 2]), voteFor([2, 3]), voteFor([3, 3]), voteFor([1, 4])], [false, false, true, true])
})

void t.test(
  '5.4.2: an entry from an earlier term commits only with an entry from the current term',
  async (t) => {
    const leader = new CoreUnderTest({ term: 2, terms: [1, 2] }).lead().sync()
    leader.receive(accepted(other, 3, 2))
    t.equal(leader.commitIndex, 0, 'two of three have entry 2, which is of term 2')
    leader.receive(accepted(other, 3, 3))
    t.equal(leader.commitIndex, 3)
  },
)

void t.test('5.5: duplicate vote requests and appends get a response but take effect once', async (t) => {
  const voter = new CoreUnderTest()
    .receive(vote(1, [0, 0]))
    .receive(vote(1, [0, 0]))
    .sync()
  t.same(
    voter.take('vote-response').map(({ isGranted }) => isGranted),
    [true, true],
  )
  const twice = append(1, [0, 0], { entries: entries(1, 1, 1) })
  voter.receive(twice).sync().receive(twice).sync()
  t.same(voter.log, ['1/1', '2/1'])
  t.same(
    voter.take('append-accepted').map(({ matchIndex }) => matchIndex),
    [2, 2],
  )
})

void t.test(
  '7, InstallSnapshot 1: a stale sender learns the new term, but unlike in the paper its snapshot is installed',
  async (t) => {
    const follower = new CoreUnderTest({ term: 5, terms: [1] }).receive(snapshot(4, [9, 4]))
    t.match(follower.take('stale-term'), [{ to: other, term: 5 }])
    t.match(follower.installing, { index: 9, term: 4 }, 'a snapshot contains only committed entries')
  },
)

void t.test('7, InstallSnapshot 6: a log that contains the last entry of the snapshot is kept', async (t) => {
  const follower = sixCommitted().receive(snapshot(2, [5, 2]))
  t.equal(follower.installing, undefined, 'nothing has to be installed')
  t.same(follower.log, ['1/1', '2/1', '3/2', '4/2', '5/2', '6/2'])
  t.equal(follower.commitIndex, 5, 'entries covered by the snapshot are committed')
  t.match(follower.sync().take('append-accepted').at(-1), { matchIndex: 5 })
})

void t.test('7, InstallSnapshot 7: a log without the last entry of the snapshot is discarded', async (t) => {
  for (const at of [
    [5, 3],
    [9, 3],
  ] as const) {
    const follower = sixCommitted().receive(snapshot(3, at))
    t.match(follower.installing, { index: at[0], term: 3 })
    follower.node.snapshotInstalled()
    follower.sync()
    const { log } = follower.node.status()
    t.same([log.firstIndex, log.lastIndex, log.lastTerm, log.commitIndex], [at[0] + 1, at[0], 3, at[0]])
  }
})

void t.test('7, InstallSnapshot 8: the configuration is loaded from the snapshot', async (t) => {
  const follower = new CoreUnderTest().receive(snapshot(1, [9, 1]))
  follower.node.snapshotInstalled()
  follower.settle()
  t.same(follower.node.status().confState, initialConfState([me, other]))
})

void t.test('7: a snapshot older than the commit index is acknowledged and ignored', async (t) => {
  const follower = sixCommitted()
  follower.sync().sentMessages.splice(0)
  follower.receive(snapshot(2, [2, 1])).sync()
  t.equal(follower.installing, undefined)
  t.equal(follower.commitIndex, 3)
  t.match(follower.take('append-accepted'), [{ matchIndex: 3 }])
})

void t.test('8: a follower rejects commands and names the leader', async (t) => {
  const follower = new CoreUnderTest().receive(append(1, [0, 0]))
  t.same(follower.node.propose(new Uint8Array(1)), {
    accepted: false,
    reason: 'not-leader',
    leaderId: other,
  })
})

void t.test('8: a new leader commits an empty entry before serving reads', async (t) => {
  const leader = new CoreUnderTest({ term: 1, terms: [1, 1] })
  leader.node.readIndex(7)
  leader.lead().sync()
  t.same(leader.log, ['1/1', '2/1', '3/2'])
  leader.pass(50)
  leader.receive({
    type: 'heartbeat-response',
    from: other,
    to: me,
    term: toTerm(2),
    commitIndex: toLogIndex(0),
    readId: 1,
  })
  t.same(leader.reads, [], 'leadership may be confirmed, but the commit index is not known yet')
  leader.receive(accepted(other, 2, 3))
  leader.pass(50)
  const [round] = leader.take('heartbeat').filter(({ readId }) => readId > 0)
  leader.receive({
    type: 'heartbeat-response',
    from: other,
    to: me,
    term: toTerm(2),
    commitIndex: toLogIndex(3),
    readId: round?.readId ?? 0,
  })
  t.same(leader.reads, [{ contexts: [7], index: 3 }])
})

void t.test('8: a read waits for a majority to acknowledge a heartbeat sent after it arrived', async (t) => {
  const leader = new CoreUnderTest().lead().sync()
  leader.receive(accepted(other, 1, 1)).receive(accepted(third, 1, 1))
  leader.pass(50).sentMessages.splice(0)
  const respond = (readId: number) =>
    leader.receive({
      type: 'heartbeat-response',
      from: other,
      to: me,
      term: toTerm(1),
      commitIndex: toLogIndex(1),
      readId,
    })
  respond(0)
  leader.node.readIndex(1)
  leader.settle()
  respond(0)
  t.same(leader.reads, [], 'a response to an earlier heartbeat does not confirm it')
  const [round] = leader.take('heartbeat')
  respond(round?.readId ?? 0)
  t.same(leader.reads, [{ contexts: [1], index: 1 }])
})

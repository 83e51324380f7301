/** Reproduces bugs of other Raft implementations as interaction scripts. See store/README.md. */
import t from 'tap'
import { runInteraction } from './interaction.fixture.ts'
import { append, entries, me, other, CoreUnderTest, vote } from './subject.fixture.ts'
import { initialConfState } from './conf-change.ts'
import { toLogIndex, toTerm } from './types.ts'

/** Runs blocks of commands and returns the output of the last block. */
function after(...blocks: readonly string[]): string {
  const script = blocks.map((block) => block.trim().split(/\n\s*/).join('\n')).join('\n\n')
  const transcript = runInteraction(script)
  if (transcript.includes('FAILED')) throw new Error(transcript)
  return transcript.split('\n\n').at(-1)?.split('----\n')[1] ?? ''
}

const times = (text: string, pattern: RegExp) => text.match(pattern)?.length ?? 0

void t.test(
  'etcd 14370, 14140: an unsynced write never counts toward a quorum, even with one member',
  async (t) => {
    const alone = after('cluster 1\nelect 1', 'slow-disk 1\npropose 1 a\nprocess 1\nstatus 1')
    t.match(alone, /applied 1 commit 1 stable 1 last 2/)
    const crashed = after(
      'cluster 1\nelect 1\nslow-disk 1\npropose 1 a\nprocess 1\ncrash 1 keep 0\nquick-disk 1\nstart 1',
      'run 300\nstatus 1',
    )
    t.notMatch(crashed, /"a"/, 'the lost entry was never applied, so it was never acknowledged')
    const three = after(
      'cluster 1 2 3\nelect 1\nslow-disk 1\npropose 1 a\nprocess 1\nlose 1>3',
      'deliver 1>2\nprocess 2\nsync 2\ndeliver 2>1\nprocess 1\nstatus 1',
    )
    t.match(three, /1 {2}leader.* commit 1 stable 1 last 2/, 'one follower is one disk of three')
  },
)

void t.test(
  'etcd 7331: a read on a new leader waits for all entries committed in earlier terms',
  async (t) => {
    const setup = [
      'cluster 1 2 3\nelect 1\npropose 1 a\nprocess 1\nsync 1\nlose 1>3\ndeliver 1>2\nprocess 2\nsync 2',
      // 1 has committed and acknowledged the entry. 2 has it but does not know that it is committed.
      'deliver 2>1\nprocess 1\ncrash 1\npass 400\ntick 0 2 3\ncampaign 2\nprocess 2\nread 2',
    ]
    const early = after(
      ...setup,
      'deliver 2>3\nprocess 3\ndeliver 3>2\nprocess 2\nsync 2\ndeliver 2>3\nprocess 3\nsync 3\ndeliver 3>2\nprocess 2\nstatus 2',
    )
    t.match(early, /2 {2}leader, term 2.* commit 1 /)
    t.notMatch(early, /may serve/)
    const later = after(...setup, 'run 400 2 3')
    t.match(later, /2 {2}may serve read 1 at index 3/)
  },
)

void t.test('etcd 20418: a response to an earlier heartbeat does not confirm a later read', async (t) => {
  const output = after(
    'cluster 1 2 3\nelect 1\ncut 3',
    'read 1\nprocess 1\ndeliver 1>2\nprocess 2\ndouble 2>1 heartbeat-response\ndeliver 2>1 heartbeat-response one\nprocess 1',
    // The first read completes. Its other heartbeat response is still in flight when the second read arrives.
    'read 1\nprocess 1\ndeliver 2>1\nprocess 1',
  )
  t.notMatch(output, /may serve read 2/)
  t.match(output, /heartbeat-response term 1 commit 1 read 1/)
})

void t.test(
  'etcd 20418: a resumed leader does not confirm reads with responses from before its pause',
  async (t) => {
    const output = after(
      'cluster 1 2 3\nelect 1',
      'read 1\nprocess 1\ndeliver 1>2\nprocess 2',
      // While 1 is paused, the others elect 2 and write. Then 1 resumes and receives the old response first.
      'pass 400\ntick 0 2 3\ncampaign 2\nstabilize 2 3\npropose 2 b\nstabilize 2 3',
      'pass 1000\ntick 0 1\ndeliver 2>1 heartbeat-response\nprocess 1\nread 1\nprocess 1\nstabilize',
    )
    t.match(output, /1 {2}may serve read 2 at index 3/)
    t.notMatch(output, /may serve read 2 at index [12]$/m)
  },
)

void t.test(
  'etcd 21378: a late response from an old leader does not confirm a read under the new leader',
  async (t) => {
    const output = after(
      'cluster 1 2 3\nelect 1',
      // 3 requests a read index from 1, which confirms its leadership. The response stays in flight.
      'read 3\nprocess 3\ndeliver 3>1\nprocess 1\ndeliver 1>2\nprocess 2\ndeliver 2>1\nprocess 1',
      'transfer 1 2\nprocess 1\ndeliver 1>2\nprocess 2\nsync 2\ndeliver 2>3\nprocess 3\nsync 3\ndeliver 3>2\nprocess 2\nsync 2',
      'deliver 2>3\nprocess 3\nsync 3\ndeliver 3>2\nprocess 2\npropose 2 b\nstabilize 2 3',
      'read 3\nprocess 3\ndeliver 1>3\nprocess 3\nstatus 3',
      'stabilize',
    )
    t.match(output, /3 {2}may serve read 2 at index 3/)
  },
)

const joint = [
  'cluster 1 2 3\nmember 4 of 1 2 3\nelect 1',
  // 1 applies the joint configuration and appends the entry to leave it, which no peer has yet.
  'change 1 auto add-voter 4 remove 3\nprocess 1\nsync 1\ndeliver 1>2\nprocess 2\nsync 2\ndeliver 2>1\nprocess 1\nsync 1\nprocess 1\nprocess',
]

void t.test(
  'etcd 12136, 14538, 12582: the next leader leaves a joint configuration exactly once',
  async (t) => {
    const withoutRequest = after(
      ...joint,
      'lose 1>*\ncrash 1 keep 9\nrun 3000 2 3 4',
      'run 1000 2 3 4\nstatus',
    )
    t.match(
      withoutRequest,
      /[23] {2}leader.*voters 1 2 4$/m,
      'a new leader that never saw the request to leave',
    )
    const aware = after(
      ...joint,
      'deliver 1>2\nprocess 2\nsync 2\ncrash 1\nrun 3000 2 3 4',
      'start 1\nrun 1000\nlog 2\nstatus',
    )
    t.match(aware, /2 {2}leader.*voters 1 2 4$/m, 'a new leader that has the request in its log')
    t.equal(times(aware, /outgoing/g), times(aware, /^3 .*outgoing/gm), 'except for the removed member 3')
  },
)

void t.test(
  'camunda 60086: leaving a joint configuration is not proposed before it is committed',
  async (t) => {
    const setup = [
      'cluster 1 2 3\nmember 4 of 1 2 3\nelect 1\ncut 2 3',
      'change 1 auto add-voter 4 remove 3\nstabilize\nlog 1',
    ]
    t.match(after(...setup), /1 {2}\[0\] 1\/1 2\/1$/m, 'only the joint entry is appended')
    t.match(after(...setup, 'change 1 leave'), /refused: another membership change is not applied yet/)
  },
)

void t.test('raft#372: a joint configuration cannot elect two leaders', async (t) => {
  // Incoming 1 4 5, outgoing 1 2 3: neither half alone elects or commits.
  const setup =
    'cluster 1 2 3\nmember 4 of 1 2 3\nmember 5 of 1 2 3\nelect 1\nchange 1 explicit add-voter 4 add-voter 5 remove 2 remove 3\nstabilize\ncrash 1'
  const outgoing = after(setup, 'cut 4 5\nrun 2000 2 3\nstatus')
  t.notMatch(outgoing, /leader, term [2-9]/)
  const incoming = after(setup, 'cut 2 3\nrun 2000 4 5\nstatus')
  t.notMatch(incoming, /leader, term [2-9]/)
  t.match(after(setup, 'run 2000 2 3 4 5\nstatus'), /leader, term [2-9]/, 'both halves together do')
})

void t.test(
  'raft#80: a new leader accepts a previously rejected change once it has committed in its term',
  async (t) => {
    const setup =
      'cluster 1 2 3\nmember 4 of 1 2 3\ncampaign 1\nprocess 1\ndeliver 1>2\nprocess 2\ndeliver 2>1\nprocess 1\nsync 1\ndeliver 1>2\nprocess 2\nsync 2\ndeliver 2>1\nprocess 1\nstatus 1'
    t.match(after(setup), /1 {2}leader.* commit 0 /)
    t.match(after(setup, 'change 1 auto add-voter 4'), /refused: /)
    const retried = after(
      setup,
      'change 1 auto add-voter 4\nstabilize',
      'change 1 auto add-voter 4\nstabilize\nstatus 1',
    )
    t.match(retried, /voters 1 2 3 4$/m)
  },
)

void t.test(
  'Ongaro’s erratum: a leader rejects membership changes until it has committed in its term',
  async (t) => {
    const output = after(
      'cluster 1 2 3 4\nmember 5 of 1 2 3 4\nelect 1',
      // 1 appends the removal of 4 and crashes before replicating it.
      'change 1 auto remove 4\nprocess 1\nsync 1\nlose 1>*\ncrash 1 keep 9\npass 400\ntick 0 2 3 4',
      // 3 and 4 elect 2. If it could add 5 now, two competing configurations could have disjoint majorities.
      'campaign 2\nprocess 2\ndeliver 2>3\ndeliver 2>4\nprocess\ndeliver *>2\nprocess 2\nsync 2\ndeliver 2>3\ndeliver 2>4\nprocess\nsync 3\nsync 4\ndeliver *>2\nprocess 2',
      'status 2\nchange 2 auto add-voter 5',
    )
    t.match(output, /2 {2}leader, term 2.*commit 1 /)
    t.match(output, /refused: /)
  },
)

void t.test('async-raft: a read needs a full majority', async (t) => {
  const setup = [
    'cluster 1 2 3 4\nelect 1',
    'read 1\nprocess 1\ndeliver 1>2\nprocess 2\ndeliver 2>1\nprocess 1',
  ]
  t.notMatch(after(...setup), /may serve/, 'two of four')
  t.match(after(...setup, 'deliver 1>3\nprocess 3\ndeliver 3>1\nprocess 1'), /1 {2}may serve read 1/)
})

void t.test(
  'async-raft: an append that starts before the commit index removes no committed entry',
  async (t) => {
    const follower = new CoreUnderTest({ term: 2, terms: [1, 1, 2, 2] }).receive(
      append(2, [4, 2], { commitIndex: toLogIndex(4) }),
    )
    for (const old of [append(2, [1, 1], { entries: entries(2, 1) }), append(2, [2, 1])])
      follower.receive(old)
    t.same(follower.log, ['1/1', '2/1', '3/2', '4/2'])
  },
)

void t.test('async-raft: nothing is applied during a snapshot install', async (t) => {
  const follower = new CoreUnderTest({ term: 1, terms: [1, 1] })
  const meta = { index: toLogIndex(9), term: toTerm(1), confState: initialConfState([me, other]) }
  follower.receive({ type: 'snapshot', from: other, to: me, term: toTerm(1), meta })
  follower.receive(append(1, [2, 1], { commitIndex: toLogIndex(2) })).sync()
  t.same(follower.applied, [])
  follower.node.snapshotInstalled()
  follower.receive(append(1, [9, 1], { entries: entries(10, 1), commitIndex: toLogIndex(10) })).sync()
  t.same(follower.applied, [10])
})

void t.test('async-raft: the term of the last entry outweighs the length of the log', async (t) => {
  const respond = (last: readonly [number, number]) =>
    new CoreUnderTest({ term: 5, terms: [1, 5] }).receive(vote(6, last)).sync().take('vote-response')[0]
      ?.isGranted
  t.same([respond([9, 4]), respond([2, 5])], [false, true])
})

void t.test('async-raft: a learner is still a learner after a restart', async (t) => {
  const output = after(
    'cluster 1 2 learners 3\nelect 1\npropose 1 a\nstabilize\ncrash 3\nstart 3\ncut 3',
    'run 2000\nstatus 3',
  )
  t.match(output, /3 {2}follower, term 1.*learners 3$/m)
  t.notMatch(output, /pre-vote/)
})

void t.test('async-raft: the configuration survives two compactions and a crash', async (t) => {
  const output = after(
    'cluster 1 2\nmember 3 of 1 2\nelect 1\nchange 1 auto add-voter 3\nstabilize\ncheckpoint 1 keep 0',
    'propose 1 a b\nstabilize\ncheckpoint 1 keep 0\ncrash 1\nstart 1\nstatus 1',
  )
  t.match(output, /voters 1 2 3$/m)
})

void t.test('async-raft: sixty conflicting entries are replaced in two round trips', async (t) => {
  const log = (term: number) => `1 ${`${term} `.repeat(60)}`.trim()
  const output = after(
    `cluster 1 2 3\nmember 1 of 1 2 3 log ${log(3)} term 3\nmember 3 of 1 2 3 log ${log(2)} term 2`,
    'cut 2\nelect 1',
    'log 3\nprogress 1',
  )
  t.match(output, /3 {2}replicate, match 62 next 63/)
  const withRequest = after(
    `cluster 1 2 3\nmember 1 of 1 2 3 log ${log(3)} term 3\nmember 3 of 1 2 3 log ${log(2)} term 2`,
    'campaign 1\nstabilize 1 3',
  )
  t.ok(times(withRequest, /3→1 rejected/g) <= 2, `${times(withRequest, /3→1 rejected/g)} rejections`)
})

void t.test('async-raft: a fully restarted cluster elects a leader within a few heartbeats', async (t) => {
  const output = after('cluster 1 2 3\nelect 1\ncrash 1\ncrash 2\ncrash 3\nstart 1 2 3', 'run 200\nstatus')
  t.match(output, /[123] {2}leader, term 2/)
})

void t.test(
  'etcd 20426, 22028: applied entries count as committed even if the stored commit index lags',
  async (t) => {
    // The commit index is persisted only with other writes, so the flushed state machine is ahead of it.
    const output = after(
      'cluster 1 2 3\nelect 1\npropose 1 a b c\nstabilize\ncheckpoint 1 keep 2\ncrash 1\nstart 1\nstatus 1',
    )
    t.match(output, /1 {2}follower.*applied 4 commit 4 /)
  },
)

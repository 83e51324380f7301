/**
 * Tests the deferral of commit index updates and of entries that the quorum does not need. Member 1 is the
 * leader, 2 is in the fastest quorum, and 3 may lag as long as 2 responds.
 */
import t from 'tap'
import { accepted, me, other, CoreUnderTest, third } from './subject.fixture.ts'
import { type MemberId, toLogIndex } from './types.ts'

const pacingDelayMs = 5

interface Written {
  /** Interval between proposals. */
  readonly everyMs: number
  readonly forMs: number
  readonly bytes?: number
  readonly silent?: MemberId
  /** A member with a client that waits for each entry. */
  readonly clientAt?: MemberId
}

/**
 * Proposes entries while the peers respond immediately, and returns the appends sent. `2:7` is entry 7 to
 * member 2, `3:7-9` is three entries in one append, and `2:` is only a commit index.
 */
function write(
  s: CoreUnderTest,
  { everyMs, forMs, bytes = 1, silent, clientAt }: Written,
): readonly string[] {
  const sent: string[] = []
  for (let ms = 0; ms < forMs; ms += 1) {
    s.nowMs += 1
    s.node.tick(s.nowMs)
    if (ms % everyMs === 0) {
      s.node.propose(new Uint8Array(bytes))
      if (clientAt) s.node.expedite(clientAt, toLogIndex(s.node.status().log.lastIndex))
    }
    s.sync()
    for (let appends = s.take('append'); appends.length > 0; appends = s.take('append')) {
      for (const { to, prevIndex, entries } of appends) {
        const last = prevIndex + entries.length
        const span = entries.length > 1 ? `${prevIndex + 1}-${last}` : entries.length > 0 ? `${last}` : ''
        sent.push(`${to}:${span}`)
        if (to !== silent) s.receive(accepted(to, 1, last))
      }
    }
  }
  return sent
}

/** Returns a leader that has appended an entry every 2 ms, up to entry 21. */
function steady(): CoreUnderTest {
  const s = new CoreUnderTest({}, { pacingDelayMs }).lead().sync()
  write(s, { everyMs: 2, forMs: 40 })
  return s
}

t.test('a peer outside the fastest quorum receives entries in batches', async (t) => {
  const sent = write(steady(), { everyMs: 2, forMs: 30 })
  const fastest = sent.filter((each) => each.startsWith(`${other}:`))
  const lagging = sent.filter((each) => each.startsWith(`${third}:`))
  t.equal(fastest?.length, 15, 'one append per entry, and none just for the commit index')
  t.match(lagging, { length: 5 })
  t.match(lagging?.[1], /^3:\d+-\d+$/)
})

t.test('deferred updates are flushed when writes stop', async (t) => {
  const s = steady()
  const sent = write(s, { everyMs: 100, forMs: 1 + pacingDelayMs })
  t.equal(sent[0], '2:22')
  t.ok(sent.includes('2:'), 'the commit index is sent')
  for (const { sentCommitIndex, nextIndex } of progressOf(s)) t.same([sentCommitIndex, nextIndex], [22, 23])
})

t.test('infrequent writes reach all peers within 2 ms', async (t) => {
  const s = steady()
  write(s, { everyMs: 100, forMs: 50 })
  write(s, { everyMs: 100, forMs: 3 })
  for (const { sentCommitIndex, nextIndex } of progressOf(s)) t.same([sentCommitIndex, nextIndex], [23, 24])
})

t.test('entries and commits are not deferred for a peer with a waiting client', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 6, clientAt: third })
  t.same(
    write(s, { everyMs: 2, forMs: 2, clientAt: third }).filter((each) => each.startsWith('3')),
    ['3:25', '3:'],
  )
})

t.test('large entries are not deferred', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 6, bytes: 20_000 })
  t.same(write(s, { everyMs: 2, forMs: 2, bytes: 20_000 }), ['2:25', '3:25'])
})

t.test('large entries held back by the inflight limit are sent as soon as it allows', async (t) => {
  const s = new CoreUnderTest({}, { pacingDelayMs, maxInflightMessages: 2 }).lead().sync()
  write(s, { everyMs: 2, forMs: 40 })
  const sent = write(s, { everyMs: 2, forMs: 10, bytes: 20_000, silent: third })
  t.same(
    sent.filter((each) => each.startsWith('3:2')),
    ['3:22', '3:23'],
  )
  s.receive(accepted(third, 1, 23))
  t.match(s.take('append'), [{ to: third, entries: [{ index: 24 }, { index: 25 }, { index: 26 }] }])
})

t.test('a peer that requested a read index immediately receives all entries up to it', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 1 })
  const { term } = s
  s.receive({ type: 'read-index', from: third, to: me, term, requestId: 7 })
  const round = s.take('heartbeat')[0]?.readId ?? 0
  const commitIndex = toLogIndex(0)
  s.receive({ type: 'heartbeat-response', from: other, to: me, term, readId: round, commitIndex })
  t.match(
    s.take('append').filter(({ to }) => to === third),
    [{ commitIndex: 22 }],
  )
})

t.test('an unresponsive peer is replaced in the fastest quorum', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 20, silent: other })
  const sent = write(s, { everyMs: 2, forMs: 20, silent: other })
  t.equal(sent.filter((each) => each.startsWith('3')).length, 10, 'one append per entry')
  t.equal(s.commitIndex, s.node.status().log.lastIndex)
})

function progressOf(s: CoreUnderTest) {
  const { role } = s.node.status()
  if (role.kind !== 'leader') throw new Error(`${me} does not lead`)
  return [...role.progress.values()]
}

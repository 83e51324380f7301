/**
 * What peers hear later, for it need not be at once: that what they hold is committed, and entries that a
 * quorum has without them. Member 1 leads; 2 is the peer it relies on, and 3 the one that may lag, until 2
 * falls silent.
 */
import t from 'tap'
import { accepted, me, other, Subject, third } from './subject.fixture.ts'
import { type MemberId, toLogIndex } from './types.ts'

const pacingDelayMs = 5

interface Written {
  /** An entry is proposed every so many milliseconds. */
  readonly everyMs: number
  readonly forMs: number
  readonly bytes?: number
  readonly silent?: MemberId
  /** Somebody there waits for each entry. */
  readonly clientAt?: MemberId
}

/**
 * Writes for a while, the peers answering at once. Tells who was sent what: `2:7` is entry 7 to member 2,
 * `3:7-9` three entries in one append, `2:` the commit index alone.
 */
function write(s: Subject, { everyMs, forMs, bytes = 1, silent, clientAt }: Written): readonly string[] {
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
        if (to !== silent) s.hear(accepted(to, 1, last))
      }
    }
  }
  return sent
}

/** A leader that has been written to every other millisecond, up to entry 21. */
function steady(): Subject {
  const s = new Subject({}, { pacingDelayMs }).lead().sync()
  write(s, { everyMs: 2, forMs: 40 })
  return s
}

t.test('a peer without which there is a quorum hears of several entries in one append', async (t) => {
  const sent = write(steady(), { everyMs: 2, forMs: 30 })
  const [fastest, lagging] = [other, third].map((id) => sent.filter((each) => each.startsWith(`${id}:`)))
  t.equal(fastest?.length, 15, 'one append an entry, and none for the commit index alone')
  t.match(lagging, { length: 5 })
  t.match(lagging?.[1], /^3:\d+-\d+$/)
})

t.test('once nothing more is written, all is told by itself', async (t) => {
  const s = steady()
  const sent = write(s, { everyMs: 100, forMs: 1 + pacingDelayMs })
  t.equal(sent[0], '2:22')
  t.ok(sent.includes('2:'), 'that it is committed')
  for (const { sentCommitIndex, nextIndex } of progressOf(s)) t.same([sentCommitIndex, nextIndex], [22, 23])
})

t.test('what is written once in a while is told to all within a millisecond or two', async (t) => {
  const s = steady()
  write(s, { everyMs: 100, forMs: 50 })
  write(s, { everyMs: 100, forMs: 3 })
  for (const { sentCommitIndex, nextIndex } of progressOf(s)) t.same([sentCommitIndex, nextIndex], [23, 24])
})

t.test('entries that somebody at a peer waits for reach it at once, and so does their commit', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 6, clientAt: third })
  t.same(
    write(s, { everyMs: 2, forMs: 2, clientAt: third }).filter((each) => each.startsWith('3')),
    ['3:25', '3:'],
  )
})

t.test('entries that weigh much reach every peer at once', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 6, bytes: 20_000 })
  t.same(write(s, { everyMs: 2, forMs: 2, bytes: 20_000 }), ['2:25', '3:25'])
})

t.test('entries that had to wait for room go on at once, if they weigh much', async (t) => {
  const s = new Subject({}, { pacingDelayMs, maxInflightMessages: 2 }).lead().sync()
  write(s, { everyMs: 2, forMs: 40 })
  const sent = write(s, { everyMs: 2, forMs: 10, bytes: 20_000, silent: third })
  t.same(
    sent.filter((each) => each.startsWith('3:2')),
    ['3:22', '3:23'],
  )
  s.hear(accepted(third, 1, 23))
  t.match(s.take('append'), [{ to: third, entries: [{ index: 24 }, { index: 25 }, { index: 26 }] }])
})

t.test('a peer that asked for a read index hears at once of all before it', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 1 })
  const { term } = s
  s.hear({ type: 'read-index', from: third, to: me, term, requestId: 7 })
  const round = s.take('heartbeat')[0]?.readId ?? 0
  const commitIndex = toLogIndex(0)
  s.hear({ type: 'heartbeat-response', from: other, to: me, term, readId: round, commitIndex })
  t.match(
    s.take('append').filter(({ to }) => to === third),
    [{ commitIndex: 22 }],
  )
})

t.test('when the peer that the leader relies on falls silent, the other one takes its place', async (t) => {
  const s = steady()
  write(s, { everyMs: 2, forMs: 20, silent: other })
  const sent = write(s, { everyMs: 2, forMs: 20, silent: other })
  t.equal(sent.filter((each) => each.startsWith('3')).length, 10, 'one append an entry')
  t.equal(s.commitIndex, s.node.status().log.lastIndex)
})

function progressOf(s: Subject) {
  const { role } = s.node.status()
  if (role.kind !== 'leader') throw new Error(`${me} does not lead`)
  return [...role.progress.values()]
}

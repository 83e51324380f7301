import t from 'tap'
import { compareWithStored, failoverStatsOf, hasResumed, type WriteRecord } from './write-record.ts'

/** One write every 20 ms from time 0. `ackOf` returns the time of each acknowledgement. */
function writes(count: number, ackOf: (sentMs: number) => number | undefined): readonly WriteRecord[] {
  return Array.from({ length: count }, (_, index) => {
    const sentMs = index * 20
    const ackedMs = ackOf(sentMs)
    return { sequence: index + 1, sentMs, ackedMs, error: ackedMs === undefined ? 'timeout' : undefined }
  })
}

void t.test('the failover lasts from the fault to the end of the gap', async (t) => {
  // The leader dies at 200; writes sent from then on are all acknowledged at 550 or 2 ms after they were
  // sent.
  const records = writes(60, (sentMs) => (sentMs < 200 ? sentMs + 2 : Math.max(550, sentMs + 2)))
  const figures = failoverStatsOf(records, 200)
  t.equal(figures.failoverMs, 350)
  t.equal(figures.delayed, 13, 'those sent from 200 to 440 waited longer than 100 ms')
})

void t.test('an acknowledgement in flight at the fault does not end the failover', async (t) => {
  const records = writes(60, (sentMs) => (sentMs < 200 ? sentMs + 12 : Math.max(550, sentMs + 2)))
  t.equal(
    failoverStatsOf(records, 185).failoverMs,
    365,
    'the one sent at 180 arrived at 192, after the fault',
  )
})

void t.test('without a fault, the failover time is the latency of one write', async (t) => {
  t.equal(
    failoverStatsOf(
      writes(20, (sentMs) => sentMs + 2),
      380,
    ).failoverMs,
    2,
  )
})

void t.test('writes have resumed only after several consecutive acknowledgements', async (t) => {
  const back = writes(60, (sentMs) => (sentMs < 200 ? sentMs + 2 : Math.max(550, sentMs + 2)))
  t.equal(hasResumed(back, { faultMs: 200, count: 15 }), true)
  const slow = writes(60, (sentMs) => (sentMs < 900 ? sentMs + 300 : undefined))
  t.equal(hasResumed(slow, { faultMs: 200, count: 15 }), true, 'on a busy machine too')
  const silent = writes(60, (sentMs) => (sentMs < 200 ? sentMs + 2 : undefined))
  t.equal(hasResumed(silent, { faultMs: 200, count: 15 }), false)
  t.equal(hasResumed(back.slice(0, 12), { faultMs: 200, count: 15 }), false, 'too few to tell')
})

void t.test(
  'an acknowledged write that is not stored is lost; one applied twice is duplicated',
  async (t) => {
    const records = writes(3, (sentMs) => (sentMs === 40 ? undefined : sentMs + 1))
    const verdict = compareWithStored(records, [
      { sequence: 1, version: 2 },
      { sequence: 3, version: 1 },
    ])
    t.same(verdict, { lost: [2], duplicated: [1] })
    t.same(
      compareWithStored(records, [
        { sequence: 1, version: 1 },
        { sequence: 2, version: 1 },
      ]),
      { lost: [], duplicated: [] },
      'an unacknowledged write does not count as lost',
    )
  },
)

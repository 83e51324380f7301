import t from 'tap'
import type { ConfState, LogPosition } from '../types.ts'
import { toLogIndex, toMemberId, toTerm } from '../types.ts'
import type { RecoveredWal } from '../wal/recovery.ts'
import { reconcile } from './boot.ts'
import { Checkpoints } from './checkpoints.ts'
import { HeldMessages } from './held-messages.ts'
import { completeTuning } from './tuning.ts'

const at = (index: number, term: number): LogPosition => ({ index: toLogIndex(index), term: toTerm(term) })
const voters = [toMemberId('1')]

function wal(options: {
  offset: LogPosition
  terms: readonly number[]
  markers?: readonly LogPosition[]
  commit?: number
}): RecoveredWal {
  const { offset, terms, markers = [], commit = 0 } = options
  const entries = terms.map((term, i) => {
    return { ...at(offset.index + 1 + i, term), kind: 'normal' as const, data: new Uint8Array(0) }
  })
  const hardState = { term: toTerm(9), vote: undefined, commitIndex: toLogIndex(commit) }
  return {
    hardState,
    offset,
    entries,
    markers,
    segments: [],
    frames: [],
    tail: { position: 0, ordinal: 0, crc: 0, lastFrameAt: 32 },
    tornBytes: 0,
  }
}

function boot(recovered: RecoveredWal | undefined, applied: LogPosition, confState?: ConfState) {
  return reconcile({ recovered, applied: { ...applied, confState }, voters, directory: '/d' })
}

void t.test('a new member starts with an empty log and the initial configuration', async (t) => {
  t.match(boot(undefined, at(0, 0)), { appliedIndex: 0, confState: { voters: ['1'] } })
})

void t.test('the log is kept when it contains the applied index', async (t) => {
  const stored = {
    voters: [toMemberId('7')],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  }
  const restored = boot(wal({ offset: at(5, 1), terms: [1, 2, 2] }), at(6, 1), stored)
  t.match(restored, { appliedIndex: 6, offset: at(5, 1), confState: stored })
  t.equal(restored.entries.length, 3)
})

void t.test(
  'after a crash between snapshot install and log reset, the log starts at the marker',
  async (t) => {
    const beyond = boot(wal({ offset: at(5, 1), terms: [1, 2], markers: [at(20, 4)] }), at(20, 4))
    t.match(beyond, { offset: at(20, 4), entries: [] })
    const conflicting = boot(wal({ offset: at(5, 1), terms: [1, 1, 1], markers: [at(7, 3)] }), at(7, 3))
    t.match(conflicting, { offset: at(7, 3), entries: [] })
  },
)

void t.test(
  'with two markers and only the first snapshot installed, the log starts at the first',
  async (t) => {
    const restored = boot(wal({ offset: at(0, 0), terms: [1], markers: [at(20, 4), at(40, 4)] }), at(20, 4))
    t.match(restored, { offset: at(20, 4), entries: [] })
  },
)

void t.test('a state machine at a marker older than the start of the log is rejected', async (t) => {
  const log = wal({ offset: at(40, 4), terms: [4, 4], markers: [at(20, 4), at(40, 4)] })
  t.throws(() => boot(log, at(20, 4)), { code: 'E_WAL_BEHIND', message: /only entry 20, .* after 40/ })
})

void t.test('a marker is ignored if its snapshot was never installed', async (t) => {
  t.match(boot(wal({ offset: at(5, 1), terms: [1, 2], markers: [at(20, 4)] }), at(6, 1)), {
    offset: at(5, 1),
  })
})

void t.test('an applied index outside the log is rejected', async (t) => {
  const log = wal({ offset: at(5, 1), terms: [1, 2] })
  t.throws(() => boot(log, at(8, 2)), {
    code: 'E_WAL_BEHIND',
    message: /applied entry 8, but the WAL ends at 7/,
  })
  t.throws(() => boot(log, at(4, 1)), {
    code: 'E_WAL_BEHIND',
    message: /only entry 4, but the WAL begins after 5/,
  })
  t.throws(() => boot(log, at(7, 1)), { code: 'E_WAL_BEHIND', message: /different term/ })
  t.throws(() => boot(undefined, at(1, 1)), { code: 'E_WAL_BEHIND', message: /there is no WAL/ })
})

void t.test('held messages are released in order as their writes become durable', async (t) => {
  const held = new HeldMessages()
  const promise = (name: string) => [
    { type: 'stale-term' as const, from: toMemberId(name), to: toMemberId('2'), term: toTerm(1) },
  ]
  t.equal(held.hold(0, promise('a')).length, 1, 'nothing to wait for')
  t.equal(held.hold(2, promise('b')).length, 0)
  t.equal(held.hold(3, promise('c')).length, 0)
  t.same(held.release(1), [])
  t.same(
    held.release(3).map(({ from }) => from),
    ['b', 'c'],
  )
  t.equal(held.hold(3, promise('d')).length, 1)
})

void t.test(
  'the log is released up to the durable index, except for catch-up entries and outgoing snapshots',
  async (t) => {
    let durable = 0
    let stream = Number.MAX_SAFE_INTEGER
    let logBytes = 0
    let before = 0
    const released: number[] = []
    const requested: ((error: Error | undefined) => void)[] = []
    const checkpoints = new Checkpoints({
      snapshotEntries: 100,
      snapshotBytes: 1000,
      catchUpEntries: 50,
      catchUpBytes: 1000,
      log: {
        get writtenBytes() {
          return logBytes
        },
        indexBefore: () => toLogIndex(before),
      },
      durableIndex: () => toLogIndex(durable),
      oldestStreamIndex: () => toLogIndex(stream),
      checkpoint: (done) => {
        requested.push(done)
      },
      release: (index) => {
        released.push(index)
      },
      onError: () => released.push(-1),
    })
    checkpoints.applied(toLogIndex(99))
    t.equal(requested.length, 0)
    checkpoints.applied(toLogIndex(100))
    checkpoints.applied(toLogIndex(250))
    t.equal(requested.length, 1, 'one at a time')
    durable = 100
    requested[0]?.(undefined)
    t.same(released, [50])
    stream = 60
    checkpoints.applied(toLogIndex(300))
    durable = 300
    requested[1]?.(undefined)
    t.same(released, [50, 60])
    checkpoints.applied(toLogIndex(400))
    requested[2]?.(new Error('disk'))
    t.same(released, [50, 60, -1], 'a failed checkpoint releases nothing')
    // The byte threshold also triggers a checkpoint.
    stream = Number.MAX_SAFE_INTEGER
    logBytes += 1000
    before = 405
    durable = 410
    checkpoints.applied(toLogIndex(410))
    requested[3]?.(undefined)
    t.equal(released.at(-1), 405, 'catch-up entries beyond the byte limit are released too')
  },
)

void t.test('invalid tuning is rejected', async (t) => {
  t.throws(
    () => completeTuning({ heartbeatMs: 100, electionTimeoutMs: 200 }),
    /at least three times heartbeatMs/,
  )
  t.throws(
    () => completeTuning({ walSegmentBytes: 0 }),
    /walSegmentBytes: expected a positive number, found 0/,
  )
})

import fc from 'fast-check'
import t from 'tap'
import { defined } from '../../platform/assert.ts'
import { runs } from '../../platform/testing/runs.ts'
import type { StoreError } from '../client/store-client.ts'
import { bytes } from '../cluster.fixture.ts'
import { isInRange, type KeyRange, toKeyText } from '../mvcc/key.ts'
import { Real } from '../mvcc/model.fixture.ts'
import type { Change } from '../mvcc/mvcc.ts'
import { isTombstone, backendKeyOf, recordKeyText, recordValue, toKeyValue } from '../mvcc/record.ts'
import {
  type OutgoingBatch,
  WatchHub,
  type Watcher,
  type WatchOptions,
  type WatchSource,
} from './watch-hub.ts'

/** A key space and watch hub, driven directly by the test. */
class Bench {
  readonly real = new Real()
  readonly hub: WatchHub
  /** Number of records read for watchers. */
  reads = 0

  constructor() {
    this.hub = new WatchHub({ source: () => this.#source(), onBehind: () => {} })
  }

  #source(): WatchSource {
    const { mvcc } = this.real.state
    return {
      revision: mvcc.revision,
      compactRevision: mvcc.compactRevision,
      changesAt: (revision) => this.#changesAt(revision),
      recordAt: (recordId) => {
        this.reads += 1
        return mvcc.readAt(recordId)
      },
    }
  }

  /** Reads changes from the records, as if the change log had evicted them. */
  #changesAt(revision: number) {
    const { mvcc } = this.real.state
    const changes: Change[] = []
    for (let sub = 0; ; sub += 1) {
      const record = this.real.records.get(toKeyText(backendKeyOf({ main: revision, sub })))
      if (!record) break
      const key = recordKeyText(record)
      changes.push({ main: revision, sub, key, record, previous: mvcc.recordIdBefore(key, revision) })
    }
    return { revision, changes }
  }

  /** Applies one transaction. An empty value deletes the key. */
  change(writes: readonly (readonly [key: string, value: string])[]): void {
    const before = this.real.changes.length
    this.real.txn({
      compare: [],
      success: writes.map(([key, value]) =>
        value === ''
          ? { type: 'delete', key: bytes(key) }
          : { type: 'put', key: bytes(key), value: bytes(value) },
      ),
      failure: [],
    })
    this.hub.publish(this.real.changes.slice(before))
  }

  compact(revision: number): void {
    this.real.command({ kind: 'compact', revision })
    for (let i = 0; i < 4; i += 1) this.real.removeGarbage(100)
  }

  watch(range: KeyRange, startRevision: number, options?: Partial<WatchOptions>): Reader {
    return new Reader(this.hub, {
      range,
      startRevision,
      wantsPrevious: true,
      wantsProgress: false,
      ...options,
    })
  }
}

class Reader {
  readonly watcher: Watcher
  readonly batches: OutgoingBatch[] = []
  isReady = true
  error: StoreError | undefined

  constructor(hub: WatchHub, options: WatchOptions) {
    this.watcher = hub.add(options, {
      isReady: () => this.isReady,
      deliver: (batch) => this.batches.push(batch),
      end: (error) => {
        this.error = error
      },
    })
  }

  get lines(): readonly string[] {
    return this.batches.flatMap(({ events }) =>
      events.map(({ record, previous }) => {
        const kv = toKeyValue(record)
        const type = isTombstone(record) ? 'delete' : 'put'
        const before = previous ? ` was ${toKeyText(recordValue(previous))}` : ''
        return `${kv.modRevision} ${type} ${toKeyText(kv.key)}=${toKeyText(kv.value)}${before}`
      }),
    )
  }
}

const all: KeyRange = { start: '\0', end: undefined }
const one = (key: string): KeyRange => ({ start: key, end: `${key}\0` })

void t.test('a watcher receives the changes in its range, with previous values', (t) => {
  const bench = new Bench()
  const reader = bench.watch({ start: 'a', end: 'b' }, 2)
  bench.hub.pump()
  bench.change([
    ['a1', 'x'],
    ['b1', 'y'],
  ])
  bench.change([['a1', 'z']])
  bench.change([['a1', '']])
  t.same(reader.lines, ['2 put a1=x', '3 put a1=z was x', '4 delete a1= was z'])
  t.end()
})

void t.test('a watcher from an old revision catches up without gaps or duplicates', (t) => {
  const bench = new Bench()
  for (let i = 0; i < 5; i += 1) bench.change([['k', `${i}`]])
  const reader = bench.watch(one('k'), 4)
  bench.change([['k', '5']])
  bench.hub.pump()
  bench.change([['k', '6']])
  t.same(
    reader.lines.map((line) => line.split(' ')[0]),
    ['4', '5', '6', '7', '8'],
  )
  t.end()
})

void t.test('a slow reader needs no buffering and later receives every event once', (t) => {
  const bench = new Bench()
  const reader = bench.watch(all, 2)
  bench.hub.pump()
  reader.isReady = false
  for (let i = 0; i < 3000; i += 1) bench.change([[`k${i % 3}`, `${i}`]])
  t.equal(reader.batches.length, 0)
  t.equal(bench.hub.canPump, false)
  reader.isReady = true
  while (bench.hub.canPump) bench.hub.pump()
  bench.change([['k', 'last']])
  t.same(
    reader.lines.map((line) => Number(line.split(' ')[0])),
    Array.from({ length: 3001 }, (_, i) => i + 2),
  )
  t.end()
})

void t.test('a revision is never split across batches, even while catching up', (t) => {
  const bench = new Bench()
  for (let i = 0; i < 2000; i += 1)
    bench.change([
      ['a', `${i}`],
      ['b', `${i}`],
      ['c', `${i}`],
    ])
  const reader = bench.watch(all, 2)
  while (bench.hub.behindCount > 0) bench.hub.pump()
  t.ok(reader.batches.length > 1)
  for (const { events } of reader.batches) t.equal(events.length % 3, 0)
  t.end()
})

void t.test('etcd 15220: a progress notification follows every event that it covers', (t) => {
  const bench = new Bench()
  const reader = bench.watch(all, 2)
  bench.hub.pump()
  bench.change([['k', '1']])
  reader.isReady = false
  bench.change([['k', '2']])
  bench.hub.requestProgress(reader.watcher)
  t.equal(reader.batches.length, 1, 'progress waits while the watcher is behind')
  reader.isReady = true
  bench.hub.pump()
  t.same(
    reader.batches.map(({ revision, events }) => [revision, events.length]),
    [
      [2, 1],
      [3, 1],
      [3, 0],
    ],
  )
  t.end()
})

void t.test('only idle watchers with progressNotify receive periodic progress', (t) => {
  const bench = new Bench()
  const asked = bench.watch(one('x'), 2, { wantsProgress: true })
  const silent = bench.watch(one('x'), 2)
  bench.hub.pump()
  bench.change([['k', '1']])
  bench.hub.tellProgress()
  bench.hub.tellProgress()
  t.same(asked.batches, [{ revision: 2, events: [] }])
  t.same(silent.batches, [])
  t.end()
})

void t.test('etcd 20221: a watch on a future revision receives no earlier events or progress', (t) => {
  const bench = new Bench()
  const reader = bench.watch(all, 5)
  bench.hub.pump()
  bench.hub.requestProgress(reader.watcher)
  for (let i = 0; i < 3; i += 1) bench.change([['k', `${i}`]])
  t.same(reader.batches, [])
  bench.hub.tellProgress()
  t.same(reader.batches, [{ revision: 4, events: [] }])
  bench.change([['k', '3']])
  t.same(reader.lines, ['5 put k=3 was 2'])
  t.end()
})

void t.test(
  'etcd 18089, 19179: a watch before the compact revision fails, and one at it sees the delete',
  (t) => {
    const bench = new Bench()
    bench.change([['k', '1']])
    bench.change([['k', '2']])
    bench.change([['k', '']])
    bench.change([['other', '1']])
    bench.compact(4)
    const before = bench.watch(all, 3)
    const at = bench.watch(all, 4)
    bench.hub.pump()
    t.match(before.error, { code: 'compacted', revision: 4 })
    t.same(
      at.lines.map((line) => line.slice(0, 10)),
      ['4 delete k', '5 put othe'],
    )
    t.end()
  },
)

void t.test('etcd 15271: watchers resume from their own position after a snapshot install', (t) => {
  const bench = new Bench()
  const reader = bench.watch(all, 2)
  bench.hub.pump()
  bench.change([['k', '1']])
  const other = new Bench()
  other.change([['k', '1']])
  for (let i = 2; i < 6; i += 1) other.change([['k', `${i}`]])
  bench.real.state = other.real.state
  for (const [key, record] of other.real.records) bench.real.records.set(key, record)
  bench.hub.restart()
  bench.hub.pump()
  t.same(
    reader.lines.map((line) => line.split(' ')[0]),
    ['2', '3', '4', '5', '6'],
  )
  t.end()
})

void t.test('etcd 17247: a multi-key transaction is delivered once, regardless of other watchers', (t) => {
  const bench = new Bench()
  const readers = [bench.watch(all, 2), bench.watch({ start: 'a', end: 'd' }, 2), bench.watch(one('b'), 2)]
  const late = bench.watch(all, 2)
  for (const { watcher } of readers) watcher.sink.isReady()
  bench.hub.pump()
  const write = [
    ['a', '1'],
    ['b', '1'],
    ['c', '1'],
  ] as const
  bench.change(write)
  late.isReady = false
  bench.change(write)
  late.isReady = true
  bench.hub.pump()
  bench.hub.pump()
  const events = (reader: Reader) =>
    reader.batches.map(({ revision, events }) => `${revision}: ${events.length}`)
  t.same(readers.map(events), [
    ['2: 3', '3: 3'],
    ['2: 3', '3: 3'],
    ['2: 1', '3: 1'],
  ])
  t.same(events(late), ['2: 3', '3: 3'])
  t.end()
})

void t.test('etcd 17529: a starved watcher eventually receives every event or a compacted error', (t) => {
  const bench = new Bench()
  const slow = [bench.watch(all, 2), bench.watch(all, 2)]
  const [kept, overtaken] = slow
  bench.hub.pump()
  for (const reader of slow) reader.isReady = false
  for (let i = 0; i < 2_500; i += 1) bench.change([[`k${i % 3}`, `${i}`]])
  defined(kept, 'reader').isReady = true
  while (bench.hub.canPump) bench.hub.pump()
  bench.compact(2_000)
  defined(overtaken, 'reader').isReady = true
  while (bench.hub.canPump) bench.hub.pump()
  t.equal(kept?.lines.length, 2_500)
  t.same([overtaken?.lines, overtaken?.error?.code, overtaken?.error?.revision], [[], 'compacted', 2_000])
  t.end()
})

void t.test('a watch that filters out puts or deletes still receives progress', (t) => {
  const bench = new Bench()
  const deletes = bench.watch(all, 2, { wantsProgress: true, noPut: true })
  const puts = bench.watch(all, 2, { wantsProgress: true, noDelete: true })
  bench.hub.pump()
  bench.change([['k', '1']])
  bench.change([['k', '']])
  bench.change([['k', '2']])
  bench.hub.tellProgress()
  t.same(deletes.lines, ['3 delete k= was 1'])
  t.same(puts.lines, ['2 put k=1', '4 put k=2'])
  t.same(deletes.batches.at(-1), { revision: 4, events: [] })
  t.end()
})

void t.test('a change compacted in the same turn is still delivered with its previous value', (t) => {
  const bench = new Bench()
  const reader = bench.watch(all, 2)
  bench.hub.pump()
  bench.change([['k', '1']])
  const before = bench.real.changes.length
  bench.real.txn({ compare: [], success: [{ type: 'delete', key: bytes('k') }], failure: [] })
  bench.real.command({ kind: 'compact', revision: 3 })
  bench.hub.publish(bench.real.changes.slice(before))
  t.same(reader.lines, ['2 put k=1', '3 delete k= was 1'])
  t.end()
})

void t.test('the previous value is read once for all watchers', (t) => {
  const bench = new Bench()
  const readers = Array.from({ length: 50 }, () => bench.watch(one('k'), 2))
  bench.hub.pump()
  bench.change([['k', '1']])
  bench.reads = 0
  bench.change([['k', '2']])
  t.equal(bench.reads, 1)
  for (const reader of readers) t.same(reader.lines, ['2 put k=1', '3 put k=2 was 1'])
  t.end()
})

void t.test('a removed watcher receives nothing more', (t) => {
  const bench = new Bench()
  const reader = bench.watch(one('k'), 2)
  bench.hub.pump()
  bench.hub.remove(reader.watcher)
  bench.change([['k', '1']])
  t.same([reader.batches, bench.hub.watcherCount], [[], 0])
  t.end()
})

type Step =
  | { readonly do: 'change'; readonly writes: readonly (readonly [string, string])[] }
  | {
      readonly do: 'watch'
      readonly start: number
      readonly range: KeyRange
      readonly noPut: boolean
      readonly noDelete: boolean
    }
  | { readonly do: 'ready'; readonly who: number }
  | { readonly do: 'progress'; readonly who: number }
  | { readonly do: 'compact'; readonly back: number }
  | { readonly do: 'pump' }

const name = fc.constantFrom('a', 'b', 'c')
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .uniqueArray(fc.tuple(name, fc.constantFrom('', 'x', 'y')), {
        minLength: 1,
        maxLength: 3,
        selector: ([key]) => key,
      })
      .map((writes) => ({ do: 'change' as const, writes })),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('watch' as const),
      start: fc.integer({ min: 2, max: 30 }),
      range: fc.constantFrom(all, one('a'), { start: 'a', end: 'c' }),
      noPut: fc.boolean(),
      noDelete: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.nat(5).map((who) => ({ do: 'ready' as const, who })) },
  { weight: 2, arbitrary: fc.nat(5).map((who) => ({ do: 'progress' as const, who })) },
  { weight: 1, arbitrary: fc.nat(10).map((back) => ({ do: 'compact' as const, back })) },
  { weight: 4, arbitrary: fc.constant({ do: 'pump' as const }) },
)

interface Seen {
  readonly revision: number
  readonly key: string
  readonly isDelete: boolean
}

/** Checks a watcher's batches against the full history. */
function checkReader(reader: Reader, history: readonly Seen[]): void {
  const { range, startRevision, noPut, noDelete } = reader.watcher.options
  let told = startRevision - 1
  const found: string[] = []
  for (const { revision, events } of reader.batches) {
    if (revision < told) throw new Error(`progress went back from ${told} to ${revision}`)
    for (const { record } of events) {
      const mod = toKeyValue(record).modRevision
      if (mod <= told || mod > revision)
        throw new Error(`event of ${mod} in a batch up to ${revision} after ${told}`)
      found.push(`${mod} ${recordKeyText(record)}`)
    }
    told = revision
  }
  const wanted = history
    .filter(({ revision, key }) => revision >= startRevision && revision <= told && isInRange(range, key))
    .filter(({ isDelete }) => !(isDelete ? noDelete : noPut))
    .map(({ revision, key }) => `${revision} ${key}`)
  if (found.join() !== wanted.join()) throw new Error(`told ${found.join()} instead of ${wanted.join()}`)
}

void t.test('watch guarantees hold with slow readers, late starts and compaction', (t) => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 80, size: 'max' }), (steps) => {
      const bench = new Bench()
      const readers: Reader[] = []
      const history = () =>
        bench.real.changes.flatMap(({ revision, changes }) =>
          changes.map(({ key, record }) => ({ revision, key, isDelete: isTombstone(record) })),
        )
      for (const step of steps) {
        const reader = 'who' in step ? readers[step.who % Math.max(1, readers.length)] : undefined
        if (step.do === 'change') bench.change(step.writes)
        else if (step.do === 'watch')
          readers.push(bench.watch(step.range, step.start, { ...step, wantsProgress: true }))
        else if (step.do === 'compact') bench.compact(Math.max(1, bench.real.state.mvcc.revision - step.back))
        else if (step.do === 'pump') bench.hub.pump()
        else if (step.do === 'ready' && reader) reader.isReady = !reader.isReady
        else if (step.do === 'progress' && reader && !reader.watcher.isEnded)
          bench.hub.requestProgress(reader.watcher)
        for (const each of readers) checkReader(each, history())
      }
      for (const each of readers) each.isReady = true
      while (bench.hub.behindCount > 0) bench.hub.pump()
      bench.hub.tellProgress()
      for (const each of readers) {
        checkReader(each, history())
        const last = each.batches[each.batches.length - 1]
        const now = bench.real.state.mvcc.revision
        if (each.error) continue
        if (each.watcher.options.startRevision <= now && defined(last, 'last batch').revision !== now) {
          throw new Error(`a watcher was left at ${last?.revision}, expected ${now}`)
        }
      }
    }),
    { numRuns: runs(300), seed: 5 },
  )
  t.pass('held')
  t.end()
})

void t.test('lagging watchers take turns even with a small time budget', (t) => {
  const bench = new Bench()
  for (let i = 0; i < 10; i += 1) bench.change([['k', `${i}`]])
  const watchers = [bench.watch(all, 2), bench.watch(all, 2), bench.watch(all, 2)]
  let turns = 0
  for (; bench.hub.behindCount > 0; turns += 1) {
    let looks = 0
    // Time for two revisions.
    bench.hub.pump(() => (looks += 1) > 2)
    if (turns === 2)
      t.ok(
        watchers.every(({ lines }) => lines.length > 0),
        'all have made progress',
      )
  }
  t.ok(turns >= 10, `${turns} turns`)
  for (const { lines } of watchers) t.equal(lines.length, 10)
  t.end()
})

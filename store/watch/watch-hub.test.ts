import * as fc from 'fast-check'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { StoreError } from '../client/store-client.ts'
import { utf8Bytes } from '../cluster.fixture.ts'
import { isInRange, type KeyRange, toKeyText } from '../mvcc/key.ts'
import { Real } from '../mvcc/real.fixture.ts'
import type { RecordChange } from '../mvcc/mvcc.ts'
import { isTombstone, backendKeyOf, recordKeyText, recordValue, decodeKeyValue } from '../mvcc/record.ts'
import {
  type OutgoingBatch,
  WatchHub,
  type StoreWatcher,
  type HubWatchOptions,
  type WatchSource,
} from './watch-hub.ts'

/** A key space and watch hub, driven directly by the test. */
class Fixture {
  readonly real = new Real()
  readonly hub: WatchHub
  /** Number of records read for watchers. */
  reads = 0
  /** Number of revisions read for lagging watchers. */
  scanned = 0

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
    this.scanned += 1
    const { mvcc } = this.real.state
    const changes: RecordChange[] = []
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
          ? { type: 'delete', key: utf8Bytes(key) }
          : { type: 'put', key: utf8Bytes(key), value: utf8Bytes(value) },
      ),
      failure: [],
    })
    this.hub.publish(this.real.changes.slice(before))
  }

  compact(revision: number): void {
    this.real.command({ kind: 'compact', revision })
    for (let i = 0; i < 4; i += 1) this.real.removeGarbage(100)
  }

  watch(range: KeyRange, startRevision: number, options?: Partial<HubWatchOptions>): Reader {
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
  readonly watcher: StoreWatcher
  readonly batches: OutgoingBatch[] = []
  isReady = true
  error: StoreError | undefined

  constructor(hub: WatchHub, options: HubWatchOptions) {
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
        const kv = decodeKeyValue(record)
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
  const fixture = new Fixture()
  const reader = fixture.watch({ start: 'a', end: 'b' }, 2)
  fixture.hub.pump()
  fixture.change([
    ['a1', 'x'],
    ['b1', 'y'],
  ])
  fixture.change([['a1', 'z']])
  fixture.change([['a1', '']])
  t.same(reader.lines, ['2 put a1=x', '3 put a1=z was x', '4 delete a1= was z'])
  t.end()
})

void t.test('a watcher from an old revision catches up without gaps or duplicates', (t) => {
  const fixture = new Fixture()
  for (let i = 0; i < 5; i += 1) fixture.change([['k', `${i}`]])
  const reader = fixture.watch(one('k'), 4)
  fixture.change([['k', '5']])
  fixture.hub.pump()
  fixture.change([['k', '6']])
  t.same(
    reader.lines.map((line) => line.split(' ')[0]),
    ['4', '5', '6', '7', '8'],
  )
  t.end()
})

void t.test('a slow reader needs no buffering and later receives every event once', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(all, 2)
  fixture.hub.pump()
  reader.isReady = false
  for (let i = 0; i < 3000; i += 1) fixture.change([[`k${i % 3}`, `${i}`]])
  t.equal(reader.batches.length, 0)
  t.equal(fixture.hub.canPump, false)
  reader.isReady = true
  while (fixture.hub.canPump) fixture.hub.pump()
  fixture.change([['k', 'last']])
  t.same(
    reader.lines.map((line) => Number(line.split(' ')[0])),
    Array.from({ length: 3001 }, (_, i) => i + 2),
  )
  t.end()
})

void t.test('a revision is never split across batches, even while catching up', (t) => {
  const fixture = new Fixture()
  for (let i = 0; i < 2000; i += 1)
    fixture.change([
      ['a', `${i}`],
      ['b', `${i}`],
      ['c', `${i}`],
    ])
  const reader = fixture.watch(all, 2)
  while (fixture.hub.behindCount > 0) fixture.hub.pump()
  t.ok(reader.batches.length > 1)
  for (const { events } of reader.batches) t.equal(events.length % 3, 0)
  t.end()
})

void t.test('etcd 15220: a progress notification follows every event that it covers', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(all, 2)
  fixture.hub.pump()
  fixture.change([['k', '1']])
  reader.isReady = false
  fixture.change([['k', '2']])
  fixture.hub.requestProgress(reader.watcher)
  t.equal(reader.batches.length, 1, 'progress waits while the watcher is behind')
  reader.isReady = true
  fixture.hub.pump()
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
  const fixture = new Fixture()
  const withProgress = fixture.watch(one('x'), 2, { wantsProgress: true })
  const silent = fixture.watch(one('x'), 2)
  fixture.hub.pump()
  fixture.change([['k', '1']])
  fixture.hub.sendProgress()
  fixture.hub.sendProgress()
  t.same(withProgress.batches, [{ revision: 2, events: [] }])
  t.same(silent.batches, [])
  t.end()
})

void t.test('etcd 20221: a watch on a future revision receives no earlier events or progress', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(all, 5)
  fixture.hub.pump()
  fixture.hub.requestProgress(reader.watcher)
  for (let i = 0; i < 3; i += 1) fixture.change([['k', `${i}`]])
  t.same(reader.batches, [])
  fixture.hub.sendProgress()
  t.same(reader.batches, [{ revision: 4, events: [] }])
  fixture.change([['k', '3']])
  t.same(reader.lines, ['5 put k=3 was 2'])
  t.end()
})

void t.test(
  'etcd 18089, 19179: a watch before the compact revision fails, and one at it sees the delete',
  (t) => {
    const fixture = new Fixture()
    fixture.change([['k', '1']])
    fixture.change([['k', '2']])
    fixture.change([['k', '']])
    fixture.change([['other', '1']])
    fixture.compact(4)
    const before = fixture.watch(all, 3)
    const at = fixture.watch(all, 4)
    fixture.hub.pump()
    t.match(before.error, { code: 'compacted', revision: 4 })
    t.same(
      at.lines.map((line) => line.slice(0, 10)),
      ['4 delete k', '5 put othe'],
    )
    t.end()
  },
)

void t.test('etcd 15271: watchers resume from their own position after a snapshot install', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(all, 2)
  fixture.hub.pump()
  fixture.change([['k', '1']])
  const other = new Fixture()
  other.change([['k', '1']])
  for (let i = 2; i < 6; i += 1) other.change([['k', `${i}`]])
  fixture.real.state = other.real.state
  for (const [key, record] of other.real.records) fixture.real.records.set(key, record)
  fixture.hub.restart()
  fixture.hub.pump()
  t.same(
    reader.lines.map((line) => line.split(' ')[0]),
    ['2', '3', '4', '5', '6'],
  )
  t.end()
})

void t.test('etcd 17247: a multi-key transaction is delivered once, regardless of other watchers', (t) => {
  const fixture = new Fixture()
  const readers = [
    fixture.watch(all, 2),
    fixture.watch({ start: 'a', end: 'd' }, 2),
    fixture.watch(one('b'), 2),
  ]
  const late = fixture.watch(all, 2)
  for (const { watcher } of readers) watcher.sink.isReady()
  fixture.hub.pump()
  const write = [
    ['a', '1'],
    ['b', '1'],
    ['c', '1'],
  ] as const
  fixture.change(write)
  late.isReady = false
  fixture.change(write)
  late.isReady = true
  fixture.hub.pump()
  fixture.hub.pump()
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
  const fixture = new Fixture()
  const slow = [fixture.watch(all, 2), fixture.watch(all, 2)]
  const [kept, overtaken] = slow
  fixture.hub.pump()
  for (const reader of slow) reader.isReady = false
  for (let i = 0; i < 2_500; i += 1) fixture.change([[`k${i % 3}`, `${i}`]])
  defined(kept, 'reader').isReady = true
  while (fixture.hub.canPump) fixture.hub.pump()
  fixture.compact(2_000)
  defined(overtaken, 'reader').isReady = true
  while (fixture.hub.canPump) fixture.hub.pump()
  t.equal(kept?.lines.length, 2_500)
  t.same([overtaken?.lines, overtaken?.error?.code, overtaken?.error?.revision], [[], 'compacted', 2_000])
  t.end()
})

void t.test('a watch that filters out puts or deletes still receives progress', (t) => {
  const fixture = new Fixture()
  const deletes = fixture.watch(all, 2, { wantsProgress: true, noPut: true })
  const puts = fixture.watch(all, 2, { wantsProgress: true, noDelete: true })
  fixture.hub.pump()
  fixture.change([['k', '1']])
  fixture.change([['k', '']])
  fixture.change([['k', '2']])
  fixture.hub.sendProgress()
  t.same(deletes.lines, ['3 delete k= was 1'])
  t.same(puts.lines, ['2 put k=1', '4 put k=2'])
  t.same(deletes.batches.at(-1), { revision: 4, events: [] })
  t.end()
})

void t.test('a change compacted in the same turn is still delivered with its previous value', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(all, 2)
  fixture.hub.pump()
  fixture.change([['k', '1']])
  const before = fixture.real.changes.length
  fixture.real.txn({ compare: [], success: [{ type: 'delete', key: utf8Bytes('k') }], failure: [] })
  fixture.real.command({ kind: 'compact', revision: 3 })
  fixture.hub.publish(fixture.real.changes.slice(before))
  t.same(reader.lines, ['2 put k=1', '3 delete k= was 1'])
  t.end()
})

void t.test('the previous value is read once for all watchers', (t) => {
  const fixture = new Fixture()
  const readers = Array.from({ length: 50 }, () => fixture.watch(one('k'), 2))
  fixture.hub.pump()
  fixture.change([['k', '1']])
  fixture.reads = 0
  fixture.change([['k', '2']])
  t.equal(fixture.reads, 1)
  for (const reader of readers) t.same(reader.lines, ['2 put k=1', '3 put k=2 was 1'])
  t.end()
})

void t.test('a removed watcher receives nothing more', (t) => {
  const fixture = new Fixture()
  const reader = fixture.watch(one('k'), 2)
  fixture.hub.pump()
  fixture.hub.remove(reader.watcher)
  fixture.change([['k', '1']])
  t.same([reader.batches, fixture.hub.watcherCount], [[], 0])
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
  let reported = startRevision - 1
  const found: string[] = []
  for (const { revision, events } of reader.batches) {
    if (revision < reported) throw new Error(`progress went back from ${reported} to ${revision}`)
    for (const { record } of events) {
      const mod = decodeKeyValue(record).modRevision
      if (mod <= reported || mod > revision)
        throw new Error(`event of ${mod} in a batch up to ${revision} after ${reported}`)
      found.push(`${mod} ${recordKeyText(record)}`)
    }
    reported = revision
  }
  const wanted = history
    .filter(({ revision, key }) => revision >= startRevision && revision <= reported && isInRange(range, key))
    .filter(({ isDelete }) => !(isDelete ? noDelete : noPut))
    .map(({ revision, key }) => `${revision} ${key}`)
  if (found.join() !== wanted.join()) throw new Error(`received ${found.join()} instead of ${wanted.join()}`)
}

void t.test('watch guarantees hold with slow readers, late starts and compaction', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 80, size: 'max' }), (steps) => {
      const fixture = new Fixture()
      const readers: Reader[] = []
      const history = () =>
        fixture.real.changes.flatMap(({ revision, changes }) =>
          changes.map(({ key, record }) => ({ revision, key, isDelete: isTombstone(record) })),
        )
      for (const step of steps) {
        const reader = 'who' in step ? readers[step.who % Math.max(1, readers.length)] : undefined
        if (step.do === 'change') fixture.change(step.writes)
        else if (step.do === 'watch')
          readers.push(fixture.watch(step.range, step.start, { ...step, wantsProgress: true }))
        else if (step.do === 'compact')
          fixture.compact(Math.max(1, fixture.real.state.mvcc.revision - step.back))
        else if (step.do === 'pump') fixture.hub.pump()
        else if (step.do === 'ready' && reader) reader.isReady = !reader.isReady
        else if (step.do === 'progress' && reader && !reader.watcher.isEnded)
          fixture.hub.requestProgress(reader.watcher)
        for (const each of readers) checkReader(each, history())
      }
      for (const each of readers) each.isReady = true
      while (fixture.hub.behindCount > 0) fixture.hub.pump()
      fixture.hub.sendProgress()
      for (const each of readers) {
        checkReader(each, history())
        const last = each.batches[each.batches.length - 1]
        const now = fixture.real.state.mvcc.revision
        if (each.error) continue
        if (each.watcher.options.startRevision <= now && defined(last, 'last batch').revision !== now) {
          throw new Error(`a watcher was left at ${last?.revision}, expected ${now}`)
        }
      }
    }),
    { numRuns: runs(300), seed: 5 },
  )
  t.pass('held')
})

/** Pumps once, with time for two revisions. */
function pumpBriefly({ hub }: Fixture): void {
  let polls = 0
  hub.pump(() => (polls += 1) > 1)
}

void t.test('lagging watchers take turns even with a small time budget', (t) => {
  const fixture = new Fixture()
  for (let i = 0; i < 60; i += 1) fixture.change([['k', `${i}`]])
  const watchers = [fixture.watch(all, 2), fixture.watch(all, 22), fixture.watch(all, 42)]
  for (let turns = 0; turns < 6; turns += 1) pumpBriefly(fixture)
  t.equal(fixture.scanned, 12)
  for (const { lines } of watchers) t.ok(lines.length > 0, 'it has made progress')
  while (fixture.hub.behindCount > 0) pumpBriefly(fixture)
  t.same(
    watchers.map(({ lines }) => lines.length),
    [60, 40, 20],
  )
  t.end()
})

void t.test('watchers that resume from different revisions share their scans of the history', (t) => {
  const fixture = new Fixture()
  const keys = 40
  const revisions = 2000
  for (let i = 0; i < revisions; i += 1) fixture.change([[`k${i % keys}`, `${i}`]])
  const watchers = Array.from({ length: keys }, (_, i) => fixture.watch(one(`k${i}`), 2 + i * keys))
  while (fixture.hub.behindCount > 0) pumpBriefly(fixture)
  t.ok(fixture.scanned <= 2 * revisions, `${fixture.scanned} revisions were read`)
  t.same(
    watchers.map(({ lines }) => lines.length),
    watchers.map((_, i) => revisions / keys - i),
  )
  t.end()
})

void t.test('a watcher whose connection fills during a shared scan keeps its place', (t) => {
  const fixture = new Fixture()
  fixture.change([['k', 'v']])
  const first = fixture.watch(all, 2)
  const second = fixture.watch(all, 2)
  Object.defineProperty(second, 'isReady', { get: () => first.batches.length === 0 })
  fixture.hub.pump()
  t.same([first.lines, second.lines], [['2 put k=v'], []])
  first.batches.length = 0
  fixture.hub.pump()
  t.same(second.lines, ['2 put k=v'])
  t.end()
})

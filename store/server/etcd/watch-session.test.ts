import t from 'tap'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { EtcdWatchRequest, WatchResponse } from '../../etcd-protocol/watch.ts'
import type { TestCall } from './etcd-calls.fixture.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

const b = bytesOfText
const all = 'ffffffffffffffff'
const hex = (id: number) => id.toString(16).padStart(16, '0')

/** A watch stream and the responses it has received. */
class Stream {
  readonly world: EtcdWorld
  readonly call: TestCall

  constructor(world: EtcdWorld, metadata?: Readonly<Record<string, string>>) {
    this.world = world
    this.call = world.at().stream('/etcdserverpb.Watch/Watch', metadata)
  }

  invoke(request: Written<typeof EtcdWatchRequest>): void {
    this.call.onMessage(EtcdWatchRequest.encode(request))
  }

  get seen() {
    return this.call.sent.map((message) => WatchResponse.decode(message))
  }

  get events() {
    return this.seen.flatMap(({ events }) =>
      events.map(({ type, kv }) => `${type} ${textOfBytes(kv?.key)} ${kv?.modRevision}`),
    )
  }

  async until(isDone: (seen: Stream['seen']) => boolean) {
    await this.world.at().until(() => isDone(this.seen))
    return this.seen
  }
}

async function start(seed: bigint, config: object = {}) {
  const world = new EtcdWorld({ seed, members: 1, config })
  await world.start()
  return world
}

void t.test('a watch is created, receives events with previous values, and is canceled', async (t) => {
  const world = await start(1n)
  await world.put('a', '1')
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a'), rangeEnd: b('b'), prevKv: true } })
  await world.put('a', '2')
  await world.put('z', '0')
  await world.deleteRange({ key: b('a') })
  await stream.until((seen) => seen.length >= 3)
  t.match(stream.seen[0], {
    created: true,
    canceled: false,
    watchId: hex(0),
    header: { revision: 2 },
    events: [],
  })
  t.same(stream.events, ['PUT a 3', 'DELETE a 5'])
  t.match(stream.seen[1]?.events[0], { prevKv: { modRevision: 2 }, kv: { createRevision: 2, version: 2 } })
  t.match(stream.seen[2]?.events[0], { prevKv: { modRevision: 3 }, kv: { createRevision: 0, version: 0 } })
  stream.invoke({ cancelRequest: { watchId: hex(0) } })
  t.match(stream.seen[3], { canceled: true, watchId: hex(0), cancelReason: '', compactRevision: 0 })
  await world.put('a', '3')
  t.equal(stream.seen.length, 4)
  stream.invoke({ cancelRequest: { watchId: hex(0) } })
  t.equal(stream.seen.length, 4, 'canceling an unknown watch sends no response')
})

void t.test(
  'watches support past and future revisions and filters, and never split a revision',
  async (t) => {
    const world = await start(2n)
    for (let i = 0; i < 5; i += 1) await world.put(`k${i}`, 'v')
    const stream = new Stream(world)
    const range = { key: b('k'), rangeEnd: b('l') }
    stream.invoke({ createRequest: { ...range, startRevision: 4 } })
    stream.invoke({ createRequest: { ...range, startRevision: 8, watchId: hex(77) } })
    stream.invoke({ createRequest: { ...range, filters: ['NOPUT'], watchId: hex(78) } })
    await world.deleteRange(range)
    await world.put('k9', 'v')
    const of = (id: number) =>
      stream.seen.filter(({ watchId, events }) => watchId === hex(id) && events.length > 0)
    await stream.until(() => of(0).length >= 3 && of(77).length >= 1)
    t.same(
      of(0).flatMap(({ events }) => events.map(({ kv }) => kv?.modRevision)),
      [4, 5, 6, 7, 7, 7, 7, 7, 8],
    )
    t.equal(of(0).find(({ events }) => events.length === 5)?.header?.revision, 7)
    t.same(
      of(77).map(({ events }) => events[0]?.kv?.modRevision),
      [8],
    )
    t.equal(of(78).length, 1)
    t.equal(of(78)[0]?.events.length, 5)
  },
)

void t.test('a watch with a zero-byte range end covers all keys from a zero-byte or empty key', async (t) => {
  const world = await start(3n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) } })
  stream.invoke({ createRequest: { rangeEnd: Uint8Array.of(0) } })
  await world.put('a', '1')
  await stream.until(() => stream.events.length === 2)
  t.same(stream.events, ['PUT a 2', 'PUT a 2'])
})

void t.test('an invalid watch gets one response with created, canceled and the reason', async (t) => {
  const world = await start(4n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a'), watchId: hex(5) } })
  stream.invoke({ createRequest: { key: b('a'), watchId: hex(5) } })
  stream.invoke({ createRequest: { key: b('b'), rangeEnd: b('a') } })
  stream.invoke({ createRequest: { key: b('b'), startRevision: -1 } })
  const refused = { created: true, canceled: true, watchId: all }
  t.match(stream.seen.slice(1), [
    { ...refused, cancelReason: 'mvcc: duplicate watch ID provided on the WatchStream' },
    { ...refused, cancelReason: 'mvcc: watcher range is empty' },
    { ...refused, cancelReason: 'etcdserver: mvcc: required revision has been compacted' },
  ])
  stream.invoke({ createRequest: { key: b('c') } })
  t.match(stream.seen[4], { created: true, canceled: false }, 'the stream stays open')
})

void t.test(
  'a watch from a compacted revision is created and then ended with the compact revision',
  async (t) => {
    const world = await start(5n)
    for (let i = 0; i < 5; i += 1) await world.put('a', `${i}`)
    await world.compact(5)
    const stream = new Stream(world)
    stream.invoke({ createRequest: { key: b('a'), startRevision: 2 } })
    const seen = await stream.until((responses) => responses.length === 2)
    t.match(seen, [
      { created: true },
      { canceled: true, compactRevision: 5, watchId: hex(0), cancelReason: '' },
    ])
  },
)

void t.test('a progress request gets one response per stream, after all the events it covers', async (t) => {
  const world = await start(6n)
  for (let i = 0; i < 5; i += 1) await world.put('a', `${i}`)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a'), startRevision: 2 } })
  stream.invoke({ createRequest: { key: b('b') } })
  stream.invoke({ progressRequest: {} })
  t.notOk(
    stream.seen.some(({ watchId }) => watchId === all),
    'not while a watch is behind',
  )
  const seen = await stream.until((responses) => responses.some(({ watchId }) => watchId === all))
  t.equal(stream.events.length, 5)
  const at = seen.findIndex(({ watchId }) => watchId === all)
  t.match(seen[at], { header: { revision: 6 }, events: [] })
  t.equal(seen.findLastIndex(({ events }) => events.length > 0) < at, true)
  stream.invoke({ progressRequest: {} })
  t.equal(stream.seen.filter(({ watchId }) => watchId === all).length, 2)
})

void t.test('a progress request without a watch gets no response, as in etcd', async (t) => {
  const stream = new Stream(await start(13n))
  stream.invoke({ progressRequest: {} })
  stream.invoke({ createRequest: { key: b('a') } })
  stream.invoke({ cancelRequest: { watchId: hex(0) } })
  stream.invoke({ progressRequest: {} })
  t.match(stream.seen, [{ created: true }, { canceled: true }])
  t.equal(stream.seen.length, 2)
})

void t.test('a watch on a future revision withholds progress until it is reached (etcd 20221)', async (t) => {
  const world = await start(7n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a'), startRevision: 4 } })
  stream.invoke({ progressRequest: {} })
  await world.put('b', '1')
  t.equal(stream.seen.length, 1)
  await world.put('b', '2')
  const seen = await stream.until((responses) => responses.length > 1)
  t.match(seen[1], { watchId: all, header: { revision: 3 } })
})

void t.test('progress triggered by a write is sent after all of its events (etcd 15220)', async (t) => {
  const world = await start(15n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a') } })
  stream.invoke({ createRequest: { key: b('z'), startRevision: 4 } })
  stream.invoke({ createRequest: { key: b('b') } })
  await world.cluster.world.runUntil(() => false, 500)
  stream.invoke({ progressRequest: {} })
  const both = { success: ['a', 'b'].map((key) => ({ requestPut: { key: b(key) } })) }
  await world.txn(both)
  await world.txn(both)
  const seen = await stream.until((responses) => responses.some(({ watchId }) => watchId === all))
  const at = seen.findIndex(({ watchId }) => watchId === all)
  t.equal(seen[at]?.header?.revision, 3)
  t.equal(stream.events.length, 4)
  t.equal(seen.slice(at).flatMap(({ events }) => events).length, 0, 'no covered event follows it')
})

void t.test('periodic progress is sent to watches with progress_notify', async (t) => {
  const world = await start(8n, { progressEveryMs: 100 })
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a'), progressNotify: true } })
  stream.invoke({ createRequest: { key: b('a') } })
  await world.put('b', '1')
  const seen = await stream.until((responses) => responses.length >= 3)
  t.match(seen[2], { watchId: hex(0), header: { revision: 2 }, events: [], created: false })
  await stream.world.cluster.world.run(5_050)
  t.equal(stream.seen.length, 53, 'it is repeated in every interval, although nothing has changed')
})

void t.test('a large revision is fragmented only if the watch requested it', async (t) => {
  const world = await start(9n)
  const stream = new Stream(world)
  const range = { key: b('k'), rangeEnd: b('l') }
  stream.invoke({ createRequest: { ...range, fragment: true, prevKv: true } })
  stream.invoke({ createRequest: { ...range, prevKv: true } })
  for (let i = 0; i < 3; i += 1) await world.put(`k${i}`, 'x'.repeat(1_000_000))
  await world.deleteRange(range)
  const of = (id: number) =>
    stream.seen.filter(({ watchId, header }) => watchId === hex(id) && header?.revision === 5)
  await stream.until(() => of(1).length > 0)
  t.match(of(1), [{ events: { length: 3 }, fragment: false }])
  t.same(
    of(0).map(({ fragment, events }) => [fragment, events.length]),
    [
      [true, 1],
      [true, 1],
      [false, 1],
    ],
  )
})

void t.test('a client that does not read falls behind and catches up without a gap', async (t) => {
  const world = await start(10n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a') } })
  await world.put('a', '0')
  await stream.until(() => stream.events.length === 1)
  stream.call.unsentBytes = 2 * 1024 * 1024
  for (let i = 1; i < 5; i += 1) await world.put('a', `${i}`)
  t.equal(stream.events.length, 1)
  stream.call.unsentBytes = 0
  stream.call.onDrain()
  await stream.until(() => stream.events.length === 5)
  t.same(stream.events, ['PUT a 2', 'PUT a 3', 'PUT a 4', 'PUT a 5', 'PUT a 6'])
})

void t.test(
  'a client that keeps sending requests without reading loses its stream and watches',
  async (t) => {
    const world = await start(13n)
    const stream = new Stream(world)
    stream.invoke({ createRequest: { key: b('a') } })
    stream.call.unsentBytes = 65 * 1024 * 1024
    stream.invoke({ createRequest: { key: b('a') } })
    t.match(stream.call.status, { code: 8, message: 'etcdserver: too many requests' })
    stream.call.unsentBytes = 0
    await world.put('a', '1')
    t.equal(stream.seen.length, 1)
  },
)

void t.test(
  'a shared event is the same for all watches, with the previous value only where requested',
  async (t) => {
    const world = await start(14n)
    await world.put('a', '1')
    const stream = new Stream(world)
    for (let id = 0; id < 6; id += 1) stream.invoke({ createRequest: { key: b('a'), prevKv: id % 2 === 1 } })
    await world.put('a', '2')
    await world.put('a', '3')
    const of = (id: number) =>
      stream.seen.filter(({ watchId, events }) => watchId === hex(id) && events.length > 0)
    for (let id = 0; id < 6; id += 1) {
      const events = of(id).flatMap((response) => response.events)
      t.same(
        events.map(({ kv, prevKv }) => [textOfBytes(kv?.value), prevKv && textOfBytes(prevKv.value)]),
        [
          ['2', id % 2 === 1 ? '1' : undefined],
          ['3', id % 2 === 1 ? '2' : undefined],
        ],
      )
    }
  },
)

void t.test('the end of the call ends its watches', async (t) => {
  const world = await start(11n)
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a') } })
  stream.call.onCancel()
  await world.put('a', '1')
  t.equal(stream.seen.length, 1)
  t.equal(stream.call.status, undefined)
})

void t.test('shutdown ends a stream like a lost connection, so that clients resume elsewhere', async (t) => {
  const world = new EtcdWorld({ seed: 13n })
  const leader = await world.start()
  const stream = new Stream(world)
  stream.invoke({ createRequest: { key: b('a') } })
  await stream.until((seen) => seen.length === 1)
  await world.cluster.settle(Promise.resolve(leader.member?.close()))
  t.match(stream.call.status, { code: 14, message: 'etcdserver: server stopped' })
  t.equal(stream.seen.length, 1, 'no cancel response is sent')
})

void t.test('losing the leader ends a require-leader stream, while other streams resume', async (t) => {
  const world = new EtcdWorld({ seed: 12n })
  const leader = await world.start()
  const [follower, other] = world.cluster.members.filter((member) => member !== leader)
  if (!follower || !other) throw new Error('no followers')
  await world.put('a', '1')
  const at = world.at(follower)
  const invoke = EtcdWatchRequest.encode({ createRequest: { key: b('a'), startRevision: 2 } })
  const strict = at.stream('/etcdserverpb.Watch/Watch', { hasleader: 'true' })
  const waiting = at.stream('/etcdserverpb.Watch/Watch')
  strict.onMessage(invoke)
  waiting.onMessage(invoke)
  await at.until(() => waiting.sent.length === 2 && strict.sent.length === 2)
  world.cluster.kill(leader)
  world.cluster.kill(other)
  await at.until(() => strict.status !== undefined)
  t.match(strict.status, { code: 14, message: 'etcdserver: no leader' })
  for (const path of ['/etcdserverpb.Watch/Watch', '/etcdserverpb.Lease/LeaseKeepAlive']) {
    const late = at.stream(path, { hasleader: 'true' })
    t.match(
      late.status,
      { code: 14, message: 'etcdserver: no leader' },
      `a new ${path} call fails immediately`,
    )
  }
  await world.cluster.world.runUntil(() => false, 10_000)
  t.equal(waiting.status, undefined)
  t.equal(waiting.sent.length, 2)
  await world.cluster.settle(world.cluster.restart(leader))
  await world.cluster.waitForLeader()
  await world.put('a', '2')
  await at.until(() => waiting.sent.length === 3)
  const last = waiting.sent.map((message) => WatchResponse.decode(message))[2]
  t.match(last, { events: [{ kv: { modRevision: 3 } }] })
})

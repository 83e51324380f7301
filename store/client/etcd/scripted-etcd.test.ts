import t from 'tap'
import { grpcCodes } from '../../../lib/platform/grpc.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { EtcdRangeRequest, EtcdRangeResponse, EtcdTxnResponse } from '../../etcd-protocol/kv.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import type { EtcdEvent } from '../../etcd-protocol/kv.ts'
import { StoreError, type Watch } from '../store-client.ts'
import { ScriptedEtcd } from './scripted-etcd.fixture.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const put = (key: string) => ({
  compare: [],
  success: [{ type: 'put' as const, key: bytes(key), value: bytes('x') }],
  failure: [],
})
const members = ['m1', 'm2', 'm3']
const created = (watchId: string, revision: number) => ({ watchId, created: true, header: { revision } })
const event = (modRevision: number): Written<typeof EtcdEvent> => ({
  type: 'PUT',
  kv: { key: bytes('k'), value: bytes(`${modRevision}`), modRevision, createRevision: 2, version: 1 },
})
const wholeStream = 'ffffffffffffffff'

async function scripted(names: readonly string[] = members): Promise<ScriptedEtcd> {
  const etcd = new ScriptedEtcd()
  await etcd.start(names)
  return etcd
}

async function refusal(etcd: ScriptedEtcd, promise: Promise<unknown>): Promise<StoreError> {
  try {
    await etcd.settle(promise)
  } catch (error) {
    if (error instanceof StoreError) return error
    throw error
  }
  throw new Error('it was not refused')
}

void t.test('a write rejected for lack of a leader is retried on other members', async (t) => {
  const etcd = await scripted()
  let refusals = 0
  etcd.onCall = (call) => {
    t.equal(call.metadata['hasleader'], 'true')
    refusals += 1
    if (refusals < 4) call.finish({ code: grpcCodes.unavailable, message: 'etcdserver: no leader' })
    else call.reply(EtcdTxnResponse.encode({ header: { revision: 7 }, succeeded: true }))
  }
  const client = etcd.client(members)
  t.match(await etcd.settle(client.txn(put('a'))), { revision: 7, succeeded: true })
  t.same(new Set(etcd.calls.map((line) => line.slice(0, 2))), new Set(members))
  await client.close()
})

void t.test('a write is not retried if its member dies before responding', async (t) => {
  const etcd = await scripted()
  etcd.onCall = (_call, member) => etcd.world.kill(defined(etcd.processes.get(member), member))
  const client = etcd.client(members)
  const error = await refusal(etcd, client.txn(put('a')))
  t.equal(error.code, 'unknown-outcome')
  t.match(error.message, /read before writing again/)
  t.equal(etcd.calls.length, 1)
  await client.close()
})

void t.test('a read is retried on another member if its member dies', async (t) => {
  const etcd = await scripted()
  etcd.onCall = (call, member) => {
    if (etcd.calls.length === 1) etcd.world.kill(defined(etcd.processes.get(member), member))
    else call.reply(EtcdRangeResponse.encode({ header: { revision: 5 }, count: 0 }))
  }
  const client = etcd.client(members)
  t.match(await etcd.settle(client.range({ key: bytes('a') })), { revision: 5, kvs: [] })
  t.equal(etcd.calls.length, 2)
  await client.close()
})

void t.test(
  'within three seconds of a member pausing, writes fail as unknown and reads move on',
  async (t) => {
    const etcd = await scripted()
    etcd.onCall = (call, member) => {
      if (etcd.calls.length === 1) etcd.world.pause(defined(etcd.processes.get(member), member))
      else call.reply(EtcdRangeResponse.encode({ header: { revision: 5 }, count: 0 }))
    }
    const client = etcd.client(members)
    const startMs = etcd.world.nowMs
    const error = await refusal(etcd, client.txn(put('a'), { timeoutMs: 60_000 }))
    t.equal(error.code, 'unknown-outcome')
    t.ok(etcd.world.nowMs - startMs < 3_000, `after ${etcd.world.nowMs - startMs} ms`)
    await etcd.settle(client.range({ key: bytes('a') }))
    await client.close()
  },
)

void t.test('a write lost with a dead leader fails as unknown soon after the next election', async (t) => {
  const etcd = await scripted()
  etcd.onCall = () => {
    etcd.raftTerm = 3
  }
  const client = etcd.client(members)
  const startMs = etcd.world.nowMs
  const error = await refusal(etcd, client.txn(put('a')))
  t.equal(error.code, 'unknown-outcome')
  t.match(error.message, /the leader changed/)
  t.ok(etcd.world.nowMs - startMs < 600, `after ${etcd.world.nowMs - startMs} ms`)
  etcd.onCall = (call) =>
    call.reply(EtcdTxnResponse.encode({ header: { revision: 7, raftTerm: 3 }, succeeded: true }))
  t.equal((await etcd.settle(client.txn(put('a')))).revision, 7)
  await client.close()
})

void t.test('the first observed term does not count as a leader change', async (t) => {
  const etcd = await scripted()
  etcd.onCall = (call, member) => {
    const { clock } = defined(etcd.processes.get(member), member).platform
    const response = EtcdTxnResponse.encode({ header: { revision: 7, raftTerm: 2 }, succeeded: true })
    clock.setTimer(500, () => call.reply(response))
  }
  const client = etcd.client(members)
  const writes = Array.from({ length: 20 }, (_, i) => client.txn(put(`${i}`)))
  const done = await etcd.settle(Promise.all(writes))
  t.equal(done.length, 20)
  t.equal(etcd.calls.length, 20)
  await client.close()
})

void t.test('with no reachable member, a call fails at its deadline as not written', async (t) => {
  const etcd = await scripted([])
  const client = etcd.client(members)
  const startMs = etcd.world.nowMs
  const error = await refusal(etcd, client.txn(put('a'), { timeoutMs: 700 }))
  t.equal(error.code, 'no-leader')
  t.ok(etcd.world.nowMs - startMs < 900, `after ${etcd.world.nowMs - startMs} ms`)
  t.same(
    (await etcd.settle(client.status())).map(({ error: problem }) => problem !== undefined),
    [true, true, true],
  )
  await client.close()
})

void t.test(
  'an etcd that shows its status only to root can be used, and is not taken for dead',
  async (t) => {
    const etcd = await scripted(['m1'])
    etcd.refusesStatus = true
    let clusterId = '00000000000000c1'
    etcd.onCall = (call, member) =>
      etcd.processes
        .get(member)
        ?.platform.clock.setTimer(3000, () =>
          call.reply(EtcdTxnResponse.encode({ header: { revision: 7, clusterId } })),
        )
    const client = etcd.client(['m1'])
    t.match(await etcd.settle(client.txn(put('a'))), { revision: 7 })
    clusterId = '00000000000000c2'
    t.match(await refusal(etcd, client.txn(put('a'))), { message: /another cluster/ })
    await client.close()
  },
)

void t.test('no request is sent to a member of another cluster', async (t) => {
  const etcd = await scripted()
  etcd.clusterIds = { m2: '00000000000000c2' }
  etcd.onCall = (call) => call.reply(EtcdRangeResponse.encode({ header: { revision: 5 }, count: 0 }))
  const client = etcd.client(['m1', 'm2'])
  for (let i = 0; i < 3; i += 1) await etcd.settle(client.range({ key: bytes('a') }))
  const first = etcd.calls[0]?.slice(0, 2)
  etcd.onCall = (call, member) => {
    if (etcd.calls.length === 4) etcd.world.kill(defined(etcd.processes.get(member), member))
    else call.reply(EtcdRangeResponse.encode({ header: { revision: 5 }, count: 0 }))
  }
  const error = await refusal(etcd, client.range({ key: bytes('a') }, { timeoutMs: 1_000 }))
  t.match(error.message, /another cluster|cannot connect to m.:2379: refused/)
  t.same([...new Set(etcd.calls.map((line) => line.slice(0, 2)))], [first])
  await client.close()
})

void t.test('a list is paginated at one revision and restarts if that revision is compacted', async (t) => {
  const etcd = await scripted()
  const requests: string[] = []
  const total = 12_000
  const respond = (bytesOfRequest: Uint8Array) => {
    const { key, limit, revision } = EtcdRangeRequest.decode(bytesOfRequest)
    const from = key.length === 1 ? 0 : Number(new TextDecoder().decode(key.subarray(1, 7))) + 1
    requests.push(`${from} ${limit} ${revision}`)
    const length = Math.min(limit, total - from)
    const kvs = Array.from({ length }, (_, i) => ({
      key: bytes(`k${String(from + i).padStart(6, '0')}`),
      modRevision: 3,
    }))
    return { header: { revision: 9 }, kvs, more: from + length < total, count: total - from }
  }
  etcd.onRange = (call, message) => {
    if (requests.length !== 1) {
      call.reply(EtcdRangeResponse.encode(respond(message)))
      return
    }
    requests.push('compacted')
    call.finish({
      code: grpcCodes.outOfRange,
      message: 'etcdserver: mvcc: required revision has been compacted',
    })
  }
  const client = etcd.client(['m1'])
  const found = await etcd.settle(client.range({ key: bytes('k'), rangeEnd: bytes('l') }))
  t.same([found.kvs.length, found.count, found.more, found.revision], [total, total, false, 9])
  t.same(requests, ['0 5000 0', 'compacted', '0 5000 0', '5000 5000 9', '10000 5000 9'])
  const some = await etcd.settle(client.range({ key: bytes('k'), rangeEnd: bytes('l'), limit: 7_000 }))
  t.same([some.kvs.length, some.count, some.more], [7_000, total, true])
  await client.close()
})

/** Starts a watch and returns it with its stream and id. */
async function watched(
  etcd: ScriptedEtcd,
  options: { readonly startRevision?: number; readonly progressNotify?: boolean } = {},
) {
  const client = etcd.client(members)
  const watch = client.watch({ key: bytes('k'), ...options })
  await etcd.world.runUntil(() => etcd.streams.some((stream) => stream.requests.length > 0), 5_000, 1)
  const stream = defined(etcd.streams[0], 'stream')
  return { client, watch, stream, id: idOf(etcd, 0) }
}

function idOf(etcd: ScriptedEtcd, stream: number): string {
  return etcd.streams[stream]?.requests.find((request) => request.createRequest)?.createRequest?.watchId ?? ''
}

async function read(etcd: ScriptedEtcd, watch: Watch) {
  const batch = defined(await etcd.settle(watch.read()), 'batch')
  return { revision: batch.revision, events: batch.events.map(({ kv }) => kv.modRevision) }
}

void t.test('the revision of a batch is that of its last event, not of its header', async (t) => {
  const etcd = await scripted()
  const { client, watch, stream, id } = await watched(etcd, { startRevision: 3 })
  t.equal(stream.metadata['hasleader'], 'true')
  stream.send(created(id, 900))
  stream.send({ watchId: id, header: { revision: 900 }, events: [event(3), event(4)] })
  t.same(await read(etcd, watch), { revision: 4, events: [3, 4] })
  stream.end('etcdserver: no leader')
  await etcd.world.runUntil(() => (etcd.streams[1]?.requests.length ?? 0) > 0, 5_000, 1)
  t.equal(etcd.streams[1]?.requests[0]?.createRequest?.startRevision, 5)
  t.not(etcd.streams[1]?.member, stream.member, 'another member')
  etcd.streams[1]?.send(created(idOf(etcd, 1), 900))
  etcd.streams[1]?.send({ watchId: idOf(etcd, 1), header: { revision: 900 }, events: [event(4), event(5)] })
  t.same(await read(etcd, watch), { revision: 5, events: [5] }, 'duplicates are dropped')
  await client.close()
})

void t.test(
  'a watch without a start revision begins after the revision at which it was created',
  async (t) => {
    const etcd = await scripted()
    const { client, stream, id } = await watched(etcd)
    t.equal(stream.requests[0]?.createRequest?.startRevision, 0)
    stream.send(created(id, 41))
    await etcd.world.run(10)
    stream.end('gone')
    await etcd.world.runUntil(() => (etcd.streams[1]?.requests.length ?? 0) > 0, 5_000, 1)
    t.equal(etcd.streams[1]?.requests[0]?.createRequest?.startRevision, 42)
    await client.close()
  },
)

void t.test(
  'stream-wide progress goes only to watches that requested it, and never moves back',
  async (t) => {
    const etcd = await scripted()
    const { client, watch, stream, id } = await watched(etcd, { startRevision: 3 })
    stream.send(created(id, 10))
    await etcd.world.run(10)
    stream.send({ watchId: wholeStream, header: { revision: 8 }, events: [] })
    stream.send({ watchId: id, header: { revision: 10 }, events: [event(9)] })
    t.same(await read(etcd, watch), { revision: 9, events: [9] }, 'no watch requested progress')
    t.equal(watch.requestProgress(), true)
    await etcd.world.run(350)
    const requestCount = stream.requests.filter((request) => request.progressRequest !== undefined).length
    t.ok(requestCount >= 3, `the request is repeated until there is a response (${requestCount})`)
    stream.send({ watchId: wholeStream, header: { revision: 7 }, events: [] })
    stream.send({ watchId: wholeStream, header: { revision: 12 }, events: [] })
    t.same(await read(etcd, watch), { revision: 12, events: [] })
    await client.close()
  },
)

void t.test('progress is not requested from an etcd version where it is unreliable', async (t) => {
  const etcd = await scripted()
  etcd.version = '3.4.23'
  const { client, watch, stream, id } = await watched(etcd, { startRevision: 3, progressNotify: true })
  stream.send(created(id, 10))
  await etcd.world.run(10)
  t.equal(watch.requestProgress(), false)
  await etcd.world.run(300)
  t.equal(stream.requests.length, 1)
  stream.send({ watchId: id, header: { revision: 11 }, events: [] })
  t.same(
    await read(etcd, watch),
    { revision: 11, events: [] },
    'periodic progress notifications are still delivered',
  )
  await client.close()
})

void t.test(
  'a compacted watch reports the compact revision, and a forbidden watch reports the denial',
  async (t) => {
    const etcd = await scripted()
    const { client, watch, stream, id } = await watched(etcd, { startRevision: 3 })
    stream.send(created(id, 90))
    stream.send({ watchId: id, canceled: true, compactRevision: 50, header: { revision: 90 } })
    t.match(await refusal(etcd, watch.read()), { code: 'compacted', revision: 50 })
    const other = client.watch({ key: bytes('k') })
    await etcd.world.run(100)
    const last = defined(etcd.streams.at(-1), 'stream')
    const otherId = last.requests.findLast((request) => request.createRequest)?.createRequest?.watchId ?? ''
    last.send({
      watchId: otherId,
      created: true,
      canceled: true,
      cancelReason: 'etcdserver: permission denied',
    })
    t.match(await refusal(etcd, other.read()), { code: 'permission-denied' })
    await client.close()
  },
)

void t.test('a malformed response fails its call, or moves the watch to another member', async (t) => {
  const etcd = await scripted()
  etcd.onCall = (call) => call.reply(Uint8Array.of(0x0a, 0xff))
  const { client, watch, stream } = await watched(etcd, { startRevision: 3 })
  stream.sendBytes(Uint8Array.of(0x0a, 0xff))
  await etcd.world.runUntil(() => (etcd.streams[1]?.requests.length ?? 0) > 0, 5_000, 1)
  t.equal(etcd.streams[1]?.requests[0]?.createRequest?.startRevision, 3)
  t.not(etcd.streams[1]?.member, stream.member)
  t.equal((await refusal(etcd, client.range({ key: bytes('a') }))).code, 'unavailable')
  t.equal((await refusal(etcd, client.txn(put('a')))).code, 'unknown-outcome')
  watch.cancel()
  await client.close()
  t.same(etcd.world.violations, [])
})

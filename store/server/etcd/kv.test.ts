import t from 'tap'
import * as kv from '../../etcd-protocol/kv.ts'
import { requestBytesLargest } from '../config.ts'
import type { StoreMemberConfig } from '../config.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

async function start(seed: bigint, config: Partial<StoreMemberConfig> = {}) {
  const world = new EtcdWorld({ seed, members: 1, config })
  await world.start()
  return world
}

const b = bytesOfText
const keys = (response: { readonly kvs: readonly { readonly key: Uint8Array }[] }) =>
  response.kvs.map(({ key }) => textOfBytes(key))

void t.test('put, get and delete return the same revisions, versions and headers as etcd', async (t) => {
  const world = await start(1n)
  const put = await world.put('a', '1')
  t.match(put, { header: { revision: 2 }, prevKv: undefined })
  t.match(put.header?.clusterId, /^[0-9a-f]{16}$/)
  t.ok((put.header?.raftTerm ?? 0) > 0)
  t.equal(put.header?.memberId, world.cluster.leader()?.member?.id)
  const again = await world.put('a', '2', { prevKv: true })
  t.match(again, { header: { revision: 3 }, prevKv: { createRevision: 2, modRevision: 2, version: 1 } })
  t.equal(textOfBytes(again.prevKv?.value), '1')
  const got = await world.range({ key: b('a') })
  t.match(got, { header: { revision: 3 }, count: 1, more: false })
  t.match(got.kvs, [{ createRevision: 2, modRevision: 3, version: 2, lease: '0000000000000000' }])
  t.equal(textOfBytes(got.kvs[0]?.value), '2')
  const gone = await world.deleteRange({ key: b('a'), rangeEnd: b('b'), prevKv: true })
  t.match(gone, { header: { revision: 4 }, deleted: 1 })
  t.equal(textOfBytes(gone.prevKvs[0]?.value), '2')
  t.match(await world.deleteRange({ key: b('a') }), { header: { revision: 4 }, deleted: 0 })
})

void t.test('ranges: pages, limits, counts, keys only, sorting, bounds, old revisions', async (t) => {
  const world = await start(2n)
  for (let i = 0; i < 25; i += 1) await world.put(`k${String(i).padStart(2, '0')}`, `${25 - i}`)
  const all = { key: b('k'), rangeEnd: b('l') }
  t.match(await world.range({ ...all, limit: 10 }), { count: 25, more: true, kvs: { length: 10 } })
  t.match(await world.range({ ...all, countOnly: true }), { count: 25, more: false, kvs: [] })
  const keysOnly = await world.range({ ...all, limit: 1, keysOnly: true })
  t.match(keysOnly.kvs, [{ value: { length: 0 }, modRevision: 2, version: 1 }])
  const sorted = await world.range({ ...all, limit: 2, sortOrder: 'DESCEND', sortTarget: 'MOD' })
  t.same(keys(sorted), ['k24', 'k23'])
  t.equal(sorted.more, true)
  t.same(keys(await world.range({ ...all, sortTarget: 'CREATE', limit: 1 })), ['k00'])
  t.same(keys(await world.range({ ...all, minModRevision: 25 })), ['k23', 'k24'])
  t.same(keys(await world.range({ ...all, revision: 3 })), ['k00', 'k01'])
  t.same((await world.range({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) })).count, 25)
  t.same((await world.range({ key: b('k20'), rangeEnd: Uint8Array.of(0) })).count, 5)
  t.match(await world.range({ key: b('k05'), serializable: true }), { count: 1 })
})

void t.test('a large range is returned in one response although it is read in pages', async (t) => {
  const world = await start(3n)
  const operations = (from: number) =>
    Array.from({ length: 128 }, (_, i) => ({
      requestPut: { key: b(`k${String(from + i).padStart(6, '0')}`), value: b('v') },
    }))
  for (let i = 0; i < 20; i += 1) await world.txn({ success: operations(i * 128) })
  const all = { key: b('k'), rangeEnd: b('l') }
  const got = await world.range(all)
  t.match(got, { count: 2560, more: false, kvs: { length: 2560 } })
  t.equal(new Set(keys(got)).size, 2560)
  t.match(await world.range({ ...all, limit: 1500 }), { count: 2560, more: true, kvs: { length: 1500 } })
  const call = await world
    .at()
    .raw('/etcdserverpb.KV/RangeStream', kv.EtcdRangeRequest.encode({ ...all, limit: 2000 }))
  t.equal(call.status?.code, 0)
  const pieces = call.sent.map((piece) => kv.RangeStreamResponse.decode(piece).rangeResponse)
  t.ok(pieces.length > 1)
  t.equal(pieces.flatMap((piece) => piece?.kvs ?? []).length, 2000)
  t.ok(pieces.slice(0, -1).every((piece) => piece?.header === undefined && piece?.count === 0))
  t.match(pieces[pieces.length - 1], { header: { revision: 21 }, more: true, count: 2560 })
  const sorted = kv.EtcdRangeRequest.encode({ ...all, sortOrder: 'DESCEND' })
  t.equal((await world.at().raw('/etcdserverpb.KV/RangeStream', sorted)).status?.code, 12)
})

void t.test("Kubernetes' transactions: create, update, delete, each with its get on failure", async (t) => {
  const world = await start(4n)
  const guarded = (modRevision: number, success: kv.WrittenRequestOp): kv.WrittenTxnRequest => ({
    compare: [{ result: 'EQUAL', target: 'MOD', key: b('p'), modRevision }],
    success: [success],
    failure: [{ requestRange: { key: b('p') } }],
  })
  const put = (value: string) => ({ requestPut: { key: b('p'), value: b(value) } })
  const created = await world.txn(guarded(0, put('1')))
  t.match(created, {
    succeeded: true,
    header: { revision: 2 },
    responses: [{ responsePut: { header: { revision: 2 } } }],
  })
  const stale = await world.txn(guarded(0, put('2')))
  t.match(stale, { succeeded: false, header: { revision: 2 } })
  t.match(stale.responses, [
    { responseRange: { header: { revision: 2 }, count: 1, kvs: [{ modRevision: 2 }] } },
  ])
  t.match(await world.txn(guarded(2, put('3'))), { succeeded: true, header: { revision: 3 } })
  const removed = await world.txn(guarded(3, { requestDeleteRange: { key: b('p') } }))
  t.match(removed, {
    succeeded: true,
    responses: [{ responseDeleteRange: { deleted: 1, header: { revision: 4 } } }],
  })
})

void t.test('each result in a transaction has the revision as of its operation', async (t) => {
  const world = await start(5n)
  await world.put('a', '1')
  const outcome = await world.txn({
    success: [
      { requestRange: { key: b('a') } },
      { requestDeleteRange: { key: b('nothing') } },
      { requestPut: { key: b('b'), value: b('2') } },
      { requestTxn: { compare: [], success: [{ requestRange: { key: b('b') } }], failure: [] } },
    ],
  })
  t.match(outcome.responses, [
    { responseRange: { header: { revision: 2 } } },
    { responseDeleteRange: { header: { revision: 2 } } },
    { responsePut: { header: { revision: 3 } } },
    { responseTxn: { succeeded: true, responses: [{ responseRange: { header: { revision: 3 } } }] } },
  ])
})

void t.test('compares work for all targets, for ranges and with negative numbers', async (t) => {
  const world = await start(6n)
  await world.put('a', 'x')
  await world.put('b', 'x')
  const holds = async (compare: kv.WrittenTxnRequest['compare']) => (await world.txn({ compare })).succeeded
  const key = b('a')
  t.equal(await holds([{ key, target: 'VERSION', result: 'EQUAL', version: 1 }]), true)
  t.equal(await holds([{ key, target: 'CREATE', result: 'LESS', createRevision: 3 }]), true)
  t.equal(await holds([{ key, target: 'VALUE', result: 'NOT_EQUAL', value: b('x') }]), false)
  t.equal(await holds([{ key, target: 'LEASE', result: 'EQUAL' }]), true)
  t.equal(await holds([{ key, rangeEnd: b('c'), target: 'VALUE', result: 'EQUAL', value: b('x') }]), true)
  t.equal(await holds([{ key, target: 'MOD', result: 'GREATER', modRevision: -1 }]), true)
  t.equal(await holds([{ key, target: 'MOD', result: 'LESS', modRevision: -1 }]), false)
  t.equal(await holds([{ key, target: 'MOD', result: 'EQUAL', modRevision: -1 }]), false)
})

void t.test("errors have etcd's codes and texts", async (t) => {
  const world = await start(7n)
  await world.put('a', '1')
  await world.put('a', '2')
  t.equal((await world.compact(3)).status?.code, 0)
  const put = { requestPut: { key: b('a'), value: b('v') } }
  const cases: readonly [() => Promise<unknown>, number, string][] = [
    [() => world.put('', ''), 3, 'etcdserver: key is not provided'],
    [() => world.range({}), 3, 'etcdserver: key is not provided'],
    [() => world.deleteRange({}), 3, 'etcdserver: key is not provided'],
    [() => world.txn({ success: [{}] }), 3, 'etcdserver: key not found'],
    [() => world.txn({ success: [put, put] }), 3, 'etcdserver: duplicate key given in txn request'],
    [
      () => world.txn({ success: [put, { requestTxn: { failure: [put] } }] }),
      3,
      'etcdserver: duplicate key given in txn request',
    ],
    [
      () => world.txn({ success: Array.from({ length: 129 }, () => put) }),
      3,
      'etcdserver: too many operations in txn request',
    ],
    [() => world.put('a', 'v', { ignoreValue: true }), 3, 'etcdserver: value is provided'],
    [
      () => world.put('a', '', { ignoreLease: true, lease: '0000000000000001' }),
      3,
      'etcdserver: lease is provided',
    ],
    [() => world.put('new', '', { ignoreValue: true }), 3, 'etcdserver: key not found'],
    [() => world.put('a', '', { lease: '0000000000000001' }), 5, 'etcdserver: requested lease not found'],
    [
      () => world.range({ key: b('a'), revision: 2 }),
      11,
      'etcdserver: mvcc: required revision has been compacted',
    ],
    [
      () => world.range({ key: b('a'), revision: 9 }),
      11,
      'etcdserver: mvcc: required revision is a future revision',
    ],
    [
      () => world.range({ key: b('a'), revision: 2 ** 62 }),
      11,
      'etcdserver: mvcc: required revision is a future revision',
    ],
    [() => world.put('a', 'x'.repeat(1.5 * 1024 * 1024)), 3, 'etcdserver: request is too large'],
  ]
  for (const [call, code, message] of cases) await t.rejects(call(), { code, message })
  t.match((await world.compact(3)).status, {
    code: 11,
    message: 'etcdserver: mvcc: required revision has been compacted',
  })
  t.match((await world.compact(99)).status, {
    code: 11,
    message: 'etcdserver: mvcc: required revision is a future revision',
  })
  const badSort = Buffer.concat([kv.EtcdRangeRequest.encode({ key: b('a') }), Buffer.from('2863', 'hex')])
  t.match((await world.at().raw('/etcdserverpb.KV/Range', badSort)).status, {
    code: 3,
    message: 'etcdserver: invalid sort option',
  })
})

void t.test('a transaction with a million compares is rejected before it is fully decoded', async (t) => {
  const world = await start(12n)
  const compares = Buffer.from('0a00'.repeat(1_000_000), 'hex')
  const { status } = await world.at().raw('/etcdserverpb.KV/Txn', compares)
  t.match(status, { code: 3, message: 'etcdserver: too many operations in txn request' })
})

void t.test('a request outlives an election, however long elections take', async (t) => {
  const raftTuning = { heartbeatMs: 1_000, electionTimeoutMs: 10_000 }
  const world = new EtcdWorld({ seed: 11n, config: { raftTuning } })
  const leader = await world.start()
  const followers = world.cluster.members.filter((member) => member !== leader)
  const { links } = world.cluster.world.network
  for (const { name } of followers) {
    links.cut(leader.name, name)
    links.cut(name, leader.name)
  }
  // Wait until the connections are detected as dead.
  await world.cluster.world.run(4_000)
  const begin = (method: string, message: Uint8Array) => {
    const call = world.at(followers[0]).stream(`/etcdserverpb.KV/${method}`)
    call.onMessage(message)
    return call
  }
  const put = begin('Put', kv.PutRequest.encode({ key: b('a'), value: b('1') }))
  const range = begin('Range', kv.EtcdRangeRequest.encode({ key: b('a') }))
  await world.cluster.world.runUntil(() => put.status !== undefined && range.status !== undefined, 60_000)
  t.match([put.status, range.status], [{ code: 0 }, { code: 0 }])
})

void t.test('a request of the largest configurable size is written', async (t) => {
  const world = await start(10n, { maxRequestBytes: requestBytesLargest })
  const value = b('x'.repeat(requestBytesLargest - 100))
  const put = (more: number) =>
    world.at().raw('/etcdserverpb.KV/Put', kv.PutRequest.encode({ key: b('k'.repeat(more)), value }))
  t.match((await put(1)).status, { code: 0 })
  t.match((await put(200)).status, { code: 3, message: 'etcdserver: request is too large' })
  t.same(world.cluster.world.violations, [])
})

void t.test('malformed messages and unknown methods and services are rejected as in grpc-go', async (t) => {
  const world = await start(8n)
  const { status } = await world.at().raw('/etcdserverpb.KV/Put', Buffer.from('0a05', 'hex'))
  t.match(status, { code: 13, message: 'grpc: error unmarshalling request: unexpected EOF' })
  t.match((await world.at().raw('/etcdserverpb.KV/Nope', bytesOfText(''))).status, {
    code: 12,
    message: 'unknown method Nope for service etcdserverpb.KV',
  })
  t.match((await world.at().raw('/other.Service/Do', bytesOfText(''))).status, {
    code: 12,
    message: 'unknown service other.Service',
  })
  const silent = world.at().stream('/etcdserverpb.KV/Put')
  silent.onEnd()
  t.equal(silent.status?.code, 13)
})

void t.test(
  'a follower accepts writes, and require-leader calls fail immediately without a leader',
  async (t) => {
    const world = new EtcdWorld({ seed: 9n })
    const leader = await world.start()
    const [follower, other] = world.cluster.members.filter((member) => member !== leader)
    if (!follower || !other) throw new Error('no followers')
    const put = kv.PutRequest.encode({ key: b('a'), value: b('1') })
    const response = await world.at(follower).raw('/etcdserverpb.KV/Put', put, { hasleader: 'true' })
    t.match(response.status, { code: 0 })
    t.match(await world.range({ key: b('a') }, other), { count: 1 })
    world.cluster.kill(leader)
    world.cluster.kill(other)
    await world.cluster.world.runUntil(() => follower.member?.status().leaderId === undefined, 60_000)
    const refused = await world.at(follower).raw('/etcdserverpb.KV/Put', put, { hasleader: 'true' })
    t.match(refused.status, { code: 14, message: 'etcdserver: no leader' })
    const read = (...serializable: readonly boolean[]) => {
      const success = serializable.map((each) => ({ requestRange: { key: b('a'), serializable: each } }))
      return world.at(follower).raw('/etcdserverpb.KV/Txn', kv.EtcdTxnRequest.encode({ success }))
    }
    t.match(
      (await read(true, true)).status,
      { code: 0 },
      'a transaction of serializable reads needs no leader',
    )
    t.match(
      (await read(true, false)).status,
      { code: 14 },
      'a transaction with a linearizable read needs a leader',
    )
  },
)

import t from 'tap'
import * as table from '../../etcd-protocol/concurrency.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import { LeaseGrantRequest, LeaseGrantResponse } from '../../etcd-protocol/lease.ts'
import type { ProtobufMessage } from '../../../lib/platform/encoding/protobuf/message.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

const b = bytesOfText

async function start(seed: bigint) {
  const world = new EtcdWorld({ seed, members: 1 })
  await world.start()
  const call = <Out, In, Out2, In2>(
    path: string,
    messages: readonly [ProtobufMessage<Out, In>, ProtobufMessage<Out2, In2>],
    request: In,
  ) => world.at().unary(path, messages, request)
  return {
    world,
    call,
    grant: async (ttl: number) =>
      (await call('/etcdserverpb.Lease/LeaseGrant', [LeaseGrantRequest, LeaseGrantResponse], { ttl })).id,
    lock: (lease: string) => {
      const stream = world.at().stream('/v3lockpb.Lock/Lock')
      stream.onMessage(table.LockRequest.encode({ name: b('l'), lease }))
      return stream
    },
    campaign: (lease: string, value: string) => {
      const stream = world.at().stream('/v3electionpb.Election/Campaign')
      stream.onMessage(table.CampaignRequest.encode({ name: b('e'), lease, value: b(value) }))
      return stream
    },
  }
}

void t.test('a lock has one holder and passes to waiters in FIFO order', async (t) => {
  const { world, call, grant, lock } = await start(1n)
  const first = lock(await grant(60))
  await world.at().until(() => first.status !== undefined)
  const second = lock(await grant(60))
  await world.put('x', '1')
  const third = lock(await grant(60))
  await world.cluster.world.runUntil(() => false, 1_000)
  t.equal(second.status, undefined)
  const { key } = table.LockResponse.decode(first.sent[0] ?? b(''))
  t.match(textOfBytes(key), /^l\/[0-9a-f]+$/)
  await call('/v3lockpb.Lock/Unlock', [table.UnlockRequest, HeaderOnly], { key })
  await world.at().until(() => second.status !== undefined)
  t.equal(second.status?.code, 0)
  t.equal(third.status, undefined)
  second.onCancel()
  await call('/v3lockpb.Lock/Unlock', [table.UnlockRequest, HeaderOnly], {
    key: table.LockResponse.decode(second.sent[0] ?? b('')).key,
  })
  await world.at().until(() => third.status !== undefined)
  t.equal(third.status?.code, 0)
})

void t.test('a canceled waiter leaves no key, and a holder can reacquire its lock', async (t) => {
  const { world, grant, lock } = await start(2n)
  const holder = await grant(60)
  const first = lock(holder)
  await world.at().until(() => first.status !== undefined)
  const again = lock(holder)
  await world.at().until(() => again.status !== undefined)
  t.same(
    again.sent.map((message) => textOfBytes(table.LockResponse.decode(message).key)),
    [textOfBytes(table.LockResponse.decode(first.sent[0] ?? b('')).key)],
  )
  const waiter = lock(await grant(60))
  await world.cluster.world.runUntil(() => false, 500)
  t.equal((await world.range({ key: b('l/'), rangeEnd: b('l0') })).count, 2)
  waiter.onCancel()
  await world.cluster.world.runUntil(() => false, 500)
  t.equal((await world.range({ key: b('l/'), rangeEnd: b('l0') })).count, 1)
})

void t.test(
  'a lock without a lease gets one and expires with it, and an unknown lease is rejected',
  async (t) => {
    const { world, lock } = await start(3n)
    const first = lock('0000000000000000')
    const second = lock('0000000000000000')
    await world.at().until(() => first.status !== undefined)
    t.equal(second.status, undefined)
    await world.cluster.world.runUntil(() => second.status !== undefined, 90_000)
    t.equal(second.status?.code === 0 || second.status?.message === 'mutex: session is expired', true)
    const unknown = lock('00000000000000aa')
    await world.at().until(() => unknown.status !== undefined)
    t.match(unknown.status, { code: 5, message: 'etcdserver: requested lease not found' })
  },
)

void t.test('a lock waiter keeps waiting when its member loses the leader', async (t) => {
  const world = new EtcdWorld({ seed: 5n })
  const leader = await world.start()
  const [follower, other] = world.cluster.members.filter((member) => member !== leader)
  if (!follower || !other) throw new Error('no followers')
  const lock = () => {
    const stream = world.at(follower).stream('/v3lockpb.Lock/Lock')
    stream.onMessage(table.LockRequest.encode({ name: b('l') }))
    return stream
  }
  const first = lock()
  await world.at(follower).until(() => first.status !== undefined)
  const second = lock()
  await world.cluster.world.run(500)
  for (const member of [leader, other]) world.cluster.kill(member)
  await world.cluster.world.run(6_000)
  t.equal(second.status, undefined)
  for (const member of [leader, other]) await world.cluster.restart(member)
  await world.cluster.waitForLeader()
  const { key } = table.LockResponse.decode(first.sent[0] ?? b(''))
  await world.at().unary('/v3lockpb.Lock/Unlock', [table.UnlockRequest, HeaderOnly], { key })
  await world.cluster.world.runUntil(() => second.status !== undefined, 10_000)
  t.match(second.status, { code: 0 })
})

void t.test(
  'an election has one observable leader, and the next candidate takes over when it resigns',
  async (t) => {
    const { world, call, grant, campaign } = await start(4n)
    const leaderOf = [table.LeaderRequest, table.LeaderResponse] as const
    const invoke = () => call('/v3electionpb.Election/Leader', leaderOf, { name: b('e') })
    await t.rejects(invoke(), { code: 2, message: 'election: no leader' })
    const observer = world.at().stream('/v3electionpb.Election/Observe')
    observer.onMessage(table.LeaderRequest.encode({ name: b('e') }))
    const observed = () =>
      observer.sent.map((message) => textOfBytes(table.LeaderResponse.decode(message).kv?.value))
    const one = campaign(await grant(60), 'one')
    await world.at().until(() => one.status !== undefined)
    const two = campaign(await grant(60), 'two')
    await world.cluster.world.runUntil(() => false, 500)
    t.equal(two.status, undefined)
    t.equal(textOfBytes((await invoke()).kv?.value), 'one')
    const { leader } = table.CampaignResponse.decode(one.sent[0] ?? b(''))
    t.equal(textOfBytes(leader?.name), 'e')
    const proclaim = [table.ProclaimRequest, HeaderOnly] as const
    await call('/v3electionpb.Election/Proclaim', proclaim, { leader, value: b('one says') })
    await world.at().until(() => observed().includes('one says'))
    await call('/v3electionpb.Election/Resign', [table.ResignRequest, HeaderOnly], { leader })
    await world.at().until(() => two.status !== undefined && observed().includes('two'))
    t.same(observed(), ['one', 'one says', 'two'])
    await t.rejects(call('/v3electionpb.Election/Proclaim', proclaim, { leader, value: b('late') }), {
      code: 2,
      message: 'election: not leader',
    })
    await t.rejects(call('/v3electionpb.Election/Proclaim', proclaim, {}), {
      code: 2,
      message: '"leader" field must be provided',
    })
    observer.onCancel()
    await world.at().until(() => observer.status !== undefined)
    t.equal(observer.status?.code, 1)
  },
)

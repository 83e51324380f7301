import t from 'tap'
import * as table from '../../etcd-protocol/cluster.ts'
import * as kv from '../../etcd-protocol/kv.ts'
import { Empty, HeaderOnly } from '../../etcd-protocol/header.ts'
import {
  HashKvRequest,
  HashKvResponse,
  HashResponse,
  MoveLeaderRequest,
  StatusResponse,
} from '../../etcd-protocol/maintenance.ts'
import type { ProtobufMessage } from '../../../lib/platform/encoding/protobuf/message.ts'
import { bytesOfText, EtcdWorld } from './etcd-world.fixture.ts'

async function start(seed: bigint) {
  const world = new EtcdWorld({ seed })
  const leader = await world.start()
  const invoke = <Out, In, Out2, In2>(
    method: string,
    messages: readonly [ProtobufMessage<Out, In>, ProtobufMessage<Out2, In2>],
    request: In,
    member = leader,
  ) => world.at(member).unary(`/etcdserverpb.${method}`, messages, request)
  return { world, leader, invoke }
}

void t.test('members are listed with names and URLs, added as learners, updated and removed', async (t) => {
  const { world, leader, invoke } = await start(1n)
  const list = async () =>
    (await invoke('Cluster/MemberList', [table.MemberListRequest, table.MembersResponse], {})).members
  await world.cluster.world.runUntil(() => false, 2_000)
  const before = await list()
  t.equal(before.length, 3)
  t.same(new Set(before.map(({ name }) => name)), new Set(['m1', 'm2', 'm3']))
  t.ok(
    before.every(
      ({ id, peerUrls, clientUrls }) =>
        /^[0-9a-f]{16}$/.test(id) && peerUrls.length === 1 && clientUrls.length === 1,
    ),
  )
  await world.cluster.world.runUntil(() => false, 6_000)
  const added = await invoke('Cluster/MemberAdd', [table.MemberAddRequest, table.MemberAddResponse], {
    peerUrls: ['https://m4:2380'],
    isLearner: true,
  })
  t.match(added, {
    member: { name: '', isLearner: true, peerUrls: ['https://m4:2380'] },
    members: { length: 4 },
  })
  const id = added.member?.id ?? ''
  const byId = [table.MemberIdRequest, table.MembersResponse] as const
  await t.rejects(invoke('Cluster/MemberPromote', byId, { id }), {
    code: 9,
    message: 'etcdserver: can only promote a learner member which is in sync with leader',
  })
  const update = [table.MemberUpdateRequest, table.MembersResponse] as const
  const updated = await invoke('Cluster/MemberUpdate', update, { id, peerUrls: ['https://m4:2381'] })
  t.same(updated.members.find((member) => member.id === id)?.peerUrls, ['https://m4:2381'])
  t.match(await invoke('Cluster/MemberRemove', byId, { id }), { members: { length: 3 } })
  await t.rejects(invoke('Cluster/MemberRemove', byId, { id: '00000000000000aa' }), {
    code: 5,
    message: 'etcdserver: member not found',
  })
  await t.rejects(invoke('Cluster/MemberPromote', byId, { id: leader.member?.id ?? '' }), {
    code: 9,
    message: 'etcdserver: can only promote a learner member',
  })
})

void t.test('only the leader accepts MoveLeader', async (t) => {
  const { world, leader, invoke } = await start(2n)
  const target = world.cluster.members.find((member) => member !== leader)
  const targetId = target?.member?.id ?? ''
  const move = [MoveLeaderRequest, HeaderOnly] as const
  await t.rejects(invoke('Maintenance/MoveLeader', move, { targetId }, target), {
    code: 9,
    message: 'etcdserver: not leader',
  })
  await t.rejects(invoke('Maintenance/MoveLeader', move, { targetId: '00000000000000aa' }), {
    code: 9,
    message: 'etcdserver: bad leader transferee',
  })
  await invoke('Maintenance/MoveLeader', move, { targetId })
  t.equal(world.cluster.leader(), target)
})

void t.test('members with the same state have the same hash, before and after defragmentation', async (t) => {
  const { world, invoke } = await start(3n)
  await world.put('a', '1')
  await world.put('a', '2')
  await world.cluster.world.runUntil(() => false, 1_000)
  const hashes = await Promise.all(
    world.cluster.members.map((member) =>
      invoke('Maintenance/HashKV', [HashKvRequest, HashKvResponse], {}, member),
    ),
  )
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1)
  t.match(hashes[0], { header: { revision: 3 }, hashRevision: 3 })
  const old = await invoke('Maintenance/HashKV', [HashKvRequest, HashKvResponse], { revision: 2 })
  t.not(old.hash, hashes[0]?.hash)
  await invoke('Maintenance/Defragment', [Empty, HeaderOnly], {})
  t.match(await invoke('Maintenance/Hash', [Empty, HashResponse], {}), { header: { revision: 3 } })
  await t.rejects(invoke('Maintenance/HashKV', [HashKvRequest, HashKvResponse], { revision: 9 }), {
    code: 11,
  })
  t.equal((await world.at().raw('/etcdserverpb.Maintenance/HashKV', bytesOfText('?'))).status?.code, 13)
})

void t.test('a learner serves only serializable reads until it is promoted', async (t) => {
  const { world, invoke } = await start(4n)
  const { cluster } = world
  await world.put('a', '1')
  await cluster.world.runUntil(() => false, 6_000)
  const added = await invoke('Cluster/MemberAdd', [table.MemberAddRequest, table.MemberAddResponse], {
    peerUrls: ['https://m4:2380'],
    isLearner: true,
  })
  const learner = cluster.addMachine(
    'm4',
    cluster.members.map(({ name }) => name),
  )
  await cluster.startMember(learner)
  const range = [kv.EtcdRangeRequest, kv.EtcdRangeResponse] as const
  const stale = { key: bytesOfText('a'), serializable: true }
  const caughtUp = async () => (await invoke('KV/Range', range, stale, learner)).count === 1
  while (!(await caughtUp())) await cluster.world.runUntil(() => false, 100)
  const refused = { code: 9, message: 'etcdserver: rpc not supported for learner' }
  await t.rejects(invoke('KV/Range', range, { key: bytesOfText('a') }, learner), refused)
  await t.rejects(
    invoke('KV/Put', [kv.PutRequest, kv.PutResponse], { key: bytesOfText('a') }, learner),
    refused,
  )
  await t.rejects(invoke('Maintenance/Defragment', [Empty, HeaderOnly], {}, learner), refused)
  t.match(await invoke('Maintenance/Status', [Empty, StatusResponse], {}, learner), { isLearner: true })
  t.equal(world.at(learner).stream('/etcdserverpb.Watch/Watch').status?.message, refused.message)
  const promoted = await invoke('Cluster/MemberPromote', [table.MemberIdRequest, table.MembersResponse], {
    id: added.member?.id,
  })
  t.ok(promoted.members.every(({ isLearner }) => !isLearner))
  await cluster.world.runUntil(() => false, 1_000)
  t.match(await invoke('KV/Range', range, { key: bytesOfText('a') }, learner), { count: 1 })
})

import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import * as table from '../../etcd-protocol/auth.ts'
import { CampaignRequest, LockRequest, LockResponse, UnlockRequest } from '../../etcd-protocol/concurrency.ts'
import { Empty } from '../../etcd-protocol/header.ts'
import * as kv from '../../etcd-protocol/kv.ts'
import * as lease from '../../etcd-protocol/lease.ts'
import { EtcdAlarmRequest } from '../../etcd-protocol/maintenance.ts'
import { EtcdWatchRequest, WatchResponse } from '../../etcd-protocol/watch.ts'
import { bytesOfText, EtcdWorld } from './etcd-world.fixture.ts'

const b = bytesOfText
const id = '00000000000000aa'
const denied = { code: 7, message: 'etcdserver: permission denied' }
const userEmpty = { code: 3, message: 'etcdserver: user name is empty' }
const valid = { code: 0 }

/**
 * Starts a cluster with auth enabled and the users root, joe (read-write `a`, read `b`) and cert (no
 * password).
 */
async function start(seed: bigint, members = 1) {
  const world = new EtcdWorld({ seed, members })
  await world.start()
  const call = async (path: string, message: Uint8Array, token?: string) =>
    (await world.at().raw(`/${path}`, message, token === undefined ? {} : { token })).status
  const auth = (method: string, message: Uint8Array) => call(`etcdserverpb.Auth/${method}`, message)
  const addUser = (name: string, password: string, role: string) =>
    auth('UserAdd', table.UserAddRequest.encode({ name, password }))
      .then(() => auth('RoleAdd', table.NameRequest.encode({ name: role })))
      .then(() => auth('UserGrantRole', table.UserGrantRoleRequest.encode({ user: name, role })))
  await addUser('root', 'r', 'root')
  await addUser('joe', 'j', 'joes')
  for (const [key, permType] of [
    ['a', 'READWRITE'],
    ['b', 'READ'],
  ] as const) {
    const perm = { key: b(key), permType }
    await auth('RoleGrantPermission', table.RoleGrantPermissionRequest.encode({ name: 'joes', perm }))
  }
  t.match(await auth('AuthEnable', Empty.encode({})), valid)
  const tokenOf = async (name: string, password: string) => {
    const request = table.AuthenticateRequest.encode({ name, password })
    const { sent } = await world.at().raw('/etcdserverpb.Auth/Authenticate', request)
    return table.AuthenticateResponse.decode(sent[0] ?? b('')).token
  }
  return { world, call, tokenOf, joe: await tokenOf('joe', 'j'), root: await tokenOf('root', 'r') }
}

const range = (key: string, rangeEnd = '') =>
  kv.EtcdRangeRequest.encode({ key: b(key), rangeEnd: b(rangeEnd) })
const put = (key: string, more = {}) => kv.PutRequest.encode({ key: b(key), value: b('v'), ...more })

void t.test('keys: each RPC requires permission on its keys and rejects anonymous callers', async (t) => {
  const { call, joe, root } = await start(1n)
  const inner = { success: [{ requestPut: { key: b('b'), value: b('v') } }] }
  const cases = [
    ['Put', put('a'), valid],
    ['Put', put('b'), denied],
    ['Put', put('a', { prevKv: true }), valid],
    ['Range', range('b'), valid],
    ['Range', range('a', 'c'), denied],
    ['Range', range('a', 'b'), denied],
    ['RangeStream', range('b', '\0'), denied],
    ['DeleteRange', kv.DeleteRangeRequest.encode({ key: b('a') }), valid],
    ['DeleteRange', kv.DeleteRangeRequest.encode({ key: b('a'), rangeEnd: b('\0') }), denied],
    ['Txn', kv.EtcdTxnRequest.encode({ success: [{ requestTxn: inner }] }), denied],
    ['Txn', kv.EtcdTxnRequest.encode({ success: [{ requestRange: { key: b('c') } }] }), denied],
    ['Txn', kv.EtcdTxnRequest.encode({ compare: [{ key: b('c'), target: 'VERSION', version: 0 }] }), denied],
    ['Compact', kv.CompactionRequest.encode({ revision: 2 }), denied],
  ] as const
  for (const [method, message, expected] of cases) {
    t.match(await call(`etcdserverpb.KV/${method}`, message, joe), expected, `${method} as joe`)
    t.match(await call(`etcdserverpb.KV/${method}`, message), userEmpty, `${method} anonymously`)
  }
  t.match(await call('etcdserverpb.KV/Put', put('b'), root), valid)
  t.match(await call('etcdserverpb.KV/Compact', kv.CompactionRequest.encode({ revision: 2 }), root), valid)
  t.match(await call('etcdserverpb.KV/Put', put('a'), `Bearer ${joe}`), valid)
})

void t.test(
  'leases: a lease with an inaccessible key cannot be read, renewed, revoked or attached to',
  async (t) => {
    const { world, call, joe, root } = await start(2n)
    const on = (method: string, message: Uint8Array, token?: string) =>
      call(`etcdserverpb.Lease/${method}`, message, token)
    t.match(await on('LeaseGrant', lease.LeaseGrantRequest.encode({ id, ttl: 1000 })), userEmpty)
    t.match(await on('LeaseGrant', lease.LeaseGrantRequest.encode({ id, ttl: 1000 }), joe), valid)
    const renew = async (token: string) => {
      const stream = world.at().stream('/etcdserverpb.Lease/LeaseKeepAlive', { token })
      stream.onMessage(lease.LeaseIdRequest.encode({ id }))
      await world.cluster.world.runUntil(() => stream.sent.length > 0 || stream.status !== undefined, 5_000)
      return stream.status ?? valid
    }
    t.match(await renew(joe), valid)
    t.match(await call('etcdserverpb.KV/Put', put('c', { lease: id }), root), valid)
    t.match(await renew(joe), denied)
    t.match(await renew(root), valid)
    t.match(await on('LeaseTimeToLive', lease.LeaseTimeToLiveRequest.encode({ id }), joe), valid)
    const ttl = lease.LeaseTimeToLiveRequest.encode({ id, keys: true })
    t.match(await on('LeaseTimeToLive', ttl, joe), denied)
    t.match(await on('LeaseRevoke', lease.LeaseIdRequest.encode({ id }), joe), denied)
    t.match(await call('etcdserverpb.KV/Put', put('a', { lease: id }), joe), denied)
    t.match(await on('LeaseLeases', Empty.encode({})), userEmpty)
    t.match(await on('LeaseLeases', Empty.encode({}), joe), denied, 'not even the readable ones are returned')
    t.match(await on('LeaseLeases', Empty.encode({}), root), valid)
    t.match(await on('LeaseTimeToLive', ttl, root), valid)
    t.match(await on('LeaseRevoke', lease.LeaseIdRequest.encode({ id }), root), valid)
    t.match(await on('LeaseLeases', Empty.encode({}), joe), valid)
  },
)

void t.test('maintenance and cluster: root is required, except for methods open to all users', async (t) => {
  const { call, joe, root } = await start(3n)
  const raise = EtcdAlarmRequest.encode({ action: 'ACTIVATE', alarm: 'NOSPACE' })
  const none = Empty.encode({})
  const roots = ['Snapshot', 'Hash', 'HashKV', 'Defragment', 'MoveLeader', 'Downgrade'].map(
    (method) => `Maintenance/${method}`,
  )
  const changes = ['MemberAdd', 'MemberRemove', 'MemberUpdate', 'MemberPromote']
  for (const path of [...roots, ...changes.map((method) => `Cluster/${method}`)]) {
    t.match(await call(`etcdserverpb.${path}`, none), userEmpty, path)
    t.match(await call(`etcdserverpb.${path}`, none, joe), denied, path)
  }
  t.match(await call('etcdserverpb.Maintenance/Alarm', raise), userEmpty)
  t.match(await call('etcdserverpb.Maintenance/Alarm', raise, joe), denied)
  t.match(await call('etcdserverpb.Maintenance/HashKV', none, root), valid)
  t.match(await call('etcdserverpb.Cluster/MemberList', none), userEmpty)
  t.match(await call('etcdserverpb.Cluster/MemberList', none, joe), valid)
  t.match(
    await call('etcdserverpb.Maintenance/Alarm', EtcdAlarmRequest.encode({ action: 'GET' }), joe),
    valid,
  )
  t.match(await call('etcdserverpb.Maintenance/Alarm', EtcdAlarmRequest.encode({ action: 'GET' })), userEmpty)
  t.match(await call('etcdserverpb.Maintenance/Status', none), userEmpty)
  t.match(await call('etcdserverpb.Maintenance/Status', none, joe), valid)
  t.match(await call('etcdserverpb.Maintenance/Alarm', raise, root), valid)
})

void t.test('locks and elections: normal key permissions apply', async (t) => {
  const { call, joe } = await start(4n)
  t.match(await call('v3lockpb.Lock/Lock', LockRequest.encode({ name: b('x') }), joe), denied)
  t.match(await call('v3lockpb.Lock/Lock', LockRequest.encode({ name: b('x') })), userEmpty)
  const campaign = CampaignRequest.encode({ name: b('x'), value: b('v') })
  t.match(await call('v3electionpb.Election/Campaign', campaign, joe), denied)
})

void t.test('a lock waiter still acquires the lock after users change', async (t) => {
  const { world, call, joe, root } = await start(7n)
  const change = (method: string, message: Uint8Array) => call(`etcdserverpb.Auth/${method}`, message, root)
  const perm = { key: b('m/'), rangeEnd: b('m0'), permType: 'READWRITE' as const }
  t.match(
    await change('RoleGrantPermission', table.RoleGrantPermissionRequest.encode({ name: 'joes', perm })),
    valid,
  )
  const lock = async (isHeld: boolean) => {
    const waiting = world.at().stream('/v3lockpb.Lock/Lock', { token: joe })
    waiting.onMessage(LockRequest.encode({ name: b('m') }))
    await world.cluster.world.runUntil(() => waiting.status !== undefined, isHeld ? 500 : 5_000)
    return waiting
  }
  const first = await lock(false)
  const second = await lock(true)
  t.equal(second.status, undefined, 'it waits')
  t.match(await change('RoleAdd', table.NameRequest.encode({ name: 'another' })), valid)
  const { key } = LockResponse.decode(first.sent[0] ?? b(''))
  t.match(await call('v3lockpb.Lock/Unlock', UnlockRequest.encode({ key }), joe), valid)
  await world.cluster.world.runUntil(() => second.status !== undefined, 5_000)
  t.match(second.status, valid)
})

void t.test(
  'watches: read permission is required, and the cancel reason has the format of a Go error',
  async (t) => {
    const { world, joe } = await start(5n)
    const watch = async (key: string, rangeEnd: string, token?: string) => {
      const call = world.at().stream('/etcdserverpb.Watch/Watch', token === undefined ? {} : { token })
      call.onMessage(EtcdWatchRequest.encode({ createRequest: { key: b(key), rangeEnd: b(rangeEnd) } }))
      await world.cluster.world.runUntil(() => call.sent.length > 0, 5_000)
      const { canceled, cancelReason } = WatchResponse.decode(call.sent[0] ?? b(''))
      return canceled ? cancelReason : 'created'
    }
    const deniedReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'
    t.equal(await watch('b', '', joe), 'created')
    t.equal(await watch('b', '\0', joe), deniedReason)
    t.equal(await watch('b', 'c', joe), deniedReason)
    t.equal(await watch('', '\0', joe), deniedReason)
    t.match(await watch('b', ''), /code = InvalidArgument desc = etcdserver: user name is empty/)
    t.match(
      await watch('b', '', 'invented.1'),
      /code = Unauthenticated desc = etcdserver: invalid auth token/,
    )
  },
)

void t.test('a token works on every member, even one that has not yet applied its entry', async (t) => {
  const { world, joe } = await start(6n, 3)
  for (const member of world.cluster.members) {
    const found = await world.at(member).raw('/etcdserverpb.KV/Range', range('a'), { token: joe })
    t.match(found.status, valid, member.name)
  }
})

void t.test('a put canceled while waiting for its token is not applied', async (t) => {
  const { world, tokenOf } = await start(8n, 3)
  const { world: simulated, members } = world.cluster
  const leader = defined(world.cluster.leader(), 'leader')
  const behind = defined(
    members.find((member) => member !== leader),
    'follower',
  )
  simulated.network.links.cut(leader.name, behind.name)
  const token = await tokenOf('root', 'r')
  const call = world.at(behind).stream('/etcdserverpb.KV/Put', { token })
  call.onMessage(put('a'))
  call.onCancel()
  simulated.network.links.healAll()
  await simulated.run(5000)
  const { sent } = await world.at().raw('/etcdserverpb.KV/Range', range('a'), { token })
  t.match(kv.EtcdRangeResponse.decode(sent[0] ?? b('')), { count: 0 })
})

void t.test('a user may run a read-only transaction that is long enough to go through the log', async (t) => {
  const { call, root } = await start(9n)
  for (let key = 0; key < 9; key += 1)
    await call('etcdserverpb.KV/Put', put(`k${key}`, { value: new Uint8Array(1024 * 1024) }), root)
  const read = kv.EtcdTxnRequest.encode({ success: [{ requestRange: { key: b('k'), rangeEnd: b('l') } }] })
  t.match(await call('etcdserverpb.KV/Txn', read, root), valid)
})

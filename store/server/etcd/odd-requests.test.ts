/** Nonsensical requests must get a response, and must never put an undecodable entry in the log. */
import t from 'tap'
import * as auth from '../../etcd-protocol/auth.ts'
import * as cluster from '../../etcd-protocol/cluster.ts'
import * as kv from '../../etcd-protocol/kv.ts'
import * as lease from '../../etcd-protocol/lease.ts'
import * as maintenance from '../../etcd-protocol/maintenance.ts'
import { bytesOfText, EtcdWorld } from './etcd-world.fixture.ts'

const noId = '0000000000000000'
const highId = 'ffffffffffffffff'
const key = bytesOfText('a')
const far = 2 ** 62
const varint = (tag: number, ...rest: readonly number[]) => new Uint8Array([tag << 3, ...rest])
const minusOne = [255, 255, 255, 255, 255, 255, 255, 255, 255, 1]

const requests: readonly (readonly [method: string, request: Uint8Array])[] = [
  ['Lease/LeaseKeepAlive', lease.LeaseIdRequest.encode({ id: noId })],
  ['Lease/LeaseKeepAlive', lease.LeaseIdRequest.encode({ id: highId })],
  ['Lease/LeaseRevoke', lease.LeaseIdRequest.encode({ id: noId })],
  ['Lease/LeaseRevoke', lease.LeaseIdRequest.encode({ id: highId })],
  ['Lease/LeaseTimeToLive', lease.LeaseTimeToLiveRequest.encode({ id: noId, keys: true })],
  ['Lease/LeaseGrant', varint(1, ...minusOne)],
  ['Lease/LeaseGrant', lease.LeaseGrantRequest.encode({ id: highId, ttl: 9_000_000_000 })],
  ['Lease/LeaseGrant', lease.LeaseGrantRequest.encode({ id: noId, ttl: far })],
  ['KV/Compact', varint(1, ...minusOne)],
  ['KV/Compact', kv.CompactionRequest.encode({ revision: 0 })],
  ['KV/Compact', kv.CompactionRequest.encode({ revision: far })],
  ['KV/Put', kv.PutRequest.encode({ key, lease: highId })],
  ['KV/Range', new Uint8Array([10, 1, 97, 24, ...minusOne, 32, ...minusOne])],
  ['KV/DeleteRange', kv.DeleteRangeRequest.encode({ key, rangeEnd: bytesOfText('\0') })],
  ['Maintenance/Alarm', new Uint8Array([8, 1, 24, 0])],
  ['Maintenance/Alarm', new Uint8Array([8, 1, 16, ...minusOne, 24, 0])],
  ['Maintenance/Alarm', new Uint8Array([8, 2, 24, 0])],
  ['Maintenance/Alarm', new Uint8Array([8, 1, 24, 9])],
  ['Maintenance/Alarm', new Uint8Array([8, 9, 24, 1])],
  ['Maintenance/HashKV', varint(1, ...minusOne)],
  ['Maintenance/MoveLeader', maintenance.MoveLeaderRequest.encode({ targetId: noId })],
  ['Auth/UserAdd', auth.UserAddRequest.encode({ name: '' })],
  ['Auth/UserAdd', auth.UserAddRequest.encode({ name: '\u0000', password: '' })],
  ['Auth/UserAdd', auth.UserAddRequest.encode({ name: 'u', hashedPassword: '?' })],
  ['Auth/UserAdd', auth.UserAddRequest.encode({ name: 'n', options: { noPassword: true } })],
  ['Auth/UserChangePassword', auth.UserChangePasswordRequest.encode({ name: 'n', hashedPassword: '?' })],
  ['Auth/UserGrantRole', auth.UserGrantRoleRequest.encode({ user: 'n', role: '' })],
  ['Auth/RoleAdd', auth.NameRequest.encode({ name: '' })],
  ['Auth/RoleAdd', auth.NameRequest.encode({ name: 'r' })],
  ['Auth/RoleGrantPermission', auth.RoleGrantPermissionRequest.encode({ name: 'r' })],
  ['Auth/RoleGrantPermission', new Uint8Array([10, 1, 114, 18, 5, 8, 9, 18, 1, 97])],
  ['Auth/RoleGrantPermission', new Uint8Array([10, 1, 114, 18, 12, 8, 1, 18, 1, 98, 26, 1, 97])],
  ['Auth/RoleRevokePermission', auth.RoleRevokePermissionRequest.encode({ role: 'r' })],
  ['Cluster/MemberAdd', cluster.MemberAddRequest.encode({ peerUrls: [] })],
  ['Cluster/MemberAdd', cluster.MemberAddRequest.encode({ peerUrls: ['?'] })],
  ['Cluster/MemberRemove', cluster.MemberIdRequest.encode({ id: noId })],
  ['Cluster/MemberPromote', cluster.MemberIdRequest.encode({ id: noId })],
  ['Cluster/MemberUpdate', cluster.MemberUpdateRequest.encode({ id: noId, peerUrls: [] })],
]

void t.test('every nonsensical request gets a response, and no member halts', async (t) => {
  const world = new EtcdWorld({ seed: 1n })
  await world.start()
  for (const [method, request] of requests) {
    const name = `${method} ${Buffer.from(request).toString('hex')}`
    t.ok((await world.at().raw(`/etcdserverpb.${method}`, request)).status, name)
    await world.cluster.world.run(100)
    t.same(world.cluster.world.violations, [], name)
  }
})

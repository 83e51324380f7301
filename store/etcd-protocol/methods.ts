/**
 * Every method of etcd's API, with its gRPC path, message types, streaming mode and JSON gateway paths.
 * Source: `api/etcdserverpb/rpc.proto` and related files (`google.api.http` options) in etcd 3.4 to 3.7.
 */
import * as auth from './auth.ts'
import * as cluster from './cluster.ts'
import * as concurrency from './concurrency.ts'
import { Empty, HeaderOnly } from './header.ts'
import * as health from './health.ts'
import * as kv from './kv.ts'
import * as lease from './lease.ts'
import * as maintenance from './maintenance.ts'
import type { ProtobufMessage } from '../../lib/platform/encoding/protobuf/message.ts'
import * as watch from './watch.ts'

/** A type-erased message, for converting between protobuf and JSON. */
export interface AnyMessage {
  /** Converts grpc-gateway JSON to protobuf. @throws ProtoError */
  bytesFromJson(json: unknown): Uint8Array
  /** Converts protobuf to grpc-gateway JSON. @throws ProtoError */
  jsonFromBytes(bytes: Uint8Array): Readonly<Record<string, unknown>>
}

export interface EtcdMethod {
  /** As in gRPC's `:path`. */
  readonly path: string
  /** The method's POST paths on the JSON gateway, if any. */
  readonly http: readonly string[]
  readonly request: AnyMessage
  readonly response: AnyMessage
  readonly streams: 'none' | 'response' | 'both'
}

function anyOf<Out, In>(table: ProtobufMessage<Out, In>): AnyMessage {
  return {
    bytesFromJson: (json) => table.encode(table.fromJson(json)),
    jsonFromBytes: (bytes) => table.toJson(table.decode(bytes)),
  }
}

interface MethodOf<Q1, Q2, A1, A2> {
  readonly http: readonly string[]
  readonly in: ProtobufMessage<Q1, Q2>
  readonly out: ProtobufMessage<A1, A2>
  readonly streams?: EtcdMethod['streams']
}

function service(name: string) {
  return <Q1, Q2, A1, A2>(method: string, about: MethodOf<Q1, Q2, A1, A2>): EtcdMethod => ({
    path: `/${name}/${method}`,
    http: about.http.map((path) => `/v3/${path}`),
    request: anyOf(about.in),
    response: anyOf(about.out),
    streams: about.streams ?? 'none',
  })
}

const kvOf = service('etcdserverpb.KV')
const watchOf = service('etcdserverpb.Watch')
const leaseOf = service('etcdserverpb.Lease')
const clusterOf = service('etcdserverpb.Cluster')
const maintenanceOf = service('etcdserverpb.Maintenance')
const authOf = service('etcdserverpb.Auth')
const lockOf = service('v3lockpb.Lock')
const electionOf = service('v3electionpb.Election')
const healthOf = service('grpc.health.v1.Health')

const keyValue: readonly EtcdMethod[] = [
  kvOf('Range', { http: ['kv/range'], in: kv.EtcdRangeRequest, out: kv.EtcdRangeResponse }),
  kvOf('RangeStream', {
    http: [],
    in: kv.EtcdRangeRequest,
    out: kv.RangeStreamResponse,
    streams: 'response',
  }),
  kvOf('Put', { http: ['kv/put'], in: kv.PutRequest, out: kv.PutResponse }),
  kvOf('DeleteRange', { http: ['kv/deleterange'], in: kv.DeleteRangeRequest, out: kv.DeleteRangeResponse }),
  kvOf('Txn', { http: ['kv/txn'], in: kv.EtcdTxnRequest, out: kv.EtcdTxnResponse }),
  kvOf('Compact', { http: ['kv/compaction'], in: kv.CompactionRequest, out: HeaderOnly }),
  watchOf('Watch', {
    http: ['watch'],
    in: watch.EtcdWatchRequest,
    out: watch.WatchResponse,
    streams: 'both',
  }),
]

const leases: readonly EtcdMethod[] = [
  leaseOf('LeaseGrant', {
    http: ['lease/grant'],
    in: lease.LeaseGrantRequest,
    out: lease.LeaseGrantResponse,
  }),
  leaseOf('LeaseRevoke', {
    http: ['lease/revoke', 'kv/lease/revoke'],
    in: lease.LeaseIdRequest,
    out: HeaderOnly,
  }),
  leaseOf('LeaseKeepAlive', {
    http: ['lease/keepalive'],
    in: lease.LeaseIdRequest,
    out: lease.LeaseKeepAliveResponse,
    streams: 'both',
  }),
  leaseOf('LeaseTimeToLive', {
    http: ['lease/timetolive', 'kv/lease/timetolive'],
    in: lease.LeaseTimeToLiveRequest,
    out: lease.LeaseTimeToLiveResponse,
  }),
  leaseOf('LeaseLeases', {
    http: ['lease/leases', 'kv/lease/leases'],
    in: Empty,
    out: lease.LeaseLeasesResponse,
  }),
]

const members: readonly EtcdMethod[] = [
  clusterOf('MemberAdd', {
    http: ['cluster/member/add'],
    in: cluster.MemberAddRequest,
    out: cluster.MemberAddResponse,
  }),
  clusterOf('MemberRemove', {
    http: ['cluster/member/remove'],
    in: cluster.MemberIdRequest,
    out: cluster.MembersResponse,
  }),
  clusterOf('MemberUpdate', {
    http: ['cluster/member/update'],
    in: cluster.MemberUpdateRequest,
    out: cluster.MembersResponse,
  }),
  clusterOf('MemberList', {
    http: ['cluster/member/list'],
    in: cluster.MemberListRequest,
    out: cluster.MembersResponse,
  }),
  clusterOf('MemberPromote', {
    http: ['cluster/member/promote'],
    in: cluster.MemberIdRequest,
    out: cluster.MembersResponse,
  }),
]

const maintenanceMethods: readonly EtcdMethod[] = [
  maintenanceOf('Alarm', {
    http: ['maintenance/alarm'],
    in: maintenance.EtcdAlarmRequest,
    out: maintenance.AlarmResponse,
  }),
  maintenanceOf('Status', { http: ['maintenance/status'], in: Empty, out: maintenance.StatusResponse }),
  maintenanceOf('Defragment', { http: ['maintenance/defragment'], in: Empty, out: HeaderOnly }),
  maintenanceOf('Hash', { http: ['maintenance/hash'], in: Empty, out: maintenance.HashResponse }),
  maintenanceOf('HashKV', {
    http: ['maintenance/hashkv'],
    in: maintenance.HashKvRequest,
    out: maintenance.HashKvResponse,
  }),
  maintenanceOf('Snapshot', {
    http: ['maintenance/snapshot'],
    in: Empty,
    out: maintenance.SnapshotResponse,
    streams: 'response',
  }),
  maintenanceOf('MoveLeader', {
    http: ['maintenance/transfer-leadership'],
    in: maintenance.MoveLeaderRequest,
    out: HeaderOnly,
  }),
  maintenanceOf('Downgrade', {
    http: ['maintenance/downgrade'],
    in: maintenance.DowngradeRequest,
    out: maintenance.DowngradeResponse,
  }),
]

const access: readonly EtcdMethod[] = [
  authOf('AuthEnable', { http: ['auth/enable'], in: Empty, out: HeaderOnly }),
  authOf('AuthDisable', { http: ['auth/disable'], in: Empty, out: HeaderOnly }),
  authOf('AuthStatus', { http: ['auth/status'], in: Empty, out: auth.AuthStatusResponse }),
  authOf('Authenticate', {
    http: ['auth/authenticate'],
    in: auth.AuthenticateRequest,
    out: auth.AuthenticateResponse,
  }),
  authOf('UserAdd', { http: ['auth/user/add'], in: auth.UserAddRequest, out: HeaderOnly }),
  authOf('UserGet', { http: ['auth/user/get'], in: auth.NameRequest, out: auth.RolesResponse }),
  authOf('UserList', { http: ['auth/user/list'], in: Empty, out: auth.UserListResponse }),
  authOf('UserDelete', { http: ['auth/user/delete'], in: auth.NameRequest, out: HeaderOnly }),
  authOf('UserChangePassword', {
    http: ['auth/user/changepw'],
    in: auth.UserChangePasswordRequest,
    out: HeaderOnly,
  }),
  authOf('UserGrantRole', { http: ['auth/user/grant'], in: auth.UserGrantRoleRequest, out: HeaderOnly }),
  authOf('UserRevokeRole', { http: ['auth/user/revoke'], in: auth.UserRevokeRoleRequest, out: HeaderOnly }),
  authOf('RoleAdd', { http: ['auth/role/add'], in: auth.NameRequest, out: HeaderOnly }),
  authOf('RoleGet', { http: ['auth/role/get'], in: auth.RoleRequest, out: auth.RoleGetResponse }),
  authOf('RoleList', { http: ['auth/role/list'], in: Empty, out: auth.RolesResponse }),
  authOf('RoleDelete', { http: ['auth/role/delete'], in: auth.RoleRequest, out: HeaderOnly }),
  authOf('RoleGrantPermission', {
    http: ['auth/role/grant'],
    in: auth.RoleGrantPermissionRequest,
    out: HeaderOnly,
  }),
  authOf('RoleRevokePermission', {
    http: ['auth/role/revoke'],
    in: auth.RoleRevokePermissionRequest,
    out: HeaderOnly,
  }),
]

const locks: readonly EtcdMethod[] = [
  lockOf('Lock', { http: ['lock/lock'], in: concurrency.LockRequest, out: concurrency.LockResponse }),
  lockOf('Unlock', { http: ['lock/unlock'], in: concurrency.UnlockRequest, out: HeaderOnly }),
  electionOf('Campaign', {
    http: ['election/campaign'],
    in: concurrency.CampaignRequest,
    out: concurrency.CampaignResponse,
  }),
  electionOf('Proclaim', { http: ['election/proclaim'], in: concurrency.ProclaimRequest, out: HeaderOnly }),
  electionOf('Leader', {
    http: ['election/leader'],
    in: concurrency.LeaderRequest,
    out: concurrency.LeaderResponse,
  }),
  electionOf('Observe', {
    http: ['election/observe'],
    in: concurrency.LeaderRequest,
    out: concurrency.LeaderResponse,
    streams: 'response',
  }),
  electionOf('Resign', { http: ['election/resign'], in: concurrency.ResignRequest, out: HeaderOnly }),
]

const healths: readonly EtcdMethod[] = [
  healthOf('Check', { http: [], in: health.HealthCheckRequest, out: health.HealthCheckResponse }),
  healthOf('List', { http: [], in: Empty, out: health.HealthListResponse }),
  healthOf('Watch', {
    http: [],
    in: health.HealthCheckRequest,
    out: health.HealthCheckResponse,
    streams: 'response',
  }),
]

/** All methods, keyed by `:path`. */
export const etcdMethods: ReadonlyMap<string, EtcdMethod> = new Map(
  [...keyValue, ...leases, ...members, ...maintenanceMethods, ...access, ...locks, ...healths].map(
    (method) => [method.path, method],
  ),
)

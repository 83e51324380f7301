/**
 * The gRPC Maintenance service. Downgrades are not supported, so every target gets etcd's error for an
 * invalid one. Source: etcd `v3rpc/maintenance.go`.
 */
import { crc32c } from '../../../lib/platform/encoding/crc32c.ts'
import { StoreError } from '../../client/store-client.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import {
  EtcdAlarmRequest,
  AlarmResponse,
  DowngradeRequest,
  HashKvRequest,
  HashKvResponse,
  HashResponse,
  MoveLeaderRequest,
  StatusResponse,
} from '../../etcd-protocol/maintenance.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import { NotLeader } from '../responder.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'
import { badDowngradeVersion, invalidDowngradeTarget, noInflightDowngrade, notLeader } from './errors.ts'
import { clampCount } from './model.ts'
import { sendSnapshot } from './snapshot.ts'
import { clusterVersion, etcdVersion } from './version.ts'

const actions = { GET: 'get', ACTIVATE: 'activate', DEACTIVATE: 'deactivate', UNKNOWN: 'get' } as const
const alarms = { NONE: 'none', NOSPACE: 'nospace', CORRUPT: 'corrupt', UNKNOWN: 'none' } as const
const alarmNames = { none: 'NONE', nospace: 'NOSPACE', corrupt: 'CORRUPT' } as const
/**
 * The hash that is reported in place of zero, which JSON would omit. It equals etcd's hash of an empty store,
 * which covers only the bucket's name.
 */
const emptyHash = crc32c(Buffer.from('key'))
const neverCompacted = -1

export function maintenanceMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { service, replies } = context
  return {
    Status: unary(context, (_message, reply) => reply.send(status(context))),
    Alarm: unary(context, (message, reply) => {
      const { action, memberId, alarm } = EtcdAlarmRequest.decode(message)
      reply.operations.alarms.alarm(
        { action: actions[action], memberId, alarm: alarms[alarm] },
        reply.onResult((found) =>
          reply.send(
            AlarmResponse.encode({
              header: replies.header(service.watches.hub.revision),
              alarms: found.map((each) => ({ memberId: each.memberId, alarm: alarmNames[each.alarm] })),
            }),
          ),
        ),
      )
    }),
    Defragment: unary(context, (_message, reply) =>
      service.compaction.defragment(reply.onResult(() => reply.send(HeaderOnly.encode({})))),
    ),
    Hash: unary(context, (_message, reply) =>
      service.hashes.hash(
        reply.onResult(({ hash, revision }) =>
          reply.send(HashResponse.encode({ header: replies.header(revision), hash })),
        ),
      ),
    ),
    HashKV: unary(context, (message, reply) =>
      service.hashes.hashKv(
        clampCount(HashKvRequest.decode(message).revision),
        reply.onResult(({ hash, revision, compactRevision, hashRevision }) =>
          reply.send(
            HashKvResponse.encode({
              header: replies.header(revision),
              hash: hash || emptyHash,
              compactRevision: compactRevision || neverCompacted,
              hashRevision,
            }),
          ),
        ),
      ),
    ),
    MoveLeader: unary(context, (message, reply) => {
      const { targetId } = MoveLeaderRequest.decode(message)
      const moved = (result: true | StoreError | NotLeader) => {
        if (result instanceof NotLeader) reply.refuse(notLeader)
        else if (result instanceof StoreError) reply.fail(result)
        else reply.send(HeaderOnly.encode({}))
      }
      service.members.moveLeader(targetId, moved, reply.caller)
    }),
    Snapshot: unary(context, (_message, { call }) => sendSnapshot(context, call)),
    Downgrade: unary(context, (message, reply) => downgrade(DowngradeRequest.decode(message), reply)),
  }
}

function status({ service, replies }: EtcdContext): Uint8Array {
  const status = service.status()
  const alarmTexts = service.replica.machine.state.alarms
    .list()
    .map(({ memberId, alarm }) => `memberID:${BigInt(`0x${memberId}`)} alarm:${alarmNames[alarm]} `)
  return StatusResponse.encode({
    header: replies.header(status.revision),
    version: etcdVersion,
    dbSize: status.dbSizeBytes,
    dbSizeInUse: status.dbSizeInUseBytes,
    dbSizeQuota: status.quotaBytes,
    leader: status.leaderId ?? noId,
    raftIndex: status.commitIndex,
    raftTerm: status.term,
    raftAppliedIndex: status.appliedIndex,
    errors: status.leaderId === undefined ? ['etcdserver: no leader', ...alarmTexts] : alarmTexts,
    isLearner: status.isLearner,
    storageVersion: clusterVersion,
    downgradeInfo: {},
  })
}

function downgrade({ action, version }: ReturnType<typeof DowngradeRequest.decode>, reply: GrpcReply): void {
  if (action === 'CANCEL') reply.refuse(noInflightDowngrade)
  else reply.refuse(/^\d+\.\d+(\.\d+)?$/.test(version) ? invalidDowngradeTarget : badDowngradeVersion)
}

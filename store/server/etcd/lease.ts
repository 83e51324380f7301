/** The gRPC Lease service. Source: etcd `v3rpc/lease.go`. */
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../lib/platform/grpc.ts'
import type { Caller } from '../../auth/actions.ts'
import { StoreError } from '../../client/store-client.ts'
import { Empty, HeaderOnly } from '../../etcd-protocol/header.ts'
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseIdRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../../etcd-protocol/lease.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import { NotLeader } from '../responder.ts'
import { type CallHandler, endIfUnread, type EtcdContext, unary, withCaller } from './calls.ts'
import { noLeader, grpcStatusOf } from './errors.ts'

/** Maximum number of pending renewals per stream. */
const waitingMax = 10_000
const ok: GrpcStatus = { code: grpcCodes.ok, message: '' }

export function leaseMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { service, replies } = context
  return {
    LeaseGrant: unary(context, (message, reply) => {
      const { id, ttl } = LeaseGrantRequest.decode(message)
      reply.operations.leases.grant(
        { ...(id === noId ? {} : { id }), ttlSeconds: ttl },
        reply.onResult((lease) =>
          reply.send(
            LeaseGrantResponse.encode({
              header: replies.header(lease.revision),
              id: lease.id,
              ttl: lease.ttlSeconds,
            }),
          ),
        ),
      )
    }),
    LeaseRevoke: unary(context, (message, reply) => {
      reply.operations.leases.revoke(
        LeaseIdRequest.decode(message).id,
        reply.onResult(({ revision }) => reply.send(HeaderOnly.encode({ header: replies.header(revision) }))),
      )
    }),
    LeaseKeepAlive: (call) => keepAlive(context, call),
    LeaseTimeToLive: unary(context, (message, reply) => {
      const { id, keys } = LeaseTimeToLiveRequest.decode(message)
      reply.operations.leases.timeToLive(
        { id, withKeys: keys },
        reply.onResult((lease) =>
          reply.send(
            LeaseTimeToLiveResponse.encode({
              header: replies.header(lease.revision),
              id,
              ttl: lease.ttlSeconds,
              grantedTtl: lease.grantedTtlSeconds,
              keys: lease.keys,
            }),
          ),
        ),
      )
    }),
    LeaseLeases: unary(context, (message, reply) => {
      Empty.decode(message)
      reply.operations.leases.list(
        reply.onResult((ids) =>
          reply.send(
            LeaseLeasesResponse.encode({
              header: replies.header(service.watches.hub.revision),
              leases: ids.map((id) => ({ id })),
            }),
          ),
        ),
      )
    }),
  }
}

/** Responds to each renewal independently. A missing lease gets a TTL of 0. */
function keepAlive(context: EtcdContext, call: GrpcServerCall): void {
  const { service, replies, leaderGuard } = context
  let waiting = 0
  let isHalfClosed = false
  const end = (status: GrpcStatus): void => {
    leaderGuard.remove(call)
    call.finish(status)
  }
  const renew = (id: string, caller: Caller | undefined): void => {
    if (waiting >= waitingMax) {
      end(grpcStatusOf(new StoreError('too-many-requests', `${waiting} renewals are in flight`)))
      return
    }
    waiting += 1
    service.operationsFor(caller).leases.keepAlive(id, (lease) => {
      waiting -= 1
      if (lease instanceof StoreError || lease instanceof NotLeader) {
        end(grpcStatusOf(lease))
      } else {
        const header = replies.header(lease.revision)
        call.send(LeaseKeepAliveResponse.encode({ header, id, ttl: lease.ttlSeconds }))
        if (isHalfClosed && waiting === 0) end(ok)
      }
    })
  }
  leaderGuard.add(call, () => end(noLeader))
  call.onMessage = (message) => {
    if (endIfUnread(call)) leaderGuard.remove(call)
    else withCaller(context, call, (caller) => renew(LeaseIdRequest.decode(message).id, caller))
  }
  call.onEnd = () => {
    isHalfClosed = true
    if (waiting === 0) end(ok)
  }
  call.onCancel = () => leaderGuard.remove(call)
}

/**
 * Serves etcd's v3 gRPC API on top of `StoreService`, with one file per service. The messages are defined in
 * `store/etcd-protocol`.
 */
import type { Clock } from '../../../lib/platform/clock.ts'
import { type GrpcHandler, grpcCodes } from '../../../lib/platform/grpc.ts'
import { stretched } from '../../../lib/platform/timeouts/slowdown.ts'
import type { StoreService } from '../service.ts'
import { authMethods } from './auth.ts'
import { type CallHandler, type EtcdContext, LeaderGuard } from './calls.ts'
import { clusterMethods } from './cluster.ts'
import { electionMethods } from './election.ts'
import { notForLearner } from './errors.ts'
import { healthMethods } from './health.ts'
import { kvMethods } from './kv.ts'
import { leaseMethods } from './lease.ts'
import { lockMethods } from './lock.ts'
import { maintenanceMethods } from './maintenance.ts'
import { Replies } from './replies.ts'
import { watchHandler } from './watch-session.ts'

export interface EtcdApiParts {
  readonly clock: Clock
  readonly service: StoreService
  /** 16 hex digits. */
  readonly clusterId: string
  readonly memberId: string
  /** Require-leader streams end after this long without a leader (three election timeouts). */
  readonly leaderlessMs: number
}

export interface EtcdApi {
  readonly handle: GrpcHandler
  /** Stops timers. Open calls end when their connections close. */
  close(): void
}

export function createEtcdApi(parts: EtcdApiParts): EtcdApi {
  const { clock, service, clusterId, memberId, leaderlessMs } = parts
  const hasLeader = () => service.replica.hasLeader
  const context: EtcdContext = {
    clock,
    service,
    replies: new Replies({ clusterId, memberId, term: () => service.replica.term }),
    leaderGuard: new LeaderGuard({
      clock: stretched(clock, () => service.replica.raft.slowdown),
      hasLeader,
      leaderlessMs,
    }),
  }
  const services = servicesOf(context)
  const handlers = new Map<string, CallHandler>()
  for (const [name, methods] of Object.entries(services)) {
    for (const [method, handler] of Object.entries(methods)) handlers.set(`/${name}/${method}`, handler)
  }
  return {
    handle: (call) => {
      const handler = handlers.get(call.path)
      if (handler && service.replica.isLearner && !learnerMethods.has(call.path)) call.finish(notForLearner)
      else if (handler) handler(call)
      else call.finish({ code: grpcCodes.unimplemented, message: unknownMethodMessage(call.path, services) })
    },
    close: () => context.leaderGuard.close(),
  }
}

/**
 * The methods that a learner serves. `kv.ts` further limits Range to serializable reads. Source: etcd
 * `v3rpc/util.go`, `interceptor.go`.
 */
const learnerMethods: ReadonlySet<string> = new Set([
  '/etcdserverpb.KV/Range',
  '/etcdserverpb.Maintenance/Status',
  '/etcdserverpb.Maintenance/Snapshot',
  '/grpc.health.v1.Health/Check',
  '/grpc.health.v1.Health/List',
  '/grpc.health.v1.Health/Watch',
])

function servicesOf(context: EtcdContext): Readonly<Record<string, Readonly<Record<string, CallHandler>>>> {
  return {
    'etcdserverpb.KV': kvMethods(context),
    'etcdserverpb.Watch': { Watch: watchHandler(context) },
    'etcdserverpb.Lease': leaseMethods(context),
    'etcdserverpb.Cluster': clusterMethods(context),
    'etcdserverpb.Maintenance': maintenanceMethods(context),
    'etcdserverpb.Auth': authMethods(context),
    'v3lockpb.Lock': lockMethods(context),
    'v3electionpb.Election': electionMethods(context),
    'grpc.health.v1.Health': healthMethods(context),
  }
}

/** Returns grpc-go's error text for an unknown method or service. */
function unknownMethodMessage(path: string, services: Readonly<Record<string, unknown>>): string {
  const [, service = '', method = ''] = path.split('/')
  return service in services
    ? `unknown method ${method} for service ${service}`
    : `unknown service ${service}`
}

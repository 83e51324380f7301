/** The grpc.health.v1 service. As in etcd, a running member reports SERVING even without a leader. */
import { grpcCodes } from '../../../lib/platform/grpc.ts'
import { HealthCheckRequest, HealthCheckResponse, HealthListResponse } from '../../etcd-protocol/health.ts'
import { type CallHandler, type EtcdContext, unary } from './calls.ts'
import { EtcdRefusal } from './errors.ts'

/** The recognized service names. The empty name means the whole server. */
const known: ReadonlySet<string> = new Set(['', 'etcdserverpb.Health'])
const unknownService = { code: grpcCodes.notFound, message: 'unknown service' }

export function healthMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const status = () => (context.service.replica.isClosed ? ('NOT_SERVING' as const) : ('SERVING' as const))
  const serving = () => HealthCheckResponse.encode({ status: status() })
  return {
    Check: unary(context, (message, reply) => {
      if (!known.has(HealthCheckRequest.decode(message).service)) throw new EtcdRefusal(unknownService)
      reply.send(serving())
    }),
    List: unary(context, (_message, reply) => {
      const statuses = [...known].map((key) => ({ key, value: { status: status() } }))
      reply.send(HealthListResponse.encode({ statuses }))
    }),
    // The status changes only at shutdown, which also ends the stream.
    Watch: unary(context, (message, reply) => {
      const isKnown = known.has(HealthCheckRequest.decode(message).service)
      reply.call.send(isKnown ? serving() : HealthCheckResponse.encode({ status: 'SERVICE_UNKNOWN' }))
    }),
  }
}

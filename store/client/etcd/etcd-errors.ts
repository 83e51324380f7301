/**
 * Maps etcd's errors to `StoreError`s and decides whether to retry. A read is always safe to retry. A write
 * is safe only if it never reached a handler or was rejected before being proposed. Any other write failure,
 * except a definitive rejection, becomes `unknown-outcome`.
 *
 * Source: etcd `v3rpc/interceptor.go` (errors before the handler), `etcdserver/v3_server.go` (errors after a
 * proposal), `clientv3/retry.go`.
 */
import { GrpcError, grpcCodes } from '../../../lib/platform/grpc.ts'
import { codeOfText } from '../../etcd-protocol/statuses.ts'
import { StoreError, type StoreErrorCode } from '../store-client.ts'

export interface ErrorClassification {
  /** The error to report if the request is not retried. */
  readonly error: StoreError
  readonly mayRetry: boolean
  /** The request may succeed on another member. */
  readonly isEndpointFailure: boolean
}

/** Errors that are temporary or specific to one member. */
const transient: ReadonlySet<StoreErrorCode> = new Set([
  'no-leader',
  'leader-changed',
  'timeout',
  'closed',
  'unavailable',
  'unhealthy',
  'unknown-outcome',
  'not-supported-for-learner',
])
/** Errors returned before proposing, after which a write is safe to retry. */
const beforeProposal: ReadonlySet<StoreErrorCode> = new Set([
  'no-leader',
  'unavailable',
  'not-supported-for-learner',
])

/** Maps an etcd error text, which may have a suffix, to its code. Returns undefined for unknown texts. */
export function codeOfRefusal(text: string): StoreErrorCode | undefined {
  const known = codeOfText(text)
  if (known !== undefined) return known
  return text.startsWith('etcdserver: request timed out') ? 'timeout' : undefined
}

/** Classifies a failed call. `attempted` describes the request and endpoint for the error message. */
export function classifyError(
  error: GrpcError,
  kind: 'read' | 'write',
  attempted: string,
): ErrorClassification {
  const reported = error.maybeDelivered ? codeOf(error) : undefined
  const text = `${attempted}: ${error.message}`
  if (!error.maybeDelivered) return again(new StoreError('no-leader', text, { cause: error }))
  if (reported !== undefined && !transient.has(reported)) {
    const refused = new StoreError(reported, text, { cause: error })
    return { error: refused, mayRetry: false, isEndpointFailure: false }
  }
  if (kind === 'read') {
    const isLate = error.code === grpcCodes.deadlineExceeded || reported === 'timeout'
    return again(new StoreError(isLate ? 'timeout' : 'no-leader', text, { cause: error }))
  }
  if (reported !== undefined && beforeProposal.has(reported)) return again(new StoreError('no-leader', text))
  const hint = 'it may or may not have been written: read before writing again'
  const unknown = new StoreError('unknown-outcome', `${text}; ${hint}`, { cause: error })
  return { error: unknown, mayRetry: false, isEndpointFailure: true }
}

function again(error: StoreError): ErrorClassification {
  return { error, mayRetry: true, isEndpointFailure: true }
}

function codeOf(error: GrpcError): StoreErrorCode | undefined {
  const known = codeOfRefusal(error.message)
  if (known !== undefined) return known
  switch (error.code) {
    case grpcCodes.invalidArgument:
    case grpcCodes.failedPrecondition:
    case grpcCodes.unimplemented:
    case grpcCodes.outOfRange:
      return 'invalid-argument'
    case grpcCodes.resourceExhausted:
      // grpc-go rejects an oversized request before it reaches a handler.
      return error.message.includes('larger than max') ? 'request-too-large' : 'too-many-requests'
    case grpcCodes.permissionDenied:
      return 'permission-denied'
    case grpcCodes.unauthenticated:
      return 'invalid-auth-token'
    case grpcCodes.dataLoss:
      return 'corrupt'
    default:
      return undefined
  }
}

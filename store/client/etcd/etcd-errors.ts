/**
 * What an etcd's refusal means to a caller, and whether the request may be sent again. A read may always be
 * asked again. A write may be only when it is certain that nothing was written: it never reached a handler,
 * or the member said so before it proposed anything. All else that is not a plain refusal is
 * `unknown-outcome`.
 *
 * Source: etcd `v3rpc/interceptor.go` (what is refused before the handler), `etcdserver/v3_server.go` (what
 * is told after a proposal), `clientv3/retry.go`.
 */
import { GrpcError, grpcCodes } from '../../../platform/grpc.ts'
import { codeOfText } from '../../etcd-protocol/statuses.ts'
import { StoreError, type StoreErrorCode } from '../store-client.ts'

export interface Verdict {
  /** What the caller hears if it is not tried again. */
  readonly error: StoreError
  readonly mayRetry: boolean
  /** Another member may do better. */
  readonly isEndpointsFault: boolean
}

/** Refusals that say "not now" or "not here". */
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
/** Told before anything is proposed: a write may be sent again. */
const beforeProposal: ReadonlySet<StoreErrorCode> = new Set([
  'no-leader',
  'unavailable',
  'not-supported-for-learner',
])

/**
 * The code of an error that etcd tells by this text, some of which go on; undefined for a text that is not
 * etcd's.
 */
export function codeOfRefusal(text: string): StoreErrorCode | undefined {
  const known = codeOfText(text)
  if (known !== undefined) return known
  return text.startsWith('etcdserver: request timed out') ? 'timeout' : undefined
}

/** What to make of a call that did not end in OK. `attempted`: what was asked, of whom, in words. */
export function judge(error: GrpcError, kind: 'read' | 'write', attempted: string): Verdict {
  const told = error.maybeDelivered ? codeOf(error) : undefined
  const text = `${attempted}: ${error.message}`
  if (!error.maybeDelivered) return again(new StoreError('no-leader', text, { cause: error }))
  if (told !== undefined && !transient.has(told)) {
    const refused = new StoreError(told, text, { cause: error })
    return { error: refused, mayRetry: false, isEndpointsFault: false }
  }
  if (kind === 'read') {
    const isLate = error.code === grpcCodes.deadlineExceeded || told === 'timeout'
    return again(new StoreError(isLate ? 'timeout' : 'no-leader', text, { cause: error }))
  }
  if (told !== undefined && beforeProposal.has(told)) return again(new StoreError('no-leader', text))
  const hint = 'it may or may not have been written: read before writing again'
  const unknown = new StoreError('unknown-outcome', `${text}; ${hint}`, { cause: error })
  return { error: unknown, mayRetry: false, isEndpointsFault: true }
}

function again(error: StoreError): Verdict {
  return { error, mayRetry: true, isEndpointsFault: true }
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
      // grpc-go refuses what is larger than the server takes before any handler sees it.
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

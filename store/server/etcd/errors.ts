/** gRPC statuses for store errors, and for errors specific to etcd's API. */
import { grpcCodes, type GrpcStatus } from '../../../lib/platform/grpc.ts'
import type { StoreError } from '../../client/store-client.ts'
import { etcdStatus, statuses } from '../../etcd-protocol/statuses.ts'
import type { NotLeader } from '../responder.ts'

/** Returned by MoveLeader, which must be sent to the leader. */
export const notLeader = etcdStatus('failedPrecondition', 'not leader')
export const noLeader: GrpcStatus = statuses['no-leader']
export const notForLearner: GrpcStatus = statuses['not-supported-for-learner']
export const compacted: GrpcStatus = statuses.compacted
export const invalidSortOption: GrpcStatus = statuses['invalid-sort-option']
export const keyNotFound: GrpcStatus = statuses['key-not-found']
export const noInflightDowngrade = etcdStatus('failedPrecondition', 'no inflight downgrade job')
export const badDowngradeVersion = etcdStatus('invalidArgument', 'wrong downgrade target version format')
export const invalidDowngradeTarget = etcdStatus('invalidArgument', 'invalid downgrade target version')

/** etcd reports lock and election errors with the code UNKNOWN. */
export function unknownError(text: string): GrpcStatus {
  return { code: grpcCodes.unknown, message: text }
}

/** etcd's status for an error of the service. */
export function grpcStatusOf(error: StoreError | NotLeader): GrpcStatus {
  switch (error.code) {
    case 'not-leader':
      return noLeader
    case 'invalid-argument':
      return { code: grpcCodes.invalidArgument, message: `etcdserver: ${error.message}` }
    default:
      return statuses[error.code]
  }
}

/** A request that is refused before it reaches the service. */
export class EtcdRefusal extends Error {
  readonly status: GrpcStatus
  constructor(refused: GrpcStatus) {
    super(refused.message)
    this.name = 'EtcdRefusal'
    this.status = refused
  }
}

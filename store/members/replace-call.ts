/**
 * Requests a member replacement over etcd's gRPC API, as a `MemberAdd` with a Skedia-specific metadata key.
 * etcd would ignore the key and only add a learner.
 */
import { GrpcError, type GrpcChannel, grpcCodes } from '../../lib/platform/grpc.ts'
import { MemberAddRequest, MemberAddResponse } from '../etcd-protocol/cluster.ts'
import { authenticate, type StoreCredentials } from '../snapshot-file/snapshot-fetch.ts'

/** The metadata key. Its value is the id of the member to replace, as 16 hex digits. */
export const replacesKey = 'skedia-replaces'

const timeoutMs = 15_000

export interface ReplacementResult {
  readonly addedId: string
  readonly members: readonly {
    readonly id: string
    readonly name: string
    readonly peerUrls: readonly string[]
  }[]
}

/** @throws GrpcError with etcd's codes and texts */
export async function replaceMember(
  channel: GrpcChannel,
  options: {
    readonly user: StoreCredentials | undefined
    readonly replacedId: string
    readonly peerUrls: readonly string[]
  },
): Promise<ReplacementResult> {
  const token = options.user && (await authenticate(channel, options.user))
  const metadata = { [replacesKey]: options.replacedId, ...(token === undefined ? {} : { token }) }
  const request = MemberAddRequest.encode({ peerUrls: [...options.peerUrls], isLearner: true })
  const response = await channel.unary('/etcdserverpb.Cluster/MemberAdd', request, { metadata, timeoutMs })
  const { member, members } = MemberAddResponse.decode(response)
  if (!member) {
    throw new GrpcError({
      code: grpcCodes.internal,
      message: 'the response contains no member',
      maybeDelivered: true,
    })
  }
  return { addedId: member.id, members }
}

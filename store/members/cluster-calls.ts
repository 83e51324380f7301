/** A client of etcd's Cluster service, on a channel to one member. Every call can throw GrpcError. */
import type { GrpcChannel } from '../../lib/platform/grpc.ts'
import {
  MemberAddRequest,
  MemberIdRequest,
  MemberListRequest,
  MembersResponse,
  MemberUpdateRequest,
} from '../etcd-protocol/cluster.ts'

export interface ListedMember {
  readonly id: string
  /** Empty until the member has started. */
  readonly name: string
  readonly peerUrls: readonly string[]
  readonly isLearner: boolean
}

export interface ClusterCalls {
  /** Linearizable, so it needs a quorum. */
  list(): Promise<{ readonly clusterId: string | undefined; readonly members: readonly ListedMember[] }>
  addLearner(peerUrl: string): Promise<unknown>
  promote(id: string): Promise<unknown>
  remove(id: string): Promise<unknown>
  update(id: string, peerUrl: string): Promise<unknown>
}

export function clusterCalls(channel: GrpcChannel, timeoutMs: number): ClusterCalls {
  const call = (method: string, request: Uint8Array) =>
    channel.unary(`/etcdserverpb.Cluster/${method}`, request, { timeoutMs })
  return {
    list: async () => {
      const request = MemberListRequest.encode({ linearizable: true })
      const { header, members } = MembersResponse.decode(await call('MemberList', request))
      return { clusterId: header?.clusterId, members }
    },
    addLearner: (peerUrl) =>
      call('MemberAdd', MemberAddRequest.encode({ peerUrls: [peerUrl], isLearner: true })),
    promote: (id) => call('MemberPromote', MemberIdRequest.encode({ id })),
    remove: (id) => call('MemberRemove', MemberIdRequest.encode({ id })),
    update: (id, peerUrl) => call('MemberUpdate', MemberUpdateRequest.encode({ id, peerUrls: [peerUrl] })),
  }
}

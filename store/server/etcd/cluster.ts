/** The gRPC Cluster service. Source: etcd `v3rpc/member.go`. */
import {
  type EtcdMember,
  MemberAddRequest,
  MemberAddResponse,
  MemberIdRequest,
  MemberListRequest,
  MembersResponse,
  MemberUpdateRequest,
} from '../../etcd-protocol/cluster.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import type { MemberInfo, MembershipChange } from '../../members/member-info.ts'
import { replacesKey } from '../../members/replace-call.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'

export function clusterMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { service } = context
  const header = () => context.replies.header(service.watches.hub.revision)
  const sendMembers = (reply: GrpcReply, members: readonly MemberInfo[]) =>
    reply.send(MembersResponse.encode({ header: header(), members: members.map(toMember) }))
  return {
    MemberList: unary(context, (message, reply) => {
      const { linearizable } = MemberListRequest.decode(message)
      service.members.list(
        { isLinearizable: linearizable },
        reply.onResult((members) => sendMembers(reply, members)),
      )
    }),
    MemberAdd: unary(context, (message, reply) => {
      const request = MemberAddRequest.decode(message)
      const respond = reply.onResult(({ member, members }: MembershipChange) =>
        reply.send(
          MemberAddResponse.encode({
            header: header(),
            member: member && toMember(member),
            members: members.map(toMember),
          }),
        ),
      )
      const remove = reply.call.metadata[replacesKey]
      if (remove === undefined) service.members.add(request, respond, reply.caller)
      else service.members.replace({ remove, peerUrls: request.peerUrls }, respond, reply.caller)
    }),
    MemberRemove: unary(context, (message, reply) =>
      service.members.remove(
        MemberIdRequest.decode(message).id,
        reply.onResult(({ members }) => sendMembers(reply, members)),
        reply.caller,
      ),
    ),
    MemberUpdate: unary(context, (message, reply) => {
      const { id, peerUrls } = MemberUpdateRequest.decode(message)
      service.members.update(
        id,
        peerUrls,
        reply.onResult(({ members }) => sendMembers(reply, members)),
        reply.caller,
      )
    }),
    MemberPromote: unary(context, (message, reply) =>
      service.members.promote(
        MemberIdRequest.decode(message).id,
        reply.onResult(({ members }) => sendMembers(reply, members)),
        reply.caller,
      ),
    ),
  }
}

function toMember({ id, name, peerUrls, clientUrls, isLearner }: MemberInfo): Written<typeof EtcdMember> {
  return { id, name, peerUrls, clientUrls, isLearner }
}

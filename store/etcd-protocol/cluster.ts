/** Messages of the Cluster service. Source: etcd `api/etcdserverpb/rpc.proto`. */
import { header } from './header.ts'
import { flag, repeated, text, unsignedId } from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

export const EtcdMember = message({
  id: unsignedId(1, 'ID'),
  name: text(2),
  peerUrls: repeated(text(3, 'peerURLs')),
  clientUrls: repeated(text(4, 'clientURLs')),
  isLearner: flag(5, 'isLearner'),
})

export const MemberListRequest = message({ linearizable: flag(1) })
export const MemberAddRequest = message({
  peerUrls: repeated(text(1, 'peerURLs')),
  isLearner: flag(2, 'isLearner'),
})
export const MemberUpdateRequest = message({
  id: unsignedId(1, 'ID'),
  peerUrls: repeated(text(2, 'peerURLs')),
})
/** Used by MemberRemove and MemberPromote. */
export const MemberIdRequest = message({ id: unsignedId(1, 'ID') })

export const MemberAddResponse = message({
  header,
  member: nested(2, () => EtcdMember),
  members: repeated(nested(3, () => EtcdMember)),
})
/** Used by MemberList, MemberRemove, MemberUpdate and MemberPromote. */
export const MembersResponse = message({ header, members: repeated(nested(2, () => EtcdMember)) })

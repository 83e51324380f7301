/** The common response header. Source: etcd `api/etcdserverpb/rpc.proto`. */
import { int, uint, unsignedId } from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

export const ResponseHeader = message({
  clusterId: unsignedId(1),
  memberId: unsignedId(2),
  revision: int(3),
  raftTerm: uint(4),
})

/** The header field: number 1 in every reply. */
export const header = nested(1, () => ResponseHeader)

export const Empty = message({})

export const HeaderOnly = message({ header })

/** Messages of the Lease service. Source: etcd `api/etcdserverpb/rpc.proto`. */
import { header } from './header.ts'
import { bytes, flag, int, repeated, signedId, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

export const LeaseGrantRequest = message({ ttl: int(1, 'TTL'), id: signedId(2, 'ID') })
export const LeaseGrantResponse = message({
  header,
  id: signedId(2, 'ID'),
  ttl: int(3, 'TTL'),
  error: text(4),
})

/** Used by LeaseRevoke and LeaseKeepAlive. */
export const LeaseIdRequest = message({ id: signedId(1, 'ID') })
export const LeaseKeepAliveResponse = message({ header, id: signedId(2, 'ID'), ttl: int(3, 'TTL') })

export const LeaseTimeToLiveRequest = message({ id: signedId(1, 'ID'), keys: flag(2) })
export const LeaseTimeToLiveResponse = message({
  header,
  id: signedId(2, 'ID'),
  ttl: int(3, 'TTL'),
  grantedTtl: int(4, 'grantedTTL'),
  keys: repeated(bytes(5)),
})

const LeaseStatus = message({ id: signedId(1, 'ID') })
export const LeaseLeasesResponse = message({ header, leases: repeated(nested(2, () => LeaseStatus)) })

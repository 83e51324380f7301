/**
 * Messages of the Lock and Election services. Source: etcd `server/etcdserver/api/v3lock/v3lockpb`,
 * `v3election/v3electionpb`.
 */
import { header } from './header.ts'
import { EtcdKeyValue } from './kv.ts'
import { bytes, int, signedId } from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

export const LockRequest = message({ name: bytes(1), lease: signedId(2) })
export const LockResponse = message({ header, key: bytes(2) })
export const UnlockRequest = message({ key: bytes(1) })

export const LeaderKey = message({ name: bytes(1), key: bytes(2), rev: int(3), lease: signedId(4) })
export const CampaignRequest = message({ name: bytes(1), lease: signedId(2), value: bytes(3) })
export const CampaignResponse = message({ header, leader: nested(2, () => LeaderKey) })
export const ProclaimRequest = message({ leader: nested(1, () => LeaderKey), value: bytes(2) })
export const LeaderRequest = message({ name: bytes(1) })
export const LeaderResponse = message({ header, kv: nested(2, () => EtcdKeyValue) })
export const ResignRequest = message({ leader: nested(1, () => LeaderKey) })

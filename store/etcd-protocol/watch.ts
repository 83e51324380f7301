/** Messages of the Watch service. Source: etcd `api/etcdserverpb/rpc.proto`. */
import { header } from './header.ts'
import { EtcdEvent } from './kv.ts'
import {
  bytes,
  choice,
  enumKind,
  flag,
  int,
  repeated,
  signedId,
  text,
} from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'
import { Empty } from './header.ts'

export const WatchCreateRequest = message({
  key: bytes(1),
  rangeEnd: bytes(2),
  startRevision: int(3),
  progressNotify: flag(4),
  filters: repeated(choice(5, enumKind(['NOPUT', 'NODELETE']))),
  prevKv: flag(6),
  watchId: signedId(7),
  fragment: flag(8),
})

/** One of its fields is set. */
export const EtcdWatchRequest = message({
  createRequest: nested(1, () => WatchCreateRequest),
  cancelRequest: nested(2, () => WatchCancelRequest),
  progressRequest: nested(3, () => Empty),
})

const WatchCancelRequest = message({ watchId: signedId(1) })

export const WatchResponse = message({
  header,
  watchId: signedId(2),
  created: flag(3),
  canceled: flag(4),
  compactRevision: int(5),
  cancelReason: text(6),
  fragment: flag(7),
  events: repeated(nested(11, () => EtcdEvent)),
})

/** Messages of the KV service. Source: etcd `api/etcdserverpb/rpc.proto`, `api/mvccpb/kv.proto`. */
import { header, type ResponseHeader } from './header.ts'
import {
  bytes,
  choice,
  enumKind,
  flag,
  int,
  repeated,
  signedId,
} from '../../lib/platform/encoding/protobuf/field.ts'
import {
  type ProtobufMessage,
  message,
  nested,
  type Read,
  type Written,
} from '../../lib/platform/encoding/protobuf/message.ts'

export const EtcdKeyValue = message({
  key: bytes(1),
  createRevision: int(2),
  modRevision: int(3),
  version: int(4),
  value: bytes(5),
  lease: signedId(6),
})

export const EtcdEvent = message({
  type: choice(1, enumKind(['PUT', 'DELETE'])),
  kv: nested(2, () => EtcdKeyValue),
  prevKv: nested(3, () => EtcdKeyValue),
})

export const EtcdRangeRequest = message({
  key: bytes(1),
  rangeEnd: bytes(2),
  limit: int(3),
  revision: int(4),
  sortOrder: choice(5, enumKind(['NONE', 'ASCEND', 'DESCEND'])),
  sortTarget: choice(6, enumKind(['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'])),
  serializable: flag(7),
  keysOnly: flag(8),
  countOnly: flag(9),
  minModRevision: int(10),
  maxModRevision: int(11),
  minCreateRevision: int(12),
  maxCreateRevision: int(13),
})

export const EtcdRangeResponse = message({
  header,
  kvs: repeated(nested(2, () => EtcdKeyValue)),
  more: flag(3),
  count: int(4),
})

export const RangeStreamResponse = message({ rangeResponse: nested(1, () => EtcdRangeResponse) })

export const PutRequest = message({
  key: bytes(1),
  value: bytes(2),
  lease: signedId(3),
  prevKv: flag(4),
  ignoreValue: flag(5),
  ignoreLease: flag(6),
})

export const PutResponse = message({ header, prevKv: nested(2, () => EtcdKeyValue) })

export const DeleteRangeRequest = message({ key: bytes(1), rangeEnd: bytes(2), prevKv: flag(3) })

export const DeleteRangeResponse = message({
  header,
  deleted: int(2),
  prevKvs: repeated(nested(3, () => EtcdKeyValue)),
})

export const EtcdCompare = message({
  result: choice(1, enumKind(['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'])),
  target: choice(2, enumKind(['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'])),
  key: bytes(3),
  version: int(4),
  createRevision: int(5),
  modRevision: int(6),
  value: bytes(7),
  lease: signedId(8),
  rangeEnd: bytes(64),
})

/** A oneof. Declared explicitly because the type is recursive. */
export interface ReadRequestOp {
  readonly requestRange: Read<typeof EtcdRangeRequest> | undefined
  readonly requestPut: Read<typeof PutRequest> | undefined
  readonly requestDeleteRange: Read<typeof DeleteRangeRequest> | undefined
  readonly requestTxn: ReadTxnRequest | undefined
}

export interface ReadTxnRequest {
  readonly compare: readonly Read<typeof EtcdCompare>[]
  readonly success: readonly ReadRequestOp[]
  readonly failure: readonly ReadRequestOp[]
}

export interface WrittenRequestOp {
  readonly requestRange?: Written<typeof EtcdRangeRequest> | undefined
  readonly requestPut?: Written<typeof PutRequest> | undefined
  readonly requestDeleteRange?: Written<typeof DeleteRangeRequest> | undefined
  readonly requestTxn?: WrittenTxnRequest | undefined
}

export interface WrittenTxnRequest {
  readonly compare?: readonly Written<typeof EtcdCompare>[] | undefined
  readonly success?: readonly WrittenRequestOp[] | undefined
  readonly failure?: readonly WrittenRequestOp[] | undefined
}

const RequestOp: ProtobufMessage<ReadRequestOp, WrittenRequestOp> = message({
  requestRange: nested(1, () => EtcdRangeRequest),
  requestPut: nested(2, () => PutRequest),
  requestDeleteRange: nested(3, () => DeleteRangeRequest),
  requestTxn: nested(4, () => EtcdTxnRequest),
})

export const EtcdTxnRequest: ProtobufMessage<ReadTxnRequest, WrittenTxnRequest> = message({
  compare: repeated(nested(1, () => EtcdCompare)),
  success: repeated(nested(2, () => RequestOp)),
  failure: repeated(nested(3, () => RequestOp)),
})

/** One of its fields is set. */
export interface ReadResponseOp {
  readonly responseRange: Read<typeof EtcdRangeResponse> | undefined
  readonly responsePut: Read<typeof PutResponse> | undefined
  readonly responseDeleteRange: Read<typeof DeleteRangeResponse> | undefined
  readonly responseTxn: ReadTxnResponse | undefined
}

export interface ReadTxnResponse {
  readonly header: Read<typeof ResponseHeader> | undefined
  readonly succeeded: boolean
  readonly responses: readonly ReadResponseOp[]
}

export interface WrittenResponseOp {
  readonly responseRange?: Written<typeof EtcdRangeResponse> | undefined
  readonly responsePut?: Written<typeof PutResponse> | undefined
  readonly responseDeleteRange?: Written<typeof DeleteRangeResponse> | undefined
  readonly responseTxn?: WrittenTxnResponse | undefined
}

export interface WrittenTxnResponse {
  readonly header?: Written<typeof ResponseHeader> | undefined
  readonly succeeded?: boolean | undefined
  readonly responses?: readonly WrittenResponseOp[] | undefined
}

const ResponseOp: ProtobufMessage<ReadResponseOp, WrittenResponseOp> = message({
  responseRange: nested(1, () => EtcdRangeResponse),
  responsePut: nested(2, () => PutResponse),
  responseDeleteRange: nested(3, () => DeleteRangeResponse),
  responseTxn: nested(4, () => EtcdTxnResponse),
})

export const EtcdTxnResponse: ProtobufMessage<ReadTxnResponse, WrittenTxnResponse> = message({
  header,
  succeeded: flag(2),
  responses: repeated(nested(3, () => ResponseOp)),
})

export const CompactionRequest = message({ revision: int(1), physical: flag(2) })

/** Converts between `StoreClient` types and etcd's protobuf messages. */
import {
  EtcdCompare as CompareMessage,
  type ReadResponseOp,
  type ReadTxnResponse,
  type WrittenRequestOp,
  type WrittenTxnRequest,
} from '../../etcd-protocol/kv.ts'
import type * as kv from '../../etcd-protocol/kv.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import type { Read, Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import type {
  Compare,
  KeyValue,
  TxnOperation,
  OperationResult,
  RangeRequest,
  RangeResponse,
  TxnRequest,
} from '../store-client.ts'

export function rangeMessage(request: RangeRequest): Written<typeof kv.EtcdRangeRequest> {
  return {
    key: request.key,
    rangeEnd: request.rangeEnd,
    limit: request.limit,
    revision: request.revision,
    sortOrder: request.sort && (request.sort.order === 'ascend' ? 'ASCEND' : 'DESCEND'),
    sortTarget: request.sort && sortTargets[request.sort.target],
    serializable: request.serializable,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: request.minModRevision,
    maxModRevision: request.maxModRevision,
    minCreateRevision: request.minCreateRevision,
    maxCreateRevision: request.maxCreateRevision,
  }
}

const sortTargets = {
  key: 'KEY',
  version: 'VERSION',
  create: 'CREATE',
  mod: 'MOD',
  value: 'VALUE',
} as const

export function txnMessage(request: TxnRequest): WrittenTxnRequest {
  return {
    compare: request.compare.map(compareMessage),
    success: request.success.map(operationMessage),
    failure: request.failure.map(operationMessage),
  }
}

const operators = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' } as const

function compareMessage(compare: Compare): Written<typeof CompareMessage> {
  const base = { key: compare.key, rangeEnd: compare.rangeEnd, result: operators[compare.operator] }
  switch (compare.target) {
    case 'mod':
      return { ...base, target: 'MOD', modRevision: compare.value }
    case 'create':
      return { ...base, target: 'CREATE', createRevision: compare.value }
    case 'version':
      return { ...base, target: 'VERSION', version: compare.value }
    case 'value':
      return { ...base, target: 'VALUE', value: compare.value }
    case 'lease':
      return { ...base, target: 'LEASE', lease: compare.value }
  }
}

function operationMessage(operation: TxnOperation): WrittenRequestOp {
  switch (operation.type) {
    case 'put': {
      const { type: _type, ...put } = operation
      return { requestPut: put }
    }
    case 'delete': {
      const { type: _type, ...range } = operation
      return { requestDeleteRange: range }
    }
    case 'range':
      return { requestRange: rangeMessage(operation) }
    case 'txn':
      return { requestTxn: txnMessage(operation.request) }
  }
}

/** Copies the key and value, so that they do not pin the whole response in memory. */
export function fromEtcdKeyValue(message: Read<typeof kv.EtcdKeyValue>): KeyValue {
  const { key, value, createRevision, modRevision, version, lease } = message
  return {
    key: key.slice(),
    value: value.slice(),
    createRevision,
    modRevision,
    version,
    lease: lease === noId ? undefined : lease,
  }
}

/** `revision` is the enclosing response's revision, used if the range has no header. */
export function fromEtcdRangeResponse(
  message: Read<typeof kv.EtcdRangeResponse>,
  revision: number,
): RangeResponse {
  return {
    revision: message.header?.revision || revision,
    kvs: message.kvs.map(fromEtcdKeyValue),
    more: message.more,
    count: message.count,
  }
}

export function toResults(
  responses: ReadTxnResponse['responses'],
  revision: number,
): readonly OperationResult[] {
  return responses.map((response) => toResult(response, revision))
}

function toResult(response: ReadResponseOp, revision: number): OperationResult {
  const { responsePut, responseDeleteRange, responseTxn, responseRange } = response
  if (responsePut) return { type: 'put', prevKv: responsePut.prevKv && fromEtcdKeyValue(responsePut.prevKv) }
  if (responseDeleteRange) {
    const { deleted, prevKvs } = responseDeleteRange
    return { type: 'delete', deleted, prevKvs: prevKvs.map(fromEtcdKeyValue) }
  }
  if (responseTxn) {
    const { succeeded, responses } = responseTxn
    return { type: 'txn', succeeded, results: toResults(responses, revision) }
  }
  const found = responseRange ?? { header: undefined, kvs: [], more: false, count: 0 }
  return { type: 'range', ...fromEtcdRangeResponse(found, revision) }
}

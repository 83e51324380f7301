/**
 * Converts KV protobuf requests to the store's types. This validates structure; the service enforces limits.
 */
import type { Compare, TxnOperation, RangeSort, TxnRequest } from '../../client/store-client.ts'
import type * as kv from '../../etcd-protocol/kv.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import type { Read } from '../../../lib/platform/encoding/protobuf/message.ts'
import { EtcdRefusal, invalidSortOption, keyNotFound } from './errors.ts'

const numberMax = Number.MAX_SAFE_INTEGER

/** Clamps a revision or limit to [0, 2^53), where 0 means unset. */
export function clampCount(value: number): number {
  return value > 0 ? Math.min(value, numberMax) : 0
}

/**
 * A range that the store answers in one piece, alone or in a transaction. Built with a fixed shape because it
 * is on the hot path.
 */
type WholeRange = TxnOperation & { readonly type: 'range'; readonly isWhole: true }

/** @throws EtcdRefusal for an unknown sort order or target */
export function fromEtcdRangeRequest(request: Read<typeof kv.EtcdRangeRequest>): WholeRange {
  return {
    type: 'range',
    isWhole: true,
    key: request.key,
    rangeEnd: endOf(request.rangeEnd),
    limit: clampCount(request.limit),
    revision: clampCount(request.revision),
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    serializable: request.serializable,
    sort: toSort(request),
    minModRevision: clampCount(request.minModRevision),
    maxModRevision: clampCount(request.maxModRevision),
    minCreateRevision: clampCount(request.minCreateRevision),
    maxCreateRevision: clampCount(request.maxCreateRevision),
  }
}

function endOf(rangeEnd: Uint8Array): Uint8Array | undefined {
  return rangeEnd.length === 0 ? undefined : rangeEnd
}

const targets = { KEY: 'key', VERSION: 'version', CREATE: 'create', MOD: 'mod', VALUE: 'value' } as const

/** As in etcd, a target other than the key with no order sorts ascending. */
function toSort({ sortOrder, sortTarget }: Read<typeof kv.EtcdRangeRequest>): RangeSort | undefined {
  if (sortOrder === 'UNKNOWN' || sortTarget === 'UNKNOWN') throw new EtcdRefusal(invalidSortOption)
  if (sortTarget === 'KEY' && sortOrder !== 'DESCEND') return undefined
  return { order: sortOrder === 'DESCEND' ? 'descend' : 'ascend', target: targets[sortTarget] }
}

export function toPut(request: Read<typeof kv.PutRequest>): TxnOperation {
  return {
    type: 'put',
    key: request.key,
    value: request.value,
    lease: request.lease === noId ? undefined : request.lease,
    prevKv: request.prevKv,
    ignoreValue: request.ignoreValue,
    ignoreLease: request.ignoreLease,
  }
}

export function toDelete(request: Read<typeof kv.DeleteRangeRequest>): TxnOperation {
  return { type: 'delete', key: request.key, rangeEnd: endOf(request.rangeEnd), prevKv: request.prevKv }
}

/** @throws EtcdRefusal */
export function toTxn(request: kv.ReadTxnRequest): TxnRequest {
  return {
    compare: request.compare.map(toCompare),
    success: request.success.map(toOperation),
    failure: request.failure.map(toOperation),
  }
}

function toOperation(operation: kv.ReadRequestOp): TxnOperation {
  const { requestRange, requestPut, requestDeleteRange, requestTxn } = operation
  if (requestRange) return fromEtcdRangeRequest(requestRange)
  if (requestPut) return toPut(requestPut)
  if (requestDeleteRange) return toDelete(requestDeleteRange)
  if (requestTxn) return { type: 'txn', request: toTxn(requestTxn) }
  // etcd refuses an empty operation with this error.
  throw new EtcdRefusal(keyNotFound)
}

const operators = { EQUAL: '=', NOT_EQUAL: '!=', GREATER: '>', LESS: '<', UNKNOWN: '!=' } as const

function toCompare(compare: Read<typeof kv.EtcdCompare>): Compare {
  const { key, target } = compare
  const rangeEnd = endOf(compare.rangeEnd)
  const operator = operators[compare.result]
  switch (target) {
    case 'VALUE':
      return { key, rangeEnd, operator, target: 'value', value: compare.value }
    case 'LEASE':
      return { key, rangeEnd, operator, target: 'lease', value: compare.lease }
    case 'MOD':
      return numberCompare({ key, rangeEnd, operator, target: 'mod', value: compare.modRevision })
    case 'CREATE':
      return numberCompare({ key, rangeEnd, operator, target: 'create', value: compare.createRevision })
    // An unknown target is treated as VERSION.
    case 'VERSION':
    case 'UNKNOWN':
      return numberCompare({ key, rangeEnd, operator, target: 'version', value: compare.version })
  }
}

type NumberCompare = Compare & { readonly target: 'mod' | 'create' | 'version' }

/** Stored numbers are never negative, so a compare with a negative value is always true or always false. */
function numberCompare(compare: NumberCompare): Compare {
  const { value, operator } = compare
  if (value >= 0 && value <= numberMax) return compare
  if (value > numberMax) return { ...compare, value: numberMax }
  return { ...compare, operator: operator === '>' || operator === '!=' ? '!=' : '=', value: numberMax }
}

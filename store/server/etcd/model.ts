/** Requests of service KV as the store's model has them. Shapes are checked here; limits by the service. */
import type { Compare, Operation, RangeSort, TxnRequest } from '../../client/store-client.ts'
import type * as kv from '../../etcd-protocol/kv.ts'
import { noId } from '../../../platform/protobuf/field.ts'
import type { Read } from '../../../platform/protobuf/message.ts'
import { EtcdRefusal, invalidSortOption, keyNotFound } from './errors.ts'

const never = Number.MAX_SAFE_INTEGER

/** A revision or limit: what is not above 0 is not given, and none is above 2^53. */
export function countOf(value: number): number {
  return value > 0 ? Math.min(value, never) : 0
}

/**
 * A range that is answered whole, alone or in a transaction. Of one shape, without spreading: the hot path.
 */
type WholeRange = Operation & { readonly type: 'range'; readonly isWhole: true }

/** @throws EtcdRefusal for a sort order or target without meaning */
export function toRange(request: Read<typeof kv.RangeRequest>): WholeRange {
  return {
    type: 'range',
    isWhole: true,
    key: request.key,
    rangeEnd: endOf(request.rangeEnd),
    limit: countOf(request.limit),
    revision: countOf(request.revision),
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    serializable: request.serializable,
    sort: toSort(request),
    minModRevision: countOf(request.minModRevision),
    maxModRevision: countOf(request.maxModRevision),
    minCreateRevision: countOf(request.minCreateRevision),
    maxCreateRevision: countOf(request.maxCreateRevision),
  }
}

function endOf(rangeEnd: Uint8Array): Uint8Array | undefined {
  return rangeEnd.length === 0 ? undefined : rangeEnd
}

const targets = { KEY: 'key', VERSION: 'version', CREATE: 'create', MOD: 'mod', VALUE: 'value' } as const

/** etcd sorts by another target than the key in ascending order when no order is given. */
function toSort({ sortOrder, sortTarget }: Read<typeof kv.RangeRequest>): RangeSort | undefined {
  if (sortOrder === 'UNKNOWN' || sortTarget === 'UNKNOWN') throw new EtcdRefusal(invalidSortOption)
  if (sortTarget === 'KEY' && sortOrder !== 'DESCEND') return undefined
  return { order: sortOrder === 'DESCEND' ? 'descend' : 'ascend', target: targets[sortTarget] }
}

export function toPut(request: Read<typeof kv.PutRequest>): Operation {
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

export function toDelete(request: Read<typeof kv.DeleteRangeRequest>): Operation {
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

function toOperation(operation: kv.ReadRequestOp): Operation {
  const { requestRange, requestPut, requestDeleteRange, requestTxn } = operation
  if (requestRange) return toRange(requestRange)
  if (requestPut) return toPut(requestPut)
  if (requestDeleteRange) return toDelete(requestDeleteRange)
  if (requestTxn) return { type: 'txn', request: toTxn(requestTxn) }
  throw new EtcdRefusal(keyNotFound)
}

const operators = { EQUAL: '=', NOT_EQUAL: '!=', GREATER: '>', LESS: '<', UNKNOWN: '!=' } as const

function toCompare(compare: Read<typeof kv.Compare>): Compare {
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
    // A number without a name compares nothing with nothing.
    case 'VERSION':
    case 'UNKNOWN':
      return numberCompare({ key, rangeEnd, operator, target: 'version', value: compare.version })
  }
}

type NumberCompare = Compare & { readonly target: 'mod' | 'create' | 'version' }

/** The store's numbers are never negative: a compare with one that is holds always or never. */
function numberCompare(compare: NumberCompare): Compare {
  const { value, operator } = compare
  if (value >= 0 && value <= never) return compare
  if (value > never) return { ...compare, value: never }
  return { ...compare, operator: operator === '>' || operator === '!=' ? '!=' : '=', value: never }
}

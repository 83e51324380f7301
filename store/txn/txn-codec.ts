/**
 * A transaction as bytes, in the native protocol and in the log. Cells in brackets may be missing.
 *
 *   2, compares, success, failure
 *   compare = key, operator, target, value, [rangeEnd]
 *   put     = 0, key, value, lease | nil, prevKv, [ignoreValue, ignoreLease]
 *   delete  = 1, key, rangeEnd | nil, prevKv
 *   range   = 2, key, rangeEnd | nil, limit, revision, keysOnly, countOnly, skipsCount,
 *             [order | nil, target, minMod, maxMod, minCreate, maxCreate]
 *   txn     = 3, compares, success, failure
 *
 * The first cell is the format. Format 1 is a subset of format 2 and is read in the same way.
 */
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import { packCells, unpackCells } from '../cells.ts'
import type { Compare, TxnOperation, RangeRequest, TxnRequest } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import {
  parseBytes,
  parseCount,
  parseFlag,
  parseInteger,
  parseLeaseId,
  parseList,
  parseOptionalBytes,
} from '../parse.ts'

const format = 2
const operators = ['=', '!=', '<', '>'] as const
const targets = ['mod', 'create', 'version', 'value', 'lease'] as const
const sortOrders = ['ascend', 'descend'] as const
const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const
/** Maximum nesting depth. Each level uses one operation, so the default operation limit implies it. */
const depthMax = 128

/** The caller owns the returned bytes. */
export function encodeTxn(request: TxnRequest): Uint8Array {
  return packCells(txnCells(format, request))
}

function txnCells(first: number, { compare, success, failure }: TxnRequest): readonly unknown[] {
  return [first, compare.map(compareCells), success.map(operationCells), failure.map(operationCells)]
}

function compareCells(compare: Compare): readonly unknown[] {
  const { key, operator, target, value, rangeEnd } = compare
  const cells = [key, operators.indexOf(operator), targets.indexOf(target), value]
  return rangeEnd === undefined ? cells : [...cells, rangeEnd]
}

function operationCells(operation: TxnOperation): readonly unknown[] {
  switch (operation.type) {
    case 'put': {
      const { key, value, lease, prevKv, ignoreValue, ignoreLease } = operation
      const cells = [0, key, value, lease ?? null, prevKv ?? false]
      return ignoreValue || ignoreLease ? [...cells, ignoreValue ?? false, ignoreLease ?? false] : cells
    }
    case 'delete':
      return [1, operation.key, operation.rangeEnd ?? null, operation.prevKv ?? false]
    case 'range':
      return [2, ...rangeCells(operation)]
    case 'txn':
      return txnCells(3, operation.request)
  }
}

export function isSortedOrFiltered(request: RangeRequest): boolean {
  const { sort, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  return (
    sort !== undefined || Boolean(minModRevision || maxModRevision || minCreateRevision || maxCreateRevision)
  )
}

/**
 * Encodes a range, except for `serializable`, which is sent separately. Later pages set `skipsCount`, because
 * the count is already known and counting at an old revision may scan the range.
 */
export function rangeCells(request: PagedRange): readonly unknown[] {
  const cells = [
    request.key,
    request.rangeEnd ?? null,
    request.limit ?? 0,
    request.revision ?? 0,
    request.keysOnly ?? false,
    request.countOnly ?? false,
    request.skipsCount ?? false,
  ]
  return isSortedOrFiltered(request) ? [...cells, ...sortAndFilterCells(request)] : cells
}

function sortAndFilterCells(request: RangeRequest): readonly unknown[] {
  const { sort, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  const order =
    sort === undefined ? [null, 0] : [sortOrders.indexOf(sort.order), sortTargets.indexOf(sort.target)]
  const bounds = [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision]
  return [...order, ...bounds.map((bound) => bound ?? 0)]
}

/** A range, or a later page of one. */
export type PagedRange = RangeRequest & { readonly skipsCount?: boolean }

/** Reads a request in place: its keys and values are views of `bytes`. @throws Refusal `invalid-argument` */
export function decodeTxn(bytes: Uint8Array): TxnRequest {
  const cells = unpackCells(bytes, 'a transaction')
  if (cells[0] !== format && cells[0] !== 1) {
    throw new StoreRefusal('invalid-argument', `unknown transaction format ${describeDecoded(cells[0])}`)
  }
  return parseTxn(cells, 0)
}

function parseTxn(cells: readonly unknown[], depth: number): TxnRequest {
  if (depth > depthMax) {
    throw new StoreRefusal('too-many-operations', `transactions are nested deeper than ${depthMax}`)
  }
  const operation = (value: unknown) => parseOperation(value, depth)
  return {
    compare: parseList(cells[1], 'compares').map(parseCompare),
    success: parseList(cells[2], 'success operations').map(operation),
    failure: parseList(cells[3], 'failure operations').map(operation),
  }
}

function parseCompare(value: unknown): Compare {
  const cells = parseList(value, 'compare')
  const operator = operators[parseCount(cells[1], 'compare.operator')]
  const target = targets[parseCount(cells[2], 'compare.target')]
  if (operator === undefined) throw new StoreRefusal('invalid-argument', 'unknown compare.operator')
  if (target === undefined) throw new StoreRefusal('invalid-argument', 'unknown compare.target')
  const key = parseBytes(cells[0], 'compare.key')
  const rangeEnd = parseOptionalBytes(cells[4], 'compare.rangeEnd')
  switch (target) {
    case 'value':
      return { key, rangeEnd, operator, target, value: parseBytes(cells[3], 'compare.value') }
    case 'lease':
      return { key, rangeEnd, operator, target, value: parseLeaseOrNone(cells[3]) }
    default:
      return { key, rangeEnd, operator, target, value: parseInteger(cells[3], 'compare.value') }
  }
}

function parseLeaseOrNone(value: unknown): string {
  return value === '0000000000000000' ? value : parseLeaseId(value, 'compare.value')
}

function parseOperation(value: unknown, depth: number): TxnOperation {
  const cells = parseList(value, 'operation')
  switch (cells[0]) {
    case 0:
      return {
        type: 'put',
        key: parseBytes(cells[1], 'put.key'),
        value: parseBytes(cells[2], 'put.value'),
        lease: cells[3] === null ? undefined : parseLeaseId(cells[3], 'put.lease'),
        prevKv: parseFlag(cells[4]),
        ignoreValue: parseFlag(cells[5]),
        ignoreLease: parseFlag(cells[6]),
      }
    case 1:
      return {
        type: 'delete',
        key: parseBytes(cells[1], 'delete.key'),
        rangeEnd: parseOptionalBytes(cells[2], 'delete.rangeEnd'),
        prevKv: parseFlag(cells[3]),
      }
    case 2:
      return parseRange(cells.slice(1))
    case 3:
      return { type: 'txn', request: parseTxn(cells, depth + 1) }
    default:
      throw new StoreRefusal('invalid-argument', `unknown operation ${describeDecoded(cells[0])}`)
  }
}

/** The inverse of `rangeCells`. @throws Refusal `invalid-argument` */
export function parseRange(cells: readonly unknown[]): PagedRange & { readonly type: 'range' } {
  const range = {
    type: 'range' as const,
    key: parseBytes(cells[0], 'range.key'),
    rangeEnd: parseOptionalBytes(cells[1], 'range.rangeEnd'),
    limit: parseCount(cells[2], 'range.limit'),
    revision: parseCount(cells[3], 'range.revision'),
    keysOnly: parseFlag(cells[4]),
    countOnly: parseFlag(cells[5]),
    skipsCount: parseFlag(cells[6]),
  }
  return cells.length <= 7 ? range : { ...range, ...parseSortAndFilters(cells.slice(7)) }
}

function parseSortAndFilters(cells: readonly unknown[]): Partial<RangeRequest> {
  const bounds = {
    minModRevision: parseCount(cells[2], 'range.minModRevision'),
    maxModRevision: parseCount(cells[3], 'range.maxModRevision'),
    minCreateRevision: parseCount(cells[4], 'range.minCreateRevision'),
    maxCreateRevision: parseCount(cells[5], 'range.maxCreateRevision'),
  }
  if (cells[0] === null) return bounds
  const order = sortOrders[parseCount(cells[0], 'range.sort.order')]
  const target = sortTargets[parseCount(cells[1], 'range.sort.target')]
  if (order === undefined || target === undefined) {
    throw new StoreRefusal('invalid-sort-option', 'unknown sort order or target')
  }
  return { ...bounds, sort: { order, target } }
}

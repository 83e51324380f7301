/** Estimates from the index what a transaction would read, before any value is touched. */
import { complete, itemBytes } from '../../lib/platform/async/slices.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TxnOperation, TxnRequest } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import { toKeyRange } from '../mvcc/key.ts'
import type { Mvcc } from '../mvcc/mvcc.ts'
import { type Branch, chooseBranch } from './compare.ts'
import { matchesRevisionFilters, pageRequestOf } from './read-range.ts'
import { isSortedOrFiltered, type PagedRange } from './txn-codec.ts'

/** The most bytes that one turn of the event loop may scan, including the fixed cost of each key. */
const scanBytesMax = 8 * 1024 * 1024
/** The size of a record without its key and value. */
const headBytes = 42

/** Whether the compares and ranges of either branch cover too much for one turn of the event loop. */
export function isLongScan(mvcc: Mvcc, request: TxnRequest): boolean {
  const ranges = rangesOf(operationsOf(request)).map((one) =>
    isSortedOrFiltered(one) ? pageRequestOf(one) : one,
  )
  return exceeds(mvcc, [...comparesOf(request), ...ranges], scanBytesMax, itemBytes)
}

/**
 * Limits the size of a transaction's results before it is proposed: once committed it cannot be refused. This
 * is an estimate from the member's current state.
 * @throws Refusal
 */
export function checkTxnReads(mvcc: Mvcc, request: TxnRequest, bytesMax: number): void {
  const mayReadMuch = (one: TxnOperation): boolean =>
    one.type === 'txn' || (one.type === 'range' && !!one.rangeEnd?.length)
  if (!request.success.some(mayReadMuch) && !request.failure.some(mayReadMuch)) return
  const chosen = ({ operations, nested }: Branch): readonly TxnOperation[] => [
    ...operations,
    ...nested.flatMap(chosen),
  ]
  const isUndecided = exceeds(mvcc, comparesOf(request), scanBytesMax, itemBytes)
  const operations = isUndecided ? operationsOf(request) : chosen(complete(chooseBranch(mvcc, request)))
  if (exceeds(mvcc, rangesOf(operations), bytesMax, 0)) throw readsTooMuch(bytesMax)
}

export function readsTooMuch(bytesMax: number): StoreRefusal {
  return new StoreRefusal(
    'invalid-argument',
    `the transaction reads more than ${bytesMax} bytes; use smaller ranges or set a limit`,
  )
}

function operationsOf({ success, failure }: TxnRequest): readonly TxnOperation[] {
  return [...success, ...failure].flatMap((one) =>
    one.type === 'txn' ? [one, ...operationsOf(one.request)] : one,
  )
}

function rangesOf(operations: readonly TxnOperation[]): readonly PagedRange[] {
  return operations.map((one) => (one.type === 'range' && !one.countOnly ? one : undefined)).filter(isDefined)
}

function comparesOf(request: TxnRequest): readonly PagedRange[] {
  const nested = operationsOf(request)
    .filter((one) => one.type === 'txn')
    .flatMap((one) => one.request.compare)
  return [...request.compare, ...nested].map((one) => ({ ...one, keysOnly: one.target !== 'value' }))
}

function exceeds(mvcc: Mvcc, ranges: readonly PagedRange[], bytesMax: number, extraBytes: number): boolean {
  let bytes = 0
  return ranges.some((range) => {
    let left = range.limit || Number.POSITIVE_INFINITY
    mvcc.visitLive(toKeyRange(range.key, range.rangeEnd), (key, newest) => {
      if (!matchesRevisionFilters(range, newest)) return true
      bytes += extraBytes + (range.keysOnly ? headBytes + key.length : newest.sizeBytes)
      left -= 1
      return left > 0 && bytes <= bytesMax
    })
    return bytes > bytesMax
  })
}

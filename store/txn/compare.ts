/**
 * Evaluates a transaction's compares to choose its branches. All compares, including nested ones, see the
 * state before the transaction. Source: etcd apply.go `compareToPath`, `applyCompare`.
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import type { Compare, TxnOperation, TxnRequest } from '../client/store-client.ts'
import { toKeyRange, toKeyText } from '../mvcc/key.ts'
import type { KeyHead, Mvcc } from '../mvcc/mvcc.ts'
import { recordValue } from '../mvcc/record.ts'

/** The branch of a transaction that runs. */
export interface Branch {
  readonly succeeded: boolean
  readonly operations: readonly TxnOperation[]
  /** The chosen branch of each nested transaction, in order. */
  readonly nested: readonly Branch[]
}

/** Chooses the branches of `request` and its nested transactions. */
export function* chooseBranch(mvcc: Mvcc, request: TxnRequest, slice: Slice = new Slice()): Sliced<Branch> {
  let succeeded = true
  for (const compare of request.compare) {
    succeeded =
      compare.rangeEnd === undefined
        ? isTrueOf(mvcc, compare, toKeyText(compare.key))
        : yield* isTrueOfRange(mvcc, compare, slice)
    if (!succeeded) break
  }
  const operations = succeeded ? request.success : request.failure
  const nested: Branch[] = []
  for (const each of operations)
    if (each.type === 'txn') nested.push(yield* chooseBranch(mvcc, each.request, slice))
  return { succeeded, operations, nested }
}

function* isTrueOfRange(mvcc: Mvcc, compare: Compare, slice: Slice): Sliced<boolean> {
  const keys = mvcc.keysIn(toKeyRange(compare.key, compare.rangeEnd))
  if (keys.length === 0) return compare.target !== 'value' && holdsFor(compare, noKey)
  for (const key of keys) {
    if (!isTrueOf(mvcc, compare, key)) return false
    if (slice.isSpent(compare.target === 'value' ? mvcc.get(key)?.length : 0)) yield
  }
  return true
}

const noKey: KeyHead = { modRevision: 0, createRevision: 0, version: 0, lease: undefined }

function isTrueOf(mvcc: Mvcc, compare: Compare, key: string): boolean {
  if (compare.target !== 'value') return holdsFor(compare, mvcc.head(key))
  const record = mvcc.get(key)
  // As in etcd, a value compare on a missing key is false for every operator.
  return record !== undefined && holds(Buffer.compare(recordValue(record), compare.value), compare.operator)
}

function holdsFor(compare: Exclude<Compare, { target: 'value' }>, head: KeyHead): boolean {
  switch (compare.target) {
    case 'mod':
      return holds(head.modRevision - compare.value, compare.operator)
    case 'create':
      return holds(head.createRevision - compare.value, compare.operator)
    case 'version':
      return holds(head.version - compare.value, compare.operator)
    case 'lease':
      return holds(Number(leaseNumber(head.lease) - leaseNumber(compare.value)), compare.operator)
    default:
      return unreachable(compare)
  }
}

/** Converts a lease id to a signed 64-bit integer, as etcd compares them. */
function leaseNumber(lease: string | undefined): bigint {
  return lease === undefined ? 0n : BigInt.asIntN(64, BigInt(`0x${lease}`))
}

function holds(difference: number, operator: Compare['operator']): boolean {
  switch (operator) {
    case '=':
      return difference === 0
    case '!=':
      return difference !== 0
    case '<':
      return difference < 0
    case '>':
      return difference > 0
    default:
      return unreachable(operator)
  }
}

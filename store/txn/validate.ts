/**
 * Pure validation of transactions: limits and duplicate keys. It runs before proposing, and again without the
 * per-member limits at apply time. Source: etcd v3rpc/key.go `checkTxnRequest`, `checkIntervals`.
 */
import type { TxnOperation, RangeRequest, TxnRequest } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import { isInRange, type KeyRange, toKeyRange, toKeyText } from '../mvcc/key.ts'
import { describeKey } from '../mvcc/record.ts'

export interface TxnLimits {
  /** The limit per list (etcd's `--max-txn-ops`). A nested transaction gets what its parent leaves unused. */
  readonly operationsMax: number
  /** The limit across all nested transactions, which bounds the time spent validating. */
  readonly operationsInAllMax: number
}

export const defaultTxnLimits: TxnLimits = { operationsMax: 128, operationsInAllMax: 2_048 }

/** Derives the limits from `--max-txn-ops`. */
export function txnLimitsOf(operationsMax: number): TxnLimits {
  const { operationsInAllMax } = defaultTxnLimits
  if (operationsMax <= defaultTxnLimits.operationsMax) return { operationsMax, operationsInAllMax }
  return { operationsMax, operationsInAllMax: 2 * Math.max(operationsMax, operationsInAllMax) }
}

/** The default of etcd's `--max-request-bytes`. */
export const requestBytesMax = 1.5 * 1024 * 1024

/** @throws Refusal `request-too-large` */
export function checkRequestSize(sizeBytes: number, bytesMax = requestBytesMax): void {
  if (sizeBytes > bytesMax) {
    throw new StoreRefusal(
      'request-too-large',
      `the request has ${sizeBytes} bytes, but the limit is ${bytesMax}; send smaller values`,
    )
  }
}

/**
 * @throws Refusal `too-many-operations`, `key-not-provided`, `value-provided`, `lease-provided`,
 * `duplicate-key`
 */
export function checkTxn(request: TxnRequest, limits = defaultTxnLimits): void {
  checkLists(request, limits.operationsMax, { left: limits.operationsInAllMax })
  if (mayWriteTwice(request.success)) checkWrites(request.success)
  if (mayWriteTwice(request.failure)) checkWrites(request.failure)
}

function mayWriteTwice(operations: readonly TxnOperation[]): boolean {
  return operations.length > 1 || operations[0]?.type === 'txn'
}

function checkLists(request: TxnRequest, limit: number, all: { left: number }): void {
  const { compare, success, failure } = request
  const most = Math.max(compare.length, success.length, failure.length)
  all.left -= success.length + failure.length
  if (most > limit) {
    throw new StoreRefusal(
      'too-many-operations',
      `the transaction has ${most} operations in one list, but at most ${limit} are allowed`,
    )
  }
  if (all.left < 0) {
    throw new StoreRefusal('too-many-operations', 'the nested transactions have too many operations in total')
  }
  for (const { key } of compare) checkKey(key)
  for (const operation of success) checkOperation(operation, limit - most, all)
  for (const operation of failure) checkOperation(operation, limit - most, all)
}

function checkOperation(operation: TxnOperation, limit: number, all: { left: number }): void {
  if (operation.type === 'txn') {
    checkLists(operation.request, limit, all)
    return
  }
  checkKey(operation.key)
  if (operation.type !== 'put') return
  if (operation.ignoreValue && operation.value.length > 0) {
    throw new StoreRefusal('value-provided', 'a put with ignoreValue must not have a value')
  }
  if (operation.ignoreLease && operation.lease !== undefined) {
    throw new StoreRefusal('lease-provided', 'a put with ignoreLease must not have a lease')
  }
}

/** @throws Refusal `key-not-provided` */
export function checkRangeRequest(request: RangeRequest): void {
  checkKey(request.key)
}

function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw new StoreRefusal('key-not-provided', 'key is not provided')
}

/** The keys and ranges that a list of operations may write, including nested ones. */
interface Writes {
  readonly puts: Set<string>
  readonly deletes: KeyRange[]
}

const none: Writes = { puts: new Set(), deletes: [] }

/**
 * Rejects a list that could write a key twice. The branches of a nested transaction are mutually exclusive,
 * so both may put the same key.
 */
function checkWrites(operations: readonly TxnOperation[]): Writes {
  if (operations.length <= 1 && operations[0]?.type !== 'txn') return writesOfOne(operations[0])
  const deletes = operations
    .filter((operation) => operation.type === 'delete')
    .map((operation) => toKeyRange(operation.key, operation.rangeEnd))
  const writes = { puts: new Set<string>(), deletes }
  for (const operation of operations) if (operation.type === 'txn') checkNested(operation.request, writes)
  for (const operation of operations) {
    if (operation.type === 'put') addPut(writes, toKeyText(operation.key), none.puts)
  }
  return writes
}

function writesOfOne(operation: TxnOperation | undefined): Writes {
  if (operation?.type === 'put') return { puts: new Set([toKeyText(operation.key)]), deletes: [] }
  if (operation?.type !== 'delete') return none
  return { puts: none.puts, deletes: [toKeyRange(operation.key, operation.rangeEnd)] }
}

function checkNested(request: TxnRequest, into: Writes): void {
  const then = checkWrites(request.success)
  const otherwise = checkWrites(request.failure)
  for (const key of then.puts) addPut(into, key, none.puts)
  for (const key of otherwise.puts) addPut(into, key, then.puts)
  into.deletes.push(...then.deletes, ...otherwise.deletes)
}

function addPut(into: Writes, key: string, exempt: ReadonlySet<string>): void {
  const isTwice = into.puts.has(key) && !exempt.has(key)
  if (isTwice || into.deletes.some((range) => isInRange(range, key))) {
    throw new StoreRefusal('duplicate-key', `key ${describeKey(key)} is written twice in one transaction`)
  }
  into.puts.add(key)
}

/** Whether no branch writes. Such a transaction takes the read path. */
export function isReadOnly(request: TxnRequest): boolean {
  return request.success.every(readsOnly) && request.failure.every(readsOnly)
}

function readsOnly(operation: TxnOperation): boolean {
  return operation.type === 'range' || (operation.type === 'txn' && isReadOnly(operation.request))
}

/** Whether any branch contains a put. A full store rejects such transactions. */
export function hasPut(request: TxnRequest): boolean {
  return request.success.some(puts) || request.failure.some(puts)
}

function puts(operation: TxnOperation): boolean {
  return operation.type === 'put' || (operation.type === 'txn' && hasPut(operation.request))
}

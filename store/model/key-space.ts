/**
 * The semantics of all key-value requests on a single copy of the data. It shares no code with the store.
 * Source: etcd's API reference v3.5, and `checkIntervals` for duplicate keys.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type {
  Compare,
  KeyValue,
  TxnOperation,
  OperationResult,
  RangeRequest,
  RangeResponse,
  StoreErrorCode,
  TxnRequest,
  TxnResponse,
  KeyEvent,
} from '../client/store-client.ts'

/** The live keys, indexed by `binaryTextOf(key)`. */
export type LiveKeys = ReadonlyMap<string, KeyValue>

export interface KeySpan {
  readonly key: Uint8Array
  readonly rangeEnd?: Uint8Array | undefined
}

export interface KeySpace {
  readonly revision: number
  readonly compactRevision: number
  keysAt(revision: number): LiveKeys
  hasLease(id: string): boolean
}

export interface TxnEffect {
  readonly response: TxnResponse
  readonly keys: LiveKeys
  readonly events: readonly KeyEvent[]
}

const noBytes = new Uint8Array(0)

/** One character per byte, so that texts sort like the bytes. */
export function binaryTextOf(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return text
}

export function bytesOf(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at)
  return bytes
}

export function containsOf({ key, rangeEnd }: KeySpan): (text: string) => boolean {
  const start = binaryTextOf(key)
  const end = rangeEnd && binaryTextOf(rangeEnd)
  return (text) => (end === undefined ? text === start : text >= start && (end === '\0' || text < end))
}

/** Sorted by key. */
export function keysInSpan(keys: LiveKeys, span: KeySpan): readonly KeyValue[] {
  return [...keys.keys()]
    .filter(containsOf(span))
    .sort()
    .map((text) => keys.get(text))
    .filter(isDefined)
}

/** Every error code that applies. The store may return any of them, and must refuse if there is one. */
export function refusalsOf(space: KeySpace, request: TxnRequest): readonly StoreErrorCode[] {
  const keys = space.keysAt(space.revision)
  const codes = everyOperation(request).flatMap(invalidityOf)
  if (everyCompare(request).some(({ key }) => key.length === 0)) codes.push('key-not-provided')
  if (writesTwice(request.success) || writesTwice(request.failure)) codes.push('duplicate-key')
  for (const operation of chosenOperations(keys, request)) {
    if (operation.type === 'range' && operation.revision) {
      if (operation.revision > space.revision) codes.push('future-revision')
      if (operation.revision < space.compactRevision) codes.push('compacted')
    }
    if (operation.type !== 'put') continue
    if (operation.lease !== undefined && !space.hasLease(operation.lease)) codes.push('lease-not-found')
    if ((operation.ignoreValue || operation.ignoreLease) && !keys.has(binaryTextOf(operation.key)))
      codes.push('key-not-found')
  }
  return codes
}

/** The request must have no refusals. */
export function executeModelTxn(space: KeySpace, request: TxnRequest): TxnEffect {
  const before = space.keysAt(space.revision)
  const keys = new Map(before)
  const events: KeyEvent[] = []
  const revision = (): number => space.revision + Math.min(1, events.length)
  const runOne = (operation: TxnOperation): OperationResult => {
    if (operation.type === 'txn') return { type: 'txn', ...run(operation.request) }
    if (operation.type === 'range') {
      const read = operation.revision ? space.keysAt(operation.revision) : keys
      return { type: 'range', revision: revision(), ...readModelRange(read, operation) }
    }
    const found = keysInSpan(keys, operation)
    if (operation.type === 'delete') {
      events.push(...deleteModelKeys(keys, found, space.revision + 1))
      return { type: 'delete', deleted: found.length, prevKvs: operation.prevKv ? found : [] }
    }
    const [prevKv] = found
    const kv: KeyValue = {
      key: operation.key,
      value: (operation.ignoreValue ? prevKv : operation)?.value ?? noBytes,
      createRevision: prevKv?.createRevision ?? space.revision + 1,
      modRevision: space.revision + 1,
      version: (prevKv?.version ?? 0) + 1,
      lease: (operation.ignoreLease ? prevKv : operation)?.lease,
    }
    keys.set(binaryTextOf(kv.key), kv)
    events.push({ type: 'put', kv, prevKv })
    return { type: 'put', prevKv: operation.prevKv ? prevKv : undefined }
  }
  const run = ({ compare, success, failure }: TxnRequest): Omit<TxnResponse, 'revision'> => {
    const succeeded = compare.every((each) => holds(before, each))
    return { succeeded, results: (succeeded ? success : failure).map(runOne) }
  }
  return { response: { ...run(request), revision: revision() }, keys, events }
}

export function deleteModelKeys(
  keys: Map<string, KeyValue>,
  gone: readonly KeyValue[],
  modRevision: number,
): KeyEvent[] {
  return gone.map((prevKv) => {
    keys.delete(binaryTextOf(prevKv.key))
    const kv = { key: prevKv.key, value: noBytes, createRevision: 0, modRevision, version: 0 }
    return { type: 'delete', kv, prevKv }
  })
}

export function readModelRange(keys: LiveKeys, request: RangeRequest): Omit<RangeResponse, 'revision'> {
  const all = keysInSpan(keys, request)
  if (request.countOnly) return { kvs: [], more: false, count: all.length }
  const found = all.filter(
    ({ modRevision, createRevision }) =>
      modRevision >= (request.minModRevision ?? 0) &&
      modRevision <= (request.maxModRevision || Infinity) &&
      createRevision >= (request.minCreateRevision ?? 0) &&
      createRevision <= (request.maxCreateRevision || Infinity),
  )
  const { sort } = request
  if (sort)
    found.sort(
      (a, b) => (sort.order === 'ascend' ? 1 : -1) * order(fieldOf(a, sort.target), fieldOf(b, sort.target)),
    )
  const page = found.slice(0, request.limit || Infinity)
  const kvs = request.keysOnly ? page.map((kv) => ({ ...kv, value: noBytes })) : page
  return { kvs, more: found.length > page.length, count: all.length }
}

/** The operations of both branches and of all nested transactions. */
export function everyOperation({ success, failure }: TxnRequest): readonly TxnOperation[] {
  return [...success, ...failure].flatMap((each) =>
    each.type === 'txn' ? [each, ...everyOperation(each.request)] : each,
  )
}

export function everyCompare(request: TxnRequest): readonly Compare[] {
  const nested = everyOperation(request)
    .filter((each) => each.type === 'txn')
    .flatMap((each) => each.request.compare)
  return [...request.compare, ...nested]
}

function chosenOperations(
  keys: LiveKeys,
  { compare, success, failure }: TxnRequest,
): readonly TxnOperation[] {
  const branch = compare.every((each) => holds(keys, each)) ? success : failure
  return branch.flatMap((each) => (each.type === 'txn' ? chosenOperations(keys, each.request) : each))
}

function invalidityOf(operation: TxnOperation): StoreErrorCode[] {
  if (operation.type === 'txn') return []
  const isPut = operation.type === 'put'
  return [
    ...(operation.key.length === 0 ? ['key-not-provided' as const] : []),
    ...(isPut && operation.ignoreValue && operation.value.length > 0 ? ['value-provided' as const] : []),
    ...(isPut && operation.ignoreLease && operation.lease !== undefined ? ['lease-provided' as const] : []),
  ]
}

/**
 * Whether the operations could write a key twice. As in etcd, a put in a nested transaction may be followed
 * by a delete in a later nested transaction.
 */
function writesTwice(operations: readonly TxnOperation[]): boolean {
  const leaves = operations.map((each) => (each.type === 'txn' ? everyOperation(each.request) : [each]))
  const conflicts = (put: TxnOperation, at: number): boolean =>
    put.type === 'put' &&
    leaves.some((others, otherAt) => {
      const isLaterNested =
        otherAt > at && operations[at]?.type === 'txn' && operations[otherAt]?.type === 'txn'
      const writes = others.filter(
        (other) => other.type === 'put' || (other.type === 'delete' && !isLaterNested),
      )
      return (
        otherAt !== at &&
        writes.some((other) => other.type !== 'txn' && containsOf(other)(binaryTextOf(put.key)))
      )
    })
  return (
    leaves.some((own, at) => own.some((put) => conflicts(put, at))) ||
    operations.some(
      (each) =>
        each.type === 'txn' && (writesTwice(each.request.success) || writesTwice(each.request.failure)),
    )
  )
}

function holds(keys: LiveKeys, compare: Compare): boolean {
  const found = keysInSpan(keys, compare)
  if (found.length === 0 && compare.target === 'value') return false
  const missing = { key: noBytes, value: noBytes, createRevision: 0, modRevision: 0, version: 0 }
  const expected =
    compare.target === 'value'
      ? binaryTextOf(compare.value)
      : compare.target === 'lease'
        ? signed(compare.value)
        : compare.value
  return (found.length > 0 ? found : [missing]).every((kv) => {
    const sign = order(fieldOf(kv, compare.target), expected)
    return { '=': sign === 0, '!=': sign !== 0, '<': sign < 0, '>': sign > 0 }[compare.operator]
  })
}

function fieldOf(kv: KeyValue, target: Compare['target'] | 'key'): number | string | bigint {
  if (target === 'key' || target === 'value') return binaryTextOf(kv[target])
  if (target === 'lease') return signed(kv.lease ?? '0')
  return { mod: kv.modRevision, create: kv.createRevision, version: kv.version }[target]
}

function signed(lease: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${lease}`))
}

function order(a: number | string | bigint, b: number | string | bigint): number {
  return a === b ? 0 : a < b ? -1 : 1
}

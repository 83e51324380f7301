/**
 * Generates key-value requests with every option. The values are chosen close to the boundaries of the
 * current state.
 */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type {
  Compare,
  KeyValue,
  TxnOperation,
  RangeRequest,
  TxnRequest,
} from '../../../../store/client/index.ts'
import { bytesOf, type LiveKeys, type KeySpan, binaryTextOf } from '../../../../store/model/key-space.ts'

export interface RequestContext {
  readonly random: Random
  /** All keys start with this prefix. With an empty prefix, ranges may be open-ended. */
  readonly prefix: string
  readonly keyCount: number
  readonly keys: LiveKeys
  readonly leases: readonly string[]
  /** Revisions to read at. */
  readonly drawRevision: () => number
}

/** A key followed by a zero byte is its immediate successor. */
const suffixes = ['', '', '', '', '\0', '\xff']

export function drawKey({ random, prefix, keyCount }: RequestContext): Uint8Array {
  const suffix = prefix === '' ? pick(random, suffixes) : ''
  return bytesOf(`${prefix}k${random.int(keyCount)}${suffix}`)
}

export function drawSpan(context: RequestContext): KeySpan & { readonly rangeEnd?: Uint8Array } {
  const { random, prefix } = context
  const key = drawKey(context)
  const other = drawKey(context)
  const draw = random.int(8)
  if (draw < 3) return { key }
  if (draw < 5) return { key: bytesOf(`${prefix}k`), rangeEnd: bytesOf(`${prefix}l`) }
  if (draw < 6 || binaryTextOf(key) === binaryTextOf(other))
    return { key, rangeEnd: bytesOf(prefix === '' ? '\0' : `${prefix}l`) }
  return binaryTextOf(key) < binaryTextOf(other) ? { key, rangeEnd: other } : { key: other, rangeEnd: key }
}

export function drawRange(context: RequestContext): RangeRequest {
  const { random } = context
  const rarely = <T>(oneIn: number, draw: () => T): T | undefined =>
    random.int(oneIn) === 0 ? draw() : undefined
  const bound = (field: 'modRevision' | 'createRevision'): number | undefined =>
    rarely(12, () => near(random, someKeyValue(context)?.[field]))
  return {
    ...drawSpan(context),
    limit: rarely(2, () => pick(random, [1, 2, 3, context.keys.size])),
    revision: rarely(3, context.drawRevision),
    keysOnly: rarely(5, () => true),
    countOnly: rarely(8, () => true),
    sort: rarely(4, () => ({
      order: pick(random, ['ascend', 'descend'] as const),
      target: pick(random, ['key', 'version', 'create', 'mod', 'value'] as const),
    })),
    minModRevision: bound('modRevision'),
    maxModRevision: bound('modRevision'),
    minCreateRevision: bound('createRevision'),
    maxCreateRevision: bound('createRevision'),
  }
}

export function drawTxn(context: RequestContext, isReadOnly: boolean, depth: number = 0): TxnRequest {
  const { random } = context
  const several = <T>(counts: readonly number[], draw: () => T): T[] =>
    Array.from({ length: pick(random, counts) }, draw)
  const operation = (): TxnOperation => drawOperation(context, isReadOnly, depth)
  const compare = several([0, 0, 1, 1, 2], () => drawCompare(context))
  return {
    compare,
    success: several(depth === 0 ? [1, 1, 2, 4] : [0, 1, 2], operation),
    failure: several(compare.length > 0 ? [0, 1, 2] : [0, 0, 0, 1], operation),
  }
}

function drawOperation(context: RequestContext, isReadOnly: boolean, depth: number): TxnOperation {
  const { random, leases } = context
  const draw = random.int(12)
  if (draw < 2 && depth < 2) return { type: 'txn', request: drawTxn(context, isReadOnly, depth + 1) }
  if (draw < 4 || isReadOnly) return { type: 'range', ...drawRange(context) }
  const key = random.int(100) === 0 ? new Uint8Array(0) : drawKey(context)
  const prevKv = random.int(2) === 0
  if (draw < 6) return { type: 'delete', ...(random.int(4) === 0 ? drawSpan(context) : { key }), prevKv }
  const ignoreValue = random.int(10) === 0
  const ignoreLease = random.int(10) === 0
  const isValid = random.int(8) > 0
  const value = bytesOf(
    ignoreValue && isValid ? '' : 'v'.repeat(pick(random, [0, 0, 0, 40])) + random.int(50),
  )
  const hasLease = leases.length > 0 && random.int(3) === 0 && !(ignoreLease && isValid)
  return {
    type: 'put',
    key,
    value,
    lease: hasLease ? pick(random, leases) : undefined,
    prevKv,
    ignoreValue,
    ignoreLease,
  }
}

function drawCompare(context: RequestContext): Compare {
  const { random } = context
  const kv = someKeyValue(context)
  const span = kv && random.int(2) === 0 ? { key: kv.key } : drawSpan(context)
  const subject = random.int(100) === 0 ? { key: new Uint8Array(0) } : span
  const operator = pick(random, ['=', '=', '!=', '<', '>'] as const)
  const target = pick(random, ['mod', 'create', 'version', 'value', 'lease'] as const)
  if (target === 'value') return { ...subject, operator, target, value: kv?.value ?? new Uint8Array(0) }
  if (target === 'lease') return { ...subject, operator, target, value: kv?.lease ?? '0'.repeat(16) }
  const value = { mod: kv?.modRevision, create: kv?.createRevision, version: kv?.version }[target]
  return { ...subject, operator, target, value: random.int(5) === 0 ? 0 : near(random, value) }
}

function someKeyValue({ random, keys }: RequestContext): KeyValue | undefined {
  return keys.size === 0 ? undefined : pick(random, [...keys.values()])
}

export function near(random: Random, value: number = 0): number {
  return Math.max(0, value + pick(random, [-1, 0, 0, 1]))
}

/**
 * Decides where the operations of a Jepsen history have their keys. `jepsen.independent` wraps each value in
 * a pair of [key value], but a value may also be a pair by itself. The wrong reading gives a wrong verdict,
 * so a file that allows both is reported as ambiguous.
 */
import { isAbsent, shortText } from './model-operation.ts'
import { valueKey } from './values.ts'

/** In the [key value] pairs of `jepsen.independent`, in the field `key`, or nowhere. */
export const keySources = ['pairs', 'field', 'none'] as const
export type JepsenKeySource = (typeof keySources)[number]

export interface Keyed {
  readonly f: string
  readonly line: number
  key: unknown
  value: unknown
  /** The value of an `:ok`. */
  result: unknown
}

export interface KeyFinding {
  readonly keySource: JepsenKeySource
  /** Set if the file has more than one reading. It begins with the line. */
  readonly ambiguity?: string | undefined
}

/** The value of these functions is their result, so an invocation has nothing in it but a key. */
export const readFunctions: ReadonlySet<unknown> = new Set(['read', 'get', 'dequeue'])
const keyOnlyFunctions: ReadonlySet<string> = new Set(['delete', 'acquire', 'release'])
const otherKnownFunctions: ReadonlySet<string> = new Set(['cas', 'txn', 'delete', 'acquire', 'release'])

export const isPair = (value: unknown): value is readonly [unknown, unknown] =>
  Array.isArray(value) && value.length === 2
const isCollection = (value: unknown): boolean => typeof value === 'object' && value !== null

export function findKeySource(invocations: readonly Keyed[]): KeyFinding {
  const withField = invocations.find(({ key }) => !isAbsent(key))
  const plain = withField ?? invocations.find(({ value }) => !isPair(value))
  if (!plain && invocations.some(showsKey)) return { keySource: 'pairs' }
  const wrapped = invocations.find(
    (each) => showsKey(each) && (readFunctions.has(each.f) || otherKnownFunctions.has(each.f)),
  )
  if (withField) {
    const withoutField = invocations.find(({ key }) => isAbsent(key))
    return { keySource: 'field', ambiguity: contrast(withoutField ?? wrapped, withField) }
  }
  // In Knossos' own histories, the invocation of a read has a value that its completion replaces. That value
  // could be a key only if other operations have more than a scalar.
  const compound = invocations.find(({ f, value }) => f !== 'cas' && isCollection(value))
  const asking = invocations.find(
    ({ f, value }) => (readFunctions.has(f) || f === 'delete') && !isAbsent(value) && !isTransaction(value),
  )
  return { keySource: 'none', ambiguity: contrast(plain, wrapped) ?? contrast(asking, compound) }
}

function contrast(one: Keyed | undefined, other: Keyed | undefined): string | undefined {
  if (!one || !other) return undefined
  const describe = ({ f, key, value }: Keyed): string =>
    `${f} ${shortText(value ?? null)}${isAbsent(key) ? '' : ` with the key ${shortText(key)}`}`
  const rest = other === one ? '' : `, and line ${other.line} has ${describe(other)}`
  return `line ${one.line}: it is unclear where the keys are: this line has ${describe(one)}${rest}`
}

/** A wrapped read asks for [key nil], and a wrapped cas for [key [old new]]. */
function showsKey({ f, value }: Keyed): boolean {
  if (!isPair(value) || f === 'write') return false
  if (f === 'cas' || f === 'txn') return typeof value[0] !== 'object' && Array.isArray(value[1])
  return value[1] === null || (!isCollection(value[0]) && isTransaction(value[1]))
}

/** Steps such as `[[:r 1 nil] [:append 2 5]]`. Elle takes them for a transaction, whatever the `:f` is. */
export function isTransaction(value: unknown): value is readonly (readonly unknown[])[] {
  const isStep = (step: unknown): boolean =>
    Array.isArray(step) && step.length === 3 && ['r', 'w', 'append'].includes(step[0])
  return Array.isArray(value) && value.length > 0 && value.every(isStep)
}

/**
 * Moves the key out of [key value], [key old new], [key], or the bare key of a read, a delete or a lock.
 * @throws RangeError
 */
export function unwrap(invocation: Keyed): void {
  const { f, value, result, line } = invocation
  const inner = (list: readonly unknown[]): unknown => (list.length > 2 ? list.slice(1) : (list[1] ?? null))
  const isBareKey = !Array.isArray(value) && (readFunctions.has(f) || keyOnlyFunctions.has(f))
  const wrapped: unknown = isBareKey ? [value] : value
  if (!Array.isArray(wrapped) || (isAbsent(wrapped[0]) && !isPair(wrapped)))
    throw new RangeError(`line ${line}: expected [key value], found ${shortText(value)}`)
  invocation.key = wrapped[0]
  invocation.value = inner(wrapped)
  if (Array.isArray(result) && valueKey(result[0]) === valueKey(wrapped[0])) invocation.result = inner(result)
  else if (isCollection(result) || (result !== undefined && readFunctions.has(f) && !isBareKey))
    throw new RangeError(
      `line ${line}: the completion of this invocation lacks its key; if the values have no keys, pass --keys none: ${shortText(result)}`,
    )
}

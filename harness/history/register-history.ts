/** The short format for a user's history of registers, and the transactions in which a run saves it. */
import {
  type KeyEntry,
  type HistoryOperation,
  type HistoryOutcome,
  steps,
  type Transaction,
} from './history.ts'
import { misspellingIn } from './misspelling.ts'
import { invalidOperation, isAbsent, type ModelOperation, problemOfLargeTime } from './model-operation.ts'
import { valueText } from './values.ts'

/** Registers are empty at first, which reads as `null` or `undefined`. Values are compared by structure. */
export type RegisterOperation = {
  /** Default: there is one register. */
  readonly key?: string
  readonly client?: string
  readonly callMs: number
  /** Absent if the outcome is unknown. Omit operations that definitely failed. */
  readonly returnMs?: number | undefined
} & (
  | { readonly type: 'read' | 'write'; readonly value: unknown }
  | {
      readonly type: 'cas'
      readonly expected: unknown
      readonly value: unknown
      readonly succeeded?: boolean
    }
)

/** Empties a register. */
export type RegisterDelete = Omit<RegisterOperation, 'type' | 'value'> & { readonly type: 'delete' }

export type RegisterHistory = readonly (RegisterOperation | RegisterDelete)[]

/** The output of `read` is the value, and that of `cas` is whether it succeeded. */
export type RegisterInput =
  | { readonly type: 'read' }
  | { readonly type: 'delete' }
  | { readonly type: 'write'; readonly value: unknown }
  | { readonly type: 'cas'; readonly expected: unknown; readonly value: unknown }

type Parsed = ModelOperation<RegisterInput, unknown>

/** What a JavaScript caller may pass. */
type Given = Omit<Parsed, 'input'> & {
  readonly type: RegisterInput['type']
  readonly value?: unknown
  readonly expected?: unknown
  readonly succeeded?: boolean
}

const defaultKey = 'register'
const bareInputs = { read: { type: 'read' }, delete: { type: 'delete' } } as const
const misspelling = misspellingIn(['type', 'key', 'value', 'expected', 'succeeded', 'callMs', 'returnMs'])

/** @throws RangeError */
export function parseRegisterOperation(given: Given, id: number): Parsed {
  const problem = typeof given === 'object' && given !== null ? problemOf(given) : 'must be an object'
  if (problem) throw invalidOperation(given, id, problem)
  const { type, client, value, expected, succeeded, callMs, returnMs, line } = given
  const key = given.key ?? defaultKey
  const input =
    type === 'cas' ? { type, expected, value } : type === 'write' ? { type, value } : bareInputs[type]
  if (isAbsent(returnMs)) return { key, client, input, output: undefined, callMs, returnMs: undefined, line }
  const output = type === 'read' ? (value ?? null) : succeeded
  return { key, client, input, output, callMs, returnMs: Math.min(returnMs, Number.MAX_VALUE), line }
}

function problemOf(given: Given): string | undefined {
  const { type, value, expected, succeeded, callMs, returnMs } = given
  if (type === undefined && 'input' in given) return 'has an input, so the history needs a model'
  const misspelt = misspelling(given)
  if (misspelt) return misspelt
  const needsValue = type === 'write' || type === 'cas'
  if (!needsValue && type !== 'read' && type !== 'delete') return 'needs the type read, write, delete or cas'
  if (needsValue && isAbsent(value)) return 'needs a value other than null'
  if (type === 'delete' && !isAbsent(value)) return 'is a delete, so it cannot have a value'
  if (type !== 'cas' && !isAbsent(expected)) return 'has an expected value, so it needs the type cas'
  if (type !== 'cas' && succeeded === false) return 'has not succeeded, which only a cas can report'
  const oversized = problemOfLargeTime(given)
  if (oversized) return oversized
  if (
    !Number.isFinite(callMs) ||
    !(isAbsent(returnMs) || (typeof returnMs === 'number' && returnMs >= callMs))
  )
    return 'needs a callMs, and no returnMs before it'
  if (isAbsent(returnMs))
    return isAbsent(type === 'read' ? value : succeeded) ? undefined : 'has a result, so it needs a returnMs'
  return type === 'cas' && typeof succeeded !== 'boolean' ? 'must say whether it succeeded' : undefined
}

/** The form in which a run saves and shows the operation. */
export function asTransaction(operation: Parsed, id: number): HistoryOperation {
  const { client = 'client', callMs, returnMs = callMs } = operation
  const key = String(operation.key)
  const request = requestOf(key, operation.input)
  return { id, client: String(client), callMs, returnMs, request, outcome: outcomeOf(key, operation) }
}

/** The inverse of `asTransaction`, except that values stay text. @throws RangeError */
export function fromTransaction(operation: HistoryOperation): Parsed {
  const { id, client, callMs, returnMs, request, outcome } = operation
  const [step, guard] = request.type === 'txn' ? [request.success[0], request.guards[0]] : []
  if (!step || outcome.type === 'failed') throw invalidOperation(operation, id, 'is not one of a register')
  const expected = guard && 'value' in guard ? guard.value : null
  const input: RegisterInput =
    step.type === 'put'
      ? { value: step.value, ...(guard ? { type: 'cas', expected } : { type: 'write' }) }
      : bareInputs[step.type === 'get' ? 'read' : 'delete']
  if (outcome.type !== 'ok') return { key: step.key, client, input, callMs }
  const output = step.type === 'get' ? outcome.results[0]?.[0]?.value : outcome.succeeded
  return { key: step.key, client, input, output, callMs, returnMs }
}

function requestOf(key: string, input: RegisterInput): Transaction {
  if (input.type === 'read') return steps({ type: 'get', key })
  if (input.type === 'delete') return steps({ type: 'delete', key })
  const write = steps({ type: 'put', key, value: valueText(input.value), isBlind: true })
  if (input.type === 'write') return write
  const guard = isAbsent(input.expected) ? { key, modRevision: 0 } : { key, value: valueText(input.expected) }
  return { ...write, guards: [guard] }
}

function outcomeOf(key: string, { input, output, returnMs }: Parsed): HistoryOutcome {
  if (returnMs === undefined) return { type: 'unknown', code: 'no return' }
  if (input.type !== 'read') return { type: 'ok', revision: 0, succeeded: output !== false, results: [] }
  const entries: readonly KeyEntry[] = isAbsent(output)
    ? []
    : [{ key, value: valueText(output), createRevision: 0, modRevision: 0, version: 0 }]
  return { type: 'ok', revision: 0, succeeded: true, results: [entries] }
}

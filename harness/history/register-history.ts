/** The short format for user-supplied histories: reads, writes and compare-and-swaps on registers. */
import { type Entry, type Operation, type Outcome, steps, type Transaction } from './history.ts'

/** Registers are empty at first, which reads as `null` or `undefined`. Values are compared as JSON. */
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

/** The ids of the result are the indexes of `given`. @throws RangeError */
export function parseRegisterHistory(given: readonly RegisterOperation[]): readonly Operation[] {
  if (!Array.isArray(given))
    throw new RangeError('expected a run or a list of operations; is an await missing?')
  return given.map((operation: RegisterOperation, id) => {
    const { key = 'register', client = 'client', callMs, returnMs = callMs } = operation
    const problem = problemOf(operation)
    if (problem) throw new RangeError(`operation ${id} ${problem}: ${JSON.stringify(operation)}`)
    return {
      id,
      client: String(client),
      callMs,
      returnMs,
      request: requestOf(key, operation),
      outcome: outcomeOf(key, operation),
    }
  })
}

function problemOf(operation: RegisterOperation): string | undefined {
  const { type, key = '', callMs, returnMs } = operation
  if (type === undefined && 'input' in operation) return 'has an input, so the history needs a model'
  if (!['read', 'write', 'cas'].includes(type)) return 'needs the type read, write or cas'
  if (type !== 'read' && textOf(operation.value) === undefined) return 'needs a value other than null'
  if (typeof key !== 'string') return 'needs a string as its key'
  if (!Number.isFinite(callMs) || (returnMs !== undefined && !(returnMs >= callMs)))
    return 'needs a callMs, and no returnMs before it'
  if (operation.type === 'cas' && returnMs !== undefined && typeof operation.succeeded !== 'boolean')
    return 'must say whether it succeeded'
  return undefined
}

function textOf(value: unknown): string | undefined {
  return value === null ? undefined : JSON.stringify(value)
}

function requestOf(key: string, operation: RegisterOperation): Transaction {
  if (operation.type === 'read') return steps({ type: 'get', key })
  const write = steps({ type: 'put', key, value: JSON.stringify(operation.value), isBlind: true })
  if (operation.type !== 'cas') return write
  const expected = textOf(operation.expected)
  return { ...write, guards: [expected === undefined ? { key, modRevision: 0 } : { key, value: expected }] }
}

function outcomeOf(key: string, operation: RegisterOperation): Outcome {
  if (operation.returnMs === undefined) return { type: 'unknown', code: 'no return' }
  const value = operation.type === 'read' ? textOf(operation.value) : undefined
  const entries: readonly Entry[] =
    value === undefined ? [] : [{ key, value, createRevision: 0, modRevision: 0, version: 0 }]
  const succeeded = operation.type !== 'cas' || operation.succeeded === true
  return { type: 'ok', revision: 0, succeeded, results: operation.type === 'read' ? [entries] : [] }
}

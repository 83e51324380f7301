/** An operation on any kind of object, as a user records it and as the checker reads it. */
import { showValue } from '../../lib/platform/encoding/show-value.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import type { TracedCall } from '../../lib/trace/trace.ts'
import { misspellingIn } from './misspelling.ts'

/** Omit operations that definitely had no effect. */
export interface ModelOperation<Input, Output> {
  /** Operations with different keys act on separate objects, and are checked separately. */
  readonly key?: string
  readonly client?: string
  readonly input: Input
  readonly output?: Output
  readonly callMs: number
  /** Absent if the outcome is unknown. The operation may then take effect at any later time, or never. */
  readonly returnMs?: number | undefined
  /** Where a file has the operation, or its invocation and its completion, for messages. */
  readonly line?: number
  readonly endLine?: number | undefined
  /** The number that a file gives the operation. In Jepsen's format, it is the `:index` of the completion. */
  readonly index?: number | undefined
  /**
   * The input as Jepsen's checkers take it, if that differs: the value of a completed write replaces the
   * value of its invocation. Only the built-in models use this field.
   */
  readonly restatedInput?: Input | undefined
}

export interface Interval {
  readonly callMs: number
  /** Infinity if the operation is pending, which means that it never returned. */
  readonly returnMs: number
}

export interface Timed extends Interval {
  /** The operation's index in the history. */
  readonly id: number
}

/** An operation that has been validated. */
export interface ValidOperation<Input = unknown, Output = unknown> extends Timed {
  readonly input: Input
  readonly output: Output | undefined
  readonly index?: number | undefined
}

export const isPending = ({ returnMs }: Interval): boolean => returnMs === Infinity
export const isCompleted = ({ returnMs }: Interval): boolean => returnMs < Infinity
export const byCall = (a: Interval, b: Interval): number => compareTimes(a.callMs, b.callMs)
export const byReturn = (a: Interval, b: Interval): number => compareTimes(a.returnMs, b.returnMs)

/** Unlike a subtraction, this function also orders infinite times. */
export function compareTimes(aMs: number, bMs: number): number {
  return aMs < bMs ? -1 : Number(aMs > bMs)
}

export function isAbsent(value: unknown): value is null | undefined {
  return value === undefined || value === null
}

type Recorded = ModelOperation<unknown, unknown>

const misspelling = misspellingIn(['key', 'input', 'output', 'callMs', 'returnMs'])

/** Completes the sentence "operation 3 …" if the operation is invalid. */
export function problemOfOperation(operation: Recorded): string | undefined {
  if (typeof operation !== 'object' || operation === null || !('input' in operation)) return 'needs an input'
  const { key, callMs, returnMs, output } = operation
  const misspelt = misspelling(operation)
  if (misspelt) return misspelt
  if (!isAbsent(key) && typeof key !== 'string' && typeof key !== 'number')
    return 'needs a string or a number as its key'
  const oversized = problemOfLargeTime(operation)
  if (oversized) return oversized
  if (!Number.isFinite(callMs)) return 'needs a number as its callMs'
  if (isAbsent(returnMs))
    return output === undefined || output === returnMs ? undefined : 'has an output, so it needs a returnMs'
  return Number.isFinite(returnMs) && returnMs >= callMs
    ? undefined
    : 'needs a returnMs from its callMs on, or none'
}

/** A file's integers become bigints from 2^53 on. Rounding them could make a stale read look concurrent. */
export function problemOfLargeTime(operation: Pick<Recorded, 'callMs' | 'returnMs'>): string | undefined {
  const name = (['callMs', 'returnMs'] as const).find((field) => typeof operation[field] === 'bigint')
  if (name === undefined) return undefined
  const flaw = Number.isSafeInteger(Number(operation[name]))
    ? 'is a bigint'
    : 'is too large for a number to hold exactly (2^53), as nanoseconds since 1970 are'
  return `has a ${name} that ${flaw}; give each time as a number, in any unit, counted from the start of the run`
}

export function invalidOperation(operation: unknown, id: number, problem: string): RangeError {
  const { line } = propertiesOf(operation)
  const shown = line
    ? Object.fromEntries(Object.entries(propertiesOf(operation)).filter(([, value]) => value !== undefined))
    : operation
  return new RangeError(`operation ${id}${line ? ` in line ${line}` : ''} ${problem}: ${shortText(shown)}`)
}

/** What messages and reports call an operation. */
export function operationNameOf({ index }: Pick<Recorded, 'index'>, id: number): string {
  return typeof index === 'number' ? `index ${index}` : `#${id}`
}

/** `line 3`, or `lines 3 and 8`. Undefined unless the operation is from a file. */
export function linesOf({ line, endLine = line }: Recorded): string | undefined {
  if (line === undefined) return undefined
  return endLine === line ? `line ${line}` : `lines ${line} and ${endLine}`
}

export function modelCallOf({ client, key, input, output, callMs, returnMs, index }: Recorded): TracedCall {
  const request = `${key ?? ''} ${shortText(input)}`.trimStart()
  // A write has no output, whereas a read without one has found nothing.
  const response = output === undefined && !/\b(read|get)\b/.test(shortText(input)) ? 'ok' : shortText(output)
  return {
    client: String(client ?? '') || 'client',
    callMs,
    returnMs: returnMs ?? undefined,
    ...(typeof index === 'number' && { name: operationNameOf({ index }, index) }),
    ...(!isAbsent(key) && { key: String(key) }),
    outcome: isAbsent(returnMs) ? 'unknown' : 'ok',
    text: `${request} → ${isAbsent(returnMs) ? 'unknown' : response}`,
  }
}

const textLengthMax = 400

/** Keeps both ends of a long value. */
export function shortText(value: unknown): string {
  const text = showValue(value)
  if (text.length <= textLengthMax) return text
  return `${text.slice(0, textLengthMax / 2)} … ${text.slice(-textLengthMax / 2)}`
}

/**
 * Collects the fields of a history file that the check does not use, so that none is dropped in silence.
 * Most are notes such as `node`. A field whose name or value suggests that it changes the meaning of its
 * operation is suspicious.
 */
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import type { JepsenFields, PairedEvents } from './jepsen-events.ts'
import { readFunctions } from './jepsen-keys.ts'
import { isAbsent, type ModelOperation } from './model-operation.ts'
import { type ValueKey, valueKey } from './values.ts'

type Operation = ModelOperation<unknown, unknown>

const timing = ['key', 'client', 'callMs', 'returnMs', 'index', 'line']
/** An event's `error` and `exception` only explain its type. */
const knownFields = {
  event: new Set(['process', 'type', 'f', 'key', 'value', 'time', 'index', 'error', 'exception']),
  register: new Set([...timing, 'type', 'value', 'expected', 'succeeded']),
  operation: new Set([...timing, 'input', 'output', 'endLine', 'restatedInput']),
}

export type RecordForm = keyof typeof knownFields

export interface UnusedField {
  readonly line: number
  /** What the field seems to hold, if it is suspicious. */
  readonly suspicion: string | undefined
}

const keyNames = /^(k|keys|keyname|reg|register|obj|object|path|var|variable|partition|shard)$/
const valueNames = /^(v|values|args?|result|output|response|expected|(old|new)(value)?|from|to|delta)$/
/** A name and its value. */
const failures =
  /^(ok|success|succeeded|committed|applied) false|^(failed|timeout|timedout|aborted) true|^(status|outcome) .{0,20}(fail|err|time|unknown|info|abort)|^err(or)? (?!false|$)/i
const namesMax = 100
/** By the type of an input that has no field for its value. */
const valueSuspicions: Readonly<Record<string, string>> = { delete: 'a key', increment: 'an amount' }

export function collectUnusedFields(
  unused: Map<string, UnusedField>,
  record: JepsenFields,
  form: RecordForm,
  line: number,
): void {
  for (const name in record) {
    if (knownFields[form].has(name) || isAbsent(record[name]) || unused.get(name)?.suspicion) continue
    const suspicion = suspicionOf(name, record, form)
    if (suspicion || (!unused.has(name) && unused.size < namesMax)) unused.set(name, { line, suspicion })
  }
}

/** Adds the values that a built-in model drops, because it has no field for them in that type of input. */
export function withUnusedValues<
  File extends PairedEvents & { readonly unusedFields: ReadonlyMap<string, UnusedField> },
>(file: File, inputFields: Readonly<Record<string, readonly string[]>>): File {
  const field = findUnusedValue(file.operations, inputFields)
  return field ? { ...file, unusedFields: new Map(file.unusedFields).set('value', field) } : file
}

/** The first value that a built-in model drops. */
export function findUnusedValue(
  operations: readonly Operation[],
  inputFields: Readonly<Record<string, readonly string[]>>,
): UnusedField | undefined {
  const dropping = operations.filter((operation) => {
    const { type, value } = inputOf(operation)
    return (
      typeof type === 'string' &&
      !isAbsent(value) &&
      inputFields[type]?.length === 0 &&
      !readFunctions.has(type)
    )
  })
  const [first] = dropping
  if (!first) return undefined
  const line = first.line ?? 1
  if (!isNamedLock(first)) return { line, suspicion: valueSuspicions[String(inputOf(first).type)] }
  // If all operations on a key have the same value, it changes nothing.
  const names = new Map<string, ValueKey>()
  const hasOtherName = (operation: Operation): boolean => {
    const key = String(operation.key ?? '')
    const name = valueKey(inputOf(operation).value)
    if (!names.has(key)) names.set(key, name)
    return names.get(key) !== name
  }
  const other = dropping.find(hasOtherName)
  return other ? { line: other.line ?? 1, suspicion: 'the name of a lock' } : { line, suspicion: undefined }
}

export function isNamedLock(operation: Operation): boolean {
  const { type, value } = inputOf(operation)
  return (type === 'acquire' || type === 'release') && !isAbsent(value)
}

function inputOf(operation: Operation): Readonly<Record<string, unknown>> {
  return propertiesOf(propertiesOf(operation).input)
}

function suspicionOf(name: string, record: JepsenFields, form: RecordForm): string | undefined {
  const word = name.toLowerCase().replace(/[-_?]/g, '')
  const value = record[name]
  if (keyNames.test(word) && isAbsent(record['key'])) return 'a key'
  const hasSucceeded = form === 'event' ? record['type'] === 'ok' : !isAbsent(record['returnMs'])
  if (valueNames.test(word) && form !== 'operation' && (hasSucceeded || record['type'] === 'invoke'))
    return 'a value'
  const valueText = typeof value === 'string' || typeof value === 'boolean' ? value : 'other'
  return hasSucceeded && record['output'] !== false && failures.test(`${word} ${valueText}`)
    ? 'a failure'
    : undefined
}

/**
 * Collects the fields of a history file that the check does not use, so that none is dropped in silence.
 * Most are notes such as `node`. A field whose name or value suggests that it changes the meaning of its
 * operation is doubtful.
 */
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import type { Fields, PairedEvents } from './jepsen-events.ts'
import { readFunctions } from './jepsen-keys.ts'
import { isAbsent } from './model-operation.ts'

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
  /** What the field seems to hold, if it is doubtful. */
  readonly suspicion: string | undefined
}

const keyNames = /^(k|keys|keyname|reg|register|obj|object|path|var|variable|partition|shard)$/
const valueNames = /^(v|values|args?|result|output|response|expected|(old|new)(value)?|from|to|delta)$/
/** A name and its value. */
const failures =
  /^(ok|success|succeeded|committed|applied) false|^(failed|timeout|timedout|aborted) true|^(status|outcome) .{0,20}(fail|err|time|unknown|info|abort)|^err(or)? (?!false|$)/i
const namesMax = 100

export function collectUnusedFields(
  unused: Map<string, UnusedField>,
  record: Fields,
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
  const dropping = file.operations.find(({ input }) => {
    const { type, value } = propertiesOf(input)
    return (
      typeof type === 'string' &&
      !isAbsent(value) &&
      inputFields[type]?.length === 0 &&
      !readFunctions.has(type)
    )
  })
  if (!dropping) return file
  const suspicions: Readonly<Record<string, string>> = { delete: 'a key', increment: 'an amount' }
  const field = { line: dropping.line ?? 1, suspicion: suspicions[String(propertiesOf(dropping.input).type)] }
  return { ...file, unusedFields: new Map(file.unusedFields).set('value', field) }
}

function suspicionOf(name: string, record: Fields, form: RecordForm): string | undefined {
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

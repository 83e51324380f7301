/** Reads a history that another program has saved. `docs/guides/checking.md` describes the formats. */
import { trusted } from '../../lib/api/meta/json.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { gunzipAtMost, isGzip, readAtMost } from '../../lib/platform/node/bounded-read.ts'
import { describeHeapShortage, hasHeapRoom } from '../../lib/platform/node/heap-room.ts'
import { warn } from '../../lib/platform/node/warnings.ts'
import { EdnReader } from './edn.ts'
import { eventTypes, type JepsenFields, JepsenEvents, type PairedEvents } from './jepsen-events.ts'
import type { JepsenKeySource } from './jepsen-keys.ts'
import { eventsOfLog, logLayoutOf } from './jepsen-log.ts'
import {
  invalidOperation,
  isAbsent,
  type ModelOperation,
  problemOfOperation,
  shortText,
} from './model-operation.ts'
import { parseRegisterOperation } from './register-history.ts'
import { collectUnusedFields, type UnusedField } from './unused-fields.ts'

export interface HistoryFile extends PairedEvents {
  /** For people, such as `Jepsen's events in EDN`. */
  readonly format: string
  readonly unusedFields: ReadonlyMap<string, UnusedField>
}

export interface ReadOptions {
  /** By default the file must show where its keys are. */
  readonly keys?: JepsenKeySource | undefined
  /** Sees each record before it can be refused. */
  readonly onRecord?: (record: JepsenFields) => void
}

/** The file may be valid, but this process cannot hold its operations. */
export class HistoryExceedsHeap extends RangeError {
  constructor() {
    super(`reading the history needs ${describeHeapShortage()}`)
  }
}

const sizeMiBMax = 256
/** The heap is measured once for this many records. */
const heapCheckRecords = 32
/** In the order of preference. Only EDN and JSON have every field. */
const savedNames = ['history.edn', 'history.json', 'history.jsonl', 'history.txt', 'jepsen.log']

/** @throws FilesError, or RangeError with the line of the damage */
export function readHistoryFile(
  files: Files,
  path: string,
  options: ReadOptions = {},
): ModelOperation<unknown, unknown>[] {
  const { operations, ambiguity } = loadHistory(historyPathOf(files, path), options)
  // The caller's own model may understand these values.
  if (ambiguity) warn(`readHistory: ${ambiguity}; the values were left as they are`)
  return operations
}

/** The history in the directory of a run, or in Jepsen's `store`. Any other path is returned as it is. */
export function historyPathOf(files: Files, path: string): string {
  const candidates = [path, `${path}/latest`].flatMap((directory) =>
    savedNames.flatMap((name) => [`${directory}/${name}`, `${directory}/${name}.gz`]),
  )
  return candidates.find((candidate) => files.exists(candidate)) ?? path
}

/** @throws FilesError, or RangeError with the line of the damage */
export function loadHistory(path: string, options: ReadOptions = {}): HistoryFile {
  return parseText(readText(path), options)
}

/** @throws RangeError with the line of the damage */
export function parseHistory(bytes: Uint8Array, options: ReadOptions = {}): HistoryFile {
  return parseText(decode(bytes), options)
}

/** One value in JSON or EDN, as it would be read from a file. @throws RangeError */
export function parseValue(text: string): unknown {
  const syntax = /^\s*null\s*$|"\s*:|[[,]\s*null\b/.test(text) ? 'json' : 'edn'
  const [first, second] = new EdnReader(`[${text}\n]`, syntax).records()
  if (!first || second) throw new RangeError(`expected one value in EDN or JSON, found ${shortText(text)}`)
  return first[0]
}

function readText(path: string): string {
  try {
    const stored = readAtMost(path, sizeMiBMax * 2 ** 20)
    const bytes = stored && isGzip(stored) ? gunzipAtMost(stored, sizeMiBMax * 2 ** 20) : stored
    if (!bytes)
      throw new RangeError(
        `the history is larger than ${sizeMiBMax} MiB; record a shorter one, or split it by key if no operation uses several keys`,
      )
    // A string takes two bytes for each character, unless all are in Latin-1.
    if (!hasHeapRoom(2 * bytes.length)) throw new HistoryExceedsHeap()
    return decode(bytes)
  } catch (cause) {
    if (!(cause instanceof FilesError && cause.code === 'EISDIR')) throw cause
    throw new RangeError(`the directory has none of ${savedNames.join(', ')}`, { cause })
  }
}

/** Windows PowerShell saves output as UTF-16. Replacing invalid bytes could make different values equal. */
function decode(bytes: Uint8Array): string {
  const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.subarray(0, 2).join()] ?? 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    const text = new TextDecoder(encoding).decode(bytes)
    // The other messages of a log may have any encoding. `eventsOfLog` checks the values.
    if (logLayoutOf(text)) return text
    const [valid = ''] = text.split('\uFFFD', 1)
    const advice = valid.includes('\n')
      ? ''
      : "; an archive must be unpacked, and Jepsen's binary files cannot be read"
    throw new RangeError(
      `line ${valid.split('\n').length}: this is not text in ${encoding.toUpperCase()}${advice}`,
    )
  }
}

function parseText(text: string, { keys, onRecord }: ReadOptions): HistoryFile {
  const layout = logLayoutOf(text)
  const syntax = /^[\s[]*\{\s*"/.test(text) ? 'json' : 'edn'
  const operations: ModelOperation<unknown, unknown>[] = []
  const unusedFields = new Map<string, UnusedField>()
  let events: JepsenEvents | undefined
  let recordCount = 0
  for (const [record, line] of layout ? eventsOfLog(text, layout) : new EdnReader(text, syntax).records()) {
    recordCount += 1
    if (recordCount % heapCheckRecords === 0 && !hasHeapRoom(0)) throw new HistoryExceedsHeap()
    if (typeof record !== 'object' || record === null || Symbol.iterator in record)
      throw new RangeError(`line ${line}: expected an operation in EDN or JSON, found ${shortText(record)}`)
    const fields = trusted<Record<string, unknown>>(record)
    onRecord?.(fields)
    const isEvent = !('callMs' in fields) && ('f' in fields || eventTypes.includes(fields['type']))
    if (isEvent && operations.length === 0) events ??= new JepsenEvents()
    if (events) {
      if (events.add(fields, line)) collectUnusedFields(unusedFields, fields, 'event', line)
      continue
    }
    const form = 'type' in fields && !('input' in fields) ? 'register' : 'operation'
    collectUnusedFields(unusedFields, fields, form, line)
    fields['line'] = line
    if (keys === 'none') delete fields['key']
    operations.push(operationOf(fields, form, operations.length))
  }
  // The last match of any regular expression keeps its subject alive, which here is the whole file.
  void /x/.exec('x')
  const format = `${events ? "Jepsen's events" : 'operations'} in ${layout ? `the columns of ${layout}` : syntax.toUpperCase()}`
  if (events) return { ...events.finish(keys), format, unusedFields }
  if (operations.length === 0) throw new RangeError('line 1: the file has no operations')
  if (keys === 'pairs') throw new RangeError("line 1: only Jepsen's events can have [key value] pairs")
  const keySource = operations.some(({ key }) => !isAbsent(key)) ? 'field' : 'none'
  return { operations, failed: [], nemesis: [], keySource, format, unusedFields }
}

function operationOf(
  fields: Record<string, unknown>,
  form: 'register' | 'operation',
  id: number,
): ModelOperation<unknown, unknown> {
  // A time may have more digits than a number keeps.
  for (const name of ['callMs', 'returnMs']) {
    const time = fields[name]
    if (typeof time === 'string' && /^-?\d+e-\d+M$/.test(time)) fields[name] = Number.parseFloat(time)
  }
  // Without a key, both forms must mean the same register.
  const operation = trusted<ModelOperation<unknown, unknown>>(
    form === 'register'
      ? Object.assign(
          parseRegisterOperation(trusted(fields), id),
          { key: fields['key'] },
          'index' in fields && { index: fields['index'] },
        )
      : fields,
  )
  const problem = problemOfOperation(operation)
  if (problem) throw invalidOperation(fields, id, problem)
  return operation
}

/** Reads a history that another program has saved. `docs/guides/checking.md` describes the formats. */
import { trusted } from '../../lib/api/meta/json.ts'
import type { Files } from '../../lib/platform/files.ts'
import { EdnReader } from './edn.ts'
import { eventTypes, type Fields, JepsenEvents } from './jepsen-events.ts'
import { invalidOperation, type ModelOperation, problemOfOperation, shortText } from './model-operation.ts'
import { parseRegisterOperation } from './register-history.ts'

const sizeMiBMax = 256

/** `3 :ok :read 1`, perhaps after the prefix of Jepsen's logger. */
const logLine = /^(?:INFO\b.{0,200}? - )?((?:\d+|:nemesis)\s+:(?:invoke|ok|fail|info)\s.*)/

/** @throws FilesError, or RangeError with the line of the damage */
export function readHistoryFile(files: Files, path: string): ModelOperation<unknown, unknown>[] {
  const isTooLarge = (sizeBytes = 0): boolean => sizeBytes > sizeMiBMax * 2 ** 20
  // The size behind a link or a pipe is known only after reading.
  const bytes = isTooLarge(files.stat(path)?.sizeBytes) ? undefined : files.readBytes(path)
  if (!bytes || isTooLarge(bytes.length))
    throw new RangeError(`the file is larger than ${sizeMiBMax} MiB; split it by key`)
  return parseHistory(bytes)
}

/** @throws RangeError with the line of the damage */
export function parseHistory(bytes: Uint8Array): ModelOperation<unknown, unknown>[] {
  const operations: ModelOperation<unknown, unknown>[] = []
  let events: JepsenEvents | undefined
  for (const [record, line] of recordsOf(decode(bytes))) {
    if (typeof record !== 'object' || record === null || Symbol.iterator in record)
      throw new RangeError(`line ${line}: expected an operation in EDN or JSON, found ${shortText(record)}`)
    const fields = trusted<Fields>(record)
    const isEvent = !('callMs' in fields) && ('f' in fields || eventTypes.includes(fields['type']))
    if (isEvent && operations.length === 0) events ??= new JepsenEvents()
    if (events) events.add(fields, line)
    else operations.push(operationOf({ ...fields, line }, operations.length))
  }
  if (!events && operations.length === 0) throw new RangeError('line 1: the file has no operations')
  return events?.operations() ?? operations
}

function operationOf(fields: Fields, id: number): ModelOperation<unknown, unknown> {
  const isShort = 'type' in fields && !('input' in fields)
  // Without a key, both forms must mean the same register.
  const operation = trusted<ModelOperation<unknown, unknown>>(
    isShort ? { ...parseRegisterOperation(trusted(fields), id), key: fields['key'] } : fields,
  )
  const problem = problemOfOperation(operation)
  if (problem) throw invalidOperation(fields, id, problem)
  return operation
}

/** Windows PowerShell saves output as UTF-16. Replacing invalid bytes could make different values equal. */
function decode(bytes: Uint8Array): string {
  const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.subarray(0, 2).join()] ?? 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    const [valid = ''] = new TextDecoder(encoding).decode(bytes).split('\uFFFD', 1)
    throw new RangeError(`line ${valid.split('\n').length}: this is not text in ${encoding.toUpperCase()}`)
  }
}

function* recordsOf(text: string): Generator<readonly [record: unknown, line: number]> {
  if (!logLine.test(text.trimStart())) {
    yield* new EdnReader(text, /^[\s[]*\{\s*"/.test(text) ? 'json' : 'edn').records()
    return
  }
  for (const [index, row] of text.split(/\r\n?|\n/).entries()) {
    const event = logLine.exec(row.trim())?.[1] ?? ''
    if (row.trim() === '' || event.startsWith(':nemesis')) continue
    const line = index + 1
    // An error message in free text may follow the four columns.
    const columns = new EdnReader(event, 'edn', line).records()
    const [who, type, f, value] = Array.from({ length: 4 }, (): unknown => columns.next().value?.[0])
    if (value === undefined)
      throw new RangeError(`line ${line}: expected a process, a type, a function and a value`)
    yield [{ process: who, type, f, value }, line]
  }
}

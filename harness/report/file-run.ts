/**
 * Turns the check of a history file into a run, in the file's own terms: its indexes, lines and processes.
 */
import { defined } from '../../lib/platform/assert.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import type { TracedCall } from '../../lib/trace/trace.ts'
import { counted } from '../../lib/trace/wording.ts'
import { isFromCatalog, toShownVerdict, verdictOfModel } from '../checkers/check-model.ts'
import type { AnyModel, CatalogModel } from '../checkers/models/model.ts'
import type { Run } from '../checkers/run.ts'
import { blankRun, checkUserHistory, type HistoryCheckOptions, isWriteOf } from '../checkers/user-run.ts'
import { type Verdict, verdictOf } from '../checkers/verdict.ts'
import type { HistoryFile } from '../history/history-file.ts'
import {
  isAbsent,
  linesOf,
  type ModelOperation,
  operationNameOf,
  shortText,
} from '../history/model-operation.ts'

type Operation = ModelOperation<unknown, unknown>

/** A page takes about 130 bytes for each operation. */
const callsMax = { violated: 100_000, otherwise: 20_000 }
const keySourceTexts = {
  pairs: 'from the [key value] pairs',
  field: 'from the field key',
  none: 'so all operations are checked together',
}

/** How the file and the model were understood, as sentences. */
export function notesOnFile(file: HistoryFile, name: string, model: AnyModel): string[] {
  const { format, operations, failed, nemesis, keySource, unusedFields } = file
  const { ok, unknown } = countsOf(file)
  const keys = new Set<unknown>()
  for (const list of [operations, failed]) for (const { key } of list) keys.add(String(key ?? ''))
  const builtIn = isFromCatalog(model) ? model : undefined
  const restated = operations.filter(
    ({ input, restatedInput }) =>
      builtIn && restatedInput && propertiesOf(restatedInput).type === propertiesOf(input).type,
  )
  const actions = nemesis.length > 0 ? `, and ${counted(nemesis.length, 'action')} of the nemesis` : ''
  return [
    `The file has ${format}: ${ok} ok, ${failed.length} failed and ${unknown} unknown${actions}.`,
    `It has ${keySource === 'none' ? 'no independent keys' : counted(keys.size, 'key')}, ${keySourceTexts[keySource]}.`,
    `The model is ${name}${builtIn ? `, ${initialText(builtIn)}` : ''}. ${builtIn?.remark ?? ''}`.trimEnd(),
    restated[0] &&
      `As in Jepsen, a completion's value replaces that of its invocation. They differ in ${counted(restated.length, 'write')}, first in ${linesOf(restated[0])}.`,
    unusedFields.size > 0 && `These fields are ignored: ${[...unusedFields.keys()].join(', ')}.`,
  ].filter((note) => typeof note === 'string')
}

function initialText(model: CatalogModel<unknown, unknown, unknown>): string {
  const initial = 'initial' in model ? model.initial : model.init()
  const isEmptyCollection = (initial instanceof Map || initial instanceof Set) && initial.size === 0
  return isEmptyCollection ? 'which is empty at first' : `with the initial value ${shortText(initial)}`
}

/** An inconclusive run, for a file that could not be checked for this reason. */
export function runOfUnreadFile(reason: string): Run {
  return { ...blankRun('own'), verdict: verdictOf([], [reason]) }
}

/**
 * Checks a history file and builds its run. The run of a long history has only some of the operations, and
 * the ids in the run's verdict count only those. The ids in the returned `verdict` count all operations that
 * `readHistory` returns.
 * @throws RangeError for an invalid history or model
 */
export function runOfFile(
  file: HistoryFile,
  options: HistoryCheckOptions & { readonly model: AnyModel },
): { readonly run: Run; readonly verdict: Verdict } {
  const { operations, failed, nemesis } = file
  const found = toShownVerdict(checkUserHistory(operations, options).found)
  const verdict = verdictOfModel(found, operations)
  const all = operations.concat(failed)
  const ids = idsToShow(all, verdict.violations[0]?.operations ?? [])
  const calls = ids.map((id) =>
    callOf(defined(all[id], 'operation', id), id, id >= operations.length, options.model),
  )
  const omittedCalls = countsOf(file)
  for (const { outcome } of calls) omittedCalls[outcome] -= 1
  const positions = new Map(ids.map((id, position) => [id, position]))
  const positionOf = (id: number): number => defined(positions.get(id), 'a shown operation', id)
  const longest = 'linearization' in found ? found.linearization : undefined
  const run: Run = {
    ...blankRun('own'),
    calls,
    nemesis,
    ...(calls.length < all.length && { omittedCalls }),
    ...(longest?.order.every(([id]) => positions.has(id)) && {
      linearization: {
        ...longest,
        order: longest.order.map(([id, ...state]) => [positionOf(id), ...state]),
        stuck: positionOf(longest.stuck),
      },
    }),
    verdict: {
      ...verdict,
      violations: verdict.violations.map((each) => ({
        ...each,
        operations: each.operations.map(positionOf),
      })),
    },
  }
  return { run, verdict }
}

function countsOf({ operations, failed }: HistoryFile): Record<TracedCall['outcome'], number> {
  const unknown = operations.reduce((count, { returnMs }) => count + Number(isAbsent(returnMs)), 0)
  return { ok: operations.length - unknown, failed: failed.length, unknown }
}

/**
 * Chooses the operations for the report. It prefers the conflicting operations, then the others on their key,
 * and then those that are nearest in time.
 */
function idsToShow(all: readonly Operation[], conflict: readonly number[]): number[] {
  const blamed = all[conflict.at(-1) ?? -1]
  const countMax = blamed ? callsMax.violated : callsMax.otherwise
  const fromMs = blamed?.callMs ?? all.reduce((ms, { callMs }) => Math.min(ms, callMs), Infinity)
  const ranks = new Float64Array(all.length)
  all.forEach(({ key, callMs }, id) => {
    const distanceMs = Math.abs(callMs - fromMs)
    ranks[id] = blamed && key === blamed.key ? -1 / (1 + distanceMs) : distanceMs
  })
  const rankLimit = ranks.toSorted()[countMax - conflict.length] ?? Infinity
  const ids = new Set(conflict)
  ranks.forEach((rank, id) => {
    if (rank < rankLimit || (rank === rankLimit && ids.size < countMax)) ids.add(id)
  })
  return [...ids].sort((a, b) => a - b)
}

function callOf(operation: Operation, id: number, hasFailed: boolean, model: AnyModel): TracedCall {
  const { client, output, callMs, returnMs } = operation
  const input = (isFromCatalog(model) && operation.restatedInput) || operation.input
  const key = isAbsent(operation.key) ? undefined : String(operation.key)
  const outcome = hasFailed ? 'failed' : isAbsent(returnMs) ? 'unknown' : 'ok'
  const { type, ...fields } = propertiesOf(input)
  const hasType = typeof type === 'string'
  const request = hasType ? [type, ...Object.values(fields).map(shortText)].join(' ') : shortText(input)
  // Do not ask the model about a failed operation, because the model has not validated its input.
  const isWrite = hasFailed ? undefined : isWriteOf({ ...operation, input }, model)
  const isEcho = output === undefined || (isWrite && shortText(output) === shortText(fields.value))
  const response = outcome !== 'ok' || isEcho ? outcome : shortText(output)
  return {
    name: operationNameOf(operation, id),
    client: /^\d+$/.test(`${client}`) ? `process ${client}` : String(client ?? '') || 'client',
    key,
    callMs,
    returnMs: returnMs ?? undefined,
    outcome,
    isWrite,
    text: `${key === undefined ? '' : `key ${key}: `}${request} → ${response} (${linesOf(operation)})`,
  }
}

/** Checks a history that a user has recorded, and gives the result as text or as a run with a report. */
import { trusted } from '../../lib/api/meta/json.ts'
import { defined } from '../../lib/platform/assert.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { describeHeapShortage, hasHeapRoom } from '../../lib/platform/node/heap-room.ts'
import { warn } from '../../lib/platform/node/warnings.ts'
import { findUnusedValue } from '../history/unused-fields.ts'
import { modelCallOf, isAbsent, type ModelOperation, operationNameOf } from '../history/model-operation.ts'
import { asTransaction, parseRegisterOperation, type RegisterHistory } from '../history/register-history.ts'
import type { Run } from './run.ts'
import {
  checkAgainstModel,
  isFromCatalog,
  type ModelVerdict,
  toShownVerdict,
  verdictOfModel,
} from './check-model.ts'
import { type BudgetOptions, defaultSearchLimits } from './engine/budget.ts'
import type { AnyModel } from './models/model.ts'
import { register } from './models/register.ts'
import { orderShownMax, type Verdict, verdictOf } from './verdict.ts'

export interface HistoryCheckOptions extends BudgetOptions {
  /** Without one, the operations are those of registers. */
  readonly model?: AnyModel | undefined
}

type Operations = readonly ModelOperation<unknown, unknown>[]
type UserHistory = readonly (RegisterHistory[number] | Operations[number])[]

/** A smaller history leaves the heap to its search, which `memoryBytes` limits. */
const largeHistoryMin = 10_000
/** What validating, verifying and reporting need for each operation, besides `memoryBytes`. */
const overheadBytes = 200
/** A search seldom holds more than this for each operation of a large history. */
const searchBytes = 2000

/** @throws RangeError for an invalid history or model */
export function runOfHistory(history: UserHistory, options: HistoryCheckOptions = {}): Run {
  const { model } = options
  const { operations, found: checked } = checkUserHistory(history, options)
  warnOfUnusedValue(operations, model)
  const found = toShownVerdict(checked)
  const run = blankRun(model ? 'own' : 'registers')
  const transactions = model ? [] : operations.map((each, id) => asTransaction(trusted(each), id))
  return {
    ...run,
    history: { ...run.history, operations: transactions },
    ...(model && {
      calls: operations.map((each) => ({ ...modelCallOf(each), isWrite: isWriteOf(each, model) })),
    }),
    ...(found.result === 'violated' && { linearization: found.linearization }),
    verdict: verdictOfModel(found, operations),
  }
}

/** A user's history has no processes, faults or logs. */
export function blankRun(model: 'own' | 'registers'): Run {
  return {
    title: 'a recorded history',
    command: `linearizable(history${model === 'own' ? ', model' : ''})`,
    history: { operations: [], watches: [], startRevision: 0, isShared: false, stalls: [] },
    checkOptions: { model },
    strikes: [],
    samples: [],
    log: [],
    verdict: verdictOf([]),
  }
}

/** Undefined if the model does not say. */
export function isWriteOf(
  { input, output, returnMs }: Operations[number],
  model: AnyModel,
): boolean | undefined {
  return model.isReadOnly && !model.isReadOnly(input, isAbsent(returnMs) ? undefined : output)
}

/** Much cheaper than a run, because it describes only the operations that it names. @throws RangeError */
export function findingsOfHistory(
  history: UserHistory,
  options: HistoryCheckOptions,
): { readonly result: Verdict['result']; readonly findings: string } {
  const { operations, found } = checkUserHistory(history, options)
  warnOfUnusedValue(operations, options.model)
  if (found.result !== 'violated')
    return { result: found.result, findings: 'inconclusiveReason' in found ? found.inconclusiveReason : '' }
  const describe = (id: number): string => {
    const operation = defined(operations[id], 'operation', id)
    const { text, callMs, returnMs } = modelCallOf(operation)
    const round = (ms: number): number => Number(ms.toFixed(3))
    const time = returnMs === undefined ? `from ${round(callMs)}` : `${round(callMs)} to ${round(returnMs)}`
    return `  ${operationNameOf(operation, id)} ${`${operation.client ?? ''} ${text}`.trimStart()} (${time} ms)`
  }
  // A model's procedure gives a reason. The search can only show how far it got.
  const blame = found.hasReason ? found : toShownVerdict(found)
  const [violation] = verdictOfModel(blame, operations).violations
  const lines = [violation?.message, ...(violation?.operations ?? []).map(describe)]
  const longest = 'linearization' in blame ? blame.linearization : undefined
  if (longest) {
    const { order, stuck, initialState } = longest
    const state = order.findLast(([, changed]) => changed !== undefined)?.[1] ?? initialState
    const { length } = operations.filter(({ key }) => key === operations[stuck]?.key)
    lines.push(
      `The longest valid order has ${order.length} of ${length} operations${order.length > 0 ? ', and ends with:' : '.'}`,
      ...order.slice(-orderShownMax).map(([id]) => describe(id)),
      `It cannot be extended, because the model refuses the next operation to return in the state ${state}:`,
      describe(stuck),
    )
  }
  return { result: 'violated', findings: lines.join('\n') }
}

/** @throws RangeError for an invalid history or model */
export function checkUserHistory(
  history: UserHistory,
  { model, ...limits }: HistoryCheckOptions,
): { readonly operations: Operations; readonly found: ModelVerdict } {
  if (!Array.isArray(history))
    throw new RangeError(
      model
        ? 'with a model, expected a list of operations'
        : 'expected a run or a list of operations; is an await missing?',
    )
  const isRegister = model && isFromCatalog(model) && 'cas' in model.inputFields
  const isShort = !model || (isRegister && !('input' in propertiesOf(history[0])))
  const operations: Operations = isShort ? Array.from(history, parseRegisterOperation) : history
  if (!fitsInHeap(operations, limits))
    return {
      operations,
      found: {
        result: 'unknown',
        inconclusiveReason: `checking the history needs ${describeHeapShortage()}`,
      },
    }
  const clock = createNodeClock()
  const options = { nowMs: () => clock.monotonicMs(), ...limits }
  return { operations, found: checkAgainstModel(operations, model ?? register(), options) }
}

function fitsInHeap(
  { length }: Operations,
  { memoryBytes = defaultSearchLimits.memoryBytes }: BudgetOptions,
): boolean {
  if (length < largeHistoryMin) return true
  return hasHeapRoom(
    length * overheadBytes + Math.min(memoryBytes, length * searchBytes, defaultSearchLimits.memoryBytes),
  )
}

/** `skedia replay` refuses such a history. A program has no flag with which to insist. */
function warnOfUnusedValue(operations: Operations, model: AnyModel | undefined): void {
  if (!model || !isFromCatalog(model)) return
  const suspicion = findUnusedValue(operations, model.inputFields)?.suspicion
  if (suspicion)
    warn(
      `the field "value" of an input may hold ${suspicion}, but the model does not use it; operations on separate objects need a key`,
    )
}

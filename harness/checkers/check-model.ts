/**
 * Checks that a user's history is linearizable, key by key. It first tries `model.decide`, and then searches
 * for a valid order of the operations. Every order that is found is verified by replaying it. A violation is
 * reduced to a small set of conflicting operations.
 */
import { AssertionFailed, assert, defined, messageOf } from '../../lib/platform/assert.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import {
  type ValidOperation,
  invalidOperation,
  isAbsent,
  isCompleted,
  linesOf,
  type ModelOperation,
  problemOfOperation,
  type Timed,
} from '../history/model-operation.ts'
import { requireComparable } from '../history/values.ts'
import { Budget, type BudgetOptions, inTurns, LimitReached, type Task } from './engine/budget.ts'
import { findOrder, type SearchResult } from './engine/search.ts'
import { orderFlawOf } from './engine/verify.ts'
import { type ViolationExplanation, explain, type Refutation } from './explanation.ts'
import { ModelSpace } from './model-space.ts'
import type { AnyModel, CatalogModel, Conflict } from './models/model.ts'
import { addTo } from './sorted.ts'
import { orderShownMax, type Verdict, verdictOf } from './verdict.ts'
import { findLocalConflict } from './windows.ts'

export type ModelVerdict =
  | { readonly result: 'held' }
  | ({ readonly result: 'violated' } & ViolationExplanation)
  | { readonly result: 'unknown'; readonly inconclusiveReason: string }

/** A verdict for a report, which also shows the longest valid order. */
export type ShownVerdict =
  | Exclude<ModelVerdict, ViolationExplanation>
  | ({ readonly result: 'violated' } & ReturnType<ViolationExplanation['withOrder']>)

type History = readonly ModelOperation<unknown, unknown>[]

/** What `model.decide` costs for each operation. It takes O(n log n) time, and cannot be interrupted. */
const decisionCost = { steps: 20, bytes: 200 }
/**
 * For a group of at least this many operations, `checkGroup` yields a memory estimate before it starts, so
 * that `inTurns` can postpone the group.
 */
const largeGroupMin = 500
/**
 * After this many steps per operation, a search alternates with `findLocalConflict`. Most searches finish
 * before that.
 */
const stepsAlonePerOperation = 200
/** What `verify` charges to the budget for replaying one operation. */
const verifyStepsPerOperation = 5

/** @throws RangeError for an invalid history, model or limit, and for an error that the model throws */
export function checkAgainstModel(
  history: History,
  model: AnyModel,
  options: BudgetOptions = {},
): ModelVerdict {
  if (typeof model?.init !== 'function' || typeof model.step !== 'function')
    throw new RangeError('a model needs the functions init and step; for an example, see models.register()')
  try {
    return check(history, model, new Budget(options))
  } catch (cause) {
    if (cause instanceof RangeError || cause instanceof AssertionFailed) throw cause
    throw new RangeError(`the model fails: ${messageOf(cause)}`, { cause })
  }
}

function check(history: History, model: AnyModel, budget: Budget): ModelVerdict {
  const all = Array.from(history, (operation, id) => requireValidOperation(operation, id, model))
  const groups = groupsOf(all, history, model)
  let verifiedCount = 0
  const isTested = all.some(isCompleted) || (isFromCatalog(model) && model.holdsVacuously)
  let inconclusiveReason = isTested ? undefined : 'no operation returned'
  const results = inTurns(groups, (group) => checkGroup(group, all, model, budget), budget)
  for (const [operations, found] of results) {
    if (found instanceof LimitReached) {
      const { key } = history[operations[0]?.id ?? 0] ?? {}
      const subject = groups.length > 1 && !isAbsent(key) ? `the key ${key}` : 'the history'
      const limit = found.message
      const advice = adviceOn(operations, model, budget)
      inconclusiveReason ??= `checking ${subject} needs more than ${limit}; ${advice}`
    } else if (found === 'verified') {
      verifiedCount += 1
    } else {
      return { result: 'violated', ...explain(found, { model, operations }, budget) }
    }
  }
  if (inconclusiveReason) return { result: 'unknown', inconclusiveReason }
  assert(verifiedCount === groups.length, `${groups.length} groups have ${verifiedCount} orders`)
  return { result: 'held' }
}

function decisionBytesOf(operations: readonly ValidOperation[], model: AnyModel): number {
  const bytesOf = isFromCatalog(model) ? model.decisionBytes : undefined
  const partsBytes = bytesOf ? operations.reduce((sum, { input }) => sum + bytesOf(input), 0) : 0
  return Math.max(operations.length * decisionCost.bytes, partsBytes)
}

function adviceOn(operations: readonly ValidOperation[], model: AnyModel, budget: Budget): string {
  const bytes = decisionBytesOf(operations, model)
  if (bytes > budget.memoryBytes)
    return `raise that limit to ${bytes} or more, which its ${operations.length} operations need in any order`
  const hooks = isFromCatalog(model) ? [] : ['stateKey', 'isReadOnly'].filter((name) => !(name in model))
  const change = hooks.length > 0 ? `give the model ${hooks.join(' and ')}` : 'use each value once'
  return `raise that limit, ${change}, or record fewer concurrent operations for each key`
}

export function toShownVerdict(found: ModelVerdict): ShownVerdict {
  return found.result === 'violated' ? { result: 'violated', ...found.withOrder() } : found
}

export function verdictOfModel(found: ShownVerdict, history: History): Verdict {
  if (found.result !== 'violated')
    return verdictOf([], found.result === 'unknown' ? [found.inconclusiveReason] : [])
  const { ids, isConflict } = found
  const operations = ids.slice(-orderShownMax)
  const last = defined(history[ids.at(-1) ?? -1], 'the last conflicting operation')
  const notes = [
    linesOf(last),
    ids.length > operations.length && `${ids.length} operations conflict, and these are the last`,
    !isConflict && 'earlier operations may be involved',
  ].filter(Boolean)
  const message = notes.length > 0 ? `${found.message} (${notes.join('; ')})` : found.message
  return verdictOf([{ checker: 'linearizable', message, atMs: last.returnMs ?? 0, operations }])
}

export function isFromCatalog(model: AnyModel): model is CatalogModel<unknown, unknown, unknown> {
  return 'inputFields' in propertiesOf(model)
}

/** Whether the model understands the operation. */
export function isAccepted(operation: History[number], model: AnyModel): boolean {
  return typeof parseOperation(operation, 0, model) !== 'string'
}

function requireValidOperation(operation: History[number], id: number, model: AnyModel): ValidOperation {
  const parsed = parseOperation(operation, id, model)
  if (typeof parsed === 'string') throw invalidOperation(operation, id, parsed)
  return parsed
}

/** Returns the parsed operation, or why it is invalid, worded to follow "operation 3 …". */
function parseOperation(operation: History[number], id: number, model: AnyModel): ValidOperation | string {
  const malformed = problemOfOperation(operation)
  if (malformed) return malformed
  const { input, restatedInput, callMs, returnMs, index } = operation
  const output = isAbsent(returnMs) ? undefined : operation.output
  const invoked = { id, callMs, returnMs: returnMs ?? Infinity, input, output, index }
  if (!isFromCatalog(model)) return invoked
  const isRestated = !isAbsent(restatedInput)
  const parsed = isRestated ? { ...invoked, input: restatedInput } : invoked
  const problem = problemOfValues(parsed, model.inputFields) ?? model.problemOf?.(parsed)
  if (!isRestated) return problem ?? parsed
  // The completion has restated the input, so validate the original input too. For example, a counter refuses
  // an add that completes with another number, because that number may be the new count.
  return problem ?? model.problemOf?.(invoked) ?? parsed
}

function problemOfValues(
  operation: ValidOperation,
  inputFields: Readonly<Record<string, readonly string[]>>,
): string | undefined {
  const input: Readonly<Record<string, unknown>> = propertiesOf(operation.input)
  const { type } = input
  const fields = typeof type === 'string' && Object.hasOwn(inputFields, type) && inputFields[type]
  if (!fields) return `needs an input with one of the types ${Object.keys(inputFields).join(', ')}`
  // Always allow `value`, because Jepsen puts one in every invocation.
  for (const name in input)
    if (name !== 'type' && name !== 'value' && !fields.includes(name) && !isAbsent(input[name]))
      return `has the unknown field "${name}" in its input`
  const takesNoArguments = fields.length === 0
  const lacksOutput = isCompleted(operation) && operation.output === undefined
  if (takesNoArguments && lacksOutput && !isAbsent(input['value']))
    return 'has a value in its input, where an output was expected'
  try {
    for (const name of fields) {
      if (!(name in input)) return `needs the field "${name}" in its input`
      requireComparable(input[name])
    }
    if (takesNoArguments) requireComparable(operation.output)
    return undefined
  } catch (error) {
    return `is refused, because ${messageOf(error)}`
  }
}

/** Linearizability is local (Herlihy and Wing 1990), so independent objects are checked separately. */
function groupsOf(
  all: readonly ValidOperation[],
  history: History,
  model: AnyModel,
): (readonly ValidOperation[])[] {
  const byKey = new Map<string, ValidOperation[]>()
  for (const operation of all)
    if (isCompleted(operation) || !model.isReadOnly?.(operation.input, undefined))
      addTo(byKey, String(history[operation.id]?.key ?? ''), operation)
  return [...byKey.values()].flatMap((group) =>
    isFromCatalog(model) && model.split ? [...model.split(group)] : [group],
  )
}

function* checkGroup(
  operations: readonly ValidOperation[],
  all: readonly ValidOperation[],
  model: AnyModel,
  budget: Budget,
): Task<'verified' | Refutation> {
  const verifyOrder = (found: readonly Timed[]): 'verified' => {
    const order = found.map(({ id }) => defined(all[id], 'operation', id))
    verify(order, operations, model, budget)
    return 'verified'
  }
  if (operations.length >= largeGroupMin) yield decisionBytesOf(operations, model)
  budget.spend(operations.length * decisionCost.steps)
  const decision = model.decide?.(operations, model.init())
  if (decision) return 'order' in decision ? verifyOrder(decision.order) : decision
  const simplified = isFromCatalog(model) ? model.simplify?.(operations, budget) : undefined
  const problem = simplified ?? { model, operations }
  const space = 'model' in problem ? new ModelSpace(problem, budget) : problem
  const searching = findOrder(space, budget)
  const task: Task<SearchResult | Conflict> =
    isFromCatalog(model) && model.stateAfter
      ? withWindows(searching, findLocalConflict(model, operations, budget), operations.length, budget)
      : searching
  const search = yield* task
  if ('conflict' in search) return search
  return search.stuck ? { space, search } : verifyOrder(space.orderOf(search.order))
}

/**
 * Alternates a long search with `windows`, the task of `findLocalConflict`, and gives both the same number of
 * steps. The search pauses once it uses half of the memory budget.
 */
function* withWindows(
  search: Task<SearchResult>,
  windows: Task<Conflict | undefined>,
  operationCount: number,
  budget: Budget,
): Task<SearchResult | Conflict> {
  // The count starts below zero, so that the search runs alone at first.
  let searchStepsAhead = -operationCount * stepsAlonePerOperation
  let searchBytes = 0
  for (;;) {
    const before = budget.steps
    if (searchStepsAhead > 0 || searchBytes > budget.memoryBytes / 2) {
      const turn = windows.next()
      if (turn.done) return turn.value ?? (yield* search)
      const windowBytes = turn.value
      if (windowBytes > budget.memoryBytes / 2) return yield* search
      searchStepsAhead -= budget.steps - before
    } else {
      const turn = search.next()
      if (turn.done) return turn.value
      searchBytes = turn.value
      searchStepsAhead += budget.steps - before
    }
    yield searchBytes
  }
}

function verify(
  order: readonly ValidOperation[],
  operations: readonly ValidOperation[],
  model: AnyModel,
  budget: Budget,
): void {
  const instance = isFromCatalog(model) && model.instance?.()
  let state = model.init()
  const flaw = orderFlawOf(order, operations, ({ input, output }) => {
    budget.spend(verifyStepsPerOperation)
    if (instance) return instance(input, output)
    const [isLegal, nextState] = model.step(state, input, output)
    state = nextState
    return isLegal
  })
  if (flaw === undefined) return
  assert(!isFromCatalog(model), `the order that was found ${flaw}`)
  throw new RangeError(
    `the model contradicts itself: its order ${flaw}. The function step must depend only on the contents of its arguments, and agree with stateKey and decide`,
  )
}

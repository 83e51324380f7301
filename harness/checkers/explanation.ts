/** Explains why a history violates a model, with a bounded amount of further work. */
import { defined } from '../../lib/platform/assert.ts'
import type { Linearization } from '../../lib/trace/trace.ts'
import { byReturn, isCompleted, isPending, shortText } from '../history/model-operation.ts'
import type { Budget, Task } from './engine/budget.ts'
import { findConflict } from './engine/conflict.ts'
import { findOrder, type SearchResult } from './engine/search.ts'
import type { HistorySpace } from './engine/space.ts'
import { ModelSpace } from './model-space.ts'
import type { Conflict, Problem } from './models/model.ts'

interface FailedSearch<Space = ModelSpace> {
  readonly space: Space
  readonly search: SearchResult
}

export type Refutation = Conflict | FailedSearch<HistorySpace>

export interface Explanation {
  readonly message: string
  /** The operations to look at. The last one made the violation visible. */
  readonly ids: readonly number[]
  /** Whether those are proven to conflict. Otherwise they show where the search ended. */
  readonly isConflict: boolean
  /** Whether the message says why they conflict. */
  readonly hasReason: boolean
  /** The longest valid order, if a short search finds it. */
  linearization(): Linearization | undefined
}

/** A failing property explains each history that it shrinks, so this must stay cheap. */
const effort = { searchSteps: 50_000, conflictSteps: 500_000, stepsPerOperation: 500, stepsMax: 10_000_000 }

export function explain(refutation: Refutation, original: Problem, budget: Budget): Explanation {
  const until = (steps: number): number =>
    budget.steps + Math.min(effort.stepsMax, steps + effort.stepsPerOperation * original.operations.length)
  const searchOriginal = () => budget.attempt(searchAgain(original, budget), until(effort.searchSteps))
  if ('conflict' in refutation) {
    const { conflict, reason } = refutation
    const sorted = [...conflict.filter(isPending), ...conflict.filter(isCompleted).sort(byReturn)]
    const ids = [...new Set(sorted.map(({ id }) => id))]
    const message = `${unexplained(ids)}: ${reason}`
    const linearization = () => linearizationOf(searchOriginal())
    return { message, ids, isConflict: true, hasReason: true, linearization }
  }
  // A problem with operations of its own looks ahead, so its search may end before the one that is at fault.
  const exact = refutation.space.operations === original.operations ? refutation : searchOriginal()
  const { space, search } = exact ?? refutation
  const stuck = defined(search.stuck, 'the operation at which the search ended')
  const conflict = exact && findConflict(space, stuck, budget, until(effort.conflictSteps))
  const lastChange = search.order.findLast(({ state }, at) => state !== (search.order[at - 1]?.state ?? 0))
  const indexes =
    conflict ?? (lastChange && search.isLongest ? [lastChange.index, stuck.index] : [stuck.index])
  const ids = indexes.map((index) => defined(space.operations[index], 'operation', index).id)
  const message = exact
    ? unexplained(ids)
    : `no order of the operations is valid; the search ended at #${ids.at(-1)}`
  const hasOriginalStates = space instanceof ModelSpace && space.model === original.model
  const linearization = () =>
    exact && linearizationOf(hasOriginalStates ? { space, search } : searchOriginal())
  return { message, ids, isConflict: conflict !== undefined, hasReason: false, linearization }
}

function unexplained(ids: readonly number[]): string {
  return `no order of the operations explains the response to #${defined(ids.at(-1), 'a conflicting operation')}`
}

function* searchAgain(problem: Problem, budget: Budget): Task<FailedSearch> {
  const space = new ModelSpace(problem, budget)
  const search = yield* findOrder(space, budget)
  if (!search.stuck)
    throw new RangeError('the model contradicts itself: it refutes a history that step accepts')
  return { space, search }
}

function linearizationOf(failed: FailedSearch | undefined): Linearization | undefined {
  if (!failed?.search.stuck || !failed.search.isLongest) return undefined
  const { order, stuck } = failed.search
  const operationAt = (index: number) => defined(failed.space.operations[index], 'operation', index)
  const stateText = (state = 0): string => shortText(failed.space.states[state])
  const { id, output } = operationAt(stuck.index)
  return {
    initialState: stateText(),
    order: order.map(({ index, state }, at) =>
      state === (order[at - 1]?.state ?? 0)
        ? [operationAt(index).id]
        : [operationAt(index).id, stateText(state)],
    ),
    stuck: id,
    reason: `It cannot be next: in the state ${stateText(order.at(-1)?.state)}, the model refuses the response ${shortText(output)}. No other place between its call and its return gives a longer order.`,
  }
}

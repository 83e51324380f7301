/** Explains why a history violates a model, with a bounded amount of further work. */
import { defined } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Linearization } from '../../lib/trace/trace.ts'
import { byReturn, isCompleted, isPending, operationNameOf, shortText } from '../history/model-operation.ts'
import type { Budget, Task } from './engine/budget.ts'
import { findConflict } from './engine/conflict.ts'
import { byDue } from './engine/frontier.ts'
import { findOrder, type SearchResult } from './engine/search.ts'
import type { HistorySpace } from './engine/space.ts'
import { ModelSpace } from './model-space.ts'
import type { Conflict, ModelProblem } from './models/model.ts'

interface FailedSearch<Space = ModelSpace> {
  readonly space: Space
  readonly search: SearchResult
}

export type Refutation = Conflict | FailedSearch<HistorySpace>

export interface Blame {
  readonly message: string
  /** The operations to look at. The last one made the violation visible. */
  readonly ids: readonly number[]
  /** Whether those are proven to conflict. Otherwise they show where the search ended. */
  readonly isConflict: boolean
  /** Whether the message says why they conflict. */
  readonly hasReason: boolean
}

export interface ViolationExplanation extends Blame {
  /**
   * Adds the longest valid order, if a short search finds it. The result then blames the operation at which
   * that order ends, which in a history with several violations can be an earlier one.
   */
  withOrder(): Blame & { readonly linearization?: Linearization | undefined }
}

/** A failing property explains each history that it shrinks, so an explanation must stay cheap. */
const effort = { searchSteps: 50_000, conflictSteps: 500_000, stepsPerOperation: 500, stepsMax: 10_000_000 }
/** The search of more operations would take much memory, and hardly ever end within `effort`. */
const searchedOperationsMax = 200_000

export function explain(
  refutation: Refutation,
  original: ModelProblem,
  budget: Budget,
): ViolationExplanation {
  const until = (steps: number): number =>
    budget.steps + Math.min(effort.stepsMax, steps + effort.stepsPerOperation * original.operations.length)
  const searchOriginal = (): FailedSearch | undefined =>
    original.operations.length > searchedOperationsMax
      ? undefined
      : budget.attempt(searchAgain(original, budget), until(effort.searchSteps))
  const blameSearch = (failed: FailedSearch<HistorySpace>): Blame =>
    blameOfSearch(failed, original, (stuck) =>
      findConflict(failed.space, stuck, budget, until(effort.conflictSteps)),
    )
  const explanationOf = (blame: Blame, searched: () => FailedSearch | undefined): ViolationExplanation => ({
    ...blame,
    withOrder: () => {
      const failed = searched()
      const linearization = failed && linearizationOf(failed)
      if (!failed || !linearization || linearization.stuck === blame.ids.at(-1))
        return { ...blame, linearization }
      const earlier = conflictUpToStuck(failed)
      return {
        ...(earlier ? blameOfConflict(earlier, original, linearization.stuck) : blameSearch(failed)),
        linearization,
      }
    },
  })
  if ('conflict' in refutation) return explanationOf(blameOfConflict(refutation, original), searchOriginal)
  // A simplified problem can fail before the operation that is at fault, so search the original history.
  const exact = refutation.space.operations === original.operations ? refutation : searchOriginal()
  if (!exact) {
    const blame = blameOfSearch(refutation, original, () => undefined)
    const message = `no order of the operations is valid; the search ended at ${lastName(blame.ids, original)}`
    return explanationOf({ ...blame, message }, () => undefined)
  }
  const { space, search } = exact
  const hasOriginalStates = space instanceof ModelSpace && space.model === original.model
  return explanationOf(blameSearch(exact), hasOriginalStates ? () => ({ space, search }) : searchOriginal)
}

function blameOfConflict({ conflict, reason }: Conflict, original: ModelProblem, lastId?: number): Blame {
  const sorted = [...conflict.filter(isPending), ...conflict.filter(isCompleted).sort(byReturn)]
  const others = new Set(sorted.filter(({ id }) => id !== lastId).map(({ id }) => id))
  const ids = lastId === undefined ? [...others] : [...others, lastId]
  return { message: `${unexplained(ids, original)}: ${reason}`, ids, isConflict: true, hasReason: true }
}

function blameOfSearch(
  { space, search }: FailedSearch<HistorySpace>,
  original: ModelProblem,
  reduce: (stuck: NonNullable<SearchResult['stuck']>) => readonly number[] | undefined,
): Blame {
  const stuck = defined(search.stuck, 'the operation at which the search ended')
  const conflict = reduce(stuck)
  const lastChange = search.order.findLast(({ state }, at) => state !== (search.order[at - 1]?.state ?? 0))
  const indexes =
    conflict ?? (lastChange && search.isLongest ? [lastChange.index, stuck.index] : [stuck.index])
  const ids = indexes.map((index) => defined(space.operations[index], 'operation', index).id)
  return { message: unexplained(ids, original), ids, isConflict: conflict !== undefined, hasReason: false }
}

/** Asks the model's procedure about the history as it was when the stuck operation returned. */
function conflictUpToStuck({
  space: { model, operations, candidates },
  search,
}: FailedSearch): Conflict | undefined {
  const stuck = defined(search.stuck, 'the operation at which the search ended')
  const known = candidates
    .map((each) => {
      const operation = defined(operations[each.index], 'operation', each.index)
      if (isCompleted(each) && byDue(each, stuck) <= 0) return operation
      const isIrrelevant = each.isReadOnly || each.callMs > stuck.returnMs
      return isIrrelevant ? undefined : { ...operation, returnMs: Infinity, output: undefined }
    })
    .filter(isDefined)
  const decision = model.decide?.(known, model.init())
  return decision && 'conflict' in decision ? decision : undefined
}

function unexplained(ids: readonly number[], original: ModelProblem): string {
  return `no order of the operations explains the response to ${lastName(ids, original)}`
}

function lastName(ids: readonly number[], { operations }: ModelProblem): string {
  const last = defined(ids.at(-1), 'a conflicting operation')
  return operationNameOf(operations.find(({ id }) => id === last) ?? {}, last)
}

function* searchAgain(problem: ModelProblem, budget: Budget): Task<FailedSearch> {
  const space = new ModelSpace(problem, budget)
  const search = yield* findOrder(space, budget)
  if (!search.stuck)
    throw new RangeError('the model contradicts itself: it refutes a history that step accepts')
  return { space, search }
}

function linearizationOf(failed: FailedSearch): Linearization | undefined {
  if (!failed.search.stuck || !failed.search.isLongest) return undefined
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

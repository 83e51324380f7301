/**
 * Looks for a contradiction among a few operations that are close in time. The search must exhaust all orders
 * of the earlier operations before it can refute a late one, which can take too long after many timeouts.
 *
 * A window is a few completed operations that return one after another. Its search begins in an unknown
 * state, and every other operation that could take effect during the window counts as pending. Any valid
 * order of the history therefore contains a valid order of each window, and a window without one refutes the
 * history.
 */
import { defined } from '../../lib/platform/assert.ts'
import { byCall, isCompleted, isPending } from '../history/model-operation.ts'
import type { Budget, Task } from './engine/budget.ts'
import { byDue } from './engine/frontier.ts'
import { LinearizationSearch } from './engine/search.ts'
import type { CandidateOperation } from './engine/space.ts'
import { ModelSpace } from './model-space.ts'
import {
  type CatalogModel,
  type Conflict,
  conflictOf,
  type Model,
  type ModelProblem,
} from './models/model.ts'
import { countBefore } from './sorted.ts'

type Catalogued = CatalogModel<unknown, unknown, unknown>

/** @param windowSizes even numbers, because successive windows overlap by half */
export function* findLocalConflict(
  model: Catalogued,
  operations: ModelProblem['operations'],
  budget: Budget,
  windowSizes: readonly number[] = [4, 16],
): Task<Conflict | undefined> {
  const space = new ModelSpace({ model: fromUnknownState(model), operations }, budget)
  const operationOf = ({ index }: CandidateOperation) => defined(operations[index], 'operation', index)
  const isChange = (each: CandidateOperation): boolean =>
    !model.isReadOnly?.(operationOf(each).input, operationOf(each).output)
  const allChanges = space.candidates.filter(isChange).sort(byCall)
  // If each change leaves a state of its own, there are few states, and the search can use each change any
  // number of times. One pending change of each kind is then enough.
  const hasFewStates = allChanges.every(
    (each) => model.stateAfter?.(operationOf(each).input, operationOf(each).output) !== undefined,
  )
  const kinds = new Set<number>()
  const changes = allChanges.filter(
    (each) => !hasFewStates || isCompleted(each) || kinds.size < kinds.add(each.kind).size,
  )
  const completed = space.candidates.filter(isCompleted).sort(byDue)
  const isConflict = (
    required: readonly CandidateOperation[],
    around: readonly CandidateOperation[],
  ): boolean => {
    const pending = around
      .filter((each) => !required.includes(each))
      .map((each) => ({ ...each, returnMs: Infinity }))
    const search = new LinearizationSearch(
      space,
      [...required, ...pending],
      budget,
      hasFewStates ? 'unlimited' : 'lenient',
    )
    return search.takeTurn() && search.stuck !== undefined
  }
  for (const size of windowSizes) {
    for (const [window, around] of windowsOf(completed, changes, size)) {
      yield space.bytes()
      if (!isConflict(window, around)) continue
      let conflict = window
      for (const each of window)
        if (isConflict(without(conflict, each), around)) conflict = without(conflict, each)
      return conflictOf(
        'these operations contradict each other, whatever came before them',
        conflict.map(operationOf),
      )
    }
  }
  return undefined
}

const without = <T>(items: readonly T[], item: T): readonly T[] => items.filter((each) => each !== item)

/** Each window, with the changes that overlap it. `completed` is sorted by return, and `changes` by call. */
function* windowsOf(
  completed: readonly CandidateOperation[],
  changes: readonly CandidateOperation[],
  size: number,
): Generator<readonly [window: readonly CandidateOperation[], around: readonly CandidateOperation[]]> {
  const isChange = new Set(changes)
  /** The changes that were called before the window ends, and return after it ends. */
  let open: readonly CandidateOperation[] = []
  let calledCount = 0
  for (let start = 0; start < completed.length; start += size / 2) {
    const window = completed.slice(start, start + size)
    const fromMs = Math.min(...window.map(({ callMs }) => callMs))
    const last = defined(window.at(-1), 'the end of a window')
    const called = changes.slice(
      calledCount,
      countBefore(changes, ({ callMs }) => callMs <= last.returnMs),
    )
    calledCount += called.length
    open = [...open, ...called].filter((each) => isPending(each) || byDue(each, last) > 0)
    const returned = completed.slice(
      countBefore(completed, ({ returnMs }) => returnMs < fromMs),
      start + size,
    )
    yield [window, [...returned.filter((each) => isChange.has(each)), ...open]]
  }
}

/** A state is the model's state in a list, or an empty list while it is unknown. */
function fromUnknownState(model: Catalogued): Model<readonly unknown[], unknown, unknown> {
  return {
    init: () => [],
    step: (known, input, output) => {
      if (known.length === 0) {
        const revealed = model.stateAfter?.(input, output)
        return [true, revealed === undefined ? known : [revealed]]
      }
      const [isLegal, next] = model.step(known[0], input, output)
      return [isLegal, [next]]
    },
    stateKey: (known) => known.map((state) => (model.stateKey ? model.stateKey(state) : state)),
  }
}

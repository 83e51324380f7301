/**
 * Reduces a violation to a conflict: a few operations that no valid order contains together, whichever of the
 * others took effect. Deleting the others would prove nothing, since a read without its write always fails.
 * They become optional instead, which can only add valid orders.
 */
import { isCompleted } from '../../history/model-operation.ts'
import type { Budget } from './budget.ts'
import { byDue } from './frontier.ts'
import { findOrder } from './search.ts'
import type { CandidateOperation, SearchSpace } from './space.ts'

const suspectCounts = [4, 16, 64]

/** @returns indexes that end with that of `stuck`, unless no conflict is found before `untilSteps` */
export function findConflict(
  space: SearchSpace,
  stuck: CandidateOperation,
  budget: Budget,
  untilSteps: number,
): readonly number[] | undefined {
  const called = space.candidates.filter(({ callMs }) => callMs <= stuck.returnMs)
  const due = called.filter((each) => isCompleted(each) && byDue(each, stuck) <= 0).sort(byDue)
  const optional = called.filter((each) => !each.isReadOnly).map((each) => ({ ...each, isOptional: true }))
  const isConflict = (required: readonly CandidateOperation[]): boolean => {
    if (budget.steps >= untilSteps) return false
    const indexes = new Set(required.map(({ index }) => index))
    const candidates = required.concat(optional.filter(({ index }) => !indexes.has(index)))
    return budget.attempt(findOrder(space, budget, candidates), untilSteps)?.stuck !== undefined
  }
  let conflict = suspectCounts.map((count) => due.slice(-count)).find(isConflict)
  if (!conflict) return undefined
  // Drops the suspects in ever smaller runs, as delta debugging does.
  for (let length = conflict.length >> 1; length > 0; length >>= 1) {
    for (let at = 0; at + length < conflict.length;) {
      const rest: CandidateOperation[] = conflict.toSpliced(at, length)
      if (isConflict(rest)) conflict = rest
      else at += length
    }
  }
  return conflict.map(({ index }) => index)
}

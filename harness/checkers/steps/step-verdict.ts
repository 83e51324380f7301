/** Adds the results of a test's steps to the verdict on its data. Pure. */
import { isOk, mayWrite, type HistoryOperation } from '../../history/history.ts'
import type { ApplicationRecord } from '../application-record.ts'
import { checkLostWrites } from '../lost-writes.ts'
import { type Verdict, verdictOf, type Violation } from '../verdict.ts'
import { type LostWrite, type StepResult, stepResultsOf } from './step-results.ts'

/** Empty for a run that has no steps. */
export function resultsOfSteps(
  operations: readonly HistoryOperation[],
  { steps, attempts }: ApplicationRecord,
): readonly StepResult[] {
  return steps ? stepResultsOf(steps, attempts, lostWritesOf(operations)) : []
}

/**
 * Lost writes remain a violation unless every step that lost some allows that many, or was starved. An
 * application that did not recover is not blamed on a starved machine either.
 */
export function withStepResults(verdict: Verdict, results: readonly StepResult[]): Verdict {
  const titleOf = ({ step }: StepResult, index: number): string =>
    index === 0 ? 'without any step' : `step ${index}, ${step.label}`
  const isLoss = ({ checker }: { readonly checker: string }): boolean => checker === 'lost-writes'
  const losing = results.filter(({ lost }) => lost.length > 0)
  const isLossExcused =
    losing.length > 0 &&
    losing.every(
      ({ step, problems, isStarved }) => !problems.some(isLoss) && (isStarved || step.kinds.length > 0),
    )
  const last = results.at(-1)
  const isExcused = ({ checker }: Violation): boolean =>
    checker === 'recovery' || checker === 'divergence'
      ? last?.isStarved === true || last?.step.stuck !== undefined
      : checker === 'lost-writes' && isLossExcused
  const violations = results.flatMap((result, index) =>
    result.problems
      .filter((problem) => !isLoss(problem))
      .map(({ checker, message, atMs }) => ({
        checker,
        message: `${titleOf(result, index)}: ${message}`,
        atMs,
        operations: [],
      })),
  )
  const reasons = results.map(
    (result, index) => result.inconclusive && `${titleOf(result, index)}: ${result.inconclusive}`,
  )
  // If the clients fail without any step, their failures during a step say nothing about that step.
  const [baseline] = results
  const isUnreliable = baseline?.result === 'unknown' && baseline.failures.length > 0 && !baseline.isStarved
  return verdictOf(
    [
      ...verdict.violations.filter((one) => !isExcused(one)),
      ...violations.filter(({ checker }) => !isUnreliable || checker === 'stuck-step'),
    ],
    [
      ...(last?.step.stuck === undefined ? verdict.doubts : []),
      ...reasons.filter((reason) => reason !== undefined),
    ],
  )
}

function lostWritesOf(operations: readonly HistoryOperation[]): readonly LostWrite[] {
  const ids = new Set(checkLostWrites(operations).violations.flatMap((violation) => violation.operations))
  return operations
    .filter(isOk)
    .filter(({ id, request }) => ids.has(id) && mayWrite(request))
    .map(({ client, returnMs, request }) => {
      const [step] = request.success
      return { value: step?.type === 'put' ? step.value : '', client, acknowledgedMs: returnMs }
    })
}

/** The assertions of `skedia/testing`, which turn a verdict into what a test runner and fast-check expect. */
import * as fc from 'fast-check'
import { trusted } from '../../../lib/api/meta/json.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import { warn, warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import type { SearchLimits } from '../../checkers/engine/budget.ts'
import type { AnyModel, Model } from '../../checkers/models/model.ts'
import { findingsOfHistory } from '../../checkers/user-run.ts'
import type { Verdict } from '../../checkers/verdict.ts'
import { recorderOf } from './application-run.ts'
import type { ModelOperation } from '../../history/model-operation.ts'
import type { RegisterHistory, RegisterInput } from '../../history/register-history.ts'
import type { Run } from '../../checkers/run.ts'
import { detailsText, isViolatedBeforeFaults } from '../../report/run-text.ts'
import { withTerminalProgress } from '../../report/terminal-progress.ts'

export interface AssertionOptions {
  /**
   * With `fail`, an inconclusive result is an ordinary error. The default, `discard`, warns and throws the
   * error of `fc.pre`, so that fast-check generates another case.
   */
  readonly onInconclusive?: 'discard' | 'fail'
}

export interface LinearizableOptions extends AssertionOptions, SearchLimits {}

export const limitNames = ['stepsMax', 'timeoutMs', 'memoryBytes'] as const

/**
 * Asserts that a run passed, or that a history recorded from any system is linearizable: by a model of
 * registers, or by the given one.
 * @throws Error that names the conflicting operations, or says why the result is inconclusive
 * @throws RangeError for an invalid history, model or option
 */
export function linearizable<State, Input, Output>(
  history: readonly ModelOperation<Input, Output>[],
  model: Model<State, Input, Output>,
  options?: LinearizableOptions,
): true
export function linearizable(
  history: RegisterHistory,
  model: Model<unknown, RegisterInput, unknown> | undefined,
  options?: LinearizableOptions,
): true
export function linearizable(subject: Run | RegisterHistory, options: LinearizableOptions): true
export function linearizable(subject: Run | RegisterHistory): true
export function linearizable(subject: unknown, second?: unknown, third?: LinearizableOptions): true {
  const isModel =
    typeof second === 'function' ||
    typeof second === 'string' ||
    ['init', 'step'].some((name) => name in propertiesOf(second))
  const model = isModel ? trusted<AnyModel>(second) : undefined
  // `runs.every(linearizable)` passes an index and the list, which are not options.
  const options =
    typeof second === 'number'
      ? {}
      : trusted<LinearizableOptions>((isModel ? third : (second ?? third)) ?? {})
  if (model || !('verdict' in propertiesOf(subject))) {
    warnOfUnknownOptions('linearizable', options, ['onInconclusive', ...limitNames])
    const recorded = model && recorderOf(subject)?.result(model, options)
    if (recorded?.verdict.result === 'held') return true
    const { result, findings } = withTerminalProgress((onProgress) =>
      findingsOfHistory(trusted(subject), { ...options, model, onProgress }),
    )
    if (!recorded) return requireHeld(result, findings, options)
    const details = noFaultNote(recorded) + `${findings}\n${detailsText(recorded)}`.replace(/^\n/, '')
    if (recorded.linearization || result !== 'held')
      return requireHeld(recorded.linearization ? 'violated' : result, details, options)
    // A recorder's list of operations gets the same verdict as a copy of that list, which has no run.
    // `linearizable(recorder.result(model))` judges the whole run.
    warn(`the operations are linearizable, but their run did not hold\n${details.trimEnd()}`)
    return true
  }
  const run = trusted<Run>(subject)
  if (run.checkOptions?.model === 'set')
    throw new RangeError('this run was not checked for linearizability; pass it to noLostWrites')
  warnOfUnknownOptions('linearizable(run)', options, ['onInconclusive'])
  return requireHeld(run.verdict.result, noFaultNote(run) + detailsText(run), options)
}

/** Asserts that the result of a `recorder` has lost no acknowledged write. @throws as `linearizable` does */
export function noLostWrites(run: Run, options: AssertionOptions): true
export function noLostWrites(run: Run): true
export function noLostWrites(run: Run, options: AssertionOptions = {}): true {
  if (run?.checkOptions?.model !== 'set')
    throw new RangeError('noLostWrites expects the result() of a recorder')
  warnOfUnknownOptions('noLostWrites', options, ['onInconclusive'])
  return requireHeld(run.verdict.result, noFaultNote(run) + detailsText(run), options)
}

function noFaultNote(run: Run): string {
  return isViolatedBeforeFaults(run) ? '   The violation came before any fault.\n' : ''
}

function requireHeld(
  result: Verdict['result'],
  findings: string,
  { onInconclusive = 'discard' }: AssertionOptions,
): true {
  if (!['discard', 'fail'].includes(onInconclusive))
    throw new RangeError(`onInconclusive must be 'discard' or 'fail', found ${onInconclusive}`)
  if (result === 'held') return true
  if (result === 'violated') throw new Error(`violated\n${findings}`)
  const message = `inconclusive\n${findings}`
  if (onInconclusive === 'fail') throw new Error(message)
  warn(
    `fast-check discards this inconclusive case, which may hide a violation; pass { onInconclusive: 'fail' } to fail instead\n${findings.trimEnd()}`,
  )
  throw Object.assign(new fc.PreconditionFailure(), { message })
}

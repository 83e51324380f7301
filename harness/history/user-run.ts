/** Checks a history that a user has recorded, and makes it a run that can be saved with its report. */
import { trusted } from '../../api/meta/json.ts'
import { createNodeClock } from '../../platform/node/clock.ts'
import { checkLinearizable } from '../checkers/linearizable.ts'
import { callOf, checkAgainstModel, type SearchLimits } from '../checkers/user-model/check.ts'
import type { Model, ModelOperation } from '../checkers/user-model/model.ts'
import { mergeVerdicts, type Verdict, verdictOf } from '../checkers/verdict.ts'
import type { Operation } from './history.ts'
import { parseRegisterHistory, type RegisterOperation } from './register-history.ts'
import type { Run } from './run.ts'

export interface HistoryOptions extends SearchLimits {
  /** Without one, the operations are those of registers. */
  readonly model?: Model<unknown, unknown, unknown> | undefined
}

/** @throws RangeError for an invalid history or model */
export function runOfHistory(
  history: readonly (RegisterOperation | ModelOperation<unknown, unknown>)[],
  { model, ...limits }: HistoryOptions = {},
): Run {
  const operations = model ? [] : parseRegisterHistory(trusted(history))
  return {
    title: 'a recorded history',
    command: `linearizable(history${model ? ', model' : ''})`,
    history: { operations, watches: [], startRevision: 0, isShared: false, stalls: [] },
    checkOptions: { model: model ? 'own' : 'registers' },
    strikes: [],
    samples: [],
    log: [],
    ...(model ? checkModel(trusted(history), model, limits) : { verdict: checkRegisters(operations) }),
  }
}

function checkRegisters(operations: readonly Operation[]): Verdict {
  const doubts = operations.some(({ outcome }) => outcome.type === 'ok') ? [] : ['no operation returned']
  return mergeVerdicts([checkLinearizable(operations), verdictOf([], doubts)])
}

function checkModel(
  history: readonly ModelOperation<unknown, unknown>[],
  model: Model<unknown, unknown, unknown>,
  limits: SearchLimits,
): Pick<Run, 'calls' | 'verdict' | 'linearization'> {
  const clock = createNodeClock()
  const { findings, explain } = checkAgainstModel(history, model, {
    ...limits,
    nowMs: () => clock.monotonicMs(),
  })
  const [calls, linearization] = [history.map(callOf), explain?.()]
  if (linearization === undefined) return { calls, verdict: verdictOf([], findings ? [findings] : []) }
  const { stuck, order } = linearization
  const [lastChange] = order.findLast(([, state]) => state !== undefined) ?? []
  const violation = {
    checker: 'linearizable',
    message: `no order of the operations explains the response to #${stuck}`,
    atMs: calls[stuck]?.returnMs ?? 0,
    operations: lastChange === undefined ? [stuck] : [lastChange, stuck],
  }
  return { calls, linearization, verdict: verdictOf([violation]) }
}

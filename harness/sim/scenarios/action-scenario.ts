/** The scenario of a layer that consists of user actions, faults and settings with a few values each. */
import { draw } from '../../../lib/faults/run-arbitrary.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'
import { type ScheduleOptions, schedules } from '../../../lib/faults/arbitraries.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { type UserAction, actionsRule, describeAction, simplerActions } from '../../workloads/actions.ts'
import { describeRates, type RequestFaultRates, ratesRule, simplerRates } from '../faults/request-faults.ts'
import type { BaseScenario, Layer } from '../layers/layer.ts'
import type { TargetState } from '../faults/races/target-state.ts'
import {
  between,
  checkScenario,
  matching,
  oneOf,
  optional,
  recordRule,
  time,
} from '../../workloads/scenario-rules.ts'

/** The values of each setting. The first is the default of production, or the simplest. */
export type Choices = Readonly<Record<string, readonly (number | boolean)[]>>

export type SettingsOf<C extends Choices> = { readonly [Name in keyof C]: C[Name][number] }

export interface ActionScenario<C extends Choices> extends BaseScenario {
  readonly settings: SettingsOf<C>
  readonly rates: RequestFaultRates
  readonly faultsEndMs: number
  readonly actions: readonly UserAction[]
  /** The target state. Saved scenarios have this field name. */
  readonly aim?: TargetState
}

export function drawSettings<C extends Choices>(choices: C, random: Random): SettingsOf<C> {
  const drawn = Object.entries(choices).map(([name, values]) => [name, pick(random, values)])
  return Object.fromEntries(drawn)
}

export function defaultScenarioSettings<C extends Choices>(choices: C): SettingsOf<C> {
  const firsts = Object.entries(choices).map(([name, [first]]) => [name, first])
  return Object.fromEntries(firsts)
}

export function sampleSchedule(options: ScheduleOptions, random: Random): Schedule {
  return draw(schedules(options), random.int(2 ** 31)).flat()
}

/** The parts of a layer that follow from the form of its scenarios. */
export function actionLayer<C extends Choices>(
  scope: string,
  choices: C,
): Pick<Layer<ActionScenario<C>>, 'parse' | 'simplerThan' | 'describe'> {
  const settings = recordRule(
    Object.fromEntries(Object.entries(choices).map(([name, values]) => [name, oneOf(values)])),
  )
  return {
    parse: (value) => {
      checkScenario(value, [scope], {
        settings,
        rates: ratesRule,
        faultsEndMs: time,
        actions: actionsRule,
        aim: optional(recordRule({ counter: matching('a text', /./), attempt: between(0, 2 ** 31) })),
      })
      return value as ActionScenario<C> // unsafe: every field was checked above
    },
    *simplerThan(scenario, failedAtMs) {
      const begun = scenario.actions.filter(({ atMs }) => atMs <= failedAtMs)
      if (begun.length < scenario.actions.length) yield { ...scenario, actions: begun }
      for (const rates of simplerRates(scenario.rates)) yield { ...scenario, rates }
      for (const actions of simplerActions(scenario.actions)) yield { ...scenario, actions }
    },
    describe: ({ settings: values, rates, actions }) => [
      Object.entries(values)
        .map((entry) => entry.join(' '))
        .join(', '),
      describeRates(rates),
      ...actions.map(describeAction),
    ],
  }
}

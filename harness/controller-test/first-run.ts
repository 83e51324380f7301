/**
 * The first fault-free run. It ends after the first step in which the controller writes, and stays there long
 * enough to notice a controller that acts on a timer.
 */
import { seeds } from './baseline.ts'
import type { Config } from './config.ts'
import type { TrialPlan, TrialResult } from './trial.ts'

export function firstPlan({ hasDefaultTimes, settleMs, recoveryMs }: Config): TrialPlan {
  return {
    seed: seeds.references[0],
    isCold: true,
    waitMs: (step, { step: { pauseMs } }) => {
      if (!hasDefaultTimes || step === 0) return undefined
      // Once the timer has fired, one more period without a change shows that the controller is done.
      return pauseMs > settleMs ? pauseMs + settleMs / 2 : recoveryMs
    },
    endsAfter: (step, { writes }) => step > 0 && writes.length > 0,
  }
}

/** Undefined if the user chose the times, or if the defaults are long enough for the controller's timer. */
export function timingFor(
  config: Config,
  { steps }: TrialResult,
): Pick<Config, 'settleMs' | 'recoveryMs'> | undefined {
  const pauseMs = Math.max(0, ...steps.slice(1).map((step) => step.pauseMs))
  const settleMs = 1000 * Math.ceil(pauseMs / 1000 + 0.9)
  if (!config.hasDefaultTimes || settleMs <= config.settleMs) return undefined
  return { settleMs, recoveryMs: config.recoveryMs + 2 * settleMs }
}

/**
 * Shrinks the schedule of a failing run with fast-check. Seed and settings are fixed, and the same checker
 * must fail.
 */
import fc from 'fast-check'
import type { RunOptions, SimResult } from './run-scenario.ts'
import type { Scenario } from './scenario.ts'
import { schedulesOf } from './swarm.ts'

/** A count instead of a time limit, so that shrinking gives the same result on every machine. */
const runsMax = { store: 40, plane: 8 }

/** A smaller schedule must fail at most this long after the larger one did, which keeps attempts short. */
const slackMs = 500

export type Runner = (scenario: Scenario, options?: Pick<RunOptions, 'untilMs'>) => Promise<SimResult>

/** Returns the run of the smallest schedule found that fails in the same way. */
export async function shrink(violated: SimResult, run: Runner): Promise<SimResult> {
  const { scenario, verdict } = violated.run
  const [first] = verdict.violations
  if (!first) return violated
  const isAlike = (result: SimResult): boolean =>
    result.run.verdict.violations.some(({ checker }) => checker === first.checker)
  const begun = scenario.schedule.filter(({ atMs }) => atMs <= first.atMs)
  const tried = new Set<string>()
  const holds = fc.asyncProperty(schedulesOf(scenario), async (schedule) => {
    if (schedule === begun) return false
    const key = JSON.stringify(schedule)
    if (tried.has(key) || tried.size >= runsMax[scenario.scope]) return true
    tried.add(key)
    return !isAlike(await run({ ...scenario, schedule }, { untilMs: first.atMs + slackMs }))
  })
  const { counterexample } = await fc.check(holds, { examples: [[begun]], numRuns: 1, seed: 0 })
  const smallest = await run({ ...scenario, schedule: counterexample?.[0] ?? begun })
  return isAlike(smallest) ? smallest : violated
}

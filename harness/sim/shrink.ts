/**
 * Lets fast-check shrink the schedule of a violated run. Seed and settings stay, and the same checker must
 * object.
 */
import fc from 'fast-check'
import type { RunOptions, SimResult } from './run-scenario.ts'
import type { Scenario } from './scenario.ts'
import { schedulesOf } from './swarm.ts'

/** A count and no time limit, so that a seed shrinks to the same schedule on every machine. */
const runsMax = { store: 40, plane: 8 }

/**
 * A smaller schedule must show the violation within this time after the larger one did, which keeps the tries
 * short.
 */
const slackMs = 500

export type Runner = (scenario: Scenario, options?: Pick<RunOptions, 'untilMs'>) => Promise<SimResult>

/** The run of the smallest schedule that was found to fail as `violated` does. */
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

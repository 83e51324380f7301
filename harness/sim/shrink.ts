/** Shrinks a failing scenario of any layer. The seed is fixed, and the same checker must fail. */
import { simplerSchedules } from '../schedule/arbitraries.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from './layer.ts'

/** A simpler scenario must fail at most this long after the original did, which keeps attempts short. */
const slackMs = 500

/** Returns the run of the simplest scenario found that fails in the same way. */
export async function shrink<S extends BaseScenario>(
  layer: Layer<S>,
  violated: SimResult<S>,
  options: LayerRunOptions = {},
): Promise<SimResult<S>> {
  const [first] = violated.run.verdict.violations
  if (!first) return violated
  const isAlike = (result: SimResult<S>): boolean =>
    result.run.verdict.violations.some(({ checker }) => checker === first.checker)
  const tried = new Set<string>()
  const firstFailing = async (candidates: Iterable<S>, runsMax: number): Promise<S | undefined> => {
    for (const candidate of candidates) {
      if (tried.size >= runsMax) break
      const key = JSON.stringify(candidate)
      if (tried.has(key)) continue
      tried.add(key)
      if (isAlike(await layer.run(candidate, { ...options, untilMs: first.atMs + slackMs }))) return candidate
    }
    return undefined
  }
  const { scenario } = violated.run
  let smallest: S = { ...scenario, schedule: scenario.schedule.filter(({ atMs }) => atMs <= first.atMs) }
  const descend = async (simplerThan: (scenario: S) => Iterable<S>, runsMax: number): Promise<void> => {
    for (let next: S | undefined = smallest; next; next = await firstFailing(simplerThan(next), runsMax))
      smallest = next
  }
  // Faults first, but with only part of the budget, so that the workload is always shrunk too.
  await descend(withFewerFaults, layer.shrinkRunsMax * 0.6)
  await descend((each) => layer.simplerThan(each, first.atMs), layer.shrinkRunsMax)
  await descend(withFewerFaults, layer.shrinkRunsMax)
  const result = await layer.run(smallest, options)
  return isAlike(result) ? result : violated
}

function* withFewerFaults<S extends BaseScenario>(scenario: S): Generator<S> {
  for (const schedule of simplerSchedules(scenario.schedule)) yield { ...scenario, schedule }
}

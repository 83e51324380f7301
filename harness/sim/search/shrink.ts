/** Shrinks a failing scenario of any layer. The seed is fixed, and the same checker must fail. */
import type { Violation } from '../../checkers/verdict.ts'
import { simplerSchedules } from '../../../lib/faults/arbitraries.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layers/layer.ts'

/** A simpler scenario must fail at most this long after the original did, which keeps attempts short. */
const slackMs = 500

/** Returns the run of the simplest scenario found whose violation has the same `groupOf`. */
export async function shrinkScenario<S extends BaseScenario>(
  layer: Layer<S>,
  violated: SimResult<S>,
  options: LayerRunOptions = {},
  hasTime: () => boolean = () => true,
  groupOf: (violation: Violation) => string = ({ checker }) => checker,
): Promise<SimResult<S>> {
  const [first] = violated.run.verdict.violations
  if (!first) return violated
  const failureOf = ({ run }: SimResult<S>): Violation | undefined =>
    run.verdict.violations.find((each) => groupOf(each) === groupOf(first))
  const tried = new Set<string>()
  let failedAtMs = first.atMs
  const firstFailing = async (candidates: Iterable<S>, runsMax: number): Promise<S | undefined> => {
    for (const candidate of candidates) {
      if (tried.size >= runsMax || !hasTime()) break
      const key = JSON.stringify(candidate)
      if (tried.has(key)) continue
      tried.add(key)
      const failure = failureOf(await layer.run(candidate, { ...options, untilMs: first.atMs + slackMs }))
      if (!failure) continue
      failedAtMs = failure.atMs
      return withoutFaultsAfter(candidate, failedAtMs)
    }
    return undefined
  }
  let smallest = withoutFaultsAfter(violated.run.scenario, failedAtMs)
  const descend = async (simplerThan: (scenario: S) => Iterable<S>, runsMax: number): Promise<void> => {
    for (let next: S | undefined = smallest; next; next = await firstFailing(simplerThan(next), runsMax))
      smallest = next
  }
  // Shrink the faults first, but with only part of the budget, so that the workload is always shrunk too.
  await descend(withFewerFaults, layer.shrinkRunsMax * 0.6)
  await descend((each) => layer.simplerThan(each, failedAtMs), layer.shrinkRunsMax)
  await descend(withFewerFaults, layer.shrinkRunsMax)
  const result = await layer.run(smallest, options)
  return failureOf(result) ? result : violated
}

function withoutFaultsAfter<S extends BaseScenario>(scenario: S, timeMs: number): S {
  return { ...scenario, schedule: scenario.schedule.filter(({ atMs }) => atMs <= timeMs) }
}

function* withFewerFaults<S extends BaseScenario>(scenario: S): Generator<S> {
  for (const schedule of simplerSchedules(scenario.schedule)) yield { ...scenario, schedule }
}

/** The search of `examples/stale-read.mjs`, for the third scene. It simulates only the store. */
import * as fc from 'fast-check'
import { checkProperty } from '../../lib/faults/run-arbitrary.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { schedules } from '../../lib/faults/arbitraries.ts'
import { describeFault, type Schedule } from '../../lib/faults/fault.ts'
import type { Run } from '../checkers/run.ts'
import { linearizationOf, traceOf } from '../report/run-trace.ts'
import { runScenario, generateScenario } from '../sim/index.ts'
import { staleReadLoad } from '../sim/scenarios/profiles.ts'
import { memberNames } from '../sim/scenarios/scenario.ts'
import type { PropertySearchResult, SearchTrial, StaleReadSearch } from './protocol.ts'

const members = 3
/** Without a violation, the search ends after this many schedules. */
const trialsMax = { serializable: 100, linearizable: 12 }

export async function searchStaleRead(
  { reads, seed, example }: StaleReadSearch,
  onTrial: (trial: SearchTrial) => void,
): Promise<PropertySearchResult> {
  const simulate = async (schedule: Schedule, isRecorded: boolean): Promise<Run> => {
    const settings = { members, hasSmallLimits: false, reads, ...staleReadLoad, schedule }
    return (await runScenario(generateScenario('store', 1n, settings), { isRecorded })).run
  }
  const holds = async (schedule: Schedule): Promise<boolean> => {
    const { verdict, history } = await simulate(schedule, false)
    onTrial({
      faults: schedule.map(describeFault),
      operations: history.operations.length,
      result: verdict.result,
    })
    return verdict.result !== 'violated'
  }
  const partitions = schedules({
    kinds: ['partition'],
    members: memberNames(members),
    startMs: 0,
    endMs: 3_000,
    countMax: 6,
  })
  const { counterexample, numShrinks } = await checkProperty(fc.property(partitions, holds), {
    seed,
    plugins: [fc.ignoreEqualValues()],
    numRuns: trialsMax[reads],
    examples: example === undefined ? [] : [[trusted<Schedule>(example)]],
  })
  const schedule = counterexample?.[0]
  if (schedule === undefined) return { shrinks: 0 }
  const run = await simulate(schedule, true)
  return {
    shrinks: numShrinks,
    counterexample: {
      schedule,
      faults: schedule.map(describeFault),
      message: run.verdict.violations.map(({ message }) => message).join('; '),
      trace: { ...traceOf(run), linearization: linearizationOf(run) },
    },
  }
}

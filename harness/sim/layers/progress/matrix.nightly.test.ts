import t from 'tap'
import { describeFault } from '../../../../lib/faults/fault.ts'
import { isDefined } from '../../../../lib/platform/narrowing.ts'
import { median } from '../../../../test/bench/statistics.ts'
import { progressLayer } from './layer.ts'
import { matrixRowOf, matrixRows } from './matrix.ts'

t.setTimeout(3_600_000)

/**
 * Each family with its number of seeds per row. A short failure needs several, because its timing matters.
 */
const claims = [
  ['single', 1, 'work goes on during every single failure'],
  ['overlapping', 3, 'work goes on when a second component fails during a failover'],
  ['rolling', 3, 'work goes on when a replica fails soon after the other has returned'],
  ['outage', 3, 'work resumes promptly after an outage'],
  ['traffic', 10, 'under traffic, a lost machine costs at most 1 s, and a silent apiserver 1.5 s'],
] as const

for (const [family, rounds, claim] of claims)
  t.test(claim, { timeout: 3_600_000 }, async (t) => {
    const gapsMs: number[] = []
    for (let seed = 0n; seed < rounds * matrixRows.length; seed += 1n) {
      if (matrixRowOf(seed).family !== family) continue
      const scenario = progressLayer.scenarioOf(seed)
      const { run } = await progressLayer.run(scenario, {})
      t.same(run.verdict.violations, [], `seed ${seed}: ${scenario.schedule.map(describeFault).join('; ')}`)
      const tookMs = (run.log ?? []).map((line) => /took at most (\d+) ms/.exec(line)?.[1]).filter(isDefined)
      gapsMs.push(Math.max(...tookMs.map(Number)))
    }
    t.comment(`longest gap of a run: median ${median(gapsMs)} ms, worst ${Math.max(...gapsMs)} ms`)
  })

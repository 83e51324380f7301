import t from 'tap'
import { describeFault } from '../../../faults/fault.ts'
import { progressLayer } from './layer.ts'
import { failures } from './matrix.ts'

t.setTimeout(3_600_000)

t.test('work goes on during every single failure', async (t) => {
  for (const seed of failures.keys()) {
    const scenario = progressLayer.scenarioOf(BigInt(seed))
    const { run } = await progressLayer.run(scenario, {})
    t.same(run.verdict.violations, [], `seed ${seed}: ${scenario.schedule.map(describeFault).join('; ')}`)
  }
})

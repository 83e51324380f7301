/** Tests a user's controller under faults. See docs/test-controller.md. */
import { createNodeClock } from '../../platform/node/clock.ts'
import { Baseline } from './baseline.ts'
import { configOf } from './config.ts'
import { parsePerturbation } from './perturbation.ts'
import { findingText } from './report-text.ts'
import { Search } from './search.ts'
import type { ControllerTestOptions, ControllerTestReport, PreparedControllerTest } from './types.ts'

/**
 * Runs the scenario without faults, then under each perturbation, as `skedia test-controller` does.
 * @throws Error if the options are invalid, the controller does not start, or a step fails without faults
 */
export async function testController(options: ControllerTestOptions): Promise<ControllerTestReport> {
  return new Search(await configOf(options)).run(createNodeClock())
}

/** Records the fault-free runs, and leaves choosing and shrinking perturbations to a property test. */
export async function prepareControllerTest(
  options: Omit<ControllerTestOptions, 'only' | 'keepGoing' | 'timeMs'>,
): Promise<PreparedControllerTest> {
  const config = await configOf(options)
  const baseline = new Baseline(config)
  const failed = await baseline.record()
  if (failed) throw new Error(findingText(baseline.findingOf(failed)))
  const perturbations = baseline.perturbations().map(({ id }) => id)
  if (perturbations.length === 0)
    throw new Error('no perturbation applies: the controller did not react to the scenario')
  return {
    perturbations,
    check: async (ids, seed) => {
      const chosen = ids.map((id) => parsePerturbation(id, config.steps.length))
      const result = await baseline.perturb(ids.join(), chosen, { seed })
      if (result.doubt) throw new Error(`inconclusive: ${result.doubt}`)
      if (result.problems.length === 0) return
      const finding = baseline.findingOf(result)
      throw Object.defineProperty(new Error(findingText(finding)), 'finding', { value: finding })
    },
  }
}

/** Tests a user's controller under faults. See docs/guides/test-controller.md. */
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { Baseline } from './baseline.ts'
import { testConfigOf } from './config.ts'
import { parsePerturbation, showsOldSpec } from './perturbation.ts'
import { findingText } from './report-text.ts'
import { KnownProblems } from './problems.ts'
import { Runner } from './runner.ts'
import { search } from './search.ts'
import type {
  ControllerTestOptions,
  ControllerTestReport,
  PreparedControllerTest,
  SampleTestOptions,
} from './types.ts'

/**
 * Runs the scenario without faults, then under each perturbation, as `skedia test-controller` does.
 * @throws Error if the options are invalid, the controller does not start, or a step fails without faults
 */
export async function testController(
  options: ControllerTestOptions | SampleTestOptions,
): Promise<ControllerTestReport> {
  return search(await testConfigOf(options), createNodeClock())
}

/** Records the fault-free runs, and leaves choosing and shrinking perturbations to a property test. */
export async function prepareControllerTest(
  options: Omit<ControllerTestOptions, 'only' | 'keepGoing' | 'timeMs' | 'shard'>,
): Promise<PreparedControllerTest> {
  const config = await testConfigOf(options)
  const runner = await Runner.create(config)
  const baseline = new Baseline(config, runner, new KnownProblems())
  const failed = await baseline.record().finally(() => runner.release())
  if (failed) throw new Error(findingText(baseline.findingOf(failed)))
  const perturbations = baseline
    .perturbations()
    .filter((one) => !showsOldSpec(one))
    .map((one) => one.id)
  if (perturbations.length === 0)
    throw new Error('no perturbation applies: the controller did not react to the scenario')
  return {
    perturbations,
    check: async (ids, second) => {
      const seed = typeof second === 'object' ? undefined : second
      const chosen = ids.map((id) => parsePerturbation(id, config.steps.length))
      const result = await baseline.perturb(ids.join(), chosen, { seed }).finally(() => runner.release())
      if (result.inconclusiveReason) throw new Error(`inconclusive: ${result.inconclusiveReason}`)
      if (result.problems.length === 0) return
      const finding = baseline.findingOf(result)
      throw Object.defineProperty(new Error(findingText(finding)), 'finding', { value: finding })
    },
  }
}

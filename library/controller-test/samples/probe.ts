/** Runs the controller once on the samples, to learn which changes it accepts and how long it pauses. */
import { seeds, throwIfUnfinished } from '../baseline.ts'
import { type Config, withStartup } from '../config.ts'
import type { Runner } from '../runner.ts'
import { type Step, stepsOfFiles } from '../scenario.ts'
import type { TrialPlan, TrialResult } from '../trial.ts'
import { chooseOutline, endsWithItsJobs } from './generate.ts'
import { type Outline, stepFiles } from './outline.ts'

export interface Probe {
  readonly outline: Outline
  readonly result: TrialResult
  /** Set if the user chose no times, and the default is too short for the controller's timer. */
  readonly settleMs: number | undefined
}

/** @throws Error if a sample is rejected */
export async function probeSamples(config: Config, runner: Runner, holdsJobs = false): Promise<Probe> {
  const { samples = [], manifests, seed = 1, hasDefaultTimes } = config
  let outline: Outline = { samples, changes: [], badChange: undefined, holdsJobs }
  const choose: Step = {
    name: 'choosing changes',
    run: async (cluster) => {
      outline = { ...(await chooseOutline(cluster, { samples, manifests }, seed)), holdsJobs }
    },
  }
  const steps = [...withStartup(stepsOfFiles(stepFiles(outline))).slice(0, 2), choose]
  const plan: TrialPlan = {
    seed: seeds.perturbed,
    lingersIn: hasDefaultTimes ? 1 : undefined,
    // Dry runs leave nothing to wait for.
    oracle: (step) =>
      steps[step] === choose ? { compare: () => [], withoutKnown: () => [], watched: new Set() } : undefined,
  }
  const result = await runner.run('choosing changes to the samples', { ...config, steps }, plan)
  throwIfUnfinished(result)
  const { snapshot, pauseMs = 0 } = result.steps[1] ?? {}
  if (!holdsJobs && endsWithItsJobs(snapshot)) return probeSamples(config, runner, true)
  const neededMs = 1000 * Math.ceil(pauseMs / 1000 + 1)
  return { outline, result, settleMs: hasDefaultTimes && neededMs > config.settleMs ? neededMs : undefined }
}

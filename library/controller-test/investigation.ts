/**
 * Turns a failing run into a finding: it is reproduced, compared with one more fault-free run, and then
 * shrunk. A failure that does not survive the first two makes the result inconclusive.
 */
import type { Baseline } from './baseline.ts'
import { groupOf, type Perturbation } from './perturbation.ts'
import { haveCommonProblem } from './problems.ts'
import { ignoreFlags, problemTitle, tally } from './report-text.ts'
import type { TrialResult } from './trial.ts'
import type { Finding } from './types.ts'

type Run = readonly Perturbation[]

const reproduceRunsMax = 3
const shrinkRunsMax = 12

/** Returns the confirming run, or the reason for doubt. */
export async function confirm(baseline: Baseline, failed: TrialResult): Promise<TrialResult | string> {
  if (isCertain(failed)) return failed
  const [title, advice] = [titleOf(baseline.findingOf(failed)), timingAdvice(baseline, failed)]
  const [isExplained, again] = await Promise.all([baseline.explains(failed), reproduce(baseline, failed)])
  if (isExplained) return `fault-free runs disagree (${title}); raise the settle time${advice}`
  const ids = failed.injected.map(({ id }) => id).join(',') || 'no faults'
  return again ?? `seen but not reproduced: ${title}, with ${ids}${advice}`
}

/** Yields confirmed runs with ever fewer of the faults. */
export async function* minimize(baseline: Baseline, confirmed: TrialResult): AsyncGenerator<TrialResult> {
  let smallest = confirmed
  for (const subsetsOf of [promisingSubsets, allButOne]) {
    const smaller = await shrink(baseline, smallest, subsetsOf)
    if (smaller === smallest) continue
    const again = isCertain(smaller) ? smaller : await confirm(baseline, smaller)
    if (typeof again === 'string') continue
    smallest = again
    yield smallest
  }
}

/** An invariant is checked on actual states, so its violation does not depend on waiting long enough. */
function isCertain({ problems }: TrialResult): boolean {
  return problems[0]?.type === 'invariant'
}

export function timingAdvice(baseline: Baseline, failed: TrialResult): string {
  const flags = ignoreFlags(baseline.findingOf(failed))
  return flags && `; if this depends on the time, add ${flags}`
}

export function titleOf({ problems, step }: Finding): string {
  return `${problems.slice(0, 1).map(problemTitle)} in ${step}`
}

export function labelOf(run: readonly Perturbation[]): string {
  return run.length > 1 ? tally(run.map(groupOf)) : (run[0]?.id ?? 'no faults')
}

async function reproduce(
  baseline: Baseline,
  { injected, steps, problems }: TrialResult,
): Promise<TrialResult | undefined> {
  for (let attempt = 0; attempt < reproduceRunsMax; attempt += 1) {
    const result = await baseline.perturb(`confirming ${labelOf(injected)}`, injected, {
      lastStep: steps.length - 1,
    })
    if (haveCommonProblem(result.problems, problems.slice(0, 1))) return result
  }
  return undefined
}

/** Delta debugging. These runs wait only briefly for a recovery, because the outcome is confirmed later. */
async function shrink(
  baseline: Baseline,
  failed: TrialResult,
  subsetsOf: (result: TrialResult) => readonly Run[],
): Promise<TrialResult> {
  const tried = new Set<string>()
  const keyOf = (subset: readonly Perturbation[]): string => subset.map(({ id }) => id).join()
  let smallest = failed
  while (tried.size < shrinkRunsMax) {
    const subset = subsetsOf(smallest).find(
      (one) => one.length > 0 && one.length < smallest.injected.length && !tried.has(keyOf(one)),
    )
    if (subset === undefined) break
    tried.add(keyOf(subset))
    const plan = { recoveryMs: baseline.config.settleMs, lastStep: smallest.steps.length - 1 }
    const result = await baseline.perturb(`shrinking: ${labelOf(subset)}`, subset, plan)
    if (haveCommonProblem(result.problems, failed.problems.slice(0, 1))) smallest = result
  }
  return smallest
}

/** The faults of the failing step, and both halves. */
function promisingSubsets({ injected, steps }: TrialResult): readonly Run[] {
  const half = Math.ceil(injected.length / 2)
  const ofLastStep = injected.filter(({ step }) => step === steps.length - 1)
  return [ofLastStep, injected.slice(0, half), injected.slice(half)]
}

function allButOne({ injected }: TrialResult): readonly Run[] {
  // Both halves of two have been tried.
  return injected.length <= 2 ? [] : injected.map((omitted) => injected.filter((one) => one !== omitted))
}

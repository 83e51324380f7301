/**
 * Turns a failing run into a finding: it is shrunk, reproduced, and compared with one more fault-free run.
 * A failure that does not survive this makes the result inconclusive.
 */
import type { Baseline } from './baseline.ts'
import { groupOf, type Perturbation } from './perturbation.ts'
import { haveCommonProblem } from './problems.ts'
import { problemTitle, tally } from './report-text.ts'
import type { TrialResult } from './trial.ts'

const shrinkRunsMax = 24

/** Returns the confirming run, or the reason for doubt. */
export async function investigate(baseline: Baseline, failed: TrialResult): Promise<TrialResult | string> {
  const title = titleOf(baseline, failed)
  const smallest = await shrink(baseline, failed)
  // An invariant is checked on actual states, so its violation does not depend on waiting long enough.
  const confirmed =
    smallest.problems[0]?.type === 'invariant'
      ? smallest
      : await reproduce(baseline, [smallest, smallest, failed])
  if (confirmed === undefined)
    return `seen but not reproduced: ${title}, with ${smallest.injected.map(({ id }) => id).join(',') || 'no faults'}`
  if (confirmed.problems[0]?.type !== 'invariant' && (await baseline.explains(confirmed)))
    return `fault-free runs disagree (${title}); raise the settle time, or ignore what varies`
  return confirmed
}

export function titleOf(baseline: Baseline, failed: TrialResult): string {
  return `${failed.problems.slice(0, 1).map(problemTitle)} in ${baseline.findingOf(failed).step}`
}

export function labelOf(run: readonly Perturbation[]): string {
  return run.length > 1 ? tally(run.map(groupOf)) : (run[0]?.id ?? 'no faults')
}

async function reproduce(
  baseline: Baseline,
  attempts: readonly TrialResult[],
): Promise<TrialResult | undefined> {
  for (const { injected, steps } of attempts) {
    const result = await baseline.perturb(`confirming ${labelOf(injected)}`, injected, {
      lastStep: steps.length - 1,
    })
    if (result.problems.length > 0) return result
  }
  return undefined
}

/** Delta debugging. These runs wait only briefly for a recovery, because the outcome is confirmed later. */
async function shrink(baseline: Baseline, failed: TrialResult): Promise<TrialResult> {
  const tried = new Set<string>()
  const keyOf = (subset: readonly Perturbation[]): string => subset.map(({ id }) => id).join()
  let smallest = failed
  while (tried.size < shrinkRunsMax) {
    const subset = subsetsOf(smallest).find((one) => !tried.has(keyOf(one)))
    if (subset === undefined) break
    tried.add(keyOf(subset))
    const plan = { recoveryMs: baseline.config.settleMs, lastStep: smallest.steps.length - 1 }
    const result = await baseline.perturb(`shrinking: ${labelOf(subset)}`, subset, plan)
    if (haveCommonProblem(result.problems, failed.problems)) smallest = result
  }
  return smallest
}

/** Proper subsets, the most promising first: the failing step's, both halves, and all but one. */
function subsetsOf({ injected, steps }: TrialResult): readonly (readonly Perturbation[])[] {
  const half = Math.ceil(injected.length / 2)
  return [
    injected.filter(({ step }) => step === steps.length - 1),
    injected.slice(0, half),
    injected.slice(half),
    ...injected.map((omitted) => injected.filter((one) => one !== omitted)),
  ].filter(({ length }) => length > 0 && length < injected.length)
}

/** Shrinks confirmed findings: to fewer faults, and a generated scenario to fewer changes. */
import { Baseline } from './baseline.ts'
import { withStartup } from './config.ts'
import { Convergence } from './convergence.ts'
import { minimize } from './investigation.ts'
import { parsePerturbation } from './perturbation.ts'
import { haveCommonProblem, ignoreRulesOf } from './problems.ts'
import type { Confirmed, Results } from './results.ts'
import { stepsOfFiles } from './scenario.ts'
import type { Finding, Problem } from './types.ts'
import { type Outline, smallerOutlines, stepFiles, withSteps } from './samples/outline.ts'

/** A finding stays in `confirmed` until it is reported, so that it counts even if the test ends first. */
export async function shrinkAll(baseline: Baseline, results: Results): Promise<void> {
  const { known, confirmed } = results
  // A shrunk run must show its finding again, so treat only the findings that are already reported as known.
  known.clear()
  for (const { problems } of results.findings) known.add(problems)
  for (let next = confirmed[0]; next; next = confirmed[0]) {
    const { outline, run } = next
    const { problems } = next.finding
    if (run) for await (const smaller of minimize(baseline, run)) next.finding = baseline.findingOf(smaller)
    results.add(outline ? await shrinkOutline(baseline, outline, next.finding) : next.finding)
    confirmed.shift()
    // The problems that the smallest case does not show have another cause.
    const rest = problems.filter((problem) => !known.hasAll([problem]))
    if (run && !baseline.config.keepGoing) known.add(rest)
    else if (rest.length > 0) confirmed.unshift(...(await confirmRest(baseline, next, rest)))
  }
}

async function confirmRest(
  baseline: Baseline,
  { finding, outline, run }: Confirmed,
  rest: readonly Problem[],
): Promise<readonly Confirmed[]> {
  if (run === undefined) {
    const problems = baseline.known.withoutHarmless(rest)
    return [{ finding: { ...finding, problems, ignore: ignoreRulesOf(problems) }, outline }]
  }
  const again = await baseline.perturb('confirming', run.injected, { lastStep: run.steps.length - 1 })
  const isNew = haveCommonProblem(again.problems, rest) && !baseline.known.hasAll(again.problems.slice(0, 1))
  return isNew ? [{ finding: baseline.findingOf(again), outline, run: again }] : []
}

async function shrinkOutline(baseline: Baseline, outline: Outline, finding: Finding): Promise<Finding> {
  const details = finding.problems.flatMap((problem) => problem.details).join()
  for (const smaller of isInFirstStep(finding) ? [] : smallerOutlines(outline, details)) {
    const found = await attempt(baseline, smaller, finding)
    if (found && haveCommonProblem(found.problems, finding.problems)) return withSteps(found, smaller)
  }
  return withSteps(finding, outline)
}

/** A check of convergence needs references only up to the first step, which all outlines share. */
export function convergenceOf(
  { config, runner, known, references }: Baseline,
  outline: Outline,
): Convergence {
  const steps = withStartup(stepsOfFiles(stepFiles(outline)))
  const firstSteps = references.map((run) => ({ ...run, steps: run.steps.slice(0, 2) }))
  return new Convergence(new Baseline({ ...config, steps }, runner, known, firstSteps))
}

function isInFirstStep({ step }: Finding): boolean {
  return !/^[2-9]/.test(step)
}

/**
 * Runs a smaller outline with the finding's faults, and returns what that run shows. Undefined if `outline`
 * lacks a step that the finding needs, or has a problem even without those faults.
 */
async function attempt(original: Baseline, outline: Outline, finding: Finding): Promise<Finding | undefined> {
  const { config, runner, known } = original
  const steps = withStartup(stepsOfFiles(stepFiles(outline)))
  const roleOf = (name = ''): string => name.replace(/^\d+-/, '')
  const indexOf = (name?: string): number => steps.findIndex((step) => roleOf(step.name) === roleOf(name))
  const renumbered = (text: string): string => String(indexOf(config.steps[Number(text)]?.name))
  const ids = finding.perturbations.map((id) => id.replace(/(?<=^\w+:|^stale:\d+:)\d+/g, renumbered))
  const lastStep = indexOf(finding.step)
  if (lastStep === -1 || ids.some((id) => id.includes(':-1'))) return undefined
  if (ids.length === 0) {
    const convergence = convergenceOf(original, outline)
    return convergence.findingOf(await convergence.check('shrinking the scenario', lastStep))
  }
  const baseline = new Baseline({ ...config, steps }, runner, known)
  if (await baseline.record(lastStep)) return undefined
  const perturbations = ids.map((id) => parsePerturbation(id, steps.length))
  return baseline.findingOf(await baseline.perturb('shrinking the scenario', perturbations, { lastStep }))
}

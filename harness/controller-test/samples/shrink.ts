/** Looks for a generated scenario with fewer changes that still shows a finding. */
import { Baseline } from '../baseline.ts'
import { withStartup } from '../config.ts'
import { Convergence } from '../convergence.ts'
import { parsePerturbation } from '../perturbation.ts'
import { haveCommonProblem } from '../problems.ts'
import { stepsOfFiles } from '../scenario.ts'
import type { Finding } from '../types.ts'
import { type Outline, smallerOutlines, stepFiles } from './outline.ts'

export async function shrinkOutline(
  baseline: Baseline,
  outline: Outline,
  finding: Finding,
): Promise<Finding> {
  const details = finding.problems.flatMap((problem) => problem.details).join()
  for (const smaller of isInFirstStep(finding) ? [] : smallerOutlines(outline, details)) {
    const found = await attempt(baseline, smaller, finding)
    if (found && haveCommonProblem(found.problems, finding.problems)) return withSteps(found, smaller)
  }
  return withSteps(finding, outline)
}

/** Adds the step files up to the failing one. */
export function withSteps(finding: Finding, outline: Outline): Finding {
  const files = Object.entries(stepFiles(outline))
  const failing = files.findIndex(([name]) => name === finding.step)
  const count =
    Math.max(
      failing,
      files.findIndex(([name]) => name.startsWith('1-')),
    ) + 1
  return { ...finding, steps: Object.fromEntries(files.slice(0, count)) }
}

/** A check of convergence needs references only up to the first step, which all outlines share. */
export function convergenceOf(
  { config, runner, known, references }: Baseline,
  outline: Outline,
): Convergence {
  const baseline = new Baseline(
    { ...config, steps: withStartup(stepsOfFiles(stepFiles(outline))) },
    runner,
    known,
  )
  baseline.references = references.map((run) => ({ ...run, steps: run.steps.slice(0, 2) }))
  return new Convergence(baseline)
}

function isInFirstStep({ step }: Finding): boolean {
  return !/^[2-9]/.test(step)
}

/** Undefined if `outline` lacks a step that the finding needs. */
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

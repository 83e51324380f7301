/**
 * Turns a failing run into a finding: it is reproduced, compared with one more fault-free run, and then
 * shrunk. A failure that is not reproduced, or that the comparison explains, makes the result inconclusive.
 */
import type { ObservedWrite } from '../../cluster/library/clients/fault-proxy.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Baseline } from './baseline.ts'
import { perturbationGroupOf, parsePerturbation, type Perturbation } from './perturbation.ts'
import { haveCommonProblem } from './problems.ts'
import { ignoreFlags, problemTitle, describeCounts } from './report-text.ts'
import type { TrialResult } from './trial.ts'
import type { Finding } from './types.ts'

type Run = readonly Perturbation[]

const reproduceRunsMax = 3
const shrinkRunsMax = 12

/** Returns a run that confirms the failure, or else the reason why the result is inconclusive. */
export async function confirm(baseline: Baseline, result: TrialResult): Promise<TrialResult | string> {
  const failed = { ...result, injected: result.injected.map((one) => withName(baseline, result, one)) }
  if (isCertain(failed)) return failed
  const title = findingTitleOf(baseline.findingOf(failed))
  const advice = timingAdvice(baseline, failed)
  const [isExplained, again] = await Promise.all([baseline.explains(failed), reproduce(baseline, failed)])
  if (isExplained)
    return `fault-free runs disagree (${title}); ${baseline.settleAdvice(failed.steps.length - 1)}${advice}`
  const ids = failed.injected.map(({ id }) => id).join(',') || 'no faults'
  return again ?? `seen but not reproduced: ${title}, with ${ids}${advice}`
}

/**
 * Yields the failing run with the fewest faults so far, so that the caller has a result if the time runs out.
 * The last run yielded is confirmed, and may have more faults than the one before it.
 */
export async function* minimize(baseline: Baseline, failed: TrialResult): AsyncGenerator<TrialResult> {
  let confirmed = failed
  for (const subsetsOf of [promisingSubsets, allButOne]) {
    let smallest = confirmed
    for await (smallest of shrink(baseline, confirmed, subsetsOf)) yield smallest
    if (smallest === confirmed) continue
    const again = await confirm(baseline, smallest)
    if (typeof again !== 'string') confirmed = again
    yield confirmed
  }
}

/**
 * Whether the failure needs no confirmation. An invariant is checked on actual states, so its violation
 * cannot be the result of a wait that was too short.
 */
function isCertain({ problems }: TrialResult): boolean {
  return problems[0]?.type === 'invariant'
}

export function timingAdvice(baseline: Baseline, failed: TrialResult): string {
  const flags = ignoreFlags(baseline.findingOf(failed))
  return flags && `; if this depends on the time, add ${flags}`
}

export function findingTitleOf({ problems, step }: Finding): string {
  return `${problems.slice(0, 1).map(problemTitle)} in ${step}`
}

export function labelOf(run: readonly Perturbation[]): string {
  return run.length > 1 ? describeCounts(run.map(perturbationGroupOf)) : (run[0]?.id ?? 'no faults')
}

/**
 * Tries to reproduce the failure. The likeliest faults are tried alone first, because if one of them is the
 * cause, there is nothing left to shrink.
 */
async function reproduce(baseline: Baseline, failed: TrialResult): Promise<TrialResult | undefined> {
  const { injected, steps } = failed
  // The fault-free run that goes on in parallel may explain some of the problems at any time.
  const problemsNow = () => baseline.unexplained(failed).filter((one) => !baseline.known.hasAll([one]))
  const suspects = new Set<Perturbation>()
  for (let fullRuns = 0; fullRuns < reproduceRunsMax;) {
    const untried = injected.length > 1 ? suspectsOf(baseline, { ...failed, problems: problemsNow() }) : []
    const suspect = untried.find((one) => !suspects.has(one))
    if (suspect) suspects.add(suspect)
    else fullRuns += 1
    const run = suspect ? [suspect] : injected
    const result = await baseline.perturb(`confirming ${labelOf(run)}`, run, { lastStep: steps.length - 1 })
    const problems = problemsNow()
    if (problems.length === 0) break
    if (haveCommonProblem(result.problems, problems.slice(0, 1))) return result
  }
  return undefined
}

/** Ties a fault to the name of the object that it hit, because the order of writes varies between runs. */
function withName(baseline: Baseline, { steps }: TrialResult, one: Perturbation): Perturbation {
  if ((one.kind !== 'crash' && one.kind !== 'lose') || one.name) return one
  const { writes = [] } = steps[one.step] ?? {}
  const hit = writes.filter((write) => isAlike(write, one))[one.nth - 1]
  const id = hit && `${one.kind}:${selectorOf(baseline, one.step, writes, hit)}`
  return id ? parsePerturbation(id, baseline.config.steps.length) : one
}

/** The part of a perturbation's id that selects a write. It omits a name that is generated or obvious. */
function selectorOf(
  { references }: Baseline,
  step: number,
  writes: readonly ObservedWrite[],
  write: ObservedWrite,
): string {
  const { verb, resource, name } = write
  const isNamed = references.every(({ steps }) => {
    const names = new Set(
      steps[step]?.writes.filter((other) => isAlike(other, write)).map((other) => other.name),
    )
    return names.size > 1 && names.has(name)
  })
  const counted = writes.filter((other) => isAlike(other, write) && (!isNamed || other.name === name))
  return [step, verb, resource, counted.indexOf(write) + 1, ...(isNamed ? [name] : [])].join(':')
}

function isAlike(
  write: ObservedWrite,
  { verb, resource }: Pick<ObservedWrite, 'verb' | 'resource'>,
): boolean {
  return write.verb === verb && write.resource === resource
}

/**
 * The likeliest causes: the faults at or just before the first write that a fault-free run makes to an object
 * that is now wrong.
 */
function suspectsOf(baseline: Baseline, { injected, steps, problems }: TrialResult): Run {
  const step = steps.length - 1
  const subjects = problems.filter(({ type }) => type === problems[0]?.type).map(({ subject }) => subject)
  const distances = problems[0]?.type === 'missing' ? [1, 2] : [0, 1]
  const suspects = distances.flatMap((distance) =>
    baseline.references
      .map((reference) => {
        const { writes = [], idsByUid } = reference.steps[step] ?? {}
        const first = writes.findIndex(({ uid }) => subjects.includes(idsByUid?.get(uid) ?? ''))
        const write = writes[first - distance]
        const selector = write && selectorOf(baseline, step, writes, write)
        return injected.find(({ id, kind }) => id === `${kind}:${selector}`)
      })
      .filter(isDefined),
  )
  return [...new Set(suspects)]
}

/** Delta debugging. These runs wait only briefly for a recovery, because the outcome is confirmed later. */
async function* shrink(
  baseline: Baseline,
  failed: TrialResult,
  subsetsOf: (result: TrialResult) => readonly Run[],
): AsyncGenerator<TrialResult> {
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
    if (!haveCommonProblem(result.problems, failed.problems.slice(0, 1))) continue
    smallest = result
    yield smallest
  }
}

/** The faults of the failing step, and both halves. */
function promisingSubsets({ injected, steps }: TrialResult): readonly Run[] {
  const half = Math.ceil(injected.length / 2)
  const ofLastStep = injected.filter(({ step }) => step === steps.length - 1)
  return [ofLastStep, injected.slice(0, half), injected.slice(half)]
}

function allButOne({ injected }: TrialResult): readonly Run[] {
  // With two faults, `promisingSubsets` has already tried each alone.
  return injected.length <= 2 ? [] : injected.map((omitted) => injected.filter((one) => one !== omitted))
}

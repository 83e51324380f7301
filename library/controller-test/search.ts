/**
 * Tries the perturbations, and turns a failing run into a finding: it is shrunk, reproduced, and compared
 * with one more fault-free run. A failure that does not survive this makes the result inconclusive.
 */
import type { Clock } from '../../platform/clock.ts'
import { Baseline } from './baseline.ts'
import type { Config } from './config.ts'
import { groupOf, type Perturbation, parsePerturbation, perturbationKinds, planRuns } from './perturbation.ts'
import { plural, problemTitle } from './report-text.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestReport, Finding } from './types.ts'

const shrinkRunsMax = 24

export class Search {
  readonly #config: Config
  readonly #baseline: Baseline
  readonly #findings: Finding[] = []
  readonly #doubts = new Set<string>()
  readonly #notes = new Set<string>()
  readonly #injected = new Set<string>()
  #planned: readonly Perturbation[] = []

  constructor(config: Config) {
    this.#config = config
    this.#baseline = new Baseline(config)
  }

  async run(clock: Clock): Promise<ControllerTestReport> {
    const { signal, steps } = this.#config
    const baseline = this.#baseline
    try {
      const failed = await baseline.record()
      if (failed) this.#findings.push(baseline.findingOf(failed))
      else await this.#explore(clock)
    } catch (error) {
      if (!signal?.aborted && this.#findings.length === 0) throw error
      this.#doubts.add(signal?.aborted ? 'the test was interrupted' : String(error))
    }
    const inconclusive = this.#doubts.size > 0 ? 'unknown' : 'held'
    return {
      result: this.#findings.length > 0 ? 'violated' : inconclusive,
      findings: this.#findings,
      doubts: [...this.#doubts],
      notes: [...this.#notes],
      varyingFields: [...new Set(steps.flatMap((_, step) => baseline.expectation(step).varyingFields()))],
      runs: baseline.runs,
      perturbations: { planned: this.#planned.length, injected: this.#injected.size },
      referenceTrace: baseline.references[0]?.trace ?? [],
    }
  }

  async #explore(clock: Clock): Promise<void> {
    const { only, steps, keepGoing, timeMs = Number.POSITIVE_INFINITY } = this.#config
    if (!this.#reviewReferences()) return
    this.#planned = only?.map((id) => parsePerturbation(id, steps.length)) ?? this.#baseline.perturbations()
    const runs = only ? [this.#planned] : planRuns(this.#planned)
    const kinds = tally(
      perturbationKinds
        .flatMap((kind) => this.#planned.filter((one) => one.kind === kind))
        .map(({ kind }) => kind),
    )
    this.#report(`${plural(this.#planned.length, 'perturbation')} in ${plural(runs.length, 'run')}: ${kinds}`)
    const deadlineMs = clock.monotonicMs() + timeMs
    for (const [index, run] of runs.entries()) {
      if (this.#findings.length > 0 && !keepGoing) break
      if (clock.monotonicMs() > deadlineMs) {
        this.#notes.add(`the time limit ended the test after ${index} of ${runs.length} perturbed runs`)
        break
      }
      const result = await this.#baseline.perturb(`run ${index + 1} of ${runs.length}: ${labelOf(run)}`, run)
      for (const { id } of result.injected) this.#injected.add(id)
      if (result.doubt) this.#doubts.add(`with ${labelOf(run)}, ${result.doubt}`)
      if (result.problems.length > 0 && !this.#isKnown(result)) await this.#investigate(result)
    }
    if (this.#injected.size === 0) this.#doubts.add('no perturbation took effect, so nothing was tested')
  }

  /** Reports what the controller does without faults. Returns false if there is nothing to test. */
  #reviewReferences(): boolean {
    const { steps = [], trace = [] } = this.#baseline.references[0] ?? {}
    const width = Math.max(...this.#config.steps.map(({ name }) => name.length))
    for (const [index, { name }] of this.#config.steps.entries()) {
      const writes = steps[index]?.writes.map(({ verb, resource }) => `${verb} ${resource}`) ?? []
      if (index > 0 || writes.length > 0)
        this.#report(`${name.padEnd(width)}  ${tally(writes) || 'no writes'}`)
      for (const id of this.#baseline.expectation(index).varyingCounts())
        this.#doubts.add(`after ${name}, the number of ${id} differs between fault-free runs`)
      for (const reason of steps[index]?.exits ?? [])
        this.#notes.add(`in ${name}, the controller ${reason} without faults`)
    }
    for (const entry of trace)
      if (entry.type === 'request' && entry.request.status === 403)
        this.#notes.add(
          `the controller was forbidden to ${entry.request.verb} ${entry.request.resource || entry.request.url}`,
        )
    const hasWrites = steps.some(({ writes }) => writes.length > 0)
    if (!hasWrites)
      this.#doubts.add('the controller wrote nothing during the scenario, so nothing was tested')
    if (!hasWrites && trace.some((entry) => entry.type === 'request' && entry.request.resource === 'leases'))
      this.#notes.add('the controller uses leader election; check that no other process holds its Lease')
    return hasWrites
  }

  async #investigate(failed: TrialResult): Promise<void> {
    const baseline = this.#baseline
    const title = `${failed.problems.slice(0, 1).map(problemTitle)} in ${baseline.findingOf(failed).step}`
    this.#report(`with ${labelOf(failed.injected)}: ${title}`)
    const smallest = await this.#shrink(failed)
    // An invariant is checked on actual states, so its violation does not depend on waiting long enough.
    const confirmed =
      smallest.problems[0]?.type === 'invariant'
        ? smallest
        : await this.#reproduce([smallest, smallest, failed])
    if (confirmed === undefined) {
      const ids = smallest.injected.map(({ id }) => id).join(',') || 'no faults'
      this.#doubts.add(`seen but not reproduced: ${title}, with ${ids}`)
    } else if (confirmed.problems[0]?.type !== 'invariant' && (await baseline.explains(confirmed)))
      this.#doubts.add(`fault-free runs disagree (${title}); raise the settle time, or ignore what varies`)
    else if (!this.#isKnown(confirmed)) this.#findings.push(baseline.findingOf(confirmed))
  }

  async #reproduce(attempts: readonly TrialResult[]): Promise<TrialResult | undefined> {
    for (const { injected, steps } of attempts) {
      const result = await this.#baseline.perturb(`confirming ${labelOf(injected)}`, injected, {
        lastStep: steps.length - 1,
      })
      if (result.problems.length > 0) return result
    }
    return undefined
  }

  /** Delta debugging. These runs wait only briefly for a recovery, because the outcome is confirmed later. */
  async #shrink(failed: TrialResult): Promise<TrialResult> {
    const tried = new Set<string>()
    const keyOf = (subset: readonly Perturbation[]): string => subset.map(({ id }) => id).join()
    let smallest = failed
    while (tried.size < shrinkRunsMax) {
      const subset = subsetsOf(smallest).find((one) => !tried.has(keyOf(one)))
      if (subset === undefined) break
      tried.add(keyOf(subset))
      const plan = { recoveryMs: this.#config.settleMs, lastStep: smallest.steps.length - 1 }
      const result = await this.#baseline.perturb(`shrinking: ${labelOf(subset)}`, subset, plan)
      if (haveCommonProblem(result, failed)) smallest = result
    }
    return smallest
  }

  #isKnown({ problems }: TrialResult): boolean {
    return problems.every((problem) =>
      this.#findings.some((finding) => haveCommonProblem(finding, { problems: [problem] })),
    )
  }

  #report(text: string): void {
    this.#config.onProgress?.({ type: 'result', text })
  }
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

function haveCommonProblem(a: Pick<Finding, 'problems'>, b: Pick<Finding, 'problems'>): boolean {
  return a.problems.some((one) =>
    b.problems.some(({ type, subject }) => one.type === type && one.subject === subject),
  )
}

function labelOf(run: readonly Perturbation[]): string {
  return run.length > 1 ? tally(run.map(groupOf)) : (run[0]?.id ?? 'no faults')
}

/** `a, b ×2` */
function tally(names: readonly string[]): string {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  return Array.from(counts, ([name, count]) => (count > 1 ? `${name} ×${count}` : name)).join(', ')
}

/**
 * The fault-free runs of a controller test, and the perturbed runs that are judged against them. The
 * *references* are the fault-free runs that define the expected states. A *control* is an additional
 * fault-free run that waits longer in one step.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Config } from './config.ts'
import { describePerturbation, type Perturbation, planPerturbations, showsOldSpec } from './perturbation.ts'
import { Precedents } from './precedents.ts'
import { lacksStub, missingThings } from './project/missing-things.ts'
import { outputOf } from './report-text.ts'
import { haveCommonProblem, ignoreRulesOf, type KnownProblems } from './problems.ts'
import type { Runner } from './runner.ts'
import type { StateSnapshot } from './snapshot.ts'
import type { TrialOracle, TrialPlan, TrialResult } from './trial.ts'
import type { Finding, Problem } from './types.ts'
import { type VerdictEvidence, racesOf, trialVerdictOf } from './verdict.ts'

/** The problems that come from comparing a state with those of fault-free runs. */
const comparedTypes: readonly Problem['type'][] = ['missing', 'leaked', 'duplicated', 'different']

/** Each purpose has its own seeds, so that random values differ and a replay repeats its run. */
export const seeds = { references: [2, 3], control: 5, perturbed: 1 } as const
const outputLinesMax = 10
/**
 * Longer than 30 s, which is a common polling period of controllers. The first run is too short to detect
 * such a period.
 */
const patienceMsMin = 35_000

export class Baseline {
  readonly config: Config
  readonly runner: Runner
  readonly known: KnownProblems
  /** By the index of an omitted step: the expected states after the step that follows it. */
  readonly #alternatives = new Map<number, Promise<readonly StateSnapshot[]>>()
  readonly #controls = new Map<number, readonly TrialResult[]>()
  #references: readonly TrialResult[]

  constructor(config: Config, runner: Runner, known: KnownProblems, references: readonly TrialResult[] = []) {
    this.config = config
    this.runner = runner
    this.known = known
    this.#references = references
  }

  /** The fault-free runs against which others are judged, the longest first. */
  get references(): readonly TrialResult[] {
    return this.#references
  }

  /** How long a fault-free run waits before its status counts as final. */
  get patienceMs(): number {
    return Math.max(this.config.recoveryMs, this.config.hasDefaultTimes ? patienceMsMin : 0)
  }

  get lastGoodStep(): number {
    const firstBad = this.config.steps.findIndex(({ isBad }) => isBad)
    return (firstBad === -1 ? this.config.steps.length : firstBad) - 1
  }

  get lastRecordedStep(): number {
    return (this.references[0]?.steps.length ?? 0) - 1
  }

  /**
   * Completes the references up to `lastStep`. Returns the first run that has a problem even without faults.
   * @throws Error if the scenario fails
   */
  async record(lastStep = this.lastGoodStep): Promise<TrialResult | undefined> {
    const precedents = new Precedents(this.references, this.patienceMs)
    const { steps } = this.config
    let isBlocked = false
    const plan: Omit<TrialPlan, 'seed'> = {
      lastStep,
      isCold: true,
      waitMs: (step, monitor) => precedents.waitMs(step, monitor),
      problemsIfInterrupted: (step, snapshot) => precedents.races(step, snapshot),
      endsAfter: (step, outcome, trace) => {
        precedents.add(step, outcome)
        isBlocked ||=
          Boolean(steps[step]?.objects) && outcome.writes.length === 0 && lacksStub(outputOf(trace))
        return isBlocked
      },
    }
    const extent = lastStep < this.lastGoodStep ? `, up to ${steps[lastStep]?.name}` : ''
    const runs = seeds.references.map(async (seed, index) => {
      const kept = this.references[index]
      if (kept?.steps.length === lastStep + 1) return kept
      return this.#run(`fault-free run ${index + 1} of ${seeds.references.length}${extent}`, {
        ...plan,
        seed,
      })
    })
    for (const run of runs) run.catch(() => {}) // Only the first failure is reported.
    const results: TrialResult[] = []
    for (const run of runs) {
      const result = await run
      throwIfUnfinished(result)
      if (result.problems.length > 0) return result
      results.push(result)
    }
    this.#references = results.sort((a, b) => b.steps.length - a.steps.length)
    return undefined
  }

  /** The perturbations that could be injected into every one of the references. */
  perturbations(): readonly Perturbation[] {
    const [first = [], ...others] = this.references.map(({ steps }) => planPerturbations(steps))
    return first
      .filter(({ id }) => others.every((plan) => plan.some((other) => other.id === id)))
      .filter(({ kind }) => this.config.faults?.includes(kind) ?? true)
  }

  /**
   * Whether the controller failed to connect to its pods for lack of a stub, so that its work stays
   * unfinished.
   */
  get lacksStub(): boolean {
    return lacksStub(outputOf(this.references[0]?.trace ?? []))
  }

  evidence(step: number): VerdictEvidence {
    return { references: snapshotsOf(this.#faultFreeRuns(step), step), lacksStub: this.lacksStub }
  }

  /**
   * Finds a fault-free run in which an object settled differently at `step` than in another fault-free run,
   * and returns it up to that step. Only runs whose state had lasted for `stableMsMin` are considered.
   */
  race(step: number, stableMsMin = 0): TrialResult | undefined {
    const runs = this.#faultFreeRuns(step).filter(({ steps }) => Number(steps[step]?.stableMs) >= stableMsMin)
    const evidence = { ...this.evidence(step), references: snapshotsOf(runs.slice(0, 1), step) }
    return runs
      .slice(1)
      .map((run) => ({
        ...run,
        steps: run.steps.slice(0, step + 1),
        problems: this.known.withoutHarmless(
          snapshotsOf([run], step).flatMap((one) => racesOf(evidence, one)),
        ),
      }))
      .find(({ problems }) => problems.length > 0)
  }

  /**
   * Runs the scenario with faults. After a skipped step or an old view of a spec, the cluster's history
   * differs from that of the references, so such a run ends there.
   */
  async perturb(
    label: string,
    perturbations: readonly Perturbation[],
    plan: Partial<TrialPlan> = {},
  ): Promise<TrialResult> {
    const skipped = Math.min(...perturbations.filter(({ kind }) => kind === 'skip').map(({ step }) => step))
    const alternative = Number.isFinite(skipped) ? await this.#alternative(skipped) : undefined
    const rolledBack = perturbations.find(showsOldSpec)?.step ?? Infinity
    return this.#run(label, {
      perturbations,
      seed: plan.seed ?? seeds.perturbed,
      recoveryMs: plan.recoveryMs,
      lastStep: Math.min(skipped + 1, rolledBack, plan.lastStep ?? this.lastRecordedStep),
      oracle: (step) =>
        this.oracle(step, {
          alternatives: step > skipped ? alternative : undefined,
          hasOldSpec: step === rolledBack,
        }),
    })
  }

  /**
   * Whether the differences of a perturbed run also appear in a fault-free run that waits just as long. That
   * fault-free run becomes a further reference for the step.
   */
  async explains({ steps, problems }: TrialResult): Promise<boolean> {
    const lastStep = steps.length - 1
    // A controller that polls acts at once after a restart. Its fields are then ahead of those in a
    // fault-free run, which must wait for the next poll to catch up.
    const waitMs = problems.every(({ type }) => type === 'different')
      ? this.patienceMs
      : this.config.recoveryMs
    if (this.#controls.get(lastStep)?.some((run) => Number(run.steps[lastStep]?.stableMs) >= waitMs))
      return false
    if (!(await this.control(lastStep, waitMs))) return true
    const oracle = this.oracle(lastStep)
    return steps.slice(-1).every(({ snapshot }) => oracle.withoutKnown(oracle.compare(snapshot)).length === 0)
  }

  /** The run's problems, except those that later fault-free runs have shown to be normal. */
  unexplained({ steps, problems }: TrialResult): readonly Problem[] {
    const finalProblems = steps
      .slice(-1)
      .flatMap(({ snapshot }) => this.oracle(steps.length - 1).compare(snapshot))
    return problems.filter(
      (one) => !comparedTypes.includes(one.type) || haveCommonProblem(finalProblems, [one]),
    )
  }

  /**
   * Adds a fault-free run that waits for `waitMs` in `lastStep`, and returns whether the run got that far.
   * The run ends each earlier step as soon as the state is as expected, or with `isUnhurried` only once the
   * controller is idle.
   */
  async control(lastStep: number, waitMs: number, { isUnhurried = false } = {}): Promise<boolean> {
    const earlier = this.#controls.get(lastStep) ?? []
    const control = await this.#run('one more run without faults', {
      seed: seeds.control + earlier.length,
      lastStep,
      waitMs: (step) => (step === lastStep ? waitMs : undefined),
      oracle: (step) => (step < lastStep && !isUnhurried ? this.oracle(step) : undefined),
    })
    if (control.problems.length > 0 || control.inconclusiveReason) return false
    this.#controls.set(lastStep, [...earlier, control])
    return true
  }

  /** The longest time after which a fault-free run still changed something in the step. */
  lateChangeMs(step: number): number {
    return Math.max(0, ...this.#faultFreeRuns(step).map(({ steps }) => steps[step]?.lateChangeMs ?? 0))
  }

  settleAdvice(step: number): string {
    const neededMs = Math.max(2 * this.config.settleMs, this.lateChangeMs(step) + 500)
    return `raise the settle time, as with --settle ${Math.ceil(neededMs / 1000)}s`
  }

  findingOf({ injected, problems, steps, trace }: TrialResult): Finding {
    return {
      perturbations: injected.map(({ id }) => id),
      causes: injected.map((one) => describePerturbation(one, this.config.steps)),
      step: this.config.steps[steps.length - 1]?.name ?? '',
      problems,
      ignore: ignoreRulesOf(problems),
      trace,
    }
  }

  oracle(step: number, circumstances?: Omit<VerdictEvidence, 'references'>): TrialOracle {
    const evidence = { ...this.evidence(step), ...circumstances }
    return {
      watched: this.references[0]?.steps[step]?.watched ?? new Set(),
      withoutKnown: (problems) => this.known.withoutHarmless(problems),
      compare: (snapshot) => trialVerdictOf(evidence, snapshot).problems,
    }
  }

  #faultFreeRuns(step: number): readonly TrialResult[] {
    return [...this.references, ...(this.#controls.get(step) ?? [])]
  }

  #alternative(omittedStep: number): Promise<readonly StateSnapshot[]> {
    const alternative = this.#alternatives.get(omittedStep) ?? this.#recordWithout(omittedStep)
    this.#alternatives.set(omittedStep, alternative)
    return alternative
  }

  async #recordWithout(omittedStep: number): Promise<readonly StateSnapshot[]> {
    const label = `fault-free run without ${this.config.steps[omittedStep]?.name}`
    const lastStep = omittedStep + 1
    const oracle = (step: number): TrialOracle | undefined =>
      step < omittedStep ? this.oracle(step) : undefined
    const runs: TrialResult[] = []
    for (const seed of seeds.references)
      runs.push(await this.#run(label, { seed, omittedStep, lastStep, oracle }))
    return snapshotsOf(runs, lastStep)
  }

  #run(text: string, plan: TrialPlan): Promise<TrialResult> {
    return this.runner.run(text, this.config, plan)
  }
}

export function snapshotsOf(runs: readonly TrialResult[], step: number): readonly StateSnapshot[] {
  return runs.map(({ steps }) => steps[step]?.snapshot).filter(isDefined)
}

/** Throws unless the run has finished every step, as a reference must. */
export function throwIfUnfinished(result: TrialResult): void {
  throwIfStepFailed(result)
  if (result.inconclusiveReason === undefined) return
  const output = outputOf(result.trace)
  const lines = [`without faults, ${result.inconclusiveReason}`, ...output.slice(-outputLinesMax)].join(
    '\n    | ',
  )
  throw new Error([lines, ...missingThings(output)].join('\n    '))
}

/**
 * Throws if a step has failed. Call this for a fault-free run, in which a failed step is a mistake in the
 * scenario or the setup.
 */
export function throwIfStepFailed({ problems: [problem], trace }: TrialResult): void {
  if (problem?.type !== 'step failed') return
  const message = `step ${problem.subject} failed without faults: ${problem.details.join('\n    | ')}`
  throw new Error([message, ...missingThings(outputOf(trace))].join('\n    '))
}

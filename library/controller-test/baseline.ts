/** The fault-free runs of a controller test, and perturbed runs judged against them. */
import type { Config } from './config.ts'
import { Expectation } from './expectation.ts'
import { describePerturbation, type Perturbation, planPerturbations } from './perturbation.ts'
import { missingThings } from './project/missing-things.ts'
import { outputOf } from './report-text.ts'
import { ignoreRulesOf, type KnownProblems } from './problems.ts'
import type { Runner } from './runner.ts'
import type { Oracle, TrialPlan, TrialResult } from './trial.ts'
import type { Finding } from './types.ts'

/** Each purpose has its own seeds, so that random values differ and a replay repeats its run. */
export const seeds = { references: [2, 3], control: 5, perturbed: 1 }

export class Baseline {
  readonly references: TrialResult[] = []
  readonly config: Config
  readonly runner: Runner
  readonly known: KnownProblems
  /** By the step that was omitted: the expected state after the following one. */
  readonly #alternatives = new Map<number, Promise<Expectation | undefined>>()
  readonly #controls = new Map<number, TrialResult>()

  constructor(config: Config, runner: Runner, known: KnownProblems) {
    this.config = config
    this.runner = runner
    this.known = known
  }

  get #lastGoodStep(): number {
    const firstBad = this.config.steps.findIndex(({ isBad }) => isBad)
    return (firstBad === -1 ? this.config.steps.length : firstBad) - 1
  }

  /** Returns the first run that has a problem even without faults. @throws Error if the scenario fails */
  async record(lastStep = this.#lastGoodStep): Promise<TrialResult | undefined> {
    const runs = seeds.references.map((seed, index) =>
      this.#run(`fault-free run ${index + 1} of ${seeds.references.length}`, {
        seed,
        lastStep,
        isCold: true,
      }),
    )
    for (const run of runs) run.catch(() => {}) // Only the first failure is reported.
    for (const run of runs) {
      const result = await run
      const [problem] = result.problems
      if (result.doubt) throw new Error(`without faults, ${result.doubt}`)
      throwIfStepFailed(result)
      if (problem) return result
      this.references.push(result)
    }
    return undefined
  }

  /** Those that apply to every fault-free run. */
  perturbations(): readonly Perturbation[] {
    const [first = [], ...others] = this.references.map(({ steps }) => planPerturbations(steps))
    return first
      .filter(({ id }) => others.every((plan) => plan.some((other) => other.id === id)))
      .filter(({ kind }) => this.config.faults?.includes(kind) ?? true)
  }

  expectation(step: number): Expectation {
    const runs = [...this.references, this.#controls.get(step)]
    return new Expectation(runs.flatMap((run) => run?.steps[step]?.snapshot ?? []))
  }

  /**
   * A controller that missed a step may end up as if the step had never happened: a Deployment has no
   * ReplicaSet for a template that nobody saw. So after a skip each object may match either history, and the
   * run ends there.
   */
  async perturb(
    label: string,
    perturbations: readonly Perturbation[],
    plan: Partial<TrialPlan> = {},
  ): Promise<TrialResult> {
    const skipped = Math.min(...perturbations.filter(({ kind }) => kind === 'skip').map(({ step }) => step))
    const alternative = Number.isFinite(skipped) ? await this.#alternative(skipped) : undefined
    return this.#run(label, {
      perturbations,
      seed: plan.seed ?? seeds.perturbed,
      recoveryMs: plan.recoveryMs,
      lastStep: Math.min(skipped + 1, plan.lastStep ?? this.#lastGoodStep),
      oracle: (step) => this.oracle(step, step > skipped ? alternative : undefined),
    })
  }

  /**
   * Whether a fault-free run that waits just as long explains the differences of `result`. That run becomes
   * a further reference for the step.
   */
  async explains({ steps }: TrialResult): Promise<boolean> {
    const lastStep = steps.length - 1
    if (this.#controls.has(lastStep)) return false
    const oracle = (step: number): Oracle | undefined => (step < lastStep ? this.oracle(step) : undefined)
    const control = await this.#run('checking that it does not happen without faults', {
      seed: seeds.control,
      lastStep,
      lingersIn: lastStep,
      oracle,
    })
    if (control.problems.length > 0 || control.doubt) return true
    this.#controls.set(lastStep, control)
    return steps.slice(-1).every(({ snapshot }) => this.expectation(lastStep).compare(snapshot).length === 0)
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

  oracle(step: number, alternative?: Expectation): Oracle {
    const expectation = this.expectation(step)
    return {
      watched: this.references[0]?.steps[step]?.watched ?? new Set(),
      withoutKnown: (problems) => this.known.withoutHarmless(problems),
      compare: (snapshot) => {
        const others = alternative?.compare(snapshot).map(({ subject }) => subject)
        return expectation.compare(snapshot).filter(({ subject }) => others?.includes(subject) ?? true)
      },
    }
  }

  #alternative(omittedStep: number): Promise<Expectation | undefined> {
    const alternative = this.#alternatives.get(omittedStep) ?? this.#recordWithout(omittedStep)
    this.#alternatives.set(omittedStep, alternative)
    return alternative
  }

  async #recordWithout(omittedStep: number): Promise<Expectation | undefined> {
    const label = `fault-free run without ${this.config.steps[omittedStep]?.name}`
    const lastStep = omittedStep + 1
    const oracle = (step: number): Oracle | undefined => (step < omittedStep ? this.oracle(step) : undefined)
    const runs: TrialResult[] = []
    for (const seed of seeds.references)
      runs.push(await this.#run(label, { seed, omittedStep, lastStep, oracle }))
    const snapshots = runs.flatMap(({ steps }) => steps[lastStep]?.snapshot ?? [])
    return snapshots.length === 0 ? undefined : new Expectation(snapshots)
  }

  #run(text: string, plan: TrialPlan): Promise<TrialResult> {
    return this.runner.run(text, this.config, plan)
  }
}

/** For a fault-free run, in which a failed step is a mistake in the scenario or the setup. */
export function throwIfStepFailed({ problems: [problem], trace }: TrialResult): void {
  if (problem?.type !== 'step failed') return
  const message = `step ${problem.subject} failed without faults: ${problem.details.join('\n    | ')}`
  throw new Error([message, ...missingThings(outputOf(trace))].join('\n    '))
}

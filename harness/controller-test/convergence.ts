/**
 * Checks that a step's outcome does not depend on the steps before it, by comparing it with the same step on
 * a fresh cluster. After a bad value, this tests recovery. Both checks follow Acto (Gu et al., SOSP 2023).
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import { type Baseline, seeds, snapshotsOf, throwIfStepFailed } from './baseline.ts'
import { haveCommonProblem } from './problems.ts'
import type { TrialOracle, TrialResult } from './trial.ts'
import type { Finding, Problem } from './types.ts'
import { type VerdictEvidence, trialVerdictOf } from './verdict.ts'

export const notComparedAcrossPaths =
  'between paths to a state: old revisions, volume claims, and a status apart from its phase and readiness'

export class Convergence {
  readonly #baseline: Baseline
  readonly #expectations = new Map<number, VerdictEvidence | undefined>()
  readonly #lingered = new Set<number>()

  constructor(baseline: Baseline) {
    this.#baseline = baseline
  }

  get isWanted(): boolean {
    return this.#baseline.config.steps.some(({ converges, isBad }) => converges || isBad)
  }

  /** Runs the scenario without faults, up to its first new problem. @throws Error if a step fails */
  async check(label: string, lastStep?: number): Promise<TrialResult> {
    const { config, runner } = this.#baseline
    const hasBadStep = config.steps.some(({ isBad }) => isBad)
    const last = lastStep ?? config.steps.findLastIndex(({ converges }) => hasBadStep || converges)
    const steps = config.steps.slice(0, last + 1)
    for (const [index, { converges }] of steps.entries())
      if (converges && !this.#expectations.has(index))
        this.#expectations.set(index, await this.#record(index))
    const result = await runner.run(
      label,
      { ...config, steps },
      {
        seed: seeds.perturbed,
        oracle: (step) => this.#oracle(step),
      },
    )
    throwIfStepFailed(result)
    return result
  }

  /**
   * Runs the failing step alone once more, and waits as long as the failing run did. Returns whether the
   * longer wait explains the failure, as it does for a controller that is merely slow.
   */
  async explains({ steps, problems }: TrialResult): Promise<boolean> {
    const index = steps.length - 1
    if (!this.#expectations.get(index) || this.#lingered.has(index)) return false
    const expectation = await this.#record(index, true)
    this.#expectations.set(index, expectation)
    this.#lingered.add(index)
    if (expectation === undefined) return true
    const remaining = steps
      .slice(-1)
      .flatMap(({ snapshot }) => trialVerdictOf(expectation, snapshot).problems)
    return !haveCommonProblem(remaining, problems.slice(0, 1))
  }

  /** Notes the annotations that depend on the earlier steps. Only the controller knows what they mean. */
  notesOf(result: TrialResult): readonly string[] {
    return [...this.#expectations]
      .flatMap(([step, evidence]) =>
        snapshotsOf([result], step).flatMap((one) =>
          evidence ? trialVerdictOf(evidence, one).exempted : [],
        ),
      )
      .filter(({ exemption }) => exemption === 'opaqueAnnotation')
      .map(({ id, path }) => `${path} of ${id} depends on earlier steps; as a hash, it was not compared`)
  }

  findingOf(result: TrialResult): Finding {
    const finding = this.#baseline.findingOf(result)
    const [previous, step] = this.#baseline.config.steps.slice(result.steps.length - 2)
    if (!step?.converges) return finding
    const cause = previous?.isBad
      ? `none: the controller did not recover from ${previous.name}`
      : 'none: the state depends on the steps before'
    return { ...finding, causes: [`${cause}; it differs from that of ${step.name} alone`] }
  }

  #oracle(step: number): TrialOracle | undefined {
    const baseline = this.#baseline
    const expectation = this.#expectations.get(step)
    const reference = baseline.references[0]?.steps[step] && baseline.oracle(step)
    if (expectation === undefined) return reference
    // The differences from the references. They are not reported, but while there are any, the step ends only
    // when the controller is idle.
    let pending: readonly Problem[] = []
    return {
      watched: new Set(),
      withoutKnown: (problems) => (problems === pending ? [] : baseline.known.withoutHarmless(problems)),
      compare: (snapshot) => {
        const problems = trialVerdictOf(expectation, snapshot).problems
        if (problems.length > 0) return problems
        pending = reference?.compare(snapshot) ?? []
        return pending
      },
    }
  }

  /**
   * Runs one step alone on a fresh cluster, and returns the expected state. Undefined if the controller
   * refuses the step's values, although the apiserver has accepted them.
   */
  async #record(index: number, lingers = false): Promise<VerdictEvidence | undefined> {
    const { config, runner, references } = this.#baseline
    const steps = config.steps.filter((_, at) => at === 0 || at === index)
    const [, step] = steps
    const isLikeFirst = step?.objects !== undefined && deepEqual(step.objects, config.steps[1]?.objects)
    const oracle = (at: number): TrialOracle | undefined => (at === 0 ? this.#baseline.oracle(0) : undefined)
    const waitMs = (): number | undefined => (lingers ? config.recoveryMs : undefined)
    const runs =
      isLikeFirst && !lingers && references[0]?.steps[1]
        ? references
        : await Promise.all(
            seeds.references.map((seed) =>
              runner.run(`${step?.name} alone`, { ...config, steps }, { seed, oracle, waitMs }),
            ),
          )
    for (const run of runs) throwIfStepFailed(run)
    const snapshots = snapshotsOf(
      runs.filter(({ inconclusiveReason }) => !inconclusiveReason),
      1,
    )
    if (snapshots.length < runs.length) throw new Error(`${step?.name} does not settle as the only step`)
    const creates = ({ steps }: TrialResult) => steps[1]?.writes.some(({ verb }) => verb === 'create')
    const isRefused = config.samples && references.some(creates) && !runs.some(creates)
    return isRefused ? undefined : { references: snapshots, isAcrossPaths: true }
  }
}

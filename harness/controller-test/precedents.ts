/**
 * Tells a fault-free run how long to wait in a step that an earlier fault-free run has finished. The later
 * run can move on as soon as it has the same state. If its state differs in a way that looks like a race, it
 * must wait for a long time.
 */
import { stateDifferencesOf } from './differences.ts'
import type { Monitor } from './monitor.ts'
import type { StateSnapshot } from './snapshot.ts'
import type { StepOutcome, TrialResult } from './trial.ts'
import type { Problem } from './types.ts'
import { racesOf, referenceVariationsOf } from './verdict.ts'

type Likeness = 'same' | 'different' | 'race'

export class Precedents {
  readonly #outcomes = new Map<number, StepOutcome>()
  /** The kinds and paths of fields that have differed between finished steps, such as a password. */
  readonly #varying = new Set<string>()
  readonly #judged = new WeakMap<StateSnapshot, Map<number, Likeness>>()
  readonly #patienceMs: number
  /**
   * Whether a step may end early. That takes two earlier runs, because one run does not show which fields
   * vary.
   */
  readonly #mayHurry: boolean

  constructor(earlier: readonly TrialResult[], patienceMs: number) {
    this.#patienceMs = patienceMs
    this.#mayHurry = earlier.length > 1
    for (const { steps } of earlier) for (const [step, outcome] of steps.entries()) this.add(step, outcome)
  }

  add(step: number, outcome: StepOutcome): void {
    const first = this.#outcomes.get(step) ?? outcome
    this.#outcomes.set(step, first)
    for (const field of referenceVariationsOf([first.snapshot, outcome.snapshot]).fields)
      this.#varying.add(byKind(field))
  }

  waitMs(step: number, monitor: Monitor): number | undefined {
    const precedent = this.#outcomes.get(step)
    if (precedent === undefined) return undefined
    const snapshot = monitor.snapshot()
    const judged = this.#judged.get(snapshot) ?? new Map()
    const result = judged.get(step) ?? this.#judge(precedent.snapshot, snapshot)
    this.#judged.set(snapshot, judged.set(step, result))
    if (result === 'race') return this.#patienceMs
    const mayHurry = step === 0 ? precedent.watched.size > 0 : this.#mayHurry
    return result === 'same' && mayHurry && monitor.watchesAll(precedent.watched) ? 0 : undefined
  }

  races(step: number, snapshot: StateSnapshot): readonly Problem[] {
    const precedent = this.#outcomes.get(step)
    return precedent ? racesOf({ references: [precedent.snapshot] }, snapshot) : []
  }

  #judge(precedent: StateSnapshot, snapshot: StateSnapshot): Likeness {
    if (racesOf({ references: [precedent] }, snapshot).length > 0) return 'race'
    const { counts, fields } = referenceVariationsOf([precedent, snapshot])
    const isSame =
      counts.length === 0 &&
      fields.every((field) => this.#varying.has(byKind(field))) &&
      stateDifferencesOf([precedent], snapshot).every(({ aspect }) => aspect !== 'survival')
    return isSame ? 'same' : 'different'
  }
}

/** Drops the name from `Kind name path`. */
function byKind(field: string): string {
  return field.replace(/ \S+/, '')
}

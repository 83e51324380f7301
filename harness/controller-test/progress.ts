/** Counts the runs with faults, and estimates whether the rest of them fit into the time limit. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Baseline } from './baseline.ts'
import type { Perturbation } from './perturbation.ts'

/** The part of a time limit that is kept for shrinking, once there is a finding. */
const shrinkingShare = 0.25
/** An estimate is rough, so a test gives up only if it has less than this part of the time that it needs. */
const hopelessShare = 0.25
const margin = 1.25

/** Thrown when the remaining time is too short to reach a verdict. */
export class TimeShortage extends Error {}

export class SearchProgress {
  readonly runs = { total: 0, started: 0, done: 0 }
  /** By id. */
  readonly planned = new Map<string, Perturbation>()
  /** The ids of the perturbations whose step a run has reached, and of those that took effect. */
  readonly attempted = new Set<string>()
  readonly injected = new Set<string>()
  readonly #clock: Clock
  readonly #startMs: number
  readonly #limitMs: number
  readonly #jobs: number
  /** The durations of runs, except those that crash the controller many times and so take much longer. */
  readonly #usualDurationsMs: number[] = []
  #isPlanned = false
  #firstRunMs: number | undefined
  /** The time from the start until a crash after each write has been tested. */
  #neededMs: number

  constructor(clock: Clock, jobs: number, limitMs = Infinity) {
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
    this.#limitMs = limitMs
    this.#jobs = jobs
    // Before the first run ends there is no estimate, so assume eight times the limit.
    this.#neededMs = 8 * limitMs
  }

  /** False until the fault-free runs have shown what the controller does. */
  get isPlanned(): boolean {
    return this.#isPlanned
  }

  get elapsedMs(): number {
    return this.#clock.monotonicMs() - this.#startMs
  }

  get isShrinkingDue(): boolean {
    return this.elapsedMs >= (1 - shrinkingShare) * this.#limitMs
  }

  get advice(): string {
    const minutes = Math.ceil((margin * Math.max(this.#neededMs, margin * this.#limitMs)) / 60_000)
    return `a crash after each write needs about --time ${minutes}m`
  }

  /** Such as `, about 3 min left`. It uses the median, because a run that fails takes much longer. */
  get timeLeft(): string {
    const durationsMs = this.#usualDurationsMs
    const medianMs = durationsMs.toSorted((a, b) => a - b)[Math.floor((durationsMs.length - 1) / 2)]
    if (medianMs === undefined) return ''
    const seconds = (medianMs * (this.runs.total - this.runs.done)) / this.#jobs / 1000
    return `, about ${seconds < 90 ? `${Math.ceil(seconds)} s` : `${Math.round(seconds / 60)} min`} left`
  }

  plan(runs: readonly (readonly Perturbation[])[]): void {
    for (const one of runs.flat()) this.planned.set(one.id, one)
    this.runs.total += runs.length
    this.#isPlanned = true
  }

  finishRun(durationMs: number, { hasManyCrashes }: { readonly hasManyCrashes: boolean }): void {
    this.#firstRunMs ??= durationMs
    if (!hasManyCrashes) this.#usualDurationsMs.push(durationMs)
    this.runs.done += 1
  }

  /** Revises the estimate, given the duration of the latest fault-free run. @throws TimeShortage */
  estimate(baseline: Baseline, runMs: number): void {
    const { lastGoodStep, lastRecordedStep, references } = baseline
    const crashes = baseline
      .perturbations()
      .filter(({ id, kind }) => kind === 'crash' && !this.attempted.has(id))
    const crashMs = (this.#firstRunMs ?? 0) / (this.attempted.size || 1) / this.#jobs
    // Until a run with crashes has been timed, assume that it takes twice as long as a fault-free run.
    const recordedStepsMs = Math.max((references.length < 2 ? 3 : 2) * runMs, crashes.length * crashMs)
    const wholeRunMs = (runMs * (lastGoodStep + 1)) / (lastRecordedStep + 1)
    const laterStepsMs = lastRecordedStep < lastGoodStep ? (this.#jobs > 1 ? 3 : 4) * wholeRunMs : 0
    this.#neededMs = this.elapsedMs + recordedStepsMs + laterStepsMs
    if (this.#limitMs - this.elapsedMs < hopelessShare * recordedStepsMs) throw new TimeShortage()
  }
}

/**
 * The course of a controller test, ordered so that a short time limit is spent where bugs are likeliest:
 *
 * 1. Two fault-free runs of the first step, and a crash after each of its writes.
 * 2. Two fault-free runs of all steps, a crash after each other write, and stale views before deletions.
 * 3. The checks without faults, the other faults, and shrinking.
 *
 * `results.ts` collects what the search finds, and `progress.ts` counts its runs and its time.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { Baseline, throwIfUnfinished } from './baseline.ts'
import { type Config, withStartup } from './config.ts'
import { Convergence } from './convergence.ts'
import { controllerCoverageOf } from './coverage.ts'
import { firstPlan, timingFor } from './first-run.ts'
import { confirm, labelOf, timingAdvice, findingTitleOf } from './investigation.ts'
import {
  divide,
  packPerturbations,
  type Perturbation,
  parsePerturbation,
  perturbationKinds,
  planRuns,
} from './perturbation.ts'
import { haveCommonProblem } from './problems.ts'
import { SearchProgress, TimeShortage } from './progress.ts'
import { plural, describeCounts } from './report-text.ts'
import { type Confirmed, Results } from './results.ts'
import { describeOutline, type Review, baselineReviewOf } from './review.ts'
import { Runner } from './runner.ts'
import { type Outline, stepFiles } from './samples/outline.ts'
import { probeSamples } from './samples/probe.ts'
import { stepsOfFiles } from './scenario.ts'
import { convergenceOf, shrinkAll } from './shrink.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestReport } from './types.ts'
import { describeUnfinished, keepsExiting } from './unfinished-run.ts'
import { referenceVariationsOf } from './verdict.ts'

type Run = readonly Perturbation[]

/** How many fault-free runs may be added to tell a race from a step that ended too early. */
const raceRunsMax = 3

/** The scenario cannot be run. The report has the run that showed this. */
export class UntestableError extends Error {
  readonly #report: ControllerTestReport

  constructor(cause: unknown, report: ControllerTestReport) {
    super(messageOf(cause), { cause })
    this.#report = report
  }

  get report(): ControllerTestReport {
    return this.#report
  }
}

/** @throws UntestableError if the controller does not start, or a step fails without faults */
export async function search(config: Config, clock: Clock): Promise<ControllerTestReport> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const results = new Results(config.onProgress)
  const onAdvice = (text: string): void => results.advise(text)
  const runner = await Runner.create({ ...config, signal: ended.signal, onAdvice })
  const timer = config.timeMs === undefined ? undefined : clock.setTimer(config.timeMs, end)
  if (config.signal?.aborted) end()
  config.signal?.addEventListener('abort', end)
  try {
    return await new Search(new Baseline(config, runner, results.known), results, clock).run(ended.signal)
  } finally {
    end()
    timer?.cancel()
    config.signal?.removeEventListener('abort', end)
    await runner.release()
  }
}

class Search {
  readonly #results: Results
  readonly #progress: SearchProgress
  /** One failure is investigated at a time, so that the next one can be recognized as the same. */
  readonly #investigating = new Semaphore(1)
  /** Replaced once the first run has chosen the steps and the settle time. */
  #baseline: Baseline
  /** Set if the steps are generated from samples. */
  #outline: Outline | undefined
  /** Set at the first finding, unless the user has asked for `keepGoing`. */
  #isStopped = false
  #reportedLines = 0
  /** The last step that had been recorded when the latest run with faults finished. */
  #testedStep = -1

  constructor(baseline: Baseline, results: Results, clock: Clock) {
    this.#baseline = baseline
    this.#results = results
    this.#progress = new SearchProgress(clock, baseline.runner.placement.jobs, baseline.config.timeMs)
  }

  get #config(): Config {
    return this.#baseline.config
  }

  get #mustShrink(): boolean {
    return this.#results.confirmed.length > 0 && this.#progress.isShrinkingDue
  }

  async run(ended: AbortSignal): Promise<ControllerTestReport> {
    try {
      await this.#test()
    } catch (error) {
      const isCutShort = ended.aborted || error instanceof TimeShortage
      this.#noteUnfinishedRuns()
      if (!isCutShort) this.#results.inconclusiveReasons.add(messageOf(error))
      else if (this.#config.signal?.aborted) this.#results.inconclusiveReasons.add('the test was interrupted')
      else this.#noteTimeLimit()
      for (const { finding, outline } of this.#results.confirmed) this.#results.add(finding, outline)
      if (!isCutShort && this.#results.findings.length === 0) throw new UntestableError(error, this.#result())
    }
    return this.#result()
  }

  #result(): ControllerTestReport {
    const baseline = this.#baseline
    const varying = this.#config.steps.flatMap(
      (_, step) => referenceVariationsOf(baseline.evidence(step).references).fields,
    )
    const summary = this.#results.summary()
    const { planned, injected } = this.#progress
    return {
      ...summary,
      varyingFields: [...new Set(varying)],
      coverage: controllerCoverageOf(baseline, this.#progress),
      runs: baseline.runner.runs,
      perturbations: { planned: planned.size, injected: injected.size },
      referenceTrace: baseline.references[0]?.trace ?? [],
      ...(summary.doubts.length > 0 && { inconclusiveTrace: baseline.runner.inconclusiveTrace }),
    }
  }

  /**
   * Reports the runs that were cut short. A wrong state in such a run is only a note, because the controller
   * might still have repaired it.
   */
  #noteUnfinishedRuns(): void {
    const { runner } = this.#baseline
    for (const run of runner.unfinished) {
      for (const { id } of run.injected) if (this.#progress.planned.has(id)) this.#progress.injected.add(id)
      const text = describeUnfinished(run)
      // After the search has stopped, a run can only repeat the finding that stopped it.
      if (text === undefined || this.#isStopped) continue
      if (keepsExiting(run)) this.#addInconclusiveReason(text, run)
      else this.#results.notes.add(text)
    }
  }

  #noteTimeLimit(): void {
    const { done, total } = this.#progress.runs
    const tested = this.#config.steps[this.#testedStep]
    if (this.#results.confirmed.some(({ finding }) => finding.perturbations.length > 1))
      this.#results.notes.add(
        'the time limit ended the shrinking, so a finding may list faults that it does not need',
      )
    if (this.#isStopped) return
    if (tested && this.#testedStep === this.#baseline.lastGoodStep) {
      this.#results.notes.add(
        `the time limit ended the test after ${done} of ${total} perturbed runs${this.#progress.timeLeft}`,
      )
    } else {
      const faults = this.#progress.injected.size > 0 ? 'the recovery from any fault' : 'any fault'
      const extent = tested ? `the steps after ${tested.name}` : faults
      this.#results.inconclusiveReasons.add(
        `the time limit is too short to test ${extent}; ${this.#progress.advice}`,
      )
    }
  }

  async #test(): Promise<void> {
    const { project, only } = this.#config
    for (const note of [...this.#config.notes, ...this.#baseline.runner.placement.notes])
      this.#results.advise(note)
    if (project)
      this.#results.tell({
        text: `the controller runs as ${project.workload.object.kind} ${project.workload.name}`,
      })
    if (!(await this.#runFirst())) return
    const baseline = this.#baseline
    const { lastGoodStep, lastRecordedStep } = baseline
    const isStaged = !only && !baseline.lacksStub && lastRecordedStep > 0 && lastRecordedStep < lastGoodStep
    if (isStaged) {
      const first = await this.#record(lastRecordedStep)
      const goesOn = first !== undefined && (first.isBroken || (await this.#crashFirstSteps()))
      if (!goesOn) return shrinkAll(baseline, this.#results)
    }
    const review = await this.#record(lastGoodStep)
    // States that were reached by different steps cannot be compared while pods are held. For example, a held
    // Job survives a change that would have prevented its creation.
    const { holdsPods, holdsJobs } = this.#outline ?? {}
    const hold = (holdsPods && 'the pods are kept unready') || (holdsJobs && 'the Jobs are kept running')
    // A run with a refused write cannot serve as a reference for faults, but it can still show that a state
    // depends on earlier steps.
    if (review?.isBroken) await this.#checkPaths(hold || review.obstacle)
    else if (review) await this.#explore(hold || review.obstacle)
    await shrinkAll(baseline, this.#results)
  }

  /**
   * Chooses the steps and the settle time, as far as the user has not. Returns whether the test can go on.
   */
  async #runFirst(): Promise<boolean> {
    const { config, runner, known, lastGoodStep } = this.#baseline
    if (config.only && !config.hasDefaultTimes) return true
    const probe = config.samples && (await probeSamples(config, runner))
    const result =
      probe?.result ??
      (await runner.run('the first fault-free run', config, { ...firstPlan(config), lastStep: lastGoodStep }))
    throwIfUnfinished(result)
    const timing = timingFor(config, result)
    const settleMs = timing?.settleMs
    const steps = probe ? withStartup(stepsOfFiles(stepFiles(probe.outline))) : config.steps
    const references = result.problems.length === 0 ? [result] : []
    const baseline = new Baseline({ ...config, ...timing, steps }, runner, known, references)
    this.#baseline = baseline
    this.#outline = probe?.outline
    const isFutile = !baseline.lacksStub && !baselineReviewOf(baseline).isTestable
    if (probe) describeOutline(this.#results, baseline.config, { outline: probe.outline, isFutile })
    if (settleMs)
      this.#results.tell({
        text: `the controller acts on a timer, so --settle is ${settleMs / 1000}s`,
        settleMs,
      })
    if (result.problems.length > 0) this.#results.add(baseline.findingOf(result), this.#outline)
    else if (isFutile) this.#review()
    else this.#progress.estimate(baseline, this.#progress.elapsedMs)
    return !isFutile && result.problems.length === 0
  }

  /** Records and checks the references up to a step. Returns their review, if faults can be tested. */
  async #record(lastStep: number): Promise<Review | undefined> {
    const baseline = this.#baseline
    const startMs = this.#progress.elapsedMs
    const runCount = baseline.lastRecordedStep === lastStep || baseline.runner.placement.jobs > 1 ? 1 : 2
    const failed = await baseline.record(lastStep)
    if (failed) this.#results.add(baseline.findingOf(failed), this.#outline)
    const review = failed ? undefined : this.#review()
    if (!review?.isTestable) return undefined
    const runMs = (this.#progress.elapsedMs - startMs) / runCount
    for (let step = 0; step <= lastStep; step += 1) await this.#checkRace(step)
    this.#progress.estimate(baseline, runMs)
    return this.#isStopped ? undefined : review
  }

  #review(): Review {
    const review = baselineReviewOf(this.#baseline)
    for (const text of review.lines.slice(this.#reportedLines)) this.#results.tell({ text })
    this.#reportedLines = review.lines.length
    for (const reason of review.inconclusiveReasons) this.#results.inconclusiveReasons.add(reason)
    for (const note of review.notes) this.#results.advise(note)
    return review
  }

  /** Returns whether the test goes on. */
  async #crashFirstSteps(): Promise<boolean> {
    const crashes = this.#baseline.perturbations().filter(({ kind }) => kind === 'crash')
    const { batches } = planRuns(crashes, this.#config.shard)
    this.#progress.plan(batches)
    await this.#drain([...batches], batches)
    const { name } = this.#config.steps[this.#baseline.lastRecordedStep] ?? {}
    if (this.#isStopped)
      this.#results.notes.add(`the test stopped early; --keep-going tests the steps after ${name}`)
    return !this.#isStopped
  }

  /**
   * Returns whether fault-free runs have newly shown a race in the step. A run may merely have ended before
   * the controller's next poll, so a race counts only between two runs that have both waited for
   * `patienceMs`.
   */
  async #checkRace(step: number): Promise<boolean> {
    const baseline = this.#baseline
    const { patienceMs } = baseline
    const seen = baseline.race(step)
    if (seen === undefined) return false
    const title = `${findingTitleOf(baseline.findingOf(seen))} (${seen.problems[0]?.details.join(', ')})`
    this.#results.unconfirmed.add(title)
    const isLate = (): boolean => baseline.lateChangeMs(step) > this.#config.settleMs
    // A race may depend on how soon a step follows the one before it, so alternate between hurried and
    // unhurried runs.
    for (let count = 0; count < raceRunsMax && !baseline.race(step, patienceMs) && !isLate(); count += 1)
      await baseline.control(step, patienceMs, { isUnhurried: count % 2 === 0 })
    this.#results.unconfirmed.delete(title)
    const race = baseline.race(step, patienceMs)
    const causes = ['none: two identical runs settled differently']
    if (race) this.#results.add({ ...baseline.findingOf(race), causes }, this.#outline)
    else
      this.#results.inconclusiveReasons.add(
        `fault-free runs disagree: ${title}; ${baseline.settleAdvice(step)}`,
      )
    // Stop, because every further run would be judged against a state that was not final.
    if (!race && isLate()) this.#isStopped = !this.#config.keepGoing
    // Later runs must not report this race again.
    baseline.known.add(seen.problems)
    return true
  }

  async #checkPaths(obstacle: string | false): Promise<void> {
    const convergence = new Convergence(this.#baseline)
    if (convergence.isWanted && obstacle)
      this.#results.advise(`paths and recovery were not checked, because ${obstacle}`)
    if (obstacle) return
    await this.#checkConvergence(convergence, this.#outline)
    for (const changes of [this.#outline?.ignoredChanges, this.#outline?.metadataChanges]) {
      if (!this.#outline || !changes?.length) continue
      const outline = { ...this.#outline, changes, badChange: undefined }
      await this.#checkConvergence(convergenceOf(this.#baseline, outline), outline)
    }
  }

  /** Repeats the check until it finds nothing new. Each round goes on past the findings of earlier rounds. */
  async #checkConvergence(convergence: Convergence, outline: Outline | undefined): Promise<void> {
    while (convergence.isWanted && !this.#mustShrink) {
      const failed = await convergence.check('checking that states do not depend on their history')
      if (failed.inconclusiveReason)
        this.#results.inconclusiveReasons.add(`without faults, ${failed.inconclusiveReason}`)
      for (const note of convergence.notesOf(failed)) this.#results.notes.add(note)
      if (this.#baseline.known.hasAll(failed.problems)) return
      const title = findingTitleOf(convergence.findingOf(failed))
      this.#results.tell({ text: `without faults: ${title}` })
      this.#results.unconfirmed.add(title)
      const isExplained = await convergence.explains(failed)
      const again = isExplained ? undefined : await convergence.check('confirming', failed.steps.length - 1)
      this.#results.unconfirmed.delete(title)
      if (again === undefined) continue
      if (!haveCommonProblem(again.problems, failed.problems.slice(0, 1)))
        return this.#addInconclusiveReason(
          `seen but not reproduced: ${title}, with no faults${timingAdvice(this.#baseline, failed)}`,
          failed,
        )
      this.#confirm({ finding: convergence.findingOf(again), outline })
    }
  }

  async #explore(obstacle: string | false): Promise<void> {
    const { only, steps, shard } = this.#config
    const { jobs } = this.#baseline.runner.placement
    const all = only?.map((id) => parsePerturbation(id, steps.length)) ?? this.#baseline.perturbations()
    const plan = only ? { batches: [all], singles: [] } : planRuns(all, shard)
    const batches = plan.batches
      .map((batch) => batch.filter(({ id }) => !this.#progress.attempted.has(id)))
      .filter(({ length }) => length > 0)
      .flatMap((batch) => (!only && batch[0]?.kind === 'crash' ? divide(batch, jobs) : [batch]))
    const queue = [...batches, ...packPerturbations(plan.singles)]
    this.#progress.plan(queue)
    const planned = [...this.#progress.planned.values()]
    const kinds = describeCounts(
      perturbationKinds.flatMap((kind) => planned.filter((one) => one.kind === kind).map(() => kind)),
    )
    this.#results.tell({
      text: `${plural(planned.length, 'perturbation')} in ${plural(this.#progress.runs.total, 'run')}: ${kinds}`,
    })
    const dangerous = batches.filter((batch) =>
      batch.some(({ kind, isDangerous }) => isDangerous || kind === 'crash'),
    )
    await this.#drain(queue.splice(0, Math.max(dangerous.length, jobs)), batches)
    if (!only && (shard?.index ?? 1) === 1) await this.#checkPaths(obstacle)
    await this.#drain(queue, batches)
    const left = this.#progress.runs.total - this.#progress.runs.done
    if (left > 0 && this.#isStopped)
      this.#results.notes.add(`the test stopped early, with ${plural(left, 'run')} left for --keep-going`)
    else if (left > 0) this.#noteTimeLimit()
    if (this.#progress.injected.size === 0 && (planned.length > 0 || all.length === 0))
      this.#results.inconclusiveReasons.add('no perturbation took effect, so nothing was tested')
  }

  async #drain(queue: Run[], batches: readonly Run[]): Promise<void> {
    const work = async (): Promise<void> => {
      for (let run = queue.shift(); run && !this.#isStopped && !this.#mustShrink; run = queue.shift()) {
        this.#progress.runs.started += 1
        const label = `run ${this.#progress.runs.started} of ${this.#progress.runs.total}${this.#progress.timeLeft}: ${labelOf(run)}`
        const isBatch = batches.includes(run)
        const { durationMs, unreached } = await this.#try(label, run, isBatch ? undefined : run.at(-1)?.step)
        this.#progress.finishRun(durationMs, { hasManyCrashes: isBatch && run[0]?.kind === 'crash' })
        if (!isBatch && unreached.length > 0 && unreached.length < run.length) {
          queue.push(unreached)
          this.#progress.plan([unreached])
        }
      }
    }
    await Promise.all(Array.from({ length: this.#baseline.runner.placement.jobs }, work))
  }

  /**
   * Performs a run with faults. If the run leads to a finding, it is repeated, so that it can get past that
   * finding to its later faults.
   */
  async #try(label: string, run: Run, lastStep?: number): Promise<{ durationMs: number; unreached: Run }> {
    for (;;) {
      const startMs = this.#progress.elapsedMs
      const result = await this.#baseline.perturb(label, run, { lastStep })
      const unreached = run.filter(({ step }) => step >= result.steps.length)
      const outcome = { durationMs: this.#progress.elapsedMs - startMs, unreached }
      for (const one of run) if (!unreached.includes(one)) this.#progress.attempted.add(one.id)
      for (const { id } of result.injected) this.#progress.injected.add(id)
      this.#testedStep = this.#baseline.lastRecordedStep
      if (result.inconclusiveReason)
        this.#results.inconclusiveReasons.add(`with ${labelOf(run)}, ${result.inconclusiveReason}`)
      if (this.#baseline.known.hasAll(result.problems)) return outcome
      const title = `${findingTitleOf(this.#baseline.findingOf(result))}, with ${labelOf(result.injected)}`
      this.#results.unconfirmed.add(title)
      const isExplained = await this.#investigating
        .run(() => this.#investigate(result, title))
        .catch((error: unknown) => {
          this.#baseline.runner.inconclusiveTrace = result.trace
          throw error
        })
      this.#results.unconfirmed.delete(title)
      if (!isExplained || this.#isStopped) return outcome
    }
  }

  /** Returns whether a finding now covers some of the run's problems. */
  async #investigate(failed: TrialResult, title: string): Promise<boolean> {
    const baseline = this.#baseline
    if (this.#isStopped || baseline.known.hasAll(failed.problems)) return true
    this.#results.tell({
      text: `with ${labelOf(failed.injected)}: ${findingTitleOf(baseline.findingOf(failed))}`,
    })
    const confirmed = await confirm(baseline, failed)
    this.#results.unconfirmed.delete(title)
    if ((await this.#checkRace(failed.steps.length - 1)) && baseline.known.hasAll(failed.problems))
      return true
    if (typeof confirmed === 'string') this.#addInconclusiveReason(confirmed, failed)
    if (typeof confirmed === 'string' || baseline.known.hasAll(confirmed.problems)) return false
    this.#isStopped = !this.#config.keepGoing
    this.#confirm({ finding: baseline.findingOf(confirmed), outline: this.#outline, run: confirmed })
    return true
  }

  #confirm(confirmed: Confirmed): void {
    this.#results.confirmed.push(confirmed)
    this.#baseline.known.add(confirmed.finding.problems)
    this.#results.tell({
      text: `confirmed ${findingTitleOf(confirmed.finding)}; details follow at the end, or after Ctrl-C`,
    })
  }

  #addInconclusiveReason(text: string, { trace }: Pick<TrialResult, 'trace'>): void {
    this.#results.inconclusiveReasons.add(text)
    this.#baseline.runner.inconclusiveTrace ??= trace
  }
}

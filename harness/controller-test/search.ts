/**
 * The course of a controller test, ordered so that a short time limit is spent where bugs are likeliest:
 *
 * 1. Two fault-free runs of the first step, and a crash after each of its writes.
 * 2. Two fault-free runs of all steps, a crash after each other write, and stale views before deletions.
 * 3. The checks without faults, the other faults, and shrinking.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { Baseline, throwIfUnfinished } from './baseline.ts'
import { type Config, withStartup } from './config.ts'
import { Convergence } from './convergence.ts'
import { coverageOf } from './coverage.ts'
import { firstPlan, timingFor } from './first-run.ts'
import { confirm, labelOf, minimize, timingAdvice, titleOf } from './investigation.ts'
import {
  divide,
  pack,
  type Perturbation,
  parsePerturbation,
  perturbationKinds,
  planRuns,
} from './perturbation.ts'
import { haveCommonProblem, ignoreRulesOf, KnownProblems } from './problems.ts'
import { plural, problemTitle, tally } from './report-text.ts'
import { type Review, reviewOf } from './review.ts'
import { Runner } from './runner.ts'
import { changeText, type Outline, stepFiles } from './samples/outline.ts'
import { probeSamples } from './samples/probe.ts'
import { convergenceOf, shrinkOutline, withSteps } from './samples/shrink.ts'
import { stepsOfFiles } from './scenario.ts'
import { TimeBudget, TimeShortage } from './time-budget.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestProgress, ControllerTestReport, Finding, Problem } from './types.ts'
import { describeUnfinished, keepsExiting } from './unfinished-run.ts'
import { variationsOf } from './verdict.ts'

type Run = readonly Perturbation[]

/** A finding that has not been shrunk yet. */
interface Confirmed {
  finding: Finding
  readonly outline: Outline | undefined
  /** Set if it needs faults. */
  readonly run?: TrialResult
}

/** Fault-free runs that may be added to tell a race from a step that ended too early. */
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
  const runner = await Runner.create({ ...config, signal: ended.signal })
  const timer = config.timeMs === undefined ? undefined : clock.setTimer(config.timeMs, end)
  if (config.signal?.aborted) end()
  config.signal?.addEventListener('abort', end)
  try {
    return await new Search(new Baseline(config, runner, new KnownProblems()), clock).run(ended.signal)
  } finally {
    end()
    timer?.cancel()
    config.signal?.removeEventListener('abort', end)
    await runner.release()
  }
}

class Search {
  readonly #budget: TimeBudget
  readonly #findings: Finding[] = []
  readonly #doubts = new Set<string>()
  readonly #notes = new Set<string>()
  readonly #confirmed: Confirmed[] = []
  /** Without the runs that crash the controller many times, which take much longer than the rest. */
  readonly #usualDurationsMs: number[] = []
  readonly #attempted = new Set<string>()
  readonly #injected = new Set<string>()
  /** One failure is investigated at a time, so that the next one can be recognized as the same. */
  readonly #investigating = new Semaphore(1)
  /** Failures that are neither findings nor doubts yet. */
  readonly #unconfirmed = new Set<string>()
  #baseline: Baseline
  #outline: Outline | undefined
  #planned: Run | undefined
  #runs = { total: 0, started: 0, done: 0 }
  #isStopped = false
  /** The duration of the first run with faults. */
  #firstRunMs: number | undefined
  #reportedLines = 0
  /** The last step that a finished run with faults was to reach. */
  #testedStep = -1

  constructor(baseline: Baseline, clock: Clock) {
    this.#baseline = baseline
    this.#budget = new TimeBudget(clock, baseline.config.timeMs)
    baseline.runner.onAdvice = (text) => this.#advise(text)
  }

  get #config(): Config {
    return this.#baseline.config
  }

  get #mustShrink(): boolean {
    return this.#confirmed.length > 0 && this.#budget.isShrinkingDue
  }

  async run(ended: AbortSignal): Promise<ControllerTestReport> {
    try {
      await this.#test()
    } catch (error) {
      const isCutShort = ended.aborted || error instanceof TimeShortage
      this.#noteUnfinishedRuns()
      if (!isCutShort) this.#doubts.add(messageOf(error))
      else if (this.#config.signal?.aborted) this.#doubts.add('the test was interrupted')
      else this.#noteTimeLimit()
      for (const { finding, outline } of this.#confirmed) this.#add(finding, outline)
      if (!isCutShort && this.#findings.length === 0) throw new UntestableError(error, this.#result())
    }
    return this.#result()
  }

  #result(): ControllerTestReport {
    for (const title of this.#unconfirmed)
      this.#doubts.add(`seen but not yet confirmed: ${title}; that needs more time`)
    const baseline = this.#baseline
    const varying = this.#config.steps.flatMap(
      (_, step) => variationsOf(baseline.evidence(step).references).fields,
    )
    const inconclusive = this.#doubts.size > 0 ? 'unknown' : 'held'
    return {
      result: this.#findings.length > 0 ? 'violated' : inconclusive,
      findings: [...this.#findings],
      doubts: [...this.#doubts],
      notes: [...this.#notes],
      varyingFields: [...new Set(varying)],
      coverage: coverageOf(baseline, {
        planned: this.#planned,
        attempted: this.#attempted,
        injected: this.#injected,
      }),
      runs: baseline.runner.runs,
      perturbations: { planned: this.#planned?.length ?? 0, injected: this.#injected.size },
      referenceTrace: baseline.references[0]?.trace ?? [],
      ...(this.#doubts.size > 0 && { inconclusiveTrace: baseline.runner.inconclusiveTrace }),
    }
  }

  /**
   * A wrong state is only noted, because a correct controller may take until the recovery time to repair it.
   */
  #noteUnfinishedRuns(): void {
    const { runner } = this.#baseline
    for (const run of runner.unfinished) {
      for (const { id } of run.injected)
        if (this.#planned?.some((one) => one.id === id)) this.#injected.add(id)
      const text = describeUnfinished(run)
      // Once the search has stopped, runs only repeat what is reported already.
      if (text === undefined || this.#isStopped) continue
      if (keepsExiting(run)) this.#doubt(text, run)
      else this.#notes.add(text)
    }
  }

  #noteTimeLimit(): void {
    const { done, total } = this.#runs
    const tested = this.#config.steps[this.#testedStep]
    if (this.#confirmed.some(({ finding }) => finding.perturbations.length > 1))
      this.#notes.add(
        'the time limit ended the shrinking, so a finding may list faults that it does not need',
      )
    if (this.#isStopped) return
    if (tested && this.#testedStep === this.#baseline.lastGoodStep)
      this.#notes.add(
        `the time limit ended the test after ${done} of ${total} perturbed runs${this.#timeLeft()}`,
      )
    else {
      const faults = this.#injected.size > 0 ? 'the recovery from any fault' : 'any fault'
      const extent = tested ? `the steps after ${tested.name}` : faults
      this.#doubts.add(`the time limit is too short to test ${extent}; ${this.#budget.advice}`)
    }
  }

  async #test(): Promise<void> {
    const { project, only } = this.#config
    for (const note of [...this.#config.notes, ...this.#baseline.runner.placement.notes]) this.#advise(note)
    if (project)
      this.#report({
        text: `the controller runs as ${project.workload.object.kind} ${project.workload.name}`,
      })
    if (!(await this.#runFirst())) return
    const baseline = this.#baseline
    const { lastGoodStep, lastRecordedStep } = baseline
    const isStaged = !only && !baseline.lacksStub && lastRecordedStep > 0 && lastRecordedStep < lastGoodStep
    if (isStaged && !((await this.#record(lastRecordedStep)) && (await this.#crashFirstSteps())))
      return this.#shrinkAll()
    const review = await this.#record(lastGoodStep)
    // A Job that was kept running also runs under settings that would not have let it start.
    const { holdsPods, holdsJobs } = this.#outline ?? {}
    const hold = (holdsPods && 'the pods are kept unready') || (holdsJobs && 'the Jobs are kept running')
    if (review) await this.#explore(hold || review.obstacle)
    await this.#shrinkAll()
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
    const baseline = new Baseline({ ...config, ...timing, steps }, runner, known)
    this.#baseline = baseline
    this.#outline = probe?.outline
    if (result.problems.length === 0) baseline.references = [result]
    const isFutile = !baseline.lacksStub && !reviewOf(baseline).isTestable
    if (probe) this.#describe(probe.outline, isFutile)
    if (settleMs)
      this.#report({ text: `the controller acts on a timer, so --settle is ${settleMs / 1000}s`, settleMs })
    if (result.problems.length > 0) this.#add(baseline.findingOf(result), this.#outline)
    else if (isFutile) this.#review()
    else this.#expect(this.#budget.elapsedMs)
    return !isFutile && result.problems.length === 0
  }

  #describe(outline: Outline, isFutile: boolean): void {
    const { changes, badChange, holdsJobs, holdsPods } = outline
    const count = plural(this.#config.steps.length - 1, 'step')
    this.#report({
      text: `generated ${count} with seed ${this.#config.seed ?? 1}`,
      steps: stepFiles(outline),
    })
    for (const change of changes) this.#report({ text: `  change     ${changeText(change)}` })
    if (badChange) this.#report({ text: `  bad value  ${changeText(badChange)}` })
    if (isFutile) return
    if (holdsJobs)
      this.#notes.add('the Jobs were kept running, so that every step finds them in the same state')
    if (holdsPods)
      this.#advise('without a stub the controller stops working, so its pods are kept from becoming ready')
    if (changes.length === 0)
      this.#notes.add(
        'no valid change to the samples was found, so updates were not tested; add one to the files of --save-steps',
      )
    if (!badChange)
      this.#notes.add('no bad value was found that the samples may have, so recovery was not tested')
  }

  /** Records and checks the references up to a step. Returns their review, if faults can be tested. */
  async #record(lastStep: number): Promise<Review | undefined> {
    const baseline = this.#baseline
    const startMs = this.#budget.elapsedMs
    const runCount = baseline.lastRecordedStep === lastStep || baseline.runner.placement.jobs > 1 ? 1 : 2
    const failed = await baseline.record(lastStep)
    if (failed) this.#add(baseline.findingOf(failed), this.#outline)
    const review = failed ? undefined : this.#review()
    if (!review?.isTestable) return undefined
    const runMs = (this.#budget.elapsedMs - startMs) / runCount
    for (let step = 0; step <= lastStep; step += 1) await this.#checkRace(step)
    this.#expect(runMs)
    return this.#isStopped ? undefined : review
  }

  /** Revises the estimate, given the duration of the latest fault-free run. @throws TimeShortage */
  #expect(runMs: number): void {
    const { lastGoodStep, lastRecordedStep, references, runner } = this.#baseline
    const wholeMs = (runMs * (lastGoodStep + 1)) / (lastRecordedStep + 1)
    // Until some have been timed, crashes are taken to double the length of a run.
    const crashes = this.#baseline
      .perturbations()
      .filter(({ id, kind }) => kind === 'crash' && !this.#attempted.has(id))
    const crashMs = (this.#firstRunMs ?? 0) / (this.#attempted.size || 1) / runner.placement.jobs
    const nextMs = Math.max((references.length < 2 ? 3 : 2) * runMs, crashes.length * crashMs)
    const laterMs = lastRecordedStep < lastGoodStep ? (runner.placement.jobs > 1 ? 3 : 4) * wholeMs : 0
    this.#budget.expect(nextMs + laterMs, nextMs)
  }

  #review(): Review {
    const review = reviewOf(this.#baseline)
    for (const text of review.lines.slice(this.#reportedLines)) this.#report({ text })
    this.#reportedLines = review.lines.length
    for (const doubt of review.doubts) this.#doubts.add(doubt)
    for (const note of review.notes) this.#advise(note)
    return review
  }

  /** Returns whether the test goes on. */
  async #crashFirstSteps(): Promise<boolean> {
    const crashes = this.#baseline.perturbations().filter(({ kind }) => kind === 'crash')
    const { batches } = planRuns(crashes, this.#config.shard)
    this.#planned = batches.flat()
    this.#runs.total = batches.length
    await this.#drain([...batches], batches)
    const { name } = this.#config.steps[this.#baseline.lastRecordedStep] ?? {}
    if (this.#isStopped) this.#notes.add(`the test stopped early; --keep-going tests the steps after ${name}`)
    return !this.#isStopped
  }

  /**
   * Returns whether fault-free runs have newly shown a race in the step. A run may merely have ended before
   * the controller's next poll, so it takes two that have both waited.
   */
  async #checkRace(step: number): Promise<boolean> {
    const baseline = this.#baseline
    const { patienceMs } = baseline
    const seen = baseline.race(step)
    if (seen === undefined) return false
    const title = `${titleOf(baseline.findingOf(seen))} (${seen.problems[0]?.details.join(', ')})`
    this.#unconfirmed.add(title)
    const isLate = (): boolean => baseline.lateChangeMs(step) > this.#config.settleMs
    // A race may depend on how soon a step follows the one before it, so both paces are tried.
    for (let count = 0; count < raceRunsMax && !baseline.race(step, patienceMs) && !isLate(); count += 1)
      await baseline.control(step, patienceMs, { isUnhurried: count % 2 === 0 })
    this.#unconfirmed.delete(title)
    const race = baseline.race(step, patienceMs)
    const causes = ['none: two identical runs settled differently']
    if (race) this.#add({ ...baseline.findingOf(race), causes }, this.#outline)
    else this.#doubts.add(`fault-free runs disagree: ${title}; ${baseline.settleAdvice(step)}`)
    // Every further run would be judged by a state that was not final.
    if (!race && isLate()) this.#isStopped = !this.#config.keepGoing
    // Later runs must get past it.
    baseline.known.add(seen.problems)
    return true
  }

  async #checkPaths(obstacle: string | false): Promise<void> {
    const convergence = new Convergence(this.#baseline)
    if (convergence.isWanted && obstacle)
      this.#advise(`paths and recovery were not checked, because ${obstacle}`)
    if (obstacle) return
    await this.#checkConvergence(convergence, this.#outline)
    for (const changes of [this.#outline?.ignoredChanges, this.#outline?.metadataChanges]) {
      if (!this.#outline || !changes?.length) continue
      const outline = { ...this.#outline, changes, badChange: undefined }
      await this.#checkConvergence(convergenceOf(this.#baseline, outline), outline)
    }
  }

  /** Each round gets past the findings of the rounds before it. */
  async #checkConvergence(convergence: Convergence, outline: Outline | undefined): Promise<void> {
    while (convergence.isWanted && !this.#mustShrink) {
      const failed = await convergence.check('checking that states do not depend on their history')
      if (failed.doubt) this.#doubts.add(`without faults, ${failed.doubt}`)
      for (const note of convergence.notesOf(failed)) this.#notes.add(note)
      if (this.#baseline.known.hasAll(failed.problems)) return
      const title = titleOf(convergence.findingOf(failed))
      this.#report({ text: `without faults: ${title}` })
      this.#unconfirmed.add(title)
      const isExplained = await convergence.explains(failed)
      const again = isExplained ? undefined : await convergence.check('confirming', failed.steps.length - 1)
      this.#unconfirmed.delete(title)
      if (again === undefined) continue
      if (!haveCommonProblem(again.problems, failed.problems.slice(0, 1)))
        return this.#doubt(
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
      .map((batch) => batch.filter(({ id }) => !this.#attempted.has(id)))
      .filter(({ length }) => length > 0)
      .flatMap((batch) => (!only && batch[0]?.kind === 'crash' ? divide(batch, jobs) : [batch]))
    const queue = [...batches, ...pack(plan.singles)]
    const byId = new Map([...(this.#planned ?? []), ...queue.flat()].map((one) => [one.id, one]))
    const planned = [...byId.values()]
    const kinds = tally(
      perturbationKinds.flatMap((kind) => planned.flatMap((one) => (one.kind === kind ? kind : []))),
    )
    this.#planned = planned
    this.#runs.total += queue.length
    this.#report({
      text: `${plural(planned.length, 'perturbation')} in ${plural(this.#runs.total, 'run')}: ${kinds}`,
    })
    const dangerous = batches.filter((batch) =>
      batch.some(({ kind, isDangerous }) => isDangerous || kind === 'crash'),
    )
    await this.#drain(queue.splice(0, Math.max(dangerous.length, jobs)), batches)
    if (!only && (shard?.index ?? 1) === 1) await this.#checkPaths(obstacle)
    await this.#drain(queue, batches)
    const left = this.#runs.total - this.#runs.done
    if (left > 0 && this.#isStopped)
      this.#notes.add(`the test stopped early, with ${plural(left, 'run')} left for --keep-going`)
    else if (left > 0) this.#noteTimeLimit()
    if (this.#injected.size === 0 && (planned.length > 0 || all.length === 0))
      this.#doubts.add('no perturbation took effect, so nothing was tested')
  }

  async #drain(queue: Run[], batches: readonly Run[]): Promise<void> {
    const work = async (): Promise<void> => {
      for (let run = queue.shift(); run && !this.#isStopped && !this.#mustShrink; run = queue.shift()) {
        this.#runs.started += 1
        const label = `run ${this.#runs.started} of ${this.#runs.total}${this.#timeLeft()}: ${labelOf(run)}`
        const isBatch = batches.includes(run)
        const { durationMs, unreached } = await this.#try(label, run, isBatch ? undefined : run.at(-1)?.step)
        this.#firstRunMs ??= durationMs
        if (!isBatch || run[0]?.kind !== 'crash') this.#usualDurationsMs.push(durationMs)
        this.#runs.done += 1
        if (!isBatch && unreached.length > 0 && unreached.length < run.length) {
          queue.push(unreached)
          this.#runs.total += 1
        }
      }
    }
    await Promise.all(Array.from({ length: this.#baseline.runner.placement.jobs }, work))
  }

  /** From the median, because the few runs with a failure take much longer than the rest. */
  #timeLeft(): string {
    const durationsMs = this.#usualDurationsMs
    const medianMs = durationsMs.toSorted((a, b) => a - b)[Math.floor((durationsMs.length - 1) / 2)]
    if (medianMs === undefined) return ''
    const seconds =
      (medianMs * (this.#runs.total - this.#runs.done)) / this.#baseline.runner.placement.jobs / 1000
    return `, about ${seconds < 90 ? `${Math.ceil(seconds)} s` : `${Math.round(seconds / 60)} min`} left`
  }

  /** A run that led to a finding is repeated, to get past that finding. */
  async #try(label: string, run: Run, lastStep?: number): Promise<{ durationMs: number; unreached: Run }> {
    for (;;) {
      const startMs = this.#budget.elapsedMs
      const result = await this.#baseline.perturb(label, run, { lastStep })
      const unreached = run.filter(({ step }) => step >= result.steps.length)
      const outcome = { durationMs: this.#budget.elapsedMs - startMs, unreached }
      for (const one of run) if (!unreached.includes(one)) this.#attempted.add(one.id)
      for (const { id } of result.injected) this.#injected.add(id)
      this.#testedStep = this.#baseline.lastRecordedStep
      if (result.doubt) this.#doubts.add(`with ${labelOf(run)}, ${result.doubt}`)
      if (this.#baseline.known.hasAll(result.problems)) return outcome
      const title = `${titleOf(this.#baseline.findingOf(result))}, with ${labelOf(result.injected)}`
      this.#unconfirmed.add(title)
      const isExplained = await this.#investigating
        .run(() => this.#investigate(result, title))
        .catch((error: unknown) => {
          this.#baseline.runner.inconclusiveTrace = result.trace
          throw error
        })
      this.#unconfirmed.delete(title)
      if (!isExplained || this.#isStopped) return outcome
    }
  }

  /** Returns whether a finding now covers some of the run's problems. */
  async #investigate(failed: TrialResult, title: string): Promise<boolean> {
    const baseline = this.#baseline
    if (this.#isStopped || baseline.known.hasAll(failed.problems)) return true
    this.#report({ text: `with ${labelOf(failed.injected)}: ${titleOf(baseline.findingOf(failed))}` })
    const confirmed = await confirm(baseline, failed)
    this.#unconfirmed.delete(title)
    if ((await this.#checkRace(failed.steps.length - 1)) && baseline.known.hasAll(failed.problems))
      return true
    if (typeof confirmed === 'string') this.#doubt(confirmed, failed)
    if (typeof confirmed === 'string' || baseline.known.hasAll(confirmed.problems)) return false
    this.#isStopped = !this.#config.keepGoing
    this.#confirm({ finding: baseline.findingOf(confirmed), outline: this.#outline, run: confirmed })
    return true
  }

  #confirm(confirmed: Confirmed): void {
    this.#confirmed.push(confirmed)
    this.#baseline.known.add(confirmed.finding.problems)
    this.#report({
      text: `confirmed ${titleOf(confirmed.finding)}; details follow at the end, or after Ctrl-C`,
    })
  }

  /** A finding stays in the list until it is reported, so that it counts even if the test ends first. */
  async #shrinkAll(): Promise<void> {
    const baseline = this.#baseline
    // Each finding must show again, and only those before it may be passed over.
    baseline.known.clear()
    for (const { problems } of this.#findings) baseline.known.add(problems)
    for (let next = this.#confirmed[0]; next; next = this.#confirmed[0]) {
      const {
        finding: { problems },
        outline,
        run,
      } = next
      if (run) for await (const smaller of minimize(baseline, run)) next.finding = baseline.findingOf(smaller)
      this.#add(outline ? await shrinkOutline(baseline, outline, next.finding) : next.finding)
      this.#confirmed.shift()
      // What the smallest case does not show has another cause.
      const rest = problems.filter((problem) => !baseline.known.hasAll([problem]))
      if (run && !this.#config.keepGoing) baseline.known.add(rest)
      else if (rest.length > 0) await this.#confirmRest(next, rest)
    }
  }

  async #confirmRest({ finding, outline, run }: Confirmed, rest: readonly Problem[]): Promise<void> {
    const baseline = this.#baseline
    if (run === undefined) {
      const problems = baseline.known.withoutHarmless(rest)
      return void this.#confirmed.unshift({
        finding: { ...finding, problems, ignore: ignoreRulesOf(problems) },
        outline,
      })
    }
    const again = await baseline.perturb('confirming', run.injected, { lastStep: run.steps.length - 1 })
    if (haveCommonProblem(again.problems, rest) && !baseline.known.hasAll(again.problems.slice(0, 1)))
      this.#confirmed.unshift({ finding: baseline.findingOf(again), outline, run: again })
  }

  #add(found: Finding, outline?: Outline): void {
    const finding = outline ? withSteps(found, outline) : found
    this.#findings.push(finding)
    this.#baseline.known.add(finding.problems)
    this.#report({ text: `found ${finding.problems.slice(0, 1).map(problemTitle)}`, finding })
  }

  #doubt(text: string, { trace }: Pick<TrialResult, 'trace'>): void {
    this.#doubts.add(text)
    this.#baseline.runner.inconclusiveTrace ??= trace
  }

  /** A note that the user may want to act on before the test ends. */
  #advise(text: string): void {
    if (!this.#notes.has(text)) this.#report({ text: `! ${text}` })
    this.#notes.add(text)
  }

  #report(progress: Omit<Extract<ControllerTestProgress, { type: 'result' }>, 'type'>): void {
    this.#config.onProgress?.({ type: 'result', ...progress })
  }
}

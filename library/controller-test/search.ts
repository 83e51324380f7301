/**
 * The course of a controller test, ordered so that a short time limit is spent where bugs are likeliest:
 * the fault-free runs, the most dangerous faults, the checks without faults, the other faults, and shrinking.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import { Semaphore } from '../../platform/semaphore.ts'
import { Baseline } from './baseline.ts'
import { type Config, withStartup } from './config.ts'
import { Convergence } from './convergence.ts'
import { coverageOf } from './coverage.ts'
import { confirm, labelOf, minimize, timingAdvice, titleOf } from './investigation.ts'
import { pack, type Perturbation, parsePerturbation, perturbationKinds, planRuns } from './perturbation.ts'
import { haveCommonProblem, ignoreRulesOf, KnownProblems } from './problems.ts'
import { plural, problemTitle, tally } from './report-text.ts'
import { reviewOf } from './review.ts'
import { Runner } from './runner.ts'
import { changeText, type Outline, stepFiles } from './samples/outline.ts'
import { probeSamples } from './samples/probe.ts'
import { convergenceOf, shrinkOutline, withSteps } from './samples/shrink.ts'
import { stepsOfFiles } from './scenario.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestProgress, ControllerTestReport, Finding, Problem } from './types.ts'
import { variationsOf } from './verdict.ts'

type Run = readonly Perturbation[]

/** A finding that has not been shrunk yet. */
interface Confirmed {
  finding: Finding
  readonly outline: Outline | undefined
  /** Set if it needs faults. */
  readonly run?: TrialResult
}

/** The part of a time limit that is kept for shrinking, once there is a finding. */
const shrinkingShare = 0.25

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
  readonly #clock: Clock
  readonly #findings: Finding[] = []
  readonly #doubts = new Set<string>()
  readonly #notes = new Set<string>()
  readonly #confirmed: Confirmed[] = []
  readonly #durationsMs: number[] = []
  readonly #shrinkFromMs: number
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

  constructor(baseline: Baseline, clock: Clock) {
    this.#baseline = baseline
    this.#clock = clock
    this.#shrinkFromMs = clock.monotonicMs() + (1 - shrinkingShare) * (baseline.config.timeMs ?? Infinity)
    baseline.runner.onAdvice = (text) => this.#advise(text)
  }

  get #config(): Config {
    return this.#baseline.config
  }

  get #mustShrink(): boolean {
    return this.#confirmed.length > 0 && this.#clock.monotonicMs() >= this.#shrinkFromMs
  }

  async run(ended: AbortSignal): Promise<ControllerTestReport> {
    try {
      await this.#test()
    } catch (error) {
      if (!ended.aborted) this.#doubts.add(messageOf(error))
      else if (this.#config.signal?.aborted) this.#doubts.add('the test was interrupted')
      else this.#noteTimeLimit()
      for (const { finding, outline } of this.#confirmed) this.#add(finding, outline)
      if (!ended.aborted && this.#findings.length === 0) throw new UntestableError(error, this.#result())
    }
    return this.#result()
  }

  #result(): ControllerTestReport {
    for (const title of this.#unconfirmed) this.#doubts.add(`seen but not yet confirmed: ${title}`)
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

  #noteTimeLimit(): void {
    const { done, total } = this.#runs
    if (this.#injected.size === 0)
      this.#doubts.add('the time limit ended the test before any fault was tested')
    else this.#notes.add(`the time limit ended the test after ${done} of ${total} perturbed runs`)
  }

  async #test(): Promise<void> {
    const { project } = this.#config
    for (const note of [...this.#config.notes, ...this.#baseline.runner.placement.notes]) this.#advise(note)
    if (project)
      this.#report({
        text: `the controller runs as ${project.workload.object.kind} ${project.workload.name}`,
      })
    const failed = (await this.#generate()) ?? (await this.#baseline.record())
    if (failed) return this.#add(this.#baseline.findingOf(failed), this.#outline)
    const { lines, doubts, notes, isTestable, obstacle } = reviewOf(this.#baseline)
    for (const text of lines) this.#report({ text })
    for (const doubt of doubts) this.#doubts.add(doubt)
    for (const note of notes) this.#advise(note)
    if (!isTestable) return
    for (const step of this.#config.steps.keys()) await this.#checkRace(step)
    await this.#explore(obstacle)
    await this.#shrinkAll()
  }

  /** Generates the steps from samples. Returns a run that has a problem with the unchanged samples. */
  async #generate(): Promise<TrialResult | undefined> {
    const { config, runner, known } = this.#baseline
    if (config.samples === undefined) return undefined
    const { outline, result, settleMs } = await probeSamples(config, runner)
    const files = stepFiles(outline)
    const timing = settleMs === undefined ? {} : { settleMs, recoveryMs: 5 * settleMs }
    this.#outline = outline
    this.#baseline = new Baseline(
      { ...config, ...timing, steps: withStartup(stepsOfFiles(files)) },
      runner,
      known,
    )
    const { changes, badChange, holdsJobs } = outline
    const count = plural(this.#config.steps.length - 1, 'step')
    this.#report({ text: `generated ${count} with seed ${config.seed ?? 1}`, steps: files })
    for (const change of changes) this.#report({ text: `  change     ${changeText(change)}` })
    if (badChange) this.#report({ text: `  bad value  ${changeText(badChange)}` })
    if (settleMs)
      this.#report({ text: `the controller acts on a timer, so --settle is ${settleMs / 1000}s`, settleMs })
    if (result.problems.length > 0) return result
    if (holdsJobs)
      this.#notes.add('a sample ends with its Jobs and then ignores changes, so those were kept running')
    if (changes.length === 0)
      this.#notes.add('no change to the samples was accepted, so updates were not tested')
    if (!badChange) this.#notes.add('no bad value for the samples was accepted, so recovery was not tested')
    return undefined
  }

  /** Returns whether fault-free runs have newly shown a race in the step. */
  async #checkRace(step: number): Promise<boolean> {
    const baseline = this.#baseline
    const race = baseline.race(step)
    if (race === undefined) return false
    const finding = baseline.findingOf(race)
    const title = `${titleOf(finding)} (${race.problems[0]?.details.join(', ')})`
    // The control run must get past the same race in earlier steps.
    baseline.known.add(race.problems)
    this.#unconfirmed.add(title)
    const control = await baseline.control(step)
    this.#unconfirmed.delete(title)
    // If the controller acts this late, one of the runs may merely have ended too early.
    if ((control?.steps[step]?.lateChangeMs ?? 0) > this.#config.settleMs / 2)
      this.#doubts.add(`fault-free runs disagree: ${title}; raise the settle time`)
    else this.#add({ ...finding, causes: ['none: two identical runs settled differently'] }, this.#outline)
    return true
  }

  async #checkPaths(obstacle: string | false): Promise<void> {
    const convergence = new Convergence(this.#baseline)
    if (convergence.isWanted && obstacle)
      this.#advise(`paths and recovery were not checked, because ${obstacle}`)
    if (obstacle) return
    await this.#checkConvergence(convergence, this.#outline)
    if (!this.#outline?.metadataChanges?.length) return
    const outline = { ...this.#outline, changes: this.#outline.metadataChanges, badChange: undefined }
    await this.#checkConvergence(convergenceOf(this.#baseline, outline), outline)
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
    const all = only?.map((id) => parsePerturbation(id, steps.length)) ?? this.#baseline.perturbations()
    const { batches, singles } = only ? { batches: [all], singles: [] } : planRuns(all, shard)
    const queue = [...batches, ...pack(singles)]
    const planned = [...new Set(queue.flat())]
    const kinds = tally(
      perturbationKinds.flatMap((kind) => planned.flatMap((one) => (one.kind === kind ? kind : []))),
    )
    this.#planned = planned
    this.#runs.total = queue.length
    this.#report({
      text: `${plural(planned.length, 'perturbation')} in ${plural(queue.length, 'run')}: ${kinds}`,
    })
    const dangerous = batches.filter((batch) => batch.some(({ isDangerous }) => isDangerous))
    await this.#drain(
      queue.splice(0, Math.max(dangerous.length, this.#baseline.runner.placement.jobs)),
      batches,
    )
    if (!only && (shard?.index ?? 1) === 1) await this.#checkPaths(obstacle)
    await this.#drain(queue, batches)
    const left = this.#runs.total - this.#runs.done
    if (left > 0 && this.#isStopped)
      this.#notes.add(`the test stopped at a finding, with ${plural(left, 'run')} left for --keep-going`)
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
        this.#durationsMs.push(durationMs)
        this.#runs.done += 1
        if (!isBatch && unreached.length > 0 && unreached.length < run.length) {
          queue.push(unreached)
          this.#runs.total += 1
        }
      }
    }
    await Promise.all(Array.from({ length: this.#baseline.runner.placement.jobs }, work))
  }

  /** From the median, because the few runs with many faults or a failure take much longer than the rest. */
  #timeLeft(): string {
    const durationsMs = this.#durationsMs
    const medianMs = durationsMs.toSorted((a, b) => a - b)[Math.floor((durationsMs.length - 1) / 2)]
    if (medianMs === undefined) return ''
    const seconds =
      (medianMs * (this.#runs.total - this.#runs.done)) / this.#baseline.runner.placement.jobs / 1000
    return `, about ${seconds < 90 ? `${Math.ceil(seconds)} s` : `${Math.round(seconds / 60)} min`} left`
  }

  /** A run that led to a finding is repeated, to get past that finding. */
  async #try(label: string, run: Run, lastStep?: number): Promise<{ durationMs: number; unreached: Run }> {
    for (;;) {
      const startMs = this.#clock.monotonicMs()
      const result = await this.#baseline.perturb(label, run, { lastStep })
      const unreached = run.filter(({ step }) => step >= result.steps.length)
      const outcome = { durationMs: this.#clock.monotonicMs() - startMs, unreached }
      for (const one of run) if (!unreached.includes(one)) this.#attempted.add(one.id)
      for (const { id } of result.injected) this.#injected.add(id)
      if (result.doubt) this.#doubts.add(`with ${labelOf(run)}, ${result.doubt}`)
      if (this.#baseline.known.hasAll(result.problems)) return outcome
      const title = `${titleOf(this.#baseline.findingOf(result))}, with ${labelOf(result.injected)}`
      this.#unconfirmed.add(title)
      const isExplained = await this.#investigating.run(() => this.#investigate(result, title))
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

  #doubt(text: string, { trace }: TrialResult): void {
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

/** The course of a controller test: the scenario, its fault-free runs, and then the perturbed runs. */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import { Semaphore } from '../../platform/semaphore.ts'
import { Baseline } from './baseline.ts'
import { type Config, withStartup } from './config.ts'
import { Convergence } from './convergence.ts'
import { coverageOf } from './coverage.ts'
import { confirm, labelOf, minimize, timingAdvice, titleOf } from './investigation.ts'
import { pack, type Perturbation, parsePerturbation, perturbationKinds, planRuns } from './perturbation.ts'
import { haveCommonProblem, KnownProblems } from './problems.ts'
import { plural, problemTitle, tally } from './report-text.ts'
import { reviewOf } from './review.ts'
import { Runner } from './runner.ts'
import { changeText, type Outline, stepFiles } from './samples/outline.ts'
import { probeSamples } from './samples/probe.ts'
import { shrinkOutline, withSteps } from './samples/shrink.ts'
import { stepsOfFiles } from './scenario.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestProgress, ControllerTestReport, Finding } from './types.ts'

type Run = readonly Perturbation[]

/** @throws Error if the controller does not start, or a step fails without faults */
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
  readonly #notes: Set<string>
  readonly #attempted = new Set<string>()
  readonly #injected = new Set<string>()
  /** One failure is investigated at a time, so that the next one can be recognized as the same. */
  readonly #investigating = new Semaphore(1)
  /** Failures that are neither findings nor doubts yet. */
  readonly #unconfirmed = new Set<string>()
  #baseline: Baseline
  #outline: Outline | undefined
  #planned: Run | undefined
  #runs = { total: 0, done: 0 }
  #isStopped = false

  constructor(baseline: Baseline, clock: Clock) {
    this.#baseline = baseline
    this.#clock = clock
    this.#notes = new Set([...baseline.config.notes, ...baseline.runner.placement.notes])
  }

  get #config(): Config {
    return this.#baseline.config
  }

  async run(ended: AbortSignal): Promise<ControllerTestReport> {
    try {
      await this.#test()
    } catch (error) {
      if (!ended.aborted && this.#findings.length === 0) throw error
      if (!ended.aborted) this.#doubts.add(messageOf(error))
      else if (this.#config.signal?.aborted) this.#doubts.add('the test was interrupted')
      else this.#noteTimeLimit()
    }
    for (const title of this.#unconfirmed) this.#doubts.add(`seen but not yet confirmed: ${title}`)
    const baseline = this.#baseline
    const varying = this.#config.steps.flatMap((_, step) => baseline.expectation(step).varyingFields())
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
    }
  }

  #noteTimeLimit(): void {
    const { done, total } = this.#runs
    if (this.#injected.size === 0)
      this.#doubts.add('the time limit ended the test before any fault was tested')
    else this.#notes.add(`the time limit ended the test after ${done} of ${total} perturbed runs`)
  }

  async #test(): Promise<void> {
    const { project, only, shard } = this.#config
    if (project)
      this.#report({
        text: `the controller runs as ${project.workload.object.kind} ${project.workload.name}`,
      })
    const failed = (await this.#generate()) ?? (await this.#baseline.record())
    if (failed) {
      const finding = this.#baseline.findingOf(failed)
      const outline = this.#outline
      return this.#add(outline ? withSteps(finding, outline) : finding)
    }
    const { lines, doubts, notes, isTestable, lacksStub, lacksNodes } = reviewOf(this.#baseline)
    for (const text of lines) this.#report({ text })
    for (const doubt of doubts) this.#doubts.add(doubt)
    for (const note of notes) this.#notes.add(note)
    if (!isTestable) return
    this.#baseline.known.includesStatus = lacksStub
    const obstacle = lacksStub ? 'the controller cannot reach its pods' : lacksNodes && 'a pod has no node'
    if (!only && (shard?.index ?? 1) === 1) await this.#checkConvergence(obstacle)
    await this.#explore()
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

  /** Each round gets past the findings of the rounds before it. */
  async #checkConvergence(obstacle: string | false): Promise<void> {
    const convergence = new Convergence(this.#baseline)
    if (convergence.isWanted && obstacle)
      return void this.#notes.add(`paths and recovery were not checked, because ${obstacle}`)
    while (convergence.isWanted) {
      const failed = await convergence.check('checking that states do not depend on their history')
      if (failed.doubt) this.#doubts.add(`without faults, ${failed.doubt}`)
      if (this.#baseline.known.hasAll(failed.problems)) return
      const title = titleOf(this.#baseline, failed)
      this.#report({ text: `without faults: ${title}` })
      this.#unconfirmed.add(title)
      const isExplained = await convergence.explains(failed)
      const again = isExplained ? undefined : await convergence.check('confirming', failed.steps.length - 1)
      this.#unconfirmed.delete(title)
      if (again === undefined) continue
      if (!haveCommonProblem(again.problems, failed.problems.slice(0, 1)))
        return void this.#doubts.add(
          `seen but not reproduced: ${title}, with no faults${timingAdvice(this.#baseline, failed)}`,
        )
      await this.#shrinkAndAdd(convergence.findingOf(again))
    }
  }

  async #explore(): Promise<void> {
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
    const durationsMs: number[] = []
    const work = async (): Promise<void> => {
      for (let run = queue.shift(); run && !this.#isStopped; run = queue.shift()) {
        const number = this.#runs.total - queue.length
        const label = `run ${number} of ${this.#runs.total}${this.#timeLeft(durationsMs)}: ${labelOf(run)}`
        const isBatch = batches.includes(run)
        const { durationMs, unreached } = await this.#try(label, run, isBatch ? undefined : run.at(-1)?.step)
        durationsMs.push(durationMs)
        this.#runs.done += 1
        if (!isBatch && unreached.length > 0 && unreached.length < run.length) {
          queue.push(unreached)
          this.#runs.total += 1
        }
      }
    }
    await Promise.all(Array.from({ length: this.#baseline.runner.placement.jobs }, work))
    const left = this.#runs.total - this.#runs.done
    if (left > 0)
      this.#notes.add(`the test stopped at a finding, with ${plural(left, 'run')} left for --keep-going`)
    if (this.#injected.size === 0 && (planned.length > 0 || all.length === 0))
      this.#doubts.add('no perturbation took effect, so nothing was tested')
  }

  /** From the median, because the few runs with many faults or a failure take much longer than the rest. */
  #timeLeft(durationsMs: readonly number[]): string {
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
      const title = `${titleOf(this.#baseline, result)}, with ${labelOf(result.injected)}`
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
    this.#report({ text: `with ${labelOf(failed.injected)}: ${titleOf(baseline, failed)}` })
    const confirmed = await confirm(baseline, failed)
    this.#unconfirmed.delete(title)
    if (typeof confirmed === 'string') this.#doubts.add(confirmed)
    if (typeof confirmed === 'string' || baseline.known.hasAll(confirmed.problems)) return false
    this.#isStopped = !this.#config.keepGoing
    await this.#shrinkAndAdd(baseline.findingOf(confirmed), async () =>
      baseline.findingOf(await minimize(baseline, confirmed)),
    )
    return true
  }

  /** The finding counts even if the test ends while its faults or its scenario are being shrunk. */
  async #shrinkAndAdd(finding: Finding, withFewerFaults = async () => finding): Promise<void> {
    const outline = this.#outline
    const located = (one: Finding): Finding => (outline ? withSteps(one, outline) : one)
    let smallest = located(finding)
    try {
      const fewer = await withFewerFaults()
      smallest = located(fewer)
      if (outline) smallest = await shrinkOutline(this.#baseline, outline, fewer)
    } finally {
      this.#baseline.known.add(smallest.problems)
      this.#add(smallest)
    }
  }

  #add(finding: Finding): void {
    this.#findings.push(finding)
    this.#report({ text: `found ${finding.problems.slice(0, 1).map(problemTitle)}`, finding })
  }

  #report(progress: Omit<Extract<ControllerTestProgress, { type: 'result' }>, 'type'>): void {
    this.#config.onProgress?.({ type: 'result', ...progress })
  }
}

/** Runs the steps of a test one after another while its clients work, and keeps the record of each. */
import { dirname } from 'node:path'
import { isPodTerminating } from '../../../lib/api/core/pod-conditions.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import type { TimeSpan } from '../../../lib/trace/trace.ts'
import type { StepLimits, StepRecord, StepsRecord } from '../../checkers/steps/step-record.ts'
import { describeErrors, stepResultsOf } from '../../checkers/steps/step-results.ts'
import { stepLine } from '../../report/step-text.ts'
import type { ApplicationRun } from '../application/application-run.ts'
import type { ApplicationFaults, ScheduleLog } from './application-faults.ts'
import { defaultEndpointLagMs, setEndpointLag } from './lagging-endpoints.ts'
import type { PodProgram } from './pod-clients.ts'
import { PodLives } from './pod-lives.ts'
import {
  type CheckedSite,
  checkPrimary,
  type Holdup,
  holdupOf,
  StepStuck,
  untilNoHoldup,
} from './settling.ts'
import { podsAt } from './site.ts'
import { measureStarvation } from './starvation.ts'
import { stepLimitsOf, type PlannedStep, type StepPlan } from './step-plan.ts'

type SteppedRun = Pick<ApplicationRun<unknown, unknown>, 'nowMs' | 'attempts' | 'play'>

export interface StepClients {
  readonly kind: StepsRecord['clients']
  /** Absent if the clients run on the host. */
  readonly program?: PodProgram | undefined
  /** The values that were acknowledged before this call, and that a read does not find. */
  missingValues(): Promise<readonly string[]>
}

type OpenStep = { -readonly [Name in keyof StepRecord]: StepRecord[Name] }

const baselineMs = 3_000
const roleIntervalMs = 1_500
/** After a step, the clients must succeed for the endpoint lag and this much longer. */
const calmMs = 1_000
/** An application that always fails some requests is given this long to show a calm period. */
const calmWaitMsMax = 30_000

export class StepRunner {
  readonly #site: CheckedSite
  readonly #run: SteppedRun
  readonly #clients: StepClients
  readonly #plan: StepPlan
  readonly #lagMs: number
  readonly #lives: PodLives
  readonly #steps: OpenStep[] = []
  readonly #starved: TimeSpan[] = []
  readonly #notes: string[] = []

  constructor(site: CheckedSite, run: SteppedRun, clients: StepClients, plan: StepPlan) {
    this.#site = site
    this.#run = run
    this.#clients = clients
    this.#plan = plan
    this.#lagMs = plan.endpointLagMs ?? defaultEndpointLagMs
    this.#lives = new PodLives(site, () => run.nowMs())
  }

  /** The record so far. */
  get record(): StepsRecord {
    const nowMs = this.#run.nowMs()
    return {
      clients: this.#clients.kind,
      endpointLagMs: this.#lagMs,
      steps: this.#steps.map((step) => ({ ...step, endMs: Math.min(step.endMs, nowMs) })),
      pods: this.#lives.all,
      starved: [...this.#starved],
      notes: [...this.#notes],
    }
  }

  /** Whether the last step has not ended, so that the application is not expected to work. */
  get isStuck(): boolean {
    return this.#steps.at(-1)?.stuck !== undefined
  }

  /** Records pods, roles and starvation while `work` runs. */
  async observing(work: () => Promise<void>): Promise<void> {
    const site = this.#site
    const { platform, settings } = site.internals
    const errors: Error[] = []
    const tasks = new TaskGroup((error) => errors.push(error))
    try {
      await this.#lives.watch(tasks)
      if (site.primary !== undefined) tasks.run('roles', (signal) => this.#followRoles(signal))
      if (settings.isolation === 'process') {
        const options = {
          clock: platform.clock,
          clusterDirectory: dirname(site.cluster.kubeconfigPath),
          nowMs: () => this.#run.nowMs(),
        }
        tasks.run('starvation', (signal) =>
          measureStarvation(options, (span) => this.#starved.push(span), signal),
        )
      }
      await work()
    } finally {
      await tasks.close()
    }
    if (errors[0]) throw errors[0]
  }

  /** Stops after a step that does not end. The clients must be running. */
  async run(
    faults: ApplicationFaults,
    planned: { readonly steps: readonly PlannedStep[]; readonly notes: readonly string[] },
  ): Promise<void> {
    const { cluster } = this.#site
    const { gapMs = 0, expect = {}, onProgress } = this.#plan
    this.#notes.push(...planned.notes)
    const baseline = this.#begin('no step', [], stepLimitsOf(this.#clients.kind, [], expect))
    await cluster.sleep(Math.max(baselineMs, gapMs))
    baseline.tookMs = this.#run.nowMs() - baseline.startMs
    await this.#end(baseline)
    for (const [index, step] of planned.steps.entries()) {
      onProgress?.(`step ${index + 1} of ${planned.steps.length}: ${step.label}`)
      await setEndpointLag(this.#site, this.#lagMs)
      const record = this.#begin(step.label, step.faults, step.limits)
      await this.#perform(step, record, faults)
      const isLast = index === planned.steps.length - 1
      if (!isLast && !this.isStuck) await cluster.sleep(gapMs)
      await this.#end(record)
      if (isLast || this.isStuck) record.endMs = this.#run.nowMs()
      if (!isLast && this.isStuck) {
        this.#notes.push(`The steps after step ${index + 1} did not run, because it has not ended.`)
        return
      }
    }
  }

  #begin(label: string, faults: Schedule, limits: StepLimits): OpenStep {
    const startMs = this.#run.nowMs()
    const previous = this.#steps.at(-1)
    if (previous) previous.endMs = startMs
    const kinds = [...new Set(faults.map(({ kind }) => kind))]
    const step: OpenStep = { label, kinds, limits, startMs, endMs: Infinity, tookMs: 0, missing: [] }
    this.#steps.push(step)
    return step
  }

  async #perform(
    { faults: schedule, upgrades, limits }: PlannedStep,
    record: OpenStep,
    faults: ApplicationFaults,
  ): Promise<void> {
    const site = this.#site
    const scheduledMs = Math.max(0, ...schedule.map(({ atMs, durationMs }) => atMs + durationMs))
    const deadlineMs = site.cluster.nowMs() + scheduledMs + limits.stepTimeMs
    const log: ScheduleLog = {
      deadlineMs,
      upgrades,
      clientNode: this.#clients.program?.node,
      subjects: [],
      misses: [],
    }
    await this.#run.play(schedule, (onInjection) => faults.run(schedule, log, onInjection))
    try {
      if (log.stuck !== undefined) throw new StepStuck(log.stuck)
      await untilNoHoldup(site, deadlineMs, () => holdupOf(site))
      const settledMs = this.#run.nowMs()
      record.tookMs = settledMs - record.startMs
      // A step that has only just ended in time still gets its calm period.
      const calmDeadlineMs = Math.max(deadlineMs, site.cluster.nowMs() + this.#lagMs + calmWaitMsMax)
      await untilNoHoldup(site, calmDeadlineMs, async () => this.#clientHoldup(settledMs))
    } catch (error) {
      if (!(error instanceof StepStuck)) throw error
      record.stuck = error.message
      record.tookMs = this.#run.nowMs() - record.startMs
    }
    const subjects = [...new Set(log.subjects)].join(', ')
    if (schedule.length === 1 && subjects !== '' && !record.label.endsWith(subjects))
      record.label += ` (${subjects})`
    record.waitedForNode = log.waitedForNode
    if (log.misses.length >= schedule.length)
      record.untested = [...new Set(log.misses)].join('; ') || 'it has no fault'
  }

  /** A pod that is Ready need not work yet, so a step goes on while its clients fail. */
  #clientHoldup(settledMs: number): Holdup | undefined {
    const { program, kind } = this.#clients
    program?.requireRunning()
    const since = this.#run.attempts.filter(({ returnMs }) => returnMs >= settledMs)
    const failures = since.filter(({ error }) => error !== undefined)
    const isPatient = kind !== 'replicas' && this.#run.nowMs() < settledMs + calmWaitMsMax / 2
    const calmFromMs = isPatient
      ? failures.reduce((latest, { returnMs }) => Math.max(latest, returnMs), settledMs)
      : settledMs
    const late = since.filter(
      ({ outcome, callMs }) => outcome === 'acknowledged' && callMs >= calmFromMs + this.#lagMs + calmMs,
    )
    const clients = new Set(kind === 'http' ? this.#run.attempts.map(({ client }) => client) : [])
    if (late.length > 0 && [...clients].every((name) => late.some(({ client }) => client === name)))
      return undefined
    return {
      reason: `the pods are ready, but the clients still fail: ${describeErrors(failures)}`,
      isBlocked: true,
    }
  }

  async #end(step: OpenStep): Promise<void> {
    this.#clients.program?.requireRunning()
    const earlier = new Set(this.#steps.flatMap(({ missing }) => missing))
    step.missing = (await this.#clients.missingValues()).filter((value) => !earlier.has(value))
    const lost = step.missing.map((value) => ({ value, client: '', acknowledgedMs: step.startMs }))
    const { record } = this
    const result = stepResultsOf(record, this.#run.attempts, lost).at(-1)
    if (result) this.#plan.onProgress?.(stepLine(result, record))
  }

  async #followRoles(signal: AbortSignal): Promise<void> {
    const site = this.#site
    for (;;) {
      try {
        const running = (await podsAt(site)).filter(
          (pod) => pod.status.phase === 'Running' || isPodTerminating(pod),
        )
        const checked = await checkPrimary(site, running)
        this.#lives.notePrimaries(
          checked.filter(({ failure }) => failure === undefined).map(({ pod }) => pod.metadata.uid),
        )
      } catch {
        // A fault may have stopped the API. The page then shows the last known roles.
      }
      await sleep(site.internals.platform.clock, roleIntervalMs, signal)
    }
  }
}

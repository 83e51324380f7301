/** One run of the scenario on a fresh cluster, with or without perturbations. */
import { messageOf } from '../../lib/platform/assert.ts'
import { InvariantViolation } from '../../cluster/library/clients/state-observer.ts'
import type { ArmedFault } from '../../cluster/library/clients/types.ts'
import type { Cluster } from '../../cluster/library/types.ts'
import type { Config } from './config.ts'
import { Monitor, type MonitorParts, type MonitoredStep } from './monitor.ts'
import { deletionsOf, type Perturbation, type StepActivity } from './perturbation.ts'
import { missingThings } from './project/missing-things.ts'
import type { PreparedStep } from './scenario.ts'
import type { StateSnapshot } from './snapshot.ts'
import type { Problem, TraceEntry } from './types.ts'
import type { UnfinishedRun } from './unfinished-run.ts'

/** Exits per step that are tolerated, in addition to one for each injected fault. */
const exitsMax = 4
const pollMs = 50
/** client-go waits up to this long before it lists again, if its watches keep failing. */
const relistDelayMsMax = 60_000
/** An object that changes this many times is in a loop. */
const churnMax = 1000
/** Once a step has timed out, this many changes to one object are enough to count as a loop. */
const churnAtTimeoutMax = 20

/**
 * The part of the settle time for which the expected state must last. It is larger after a fault, because a
 * retry may still follow.
 */
const holdShare = { perturbed: 1 / 8, faultFree: 1 / 20 }

export interface TrialPlan {
  readonly seed: number
  readonly perturbations?: readonly Perturbation[]
  /** The expected outcome of a step. Steps without one run until they are idle. */
  readonly oracle?: (step: number) => TrialOracle | undefined
  /** How long a wrong state must persist. Default: `Config.recoveryMs`. */
  readonly recoveryMs?: number
  readonly lastStep?: number
  readonly omittedStep?: number
  /** Starts the controller from scratch, instead of restoring the snapshot from after its first start. */
  readonly isCold?: boolean
  /** For a step without an oracle: how long its present state must last. Undefined means until it is idle. */
  readonly waitMs?: (step: number, monitor: Monitor) => number | undefined
  /** For a step without an oracle: the problems to report for its state if the run is interrupted. */
  readonly problemsIfInterrupted?: (step: number, snapshot: StateSnapshot) => readonly Problem[]
  /** Called after each step. The run ends if it returns true. */
  readonly endsAfter?: (step: number, outcome: StepOutcome, trace: readonly TraceEntry[]) => boolean
}

export interface StepOutcome extends MonitoredStep, StepActivity {
  /** How long the final state had lasted when the step ended. */
  readonly stableMs: number
  readonly watched: ReadonlySet<string>
  /** The custom resources whose status says that the controller has not seen their latest spec. */
  readonly unobserved: readonly string[]
  /** The pods that are unschedulable only because there are too few nodes. */
  readonly unplaced: readonly string[]
}

export interface TrialOracle {
  compare(snapshot: StateSnapshot): readonly Problem[]
  /** Removes the problems that were already reported, unless they must end the run. */
  withoutKnown(problems: readonly Problem[]): readonly Problem[]
  readonly watched: ReadonlySet<string>
}

export interface TrialResult {
  readonly steps: readonly StepOutcome[]
  readonly injected: readonly Perturbation[]
  /** Found in the last of `steps`. */
  readonly problems: readonly Problem[]
  /** Why the run ended without a verdict. */
  readonly inconclusiveReason: string | undefined
  readonly trace: readonly TraceEntry[]
}

export class ControllerTrial {
  readonly #config: Config
  readonly #plan: TrialPlan
  readonly #parts: MonitorParts
  readonly #monitor: Monitor
  readonly #steps: StepOutcome[] = []
  readonly #armed = new Map<Perturbation, ArmedFault>()
  readonly #ended = new AbortController()
  /** The perturbations that are holding back watch events. */
  #holds: Extract<Perturbation, { kind: 'delay' | 'expire' | 'skip' }>[] = []
  #stepIndex = 0
  #isActing = false
  /** What the running step is waiting for. */
  #unmet: string | undefined
  #problems: readonly Problem[] = []
  #inconclusiveReason: string | undefined
  /** Set while the controller has not replaced a watch that expired. */
  #relistDelayMs = 0

  constructor(config: Config, plan: TrialPlan, parts: MonitorParts) {
    this.#config = config
    this.#plan = plan
    this.#parts = parts
    this.#monitor = new Monitor(parts)
  }

  get trace(): readonly TraceEntry[] {
    return [...this.#monitor.trace]
  }

  /** What the run has shown so far. A state counts only once the controller has stopped working on it. */
  soFar(): UnfinishedRun {
    const monitor = this.#monitor
    const index = this.#stepIndex
    const hasStoppedWorking = monitor.stalledMs >= this.#config.settleMs && this.#holds.length === 0
    const oracle = this.#plan.oracle?.(index)
    const problemsOf = (snapshot: StateSnapshot) =>
      oracle
        ? oracle.withoutKnown(oracle.compare(snapshot))
        : (this.#plan.problemsIfInterrupted?.(index, snapshot) ?? [])
    return {
      step: this.#config.steps[index]?.name ?? '',
      injected: this.#injected,
      exits: [...monitor.step.exits],
      problems: hasStoppedWorking ? problemsOf(monitor.snapshot()) : [],
      trace: this.trace,
    }
  }

  get #isOver(): boolean {
    return this.#problems.length > 0 || this.#inconclusiveReason !== undefined || this.#ended.signal.aborted
  }

  get #isQuiet(): boolean {
    return !this.#isActing && this.#monitor.quietMs >= this.#config.settleMs
  }

  /** How much longer than usual the controller may take to recover. */
  get #graceMs(): number {
    // After a restart, a controller such as Kueue may wait for one Lease duration before it handles the
    // events that it saw before it was elected.
    const hasRestarted = this.#injected.some(({ kind }) => kind === 'crash' || kind === 'stale')
    const electionMs = hasRestarted ? this.#monitor.leaseDurationMs() : 0
    return Math.max(this.#monitor.step.announcedDelayMs, this.#relistDelayMs, electionMs)
  }

  get #injected(): readonly Perturbation[] {
    return [...this.#armed].filter(([, { hasFired }]) => hasFired).map(([perturbation]) => perturbation)
  }

  async run(cluster: Cluster, onStarted: (startup: MonitoredStep) => Promise<void>): Promise<TrialResult> {
    const monitor = this.#monitor
    try {
      for (const [index, step] of this.#config.steps.entries()) {
        await this.#runStep(cluster, step, index)
        const outcome = {
          ...monitor.step,
          snapshot: monitor.snapshot(),
          idsByUid: monitor.idsByUid,
          stableMs: monitor.stableMs,
          watched: this.#parts.proxy.watches.watchedResources,
          unobserved: monitor.unobserved(),
          unplaced: step.isBad ? [] : monitor.unplaced(),
        }
        this.#steps.push(outcome)
        if (this.#isOver || this.#plan.endsAfter?.(index, outcome, monitor.trace)) break
        if (index === this.#plan.lastStep) break
        if (index === 0) await onStarted(monitor.step)
      }
    } finally {
      this.#ended.abort()
    }
    return {
      steps: this.#steps,
      injected: this.#injected,
      problems: this.#problems,
      inconclusiveReason: this.#inconclusiveReason,
      trace: this.trace,
    }
  }

  async #runStep(cluster: Cluster, step: PreparedStep, index: number): Promise<void> {
    const { proxy, controller, observer } = this.#parts
    const own = (this.#plan.perturbations ?? []).filter((one) => one.step === index)
    const isAfterSkip = this.#holds.length > 0
    this.#stepIndex = index
    this.#monitor.beginStep(step.name)
    if (index === this.#plan.omittedStep) return
    // What a controller misses in a short downtime depends on the machine's speed. A replay has exactly one
    // fault. In that case, use a downtime that is long enough to give the same result on any machine.
    controller.downtimeMs = own.length === 1 ? this.#config.settleMs : undefined
    for (const perturbation of own) this.#arm(perturbation)
    if (index === 0) await controller.start()
    void this.#act(cluster, step, isAfterSkip)
    if (this.#holds.length > 0) {
      await this.#hold(this.#holds)
      // Wait for a running script or a finalizer before the next step, as a user would.
      const isBlocked = this.#isActing || observer.objects.some(({ metadata }) => metadata.deletionTimestamp)
      const startsSkip = !isAfterSkip && own.some(({ kind }) => kind === 'skip')
      // A `skip` keeps holding back the watch events through the next step.
      if (startsSkip && !isBlocked) return
      this.#release()
    }
    await this.#settle(index, isAfterSkip || own.length > 0)
    for (const perturbation of own) if (perturbation.kind === 'stale') await this.#restartStale(perturbation)
    proxy.faults.heal()
  }

  #arm(perturbation: Perturbation): void {
    const { proxy } = this.#parts
    const isWriteFault = 'verb' in perturbation
    if (isWriteFault) {
      this.#armed.set(perturbation, proxy.arm(perturbation.kind, perturbation))
    } else if (perturbation.kind !== 'stale') {
      this.#armed.set(perturbation, proxy.faults.delayWatch(perturbation.resource))
      this.#holds.push(perturbation)
      this.#monitor.note('fault', `holding back watch events for ${perturbation.resource}`)
    }
  }

  /**
   * Performs the step's action. It runs concurrently with the waits for the controller, because a script may
   * itself wait for the controller.
   */
  async #act(cluster: Cluster, step: PreparedStep, isAfterSkip: boolean): Promise<void> {
    this.#isActing = true
    try {
      const { isServing, observer } = this.#parts
      await this.#poll(async () =>
        (await isServing()) ? undefined : "the controller's webhook server is not accepting connections",
      )
      if (!this.#isOver) await step.run(cluster, this.#ended.signal)
      await this.#poll(() => step.unmet?.(observer.state))
    } catch (error) {
      // This step may need the result of the skipped step, so its failure is not a finding. End the run
      // without reporting it.
      if (isAfterSkip) {
        this.#armed.clear()
        this.#ended.abort()
      } else {
        this.#problems = [{ type: 'step failed', subject: step.name, details: messageOf(error).split('\n') }]
      }
    }
    this.#isActing = false
    this.#monitor.markActive()
  }

  async #poll(unmet: () => Promise<string | undefined> | string | undefined): Promise<void> {
    for (;;) {
      this.#unmet = await unmet()
      if (!this.#unmet || this.#isOver) return
      await this.#parts.sleep(pollMs)
    }
  }

  /** Lets the controller act on its outdated view. It may loop meanwhile, so the wait is bounded. */
  async #hold(perturbations: readonly Perturbation[]): Promise<void> {
    const { settleMs } = this.#config
    const monitor = this.#monitor
    let heldMs = 0
    await this.#until((tickMs) => {
      const hasFired = perturbations.some((one) => this.#armed.get(one)?.hasFired)
      monitor.step.churn.clear()
      if (!hasFired) return !this.#isActing && monitor.stableMs >= settleMs
      if (!this.#parts.controller.isBusy()) heldMs += tickMs
      const isWaiting = this.#isActing || monitor.transitionDelayMs() !== undefined
      const quietNeededMs = isWaiting ? settleMs / 2 : settleMs / 5
      const heldMsMax = 2 * settleMs
      return monitor.quietMs >= quietNeededMs || heldMs >= heldMsMax
    })
  }

  #release(): void {
    const { proxy } = this.#parts
    for (const { kind, resource } of this.#holds.splice(0)) {
      if (kind !== 'delay') proxy.faults.expireWatch(resource)
      this.#monitor.note(
        'fault',
        `the watch on ${resource} ${kind === 'delay' ? 'catches up' : 'expires with 410 Gone'}`,
      )
    }
    proxy.catchUp()
    this.#monitor.markActive()
  }

  async #restartStale(perturbation: Extract<Perturbation, { kind: 'stale' }>): Promise<void> {
    const { proxy, controller } = this.#parts
    const { viewStep, deletion } = perturbation
    const viewed = this.#steps[viewStep] ?? this.#monitor.step
    const source = deletion ? deletionsOf(viewed.writes, deletion.resource)[deletion.nth - 1] : viewed
    const revision = source?.viewRevision
    if (!revision || this.#isOver) return
    this.#monitor.note(
      'fault',
      `restarting against an apiserver whose cache is at resourceVersion ${revision}`,
    )
    const watched = proxy.watches.watchedResources
    controller.restart()
    this.#armed.set(perturbation, proxy.makeStale(String(revision), perturbation.isCustomOnly))
    this.#monitor.markActive()
    await this.#awaitWatches(watched)
    await this.#hold([perturbation])
    this.#monitor.note('fault', 'the apiserver catches up')
    this.#release()
    await this.#settle(perturbation.step, true)
  }

  /**
   * Waits until the controller watches all `resources`. A starting controller may pause before each list,
   * because of client-go's rate limit. The wait is bounded, because the controller may start some informers
   * only on demand.
   */
  async #awaitWatches(resources: ReadonlySet<string>): Promise<void> {
    let waitedMs = 0
    await this.#until((tickMs) => {
      this.#monitor.step.churn.clear()
      if (!this.#parts.controller.isBusy()) waitedMs += tickMs
      return (
        this.#monitor.watchesAll(resources) ||
        waitedMs >= Math.min(this.#config.recoveryMs, this.#config.timeoutMs / 2)
      )
    })
  }

  async #settle(index: number, isPerturbed: boolean): Promise<void> {
    const oracle = this.#plan.oracle?.(index)
    if (oracle)
      await this.#awaitExpected(index, oracle, isPerturbed ? holdShare.perturbed : holdShare.faultFree)
    else await this.#until(() => this.#isIdle(index))
  }

  #isIdle(index: number): boolean {
    const { settleMs, recoveryMs } = this.#config
    // Without an expected state to compare with, use the longer of the two waits, even if there was no fault.
    if (this.#isActing || this.#monitor.quietMs < holdShare.perturbed * settleMs) return false
    const waitMs = this.#plan.waitMs?.(index, this.#monitor)
    if (waitMs !== undefined) return waitMs === 0 || (this.#isQuiet && this.#hasLasted(waitMs))
    return this.#isQuiet && (!this.#mayContinue(index) || this.#hasLasted(recoveryMs))
  }

  /** A step ends soon after it reaches the expected state. Only a wrong state is given the full time. */
  async #awaitExpected(index: number, oracle: TrialOracle, share: number): Promise<void> {
    const monitor = this.#monitor
    const { proxy } = this.#parts
    const { recoveryMs = this.#config.recoveryMs } = this.#plan
    let compared: { readonly snapshot: StateSnapshot; readonly problems: readonly Problem[] } | undefined
    // An object that keeps changing always differs, so this leaves out the problems of type `different`.
    const missingOrExtraObjects = (): readonly Problem[] =>
      oracle.withoutKnown(oracle.compare(monitor.snapshot())).filter(({ type }) => type !== 'different')
    await this.#until(() => {
      // A controller that records each of its failed retries never becomes idle, so judge it once nothing
      // else has changed for a long time.
      const stalledMsMax = Math.max(this.#config.timeoutMs, recoveryMs + this.#graceMs)
      const isRetryingForever =
        monitor.stalledMs >= stalledMsMax && monitor.stableMs < recoveryMs + this.#graceMs
      if (!this.#isActing && isRetryingForever) this.#problems = missingOrExtraObjects()
      if (this.#isOver) return true
      if (this.#isActing || monitor.quietMs < share * this.#config.settleMs) return false
      const snapshot = monitor.snapshot()
      if (compared?.snapshot !== snapshot) compared = { snapshot, problems: oracle.compare(snapshot) }
      const isWatching = monitor.watchesAll(oracle.watched)
      const hasExpired = this.#injected.some(({ kind }) => kind === 'expire' || kind === 'skip')
      this.#relistDelayMs = hasExpired && !isWatching ? relistDelayMsMax : 0
      if (!this.#isQuiet) return isWatching && compared.problems.length === 0

      // Disarm the write faults, because each further failure would double the controller's backoff until no
      // wait is long enough. Crashes may go on, since they reset the backoff.
      if (this.#injected.some(({ step, kind }) => step === index && kind !== 'crash')) proxy.disarmWrites()
      const problems = oracle.withoutKnown(compared.problems)
      const isIrreparable = problems.some(({ type }) => type === 'wrongly deleted')
      if (isIrreparable || this.#hasLasted(recoveryMs, this.#graceMs)) this.#problems = problems
      return problems.length === 0
    })
    if (this.#problems[0]?.type === 'never settles')
      this.#problems = [...this.#problems, ...missingOrExtraObjects()]
  }

  #hasLasted(durationMs: number, graceMs = 0): boolean {
    const extraMs = this.#monitor.stableMs - durationMs
    return extraMs >= graceMs && extraMs >= (this.#monitor.transitionDelayMs() ?? 0)
  }

  /**
   * Whether a quiet step may be unfinished. The controller may be blocked, for example in a call to a pod.
   */
  #mayContinue(index: number): boolean {
    const monitor = this.#monitor
    const step = this.#config.steps[index]
    if (step?.isBad) return false
    if (monitor.transitionDelayMs() !== undefined) return true
    return (
      (step?.objects !== undefined && monitor.step.writes.length === 0) || monitor.unobserved().length > 0
    )
  }

  async #until(isDone: (tickMs: number) => boolean): Promise<void> {
    const monitor = this.#monitor
    let waitedMs = 0
    let injectedCount = 0
    while (!this.#isOver) {
      const tickMs = await monitor.tick()
      this.#config.signal?.throwIfAborted()
      this.#checkHealth()
      if (this.#isOver || (this.#parts.controller.isRunning && isDone(tickMs))) return
      waitedMs += tickMs
      // Each fault causes work of its own, so restart the timeout and the count of changes.
      if (this.#injected.length > injectedCount) {
        injectedCount = this.#injected.length
        waitedMs = 0
        monitor.step.churn.clear()
      }
      // The timeout does not cut short the wait for a recovery, or for a retry that was announced.
      const recoveringMs = Math.max(
        monitor.quietMs,
        Math.min(monitor.stalledMs, this.#config.recoveryMs + this.#graceMs),
        monitor.step.announcedDelayMs,
      )
      if (waitedMs - (this.#isActing ? 0 : recoveringMs) > this.#config.timeoutMs) this.#timeOut()
    }
  }

  #checkHealth(): void {
    const { observer, controller } = this.#parts
    const { exits } = this.#monitor.step
    const faultCount = this.#injected.length
    if (observer.failure instanceof InvariantViolation) {
      const [subject = '', ...details] = observer.failure.detail.split('\n')
      this.#problems = [{ type: 'invariant', subject, details, revision: observer.checkedRevision }]
    } else if (observer.failure) {
      throw observer.failure
    } else if (exits.length > 0 && this.#steps.length === 0 && faultCount === 0) {
      const howItEnded = exits[0]
      throw this.#startupError(`the controller ${howItEnded} during startup`)
    } else if (exits.length > exitsMax + faultCount) {
      const howItEnded = exits.at(-1)
      const subject = `the controller repeatedly ${howItEnded}`
      this.#problems = [{ type: 'crash loop', subject, details: controller.output.slice(-6) }]
    } else {
      this.#checkChurn(churnMax)
    }
  }

  #checkChurn(countMax: number): void {
    const problems = [...this.#monitor.step.churn]
      .filter(([, { count }]) => count >= countMax)
      .map(
        ([subject, { count, last, fields }]): Problem => ({
          type: 'never settles',
          subject,
          details: [`changed ${count} times, last ${last}`],
          ...(fields && { fields }),
        }),
      )
    if (problems.length > 0) this.#problems = problems
  }

  #timeOut(): void {
    const within = `within ${this.#config.timeoutMs / 1000} s`
    if (!this.#monitor.isConnected)
      throw this.#startupError(
        `the controller sent no request ${within}; it must use $KUBECONFIG, or take {kubeconfig} as an argument`,
      )
    if (!this.#isActing) this.#checkChurn(churnAtTimeoutMax)
    const name = this.#config.steps[this.#steps.length]?.name ?? ''
    if (this.#unmet !== undefined) {
      const message = `still waiting after ${this.#config.timeoutMs / 1000} s: ${this.#unmet}`
      if (this.#steps.length === 0 && this.#injected.length === 0) throw this.#startupError(message)
      this.#problems = [{ type: 'step failed', subject: name, details: [message] }]
    }
    if (!this.#isOver)
      this.#inconclusiveReason = `${name} did not ${this.#isActing ? 'finish' : 'settle'} ${within}`
  }

  #startupError(message: string): Error {
    const output = this.#parts.controller.output.filter((line) => !line.startsWith('[the controller '))
    const lines = [message, ...output.slice(-15)].join('\n    | ')
    return new Error([lines, ...missingThings(output.slice(-30))].join('\n    '))
  }
}

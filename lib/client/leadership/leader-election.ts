/**
 * Leader election with a Lease (client-go `tools/leaderelection`), and with fenced terms where the apiservers
 * support them (docs/decisions/fenced-leaders.md, harness/spec/tla/Terms.tla).
 *
 * Clocks are never compared between machines. A candidate waits until the Lease has been unchanged for
 * `leaseDurationMs` on its own monotonic clock, then acquires it with a conditional update. A leader that
 * cannot renew for `renewDeadlineMs` stops before that:
 *
 *   leader     renew ok ──► … no renewal … ──► stops at renewDeadline (10 s)
 *   candidate  sees change ─────────────────────────────► may acquire at leaseDuration (15 s)
 *
 * A holder that promises to fence its writes may be replaced at any time; `suspicion.ts` decides when. Two
 * processes can then believe that they lead, but only the writes of one are applied.
 *
 * `candidate.ts` has the states and the rules. This file sends the requests and sets the timers.
 */
import { termRecordOf } from '../../api/coordination/leader-term.ts'
import { leases } from '../../api/coordination/lease.ts'
import { isAlreadyExists, isConflict, isNotFound } from '../../api/meta/status.ts'
import type { Lease } from '../../api/types.ts'
import { assert, AssertionFailed, defined, messageOf } from '../../platform/assert.ts'
import { exactClock, parseTime, sleep, withLivenessClock } from '../../platform/clock.ts'
import { sometimes } from '../../platform/instrumentation/coverage.ts'
import { absenceLevel, backoffMs, backoffs, StallRecord } from '../../platform/timeouts/liveness.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import { type Random, uuid } from '../../platform/random.ts'
import { withAnySignal } from '../../platform/async/signals.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../platform/async/tasks.ts'
import type { LeaseStep } from '../../trace/events.ts'
import type { ComponentClient, CallOptions, Fence } from '../api-client.ts'
import {
  type LeaseCandidate,
  type CandidateConfig,
  type CandidateEvent,
  canRelease,
  type Holder,
  isLeaseOfTerm,
  isOwnLease,
  type LeaseWrite,
  newCandidate,
  showsLatestWrite,
  stepCandidacy,
} from './candidate.ts'
import {
  acquireJitterFactor,
  durationMsOf,
  type LeaderElectionTimings,
  LeaseTiming,
  retryPeriodMsOf,
} from './lease-timing.ts'
import { LeaseView } from './lease-view.ts'
import { type LeaseWriter, leasesFor, released } from './lease-writes.ts'
import { awaitSuspicion } from './suspicion.ts'
import { TermDeadline } from './term-deadline.ts'
import { type LeaderTerm, TermFence } from './term.ts'

export interface LeaderElectionSettings extends Partial<LeaderElectionTimings> {
  /**
   * Whether this candidate may replace a fenced holder before its Lease expires, and may be replaced in the
   * same way. Default: true, unless the caller sets one of the timings.
   */
  readonly takesOverEarly?: boolean | undefined
}

export interface LeaderElectionOptions {
  readonly client: ComponentClient
  readonly leaseName: string
  /** Default kube-system. */
  readonly namespace?: string | undefined
  /** The Lease's holderIdentity. Must be unique among the candidates. */
  readonly identity: string
  readonly settings?: LeaderElectionSettings | undefined
  /** Called and awaited on each acquisition. `replica.ts` has the rules for its work. */
  readonly onStartedLeading: (term: LeaderTerm) => void | Promise<void>
  /**
   * Returns why the leader cannot do its work, or undefined if it can. A leader that cannot work releases the
   * Lease to another candidate.
   */
  readonly obstacle?: () => string | undefined
}

export interface LeaderElection extends Component {
  isLeading(): boolean
  /** The holder last seen; undefined while unknown or free. */
  holder(): string | undefined
  /** Why this candidate would be unable to lead, or undefined if nothing prevents it. */
  stall(): string | undefined
}

export type ElectionPlatform = Pick<Platform, 'clock' | 'random' | 'log' | 'metrics' | 'recorder' | 'fatal'>

/** The retry period while a standby cannot read the Lease, or when it may take the Lease at once. */
const promptRetryMs = 100
/** The retry period after several seconds of failures. With its jitter, it stays below a second. */
const outageRetryMs = 400
/** The number of prompt retries. A renewal that is resent after a failover can conflict with itself. */
const failoverRetries = 2

/**
 * Starts campaigning. `close` releases the Lease, so that another candidate need not wait for it to expire.
 */
export function runLeaderElection(
  platform: ElectionPlatform,
  options: LeaderElectionOptions,
): LeaderElection {
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const elector = new Elector(withLivenessClock(platform), options)
  tasks.run(`leader election ${options.leaseName}`, (signal) => elector.run(signal))
  return {
    isLeading: () => elector.candidate.role.kind === 'holder',
    holder: () => elector.view.holder,
    stall: () => {
      const { role } = elector.candidate
      return (role.kind === 'resting' ? role.resignation : undefined) ?? elector.attempts.reason
    },
    close: async () => {
      await tasks.close()
      await elector.release()
    },
  }
}

class Elector {
  readonly view: LeaseView
  readonly attempts: StallRecord
  candidate: LeaseCandidate = newCandidate
  readonly #platform: ElectionPlatform
  readonly #options: LeaderElectionOptions
  readonly #namespace: string
  readonly #timing: LeaseTiming
  readonly #config: CandidateConfig & LeaseWriter
  readonly #random: Random
  /** Called after each step. */
  #onStep: (() => void) | undefined
  #latestWrite: LeaseWrite | undefined
  /** Set when the standbys should learn of a change before the next regular renewal. */
  #isRenewalDue = false
  /**
   * Set when an apiserver refuses a fenced request. Until this time, the other apiservers may still wrongly
   * report that all apiservers can fence.
   */
  #unsupportedUntilMs = 0
  readonly #level: () => 'info' | 'warn'
  /** When each warning was last logged. */
  readonly #warnedMs = new Map<string, number>()

  constructor(platform: ElectionPlatform, options: LeaderElectionOptions) {
    const { client, leaseName, identity, namespace = 'kube-system' } = options
    const { takesOverEarly, ...timings } = options.settings ?? {}
    this.#platform = platform
    this.#level = absenceLevel(platform.clock)
    this.#options = options
    this.#namespace = namespace
    this.#timing = new LeaseTiming(platform.clock, timings)
    this.#random = platform.random.fork(`leader-election/${identity}`)
    this.#config = {
      ...this.#timing.configured,
      identity,
      processId: uuid(this.#random),
      timing: this.#timing,
      takesOverEarly: takesOverEarly ?? Object.values(timings).every((value) => value === undefined),
    }
    this.view = new LeaseView(platform, client.resource(leases, namespace), leaseName)
    this.attempts = new StallRecord(platform.clock)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#platform
    while (!signal.aborted) {
      await this.#following(undefined, () => this.#standBy(signal))
      if (this.candidate.role.kind !== 'holder') return
      if (signal.aborted) return this.#step({ kind: 'end' })
      const fence = this.#newFence()
      const rest = await this.#following(fence, async () => {
        await this.#lead(fence, signal)
        const { role } = this.candidate
        assert(role.kind === 'resting', `a ${role.kind} after the end of a term`)
        if (signal.aborted || role.resignation) await this.release()
        return role
      })
      if (rest.resignation)
        log.warn('gave up the Lease', { lease: this.#options.leaseName, reason: rest.resignation })
      await sleep(clock, rest.untilMs - clock.monotonicMs(), signal).catch(() => {})
      this.#step({ kind: 'rested' })
    }
  }

  /** Releases the Lease if it belongs to this candidate's last term. On failure it simply expires. */
  async release(): Promise<void> {
    const { clock, log } = this.#platform
    if (!canRelease(this.candidate, this.view, clock.monotonicMs())) return
    this.#step({ kind: 'released' })
    try {
      const lease = released(defined(this.view.lease, 'the Lease'), clock.wallMs())
      await this.view.write(lease, { timeoutMs: this.#config.retryPeriodMs })
    } catch (error) {
      log.debug('lease not released', { lease: this.#options.leaseName, error: messageOf(error) })
    }
  }

  get #holder(): Holder {
    const { role } = this.candidate
    assert(role.kind === 'holder', `a ${role.kind} acts as the holder`)
    return role
  }

  #step(event: CandidateEvent): void {
    this.candidate = stepCandidacy(this.#config, this.candidate, event, this.#platform.clock.monotonicMs())
    this.#onStep?.()
  }

  #record(step: LeaseStep, atMs?: number): void {
    const { recorder } = this.#platform
    recorder?.record({
      type: 'lease',
      atMs: atMs ?? recorder.nowMs(),
      lease: this.#options.leaseName,
      ...step,
    })
  }

  /**
   * Waits until the holder is suspected. The suspicion is recorded in the trace only after the reads have
   * confirmed it, because many renewals on a busy machine are a little late.
   */
  async #awaitSuspicion(signal: AbortSignal): Promise<Lease | undefined> {
    const { clock, recorder } = this.#platform
    let noticedMs: number | undefined
    const suspected = await awaitSuspicion(clock, this.view, signal, () => (noticedMs = recorder?.nowMs()))
    const { holder = '', record } = this.view
    if (suspected)
      this.#record({ step: 'suspected', holder, isDisconnected: record?.isDisconnected === true }, noticedMs)
    return suspected
  }

  #recordClaim(suspected: Lease | undefined): void {
    const { lease, holder } = this.view
    const renewedMs = parseTime(lease?.spec?.renewTime ?? '')
    const renewedAgoMs = renewedMs && Math.max(0, this.#platform.clock.wallMs() - renewedMs)
    const whyOther = lease === suspected ? 'suspected' : 'expired'
    const why = holder === undefined ? 'free' : holder === this.#options.identity ? 'own' : whyOther
    this.#record({ step: 'claimed', holder, why, renewedAgoMs })
  }

  /** Watches the Lease during `work`. */
  async #following<T>(fence: Fence | undefined, work: () => Promise<T>): Promise<T> {
    const tasks = new TaskGroup((error) => this.#platform.fatal(error))
    if (this.#config.takesOverEarly)
      tasks.run('watch of the Lease', (signal) => this.view.follow(signal, fence))
    try {
      return await work()
    } finally {
      await tasks.close()
    }
  }

  /** Returns when this candidate holds the Lease, or `signal` aborts. */
  async #standBy(signal: AbortSignal): Promise<void> {
    const { clock } = this.#platform
    const { view } = this
    let suspected: Lease | undefined
    while (!signal.aborted) {
      await this.#attempt(signal, async (options) => {
        await view.read(options)
        // Do not `await` between this decision and the write. The write must be conditional on the version of
        // the Lease on which the decision was based.
        const slowdown = this.#timing.slowdown()
        const canFence = this.#canFence()
        this.#step({ kind: 'acquire', seen: view, suspected, slowdown, canFence })
        if (this.candidate.role.kind !== 'claimant') return
        this.#recordClaim(suspected)
        await this.#write(options)
      })
      if (this.candidate.role.kind === 'holder') return
      const { lease, record } = view
      // Retry soon if there is no other holder to wait for, or if the Lease could not be read.
      const isUrgent = !lease || this.attempts.isFailing || isOwnLease(this.#config, this.candidate, view)
      const isOutage = this.attempts.reason !== undefined
      if (!isUrgent || isOutage) suspected = undefined
      if (!isUrgent && this.#config.takesOverEarly && view.canAllFence && record?.renewsWithinMs) {
        suspected = await this.#awaitSuspicion(signal)
        continue
      }
      const periodMs = Math.min(
        retryPeriodMsOf(this.#config, durationMsOf(this.#config, lease)),
        isUrgent
          ? stretchMs(isOutage ? outageRetryMs : promptRetryMs, clock.slowdown())
          : Number.POSITIVE_INFINITY,
      )
      const delayMs = periodMs * (1 + this.#random.float() * acquireJitterFactor)
      await view.wait(delayMs, signal, () => view.lease !== lease)
    }
  }

  #newFence(): TermFence {
    const { id, mode } = this.#holder.term
    const onUnsupported = (): void => {
      const durationMs = stretchMs(this.#config.leaseDurationMs, this.#timing.slowdown())
      this.#unsupportedUntilMs = this.#platform.clock.monotonicMs() + durationMs
      this.#renewSoon()
    }
    const term = { namespace: this.#namespace, leaseName: this.#options.leaseName, id }
    return new TermFence(term, {
      isFenced: mode.kind === 'fenced',
      onUnsupported,
      onApplied: () => {
        if (this.view.record?.renewsWithinMs && this.#timing.recordWork()) this.#renewSoon()
      },
      record: (step) => this.#record(step),
    })
  }

  #canFence(): boolean {
    return this.view.canAllFence && this.#platform.clock.monotonicMs() >= this.#unsupportedUntilMs
  }

  #renewSoon(): void {
    this.#isRenewalDue = true
    this.view.wake()
  }

  /** Runs the leader's work, and returns when both the term and that work have ended. */
  async #lead(fence: TermFence, signal: AbortSignal): Promise<void> {
    const { clock, log, metrics } = this.#platform
    const { leaseName, identity } = this.#options
    const status = metrics.gauge({
      name: 'leader_election_master_status',
      help: '1 while this process leads.',
      labels: ['name'],
    })
    const work = new TaskGroup((error) => this.#platform.fatal(error))
    const deadline = new TermDeadline(clock, this.#config)
    this.#onStep = () => {
      const { role } = this.candidate
      if (role.kind === 'holder') fence.isFenced = role.term.mode.kind === 'fenced'
      deadline.follow(role)
    }
    this.#onStep()
    this.#isRenewalDue = false
    status.set(1, { name: leaseName })
    log.info('became leader', { lease: leaseName, identity })
    const { lease } = this.view
    this.#record({
      step: 'acquired',
      term: (lease?.spec?.leaseTransitions ?? 0) + 1,
      isFenced: fence.isFenced,
    })
    const term: LeaderTerm = {
      lease,
      signal: work.signal,
      fence,
      exclusiveFromMs:
        exactClock(clock).monotonicMs() + (this.#holder.term.waitsUntilMs - clock.monotonicMs()),
      exclusively: (unfenced) => deadline.exclusively(unfenced, work.signal),
      started: () => {
        if (work.isClosed || this.candidate.role.kind !== 'holder') return
        this.#step({ kind: 'started' })
        this.#record({ step: 'working' })
        if (this.view.record?.renewsWithinMs) this.#renewSoon()
      },
    }
    work.run('term', async () => await this.#options.onStartedLeading(term))
    await withAnySignal([signal, deadline.signal], (either) => this.#renew(fence, either))
    this.#onStep = undefined
    status.set(0, { name: leaseName })
    log.info(signal.aborted ? 'stopped leading' : 'lost leadership', { lease: leaseName, identity })
    this.#record({ step: signal.aborted ? 'stopped' : 'lost' })
    sometimes('leader election: a leader loses its Lease', !signal.aborted)
    await work.close()
  }

  /** Renews the Lease until the term ends. It ends at the latest when `signal` aborts. */
  async #renew(fence: TermFence, signal: AbortSignal): Promise<void> {
    const { clock } = this.#platform
    const { view } = this
    const isOver = (): boolean => signal.aborted || !isLeaseOfTerm(this.#holder.term, view)
    const isSuspected = (): boolean => Boolean(view.record?.isDisconnected || view.record?.isAsked)
    const isDue = (): boolean => isOver() || this.#isRenewalDue || isSuspected()
    // Hedge the renewal, because a standby takes over before the client gives up on a silent apiserver.
    const isHedged = this.#config.takesOverEarly
    const renew = (): Promise<boolean> =>
      this.#attempt(signal, (options) => this.#write({ ...options, isHedged }))
    while (this.candidate.role.kind === 'holder') {
      const periodMs = this.#timing.periodMs(this.#holder.periodMs)
      let dueMs = clock.monotonicMs() + periodMs
      await view.wait(periodMs, signal, isDue)
      this.#isRenewalDue = false
      this.#timing.choosePeriod()
      for (let retries = 0; !isOver() && !(await renew()); retries += 1) {
        const isUrgent = this.#config.takesOverEarly || retries < failoverRetries
        const delayMs = isUrgent ? backoffMs({ ...backoffs.urgent, maxMs: periodMs }, retries) : periodMs
        await view.wait(delayMs, signal, isOver)
        // The time spent on failed attempts does not count as lateness, because it says nothing about the
        // next renewal.
        dueMs = clock.monotonicMs()
      }
      if (isOver()) return this.#step({ kind: 'end' })
      this.#timing.recordLateness(clock.monotonicMs() - dueMs)
      const obstacle = fence.takeIsBlocked() ? 'its writes cannot be sent' : this.#options.obstacle?.()
      this.#step({ kind: 'checked', obstacle })
    }
  }

  /** Returns whether `requests` succeeded. After a conflict, it reads the Lease again. */
  async #attempt(signal: AbortSignal, requests: (options: CallOptions) => Promise<void>): Promise<boolean> {
    const options = {
      signal,
      timeoutMs: stretchMs(this.#config.renewDeadlineMs, this.#timing.slowdown()) / 2,
    }
    try {
      await requests(options)
      this.attempts.succeeded()
      return true
    } catch (error) {
      if (error instanceof AssertionFailed) throw error
      if (this.candidate.role.kind !== 'standby') this.#step({ kind: 'failed' })
      if (isConflict(error) || isAlreadyExists(error) || isNotFound(error)) {
        sometimes('leader election: a write of the Lease conflicts')
        await this.view
          .read(options)
          .catch((error: unknown) => this.#platform.log.debug('cannot read the Lease', { error }))
        this.#countAppliedRenewal()
      } else if (!signal.aborted) {
        this.attempts.failed(`cannot acquire or renew its Lease: ${messageOf(error)}`)
        const fields = { error: messageOf(error) }
        this.#warn('cannot acquire or renew the Lease', this.#config.retryPeriodMs, fields, this.#level())
      }
      return false
    }
  }

  /**
   * Counts a renewal as successful if the Lease shows it, although the request got a conflict. That happens
   * when the renewal conflicts with its own hedged or resent copy.
   */
  #countAppliedRenewal(): void {
    const { role } = this.candidate
    const write = this.#latestWrite
    const stored = this.view.lease
    if (role.kind === 'holder' && write && stored && showsLatestWrite(role.term, this.view))
      this.#step({ kind: 'stored', write, stored })
  }

  /** Writes the Lease for the term of a claimant or holder. @throws ApiError, NetworkError */
  async #write(options: CallOptions): Promise<void> {
    const { clock } = this.#platform
    const { role } = this.candidate
    assert(role.kind === 'claimant' || role.kind === 'holder', `a ${role.kind} writes the Lease`)
    const metadata = { name: this.#options.leaseName, namespace: this.#namespace }
    const current: Lease = this.view.lease ?? {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata,
    }
    const now = { sentMs: clock.monotonicMs(), slowdown: this.#timing.slowdown(), canFence: this.#canFence() }
    const { lease, fallbacks } = leasesFor(this.#config, role, current, { ...now, wallMs: clock.wallMs() })
    const write = { ...now, lease }
    this.#latestWrite = write
    this.#step({ kind: 'sent', write })
    const stored = await this.view.write(lease, options, fallbacks)
    // The Lease has not changed, so the standbys have seen no renewal.
    if (stored.metadata.resourceVersion === current.metadata.resourceVersion)
      throw new Error('admission has undone the whole renewal')
    this.#timing.recordWrite(clock.monotonicMs() - write.sentMs)
    this.#step({ kind: 'stored', write, stored })
    const isLonger = durationMsOf(this.#config, stored) > durationMsOf(this.#config, lease)
    if (isLonger || termRecordOf(stored)?.id !== role.term.id)
      this.#warn(
        'an admission policy or webhook changes or refuses the Lease, which can delay a failover',
        600_000,
      )
  }

  /** Logs a warning, but not more often than `everyMs`. */
  #warn(message: string, everyMs: number, fields = {}, level: 'info' | 'warn' = 'warn'): void {
    const { clock, log } = this.#platform
    if (clock.monotonicMs() - (this.#warnedMs.get(message) ?? Number.NEGATIVE_INFINITY) < everyMs) return
    this.#warnedMs.set(message, clock.monotonicMs())
    log[level](message, { lease: this.#options.leaseName, ...fields })
  }
}

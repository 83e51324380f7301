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
 */
import { termRecordOf, withoutTermRecord, withTermRecord } from '../../api/coordination/leader-term.ts'
import { leases } from '../../api/coordination/lease.ts'
import { isAlreadyExists, isConflict, isNotFound } from '../../api/meta/status.ts'
import type { Lease } from '../../api/types.ts'
import { messageOf } from '../../platform/assert.ts'
import { exactClock, formatMicroTime, sleep, type Timer, withLivenessClock } from '../../platform/clock.ts'
import { sometimes } from '../../platform/coverage.ts'
import { Backoff, backoffMs, backoffs, StallRecord } from '../../platform/liveness.ts'
import type { Component } from '../../platform/platform.ts'
import { type Random, uuid } from '../../platform/random.ts'
import { withAnySignal } from '../../platform/signals.ts'
import { stretchMs } from '../../platform/slowdown.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import type { ApiClient, CallOptions, ClientPlatform, Fence } from '../api-client.ts'
import { acquireJitterFactor, type LeaderElectionTimings, LeaseTiming, toSeconds } from './lease-timing.ts'
import { LeaseView } from './lease-view.ts'
import { awaitSuspicion } from './suspicion.ts'
import { fencedClient, type Term, TermFence } from './term.ts'

export interface LeaderElectionSettings extends Partial<LeaderElectionTimings> {
  /** Whether to replace a fenced holder early, and to allow the same. Default: unless a timing is given. */
  readonly takesOverEarly?: boolean | undefined
}

export interface LeaderElectionOptions {
  readonly client: ApiClient
  readonly leaseName: string
  /** Default kube-system. */
  readonly namespace?: string | undefined
  /** The Lease's holderIdentity. Must be unique among the candidates. */
  readonly identity: string
  readonly settings?: LeaderElectionSettings | undefined
  /** Called and awaited on each acquisition. It must write only through `term.fenced`, from new caches. */
  readonly onStartedLeading: (term: Term) => void | Promise<void>
  /** Why the leader cannot work, if it cannot. It then gives another candidate its turn. */
  readonly obstacle?: () => string | undefined
}

export interface LeaderElection extends Component {
  isLeading(): boolean
  /** The holder last seen; undefined while unknown or free. */
  holder(): string | undefined
  /** Why this candidate could not lead, if it could not. */
  stall(): string | undefined
}

type ElectionPlatform = Pick<ClientPlatform, 'clock' | 'random' | 'log' | 'metrics'> & {
  readonly fatal: (error: Error) => void
}

/** The elector's side of a term. */
interface Tenure {
  readonly fence: TermFence
  readonly exclusiveFromMs: number
  hasStarted: boolean
  /** Set when the standbys should learn of a change before the next regular renewal. */
  isRenewalDue: boolean
  /** Between renewals. It follows the renew deadline, whatever duration the Lease shows. */
  periodMs: number
  /** The last Lease that it has sent, and the last one that is known to be stored, as admission left it. */
  sent?: Lease
  stored?: Lease
  /** Whether admission has dropped, changed or refused the record in the last write. */
  isUnrecorded?: boolean
}

/** The retry period until the API first responds. */
const firstContactMs = 100
/** A renewal that was abandoned with its apiserver is sent again, and can then conflict with itself. */
const failoverRetries = 2
/** A leader resigns after this many renewals in a row beside which it could not work. */
const blockedRenewalsMax = 2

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
    isLeading: () => elector.isLeading,
    holder: () => elector.view.holder,
    stall: () => elector.resignation ?? elector.attempts.reason,
    close: async () => {
      await tasks.close()
      await elector.release()
    },
  }
}

class Elector {
  readonly view: LeaseView
  readonly attempts: StallRecord
  isLeading = false
  /** Why it has given up the Lease, until it campaigns again. */
  resignation: string | undefined
  readonly #platform: ElectionPlatform
  readonly #options: LeaderElectionOptions
  readonly #namespace: string
  readonly #timing: LeaseTiming
  readonly #takesOverEarly: boolean
  readonly #random: Random
  /** Begins the id of each of its terms. */
  readonly #processId: string
  #termCount = 0
  /** When this candidate must stop acting unless it has renewed the Lease. */
  #heldUntilMs = 0
  /** Set while it leads. */
  #onHeldUntilChange: (() => void) | undefined
  #lastTenure: Tenure | undefined
  #isAltered = false
  /** An apiserver that cannot fence was met, which the others may not know of before then. */
  #unsupportedUntilMs = 0

  constructor(platform: ElectionPlatform, options: LeaderElectionOptions) {
    const { client, leaseName, identity, namespace = 'kube-system' } = options
    const { takesOverEarly, ...timings } = options.settings ?? {}
    this.#platform = platform
    this.#options = options
    this.#namespace = namespace
    this.#timing = new LeaseTiming(platform.clock, timings)
    this.#takesOverEarly = takesOverEarly ?? Object.values(timings).every((value) => value === undefined)
    this.#random = platform.random.fork(`leader-election/${identity}`)
    this.#processId = uuid(this.#random)
    this.view = new LeaseView(platform, client.resource(leases, namespace), leaseName)
    this.attempts = new StallRecord(platform.clock)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#platform
    const backoff = new Backoff(backoffs.costly)
    while (!signal.aborted) {
      const tenure = await this.#following(undefined, () => this.#acquire(signal))
      if (tenure === undefined || signal.aborted) return
      const startMs = clock.monotonicMs()
      await this.#following(tenure.fence, async () => {
        await this.#lead(tenure, signal)
        if (signal.aborted || this.resignation) await this.release()
      })
      // Each term fills its caches, so terms that keep ending at once would overload the apiservers.
      if (clock.monotonicMs() - startMs >= this.#timing.configured.leaseDurationMs) backoff.reset()
      else await sleep(clock, backoff.nextMs(), signal).catch(() => {})
      if (this.resignation === undefined) continue
      log.warn('gave up the Lease', { lease: this.#options.leaseName, reason: this.resignation })
      // Long enough for a candidate that polls.
      await sleep(clock, 3 * this.#timing.configured.retryPeriodMs, signal).catch(() => {})
      this.resignation = undefined
    }
  }

  /**
   * Releases the Lease if this candidate holds it. On failure it simply expires. It is kept while a
   * predecessor may still act, because a successor would not know of that.
   */
  async release(): Promise<void> {
    const { lease, record } = this.view
    const tenure = this.#lastTenure
    if (!lease || !tenure || !this.#holds(tenure) || this.#heldUntilMs === 0) return
    if (record?.isOverlapping || this.#platform.clock.monotonicMs() < tenure.exclusiveFromMs) return
    this.#heldUntilMs = 0
    const now = formatMicroTime(this.#platform.clock.wallMs())
    const spec = {
      ...lease.spec,
      holderIdentity: '',
      leaseDurationSeconds: 1,
      renewTime: now,
      acquireTime: now,
    }
    try {
      await this.view.write({ ...lease, spec }, { timeoutMs: this.#timing.configured.retryPeriodMs })
    } catch (error) {
      this.#platform.log.debug('lease not released', {
        lease: this.#options.leaseName,
        error: messageOf(error),
      })
    }
  }

  async #following<T>(fence: Fence | undefined, work: () => Promise<T>): Promise<T> {
    const tasks = new TaskGroup((error) => this.#platform.fatal(error))
    if (this.#takesOverEarly) tasks.run('watch of the Lease', (signal) => this.view.follow(signal, fence))
    try {
      return await work()
    } finally {
      await tasks.close()
    }
  }

  async #acquire(signal: AbortSignal): Promise<Tenure | undefined> {
    const { clock } = this.#platform
    const { view } = this
    let suspected: Lease | undefined
    while (!signal.aborted) {
      const tenure = await this.#attempt(signal, () => this.#claim(suspected))
      // An attempt can take so long that its term is over when it ends.
      if (tenure && clock.monotonicMs() < this.#heldUntilMs) return tenure
      const { lease, record } = view
      if (this.#takesOverEarly && view.canAllFence && record?.renewsWithinMs && !this.attempts.reason) {
        // Suspicion may never come, so a failed attempt is repeated first.
        if (this.attempts.isFailing) await sleep(clock, firstContactMs, signal)
        else suspected = await awaitSuspicion(clock, view, signal)
        continue
      }
      suspected = undefined
      // Retry quickly until the API first responds, so that a starting cluster gets a leader soon.
      const periodMs = Math.min(
        this.#timing.retryPeriodMs(this.#timing.durationMs(lease)),
        lease ? Infinity : stretchMs(firstContactMs, clock.slowdown()),
      )
      await view.wait(
        periodMs * (1 + this.#random.float() * acquireJitterFactor),
        signal,
        () => view.lease !== lease,
      )
    }
    return undefined
  }

  /** A new term, or undefined while another candidate holds the Lease. */
  #claim(suspected: Lease | undefined): Tenure | undefined {
    const { clock } = this.#platform
    const { lease, record, holder, changedMs } = this.view
    const durationMs = stretchMs(this.#timing.configured.leaseDurationMs, this.#timing.slowdown())
    const runsOutMs = changedMs + Math.max(durationMs, this.#timing.durationMs(lease))
    // A restarted process takes its own Lease back. Two that run under one identity must not take turns.
    const isOurs =
      holder === this.#options.identity &&
      (this.#heldUntilMs === 0 || record === undefined || record.id.startsWith(this.#processId))
    const isEarly = holder !== undefined && !isOurs && clock.monotonicMs() < runsOutMs
    if (isEarly && lease !== suspected) return undefined
    sometimes('leader election: an expired Lease is taken over', holder !== undefined && !isOurs && !isEarly)
    sometimes('leader election: a fenced holder is replaced early', isEarly)
    this.#termCount += 1
    const id = `${this.#processId}.${this.#termCount}`
    const onUnsupported = (): void => {
      this.#unsupportedUntilMs = clock.monotonicMs() + durationMs
      this.#renewSoon(tenure)
    }
    const tenure: Tenure = {
      fence: new TermFence(
        { namespace: this.#namespace, leaseName: this.#options.leaseName, id },
        { isFenced: this.#canFence(), onUnsupported },
      ),
      exclusiveFromMs: isEarly || record?.isOverlapping ? runsOutMs : 0,
      hasStarted: false,
      isRenewalDue: false,
      periodMs: this.#timing.configured.retryPeriodMs,
    }
    return tenure
  }

  /** Whether the Lease belongs to the term. Without a record, it must be the term's last write. */
  #holds({ fence, sent, stored }: Tenure): boolean {
    const { lease, record } = this.view
    if (record) return record.id === fence.id.id
    return [sent, stored].some(
      (own) =>
        own !== undefined &&
        own.spec?.holderIdentity === lease?.spec?.holderIdentity &&
        own.spec?.renewTime === lease?.spec?.renewTime,
    )
  }

  #canFence(): boolean {
    return this.view.canAllFence && this.#platform.clock.monotonicMs() >= this.#unsupportedUntilMs
  }

  #renewSoon(tenure: Tenure): void {
    tenure.isRenewalDue = true
    this.view.wake()
  }

  async #lead(tenure: Tenure, signal: AbortSignal): Promise<void> {
    const { clock, log, metrics } = this.#platform
    const { leaseName, identity } = this.#options
    const status = metrics.gauge({
      name: 'leader_election_master_status',
      help: '1 while this process leads.',
      labels: ['name'],
    })
    const work = new TaskGroup((error) => this.#platform.fatal(error))
    const deadline = new AbortController()
    let timer: Timer | undefined
    this.#onHeldUntilChange = () => {
      timer?.cancel()
      timer = clock.setTimer(this.#heldUntilMs - clock.monotonicMs(), () =>
        deadline.abort(new Error('the renew deadline has passed')),
      )
    }
    this.#onHeldUntilChange()
    this.isLeading = true
    status.set(1, { name: leaseName })
    log.info('became leader', { lease: leaseName, identity })
    const term: Term = {
      signal: work.signal,
      fenced: (client) => fencedClient(client, tenure.fence),
      exclusiveFromMs: tenure.exclusiveFromMs + (exactClock(clock).monotonicMs() - clock.monotonicMs()),
      started: () => {
        tenure.hasStarted = true
        if (this.view.record?.renewsWithinMs) this.#renewSoon(tenure)
      },
    }
    work.run('term', async () => await this.#options.onStartedLeading(term))
    await withAnySignal([signal, deadline.signal], (either) => this.#renew(tenure, either))
    this.#onHeldUntilChange = undefined
    timer?.cancel()
    this.isLeading = false
    status.set(0, { name: leaseName })
    log.info(signal.aborted ? 'stopped leading' : 'lost leadership', { lease: leaseName, identity })
    sometimes('leader election: a leader loses its Lease', !signal.aborted)
    await work.close()
  }

  /** Returns when the term has ended, the leader resigns, or `signal` aborts. */
  async #renew(tenure: Tenure, signal: AbortSignal): Promise<void> {
    const { clock } = this.#platform
    const { view } = this
    const isOver = (): boolean => signal.aborted || !this.#holds(tenure)
    for (let blockedRenewals = 0; ; ) {
      const { periodMs } = tenure
      let dueMs = clock.monotonicMs() + periodMs
      await view.wait(
        periodMs,
        signal,
        () => isOver() || tenure.isRenewalDue || view.record?.isDisconnected === true,
      )
      tenure.isRenewalDue = false
      for (let retries = 0; !isOver() && !(await this.#attempt(signal, () => tenure)); retries += 1) {
        blockedRenewals = 0
        const isUrgent = this.#takesOverEarly || retries < failoverRetries
        await view.wait(
          isUrgent ? backoffMs({ ...backoffs.urgent, maxMs: periodMs }, retries) : periodMs,
          signal,
          isOver,
        )
        // A failover says nothing about how late the next renewal will be.
        dueMs = clock.monotonicMs()
      }
      if (isOver()) return
      this.#timing.recordLateness(clock.monotonicMs() - dueMs)
      const obstacle = tenure.fence.takeIsBlocked() ? 'its writes cannot be sent' : this.#options.obstacle?.()
      blockedRenewals = obstacle === undefined ? 0 : blockedRenewals + 1
      if (blockedRenewals < blockedRenewalsMax) continue
      this.resignation = obstacle
      return
    }
  }

  #holdUntil(untilMs: number): void {
    if (untilMs === this.#heldUntilMs) return
    this.#heldUntilMs = untilMs
    this.#onHeldUntilChange?.()
  }

  /**
   * One attempt to write the Lease for the term that `choose` returns, if any. On success the Lease counts as
   * held from the attempt's start.
   */
  async #attempt(signal: AbortSignal, choose: () => Tenure | undefined): Promise<Tenure | undefined> {
    const { clock, log } = this.#platform
    const startMs = clock.monotonicMs()
    const slowdown = this.#timing.slowdown()
    const heldMs = stretchMs(this.#timing.configured.renewDeadlineMs, slowdown)
    const options = { signal, timeoutMs: heldMs / 2 }
    try {
      if (!this.isLeading) await this.view.read(options)
      // No `await` may separate the choice from the version of the Lease that is written.
      const tenure = choose()
      if (tenure) {
        const canFence = this.#canFence()
        // A write that shortens the Lease may succeed even if its response is lost.
        this.#holdUntil(Math.min(this.#heldUntilMs, startMs + heldMs))
        const isShortened = await this.#write(tenure, this.#nextLease(tenure, slowdown, canFence), options)
        this.#holdUntil(startMs + (isShortened ? this.#timing.configured.renewDeadlineMs : heldMs))
        const { leaseDurationMs } = this.#timing.configured
        tenure.periodMs = this.#timing.retryPeriodMs(stretchMs(leaseDurationMs, isShortened ? 1 : slowdown))
        this.#timing.recordWrite(clock.monotonicMs() - startMs)
        // Fencing stops only now that the promise is known to be withdrawn.
        tenure.fence.fencedSinceMs =
          canFence && !tenure.isUnrecorded ? (tenure.fence.fencedSinceMs ?? clock.monotonicMs()) : undefined
      }
      this.attempts.succeeded()
      return tenure
    } catch (error) {
      if (isConflict(error) || isAlreadyExists(error) || isNotFound(error)) {
        sometimes('leader election: a write of the Lease conflicts')
        await this.view.read(options).catch(() => {})
      } else if (!signal.aborted) {
        this.attempts.failed(`cannot acquire or renew its Lease: ${messageOf(error)}`)
        log.warn('cannot acquire or renew the Lease', {
          lease: this.#options.leaseName,
          error: messageOf(error),
        })
      }
      return undefined
    }
  }

  /**
   * Policies and webhooks are written for client-go's Leases, which have no record and a constant duration.
   * The holder therefore acts on what was stored, and falls back on such a Lease if its own is refused.
   * @returns whether the stored duration is shorter than the intended one
   */
  async #write(tenure: Tenure, next: Lease, options: CallOptions): Promise<boolean> {
    const { clock, log } = this.#platform
    const { leaseDurationMs } = this.#timing.configured
    const leaseDurationSeconds = toSeconds(
      Math.max(leaseDurationMs, tenure.exclusiveFromMs - clock.monotonicMs()),
    )
    const metadata = this.view.lease?.metadata ?? next.metadata
    const plain = { ...next, metadata, spec: { ...next.spec, leaseDurationSeconds } }
    tenure.sent = next
    const stored = await this.view.write(next, options, [withoutTermRecord(plain), plain])
    if (stored.metadata.resourceVersion === metadata.resourceVersion)
      throw new Error('admission has undone the whole renewal')
    const isUnrecorded = termRecordOf(stored)?.id !== tenure.fence.id.id
    const isLengthened = this.#timing.durationMs(stored) > this.#timing.durationMs(next)
    if ((isUnrecorded || isLengthened) && !this.#isAltered)
      log.warn('an admission policy or webhook changes or refuses the Lease, which can delay a failover', {
        lease: this.#options.leaseName,
      })
    this.#isAltered = isUnrecorded || isLengthened
    Object.assign(tenure, { stored, isUnrecorded })
    this.#lastTenure = tenure
    return this.#timing.durationMs(stored) < this.#timing.durationMs(next)
  }

  #nextLease({ fence, exclusiveFromMs, hasStarted }: Tenure, slowdown: number, canFence: boolean): Lease {
    const { clock } = this.#platform
    const { identity, leaseName: name } = this.#options
    const { lease, holder } = this.view
    const [now, nowMs] = [formatMicroTime(clock.wallMs()), clock.monotonicMs()]
    const durationMs = stretchMs(this.#timing.configured.leaseDurationMs, slowdown)
    const next: Lease = {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: lease?.metadata ?? { name, namespace: this.#namespace },
      spec: {
        ...lease?.spec,
        holderIdentity: identity,
        leaseDurationSeconds: toSeconds(Math.max(durationMs, exclusiveFromMs - nowMs)),
        acquireTime: (holder === identity && lease?.spec?.acquireTime) || now,
        renewTime: now,
        leaseTransitions: (lease?.spec?.leaseTransitions ?? 0) + (lease && holder !== identity ? 1 : 0),
      },
    }
    // Unfenced writes get a full duration to end, as they do under any other holder.
    const isDrained = nowMs - (fence.fencedSinceMs ?? nowMs) >= durationMs
    const withinMs = hasStarted ? this.#timing.renewsWithinMs(next) : this.#timing.durationMs(next)
    return withTermRecord(next, {
      id: fence.id.id,
      renewsWithinMs: this.#takesOverEarly && canFence && isDrained ? withinMs : undefined,
      isOverlapping: nowMs < exclusiveFromMs || undefined,
    })
  }
}

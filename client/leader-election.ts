/**
 * Leader election with a Lease (client-go `tools/leaderelection`).
 *
 * Clocks are never compared between machines. A candidate waits until the Lease has been unchanged for
 * `leaseDurationMs` on its own monotonic clock, then acquires it with a conditional update. A leader that
 * cannot renew for `renewDeadlineMs` stops before anyone can take over:
 *
 *   leader     renew ok ──► … no renewal … ──► stops at renewDeadline (10 s)
 *   candidate  sees change ─────────────────────────────► may acquire at leaseDuration (15 s)
 *
 * A leader whose machine or apiserver is slow writes a longer `leaseDurationSeconds`, which candidates honour
 * as client-go's do, and stretches its own times to match. A candidate on a slow machine waits longer too.
 *
 * At most one leader acts, provided that clock rates are similar and no process is paused between a check and
 * a write. Pauses cannot be ruled out, so writes must also use resourceVersion, uid preconditions and
 * expectations.
 */
import { leases } from '../api/coordination/lease.ts'
import { isAlreadyExists, isConflict, isNotFound } from '../api/meta/status.ts'
import type { Lease, LeaseSpec } from '../api/types.ts'
import { messageOf } from '../platform/assert.ts'
import { formatMicroTime, sleep, type Timer } from '../platform/clock.ts'
import { sometimes } from '../platform/coverage.ts'
import type { Component } from '../platform/platform.ts'
import { RoundTrip } from '../platform/round-trip.ts'
import { stretchMs } from '../platform/slowdown.ts'
import { TaskGroup } from '../platform/tasks.ts'
import type { ApiClient, ClientPlatform, GetOptions, ResourceClient } from './api-client.ts'

export interface LeaderElectionTimings {
  /** A lease unchanged for this long may be taken. */
  readonly leaseDurationMs: number
  /** A leader that could not renew for this long stops. Below `leaseDurationMs`. */
  readonly renewDeadlineMs: number
  /** Between attempts. */
  readonly retryPeriodMs: number
}

export const leaderElectionTimings: LeaderElectionTimings = {
  leaseDurationMs: 15_000,
  renewDeadlineMs: 10_000,
  retryPeriodMs: 2000,
}

export interface LeaderElectionOptions {
  readonly client: ApiClient
  readonly leaseName: string
  /** Default kube-system. */
  readonly namespace?: string | undefined
  /** The Lease's holderIdentity. Must be unique among the candidates. */
  readonly identity: string
  readonly timings?: Partial<LeaderElectionTimings> | undefined
  /** Called and awaited on each acquisition. `signal` aborts when leadership is lost or released. */
  readonly onStartedLeading: (signal: AbortSignal) => void | Promise<void>
  /** Called at each loss, after `onStartedLeading` has ended. */
  readonly onStoppedLeading?: (() => void) | undefined
}

export interface LeaderElection extends Component {
  isLeading(): boolean
  /** The holder last seen; undefined while unknown or free. */
  holder(): string | undefined
}

type ElectionPlatform = Pick<ClientPlatform, 'clock' | 'random' | 'log' | 'metrics'> & {
  readonly fatal: (error: Error) => void
}

const acquireJitterFactor = 1.2
/** The retry period until the API first responds. */
const firstContactMs = 100

/**
 * Starts campaigning. `close` releases the Lease, so that another candidate need not wait for it to expire.
 */
export function runLeaderElection(
  platform: ElectionPlatform,
  options: LeaderElectionOptions,
): LeaderElection {
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const elector = new Elector(platform, options)
  tasks.run(`leader election ${options.leaseName}`, (signal) => elector.run(signal))
  return {
    isLeading: () => elector.isLeading,
    holder: () => elector.holder,
    close: async () => {
      await tasks.close()
      await elector.release()
    },
  }
}

class Elector {
  readonly #platform: ElectionPlatform
  readonly #options: LeaderElectionOptions
  readonly #timings: LeaderElectionTimings
  readonly #leases: ResourceClient<Lease>
  #observed: Lease | undefined
  /** The monotonic time at which `#observed` last changed or was renewed by this candidate. */
  #observedMs = 0
  readonly #roundTrip = new RoundTrip()
  /** When this candidate must stop acting unless it has renewed the Lease. */
  #heldUntilMs = 0
  /** Set while it leads. */
  #onHeldUntilChange: (() => void) | undefined
  isLeading = false

  constructor(platform: ElectionPlatform, options: LeaderElectionOptions) {
    this.#platform = platform
    this.#options = options
    this.#timings = { ...leaderElectionTimings, ...options.timings }
    const { leaseDurationMs, renewDeadlineMs, retryPeriodMs } = this.#timings
    if (!(leaseDurationMs > renewDeadlineMs && renewDeadlineMs > retryPeriodMs * acquireJitterFactor)) {
      const found = `${leaseDurationMs}/${renewDeadlineMs}/${retryPeriodMs} ms`
      throw new Error(
        `leader election: lease duration > renew deadline > 1.2 * retry period, but found ${found}`,
      )
    }
    this.#leases = options.client.resource(leases, options.namespace ?? 'kube-system')
  }

  get holder(): string | undefined {
    return this.#observed?.spec?.holderIdentity || undefined
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#acquire(signal)
      if (signal.aborted) return
      await this.#lead(signal)
    }
  }

  /** Releases the Lease if this candidate holds it. On failure it simply expires. */
  async release(): Promise<void> {
    const observed = this.#observed
    if (!observed || observed.spec?.holderIdentity !== this.#options.identity) return
    this.#observed = undefined
    const now = formatMicroTime(this.#platform.clock.wallMs())
    const spec: LeaseSpec = {
      ...observed.spec,
      holderIdentity: '',
      leaseDurationSeconds: 1,
      renewTime: now,
      acquireTime: now,
    }
    try {
      await this.#leases.update({ ...observed, spec }, { timeoutMs: this.#timings.retryPeriodMs })
    } catch (error) {
      this.#platform.log.debug('lease not released', {
        lease: this.#options.leaseName,
        error: messageOf(error),
      })
    }
  }

  async #acquire(signal: AbortSignal): Promise<void> {
    const random = this.#platform.random.fork(`leader-election/${this.#options.identity}`)
    while (!signal.aborted) {
      // An attempt can take so long that its term is over when it ends.
      if ((await this.#tryHold(signal)) && this.#platform.clock.monotonicMs() < this.#heldUntilMs) return
      // Retry quickly until the API first responds, so that a starting cluster gets a leader soon.
      const periodMs = this.#observed
        ? this.#retryPeriodMs()
        : Math.min(stretchMs(firstContactMs, this.#platform.clock.slowdown()), this.#timings.retryPeriodMs)
      const pauseMs = periodMs * (1 + random.float() * acquireJitterFactor)
      await sleep(this.#platform.clock, pauseMs, signal).catch(() => {})
    }
  }

  async #lead(signal: AbortSignal): Promise<void> {
    const { log, metrics } = this.#platform
    const { leaseName, identity } = this.#options
    const status = metrics.gauge({
      name: 'leader_election_master_status',
      help: '1 while this process leads.',
      labels: ['name'],
    })
    const leading = new AbortController()
    this.isLeading = true
    status.set(1, { name: leaseName })
    log.info('became leader', { lease: leaseName, identity })
    const work = Promise.resolve(this.#options.onStartedLeading(leading.signal))
    work.catch((error: unknown) => {
      if (!leading.signal.aborted)
        this.#platform.fatal(error instanceof Error ? error : new Error(String(error)))
    })
    await this.#renew(signal)
    this.isLeading = false
    status.set(0, { name: leaseName })
    log.info(signal.aborted ? 'stopped leading' : 'lost leadership', { lease: leaseName, identity })
    sometimes('leader election: a leader loses its Lease', !signal.aborted)
    leading.abort(new Error('leadership has ended'))
    await work.catch(() => {})
    this.#options.onStoppedLeading?.()
  }

  /** Returns when the lease could not be renewed in time, was taken, or `signal` aborts. */
  async #renew(signal: AbortSignal): Promise<void> {
    const { clock } = this.#platform
    const deadline = new AbortController()
    const onAbort = () => deadline.abort(signal.reason)
    signal.addEventListener('abort', onAbort, { once: true })
    let timer: Timer | undefined
    this.#onHeldUntilChange = () => {
      timer?.cancel()
      timer = clock.setTimer(this.#heldUntilMs - clock.monotonicMs(), () =>
        deadline.abort(new Error('the renew deadline has passed')),
      )
    }
    this.#onHeldUntilChange()
    while (!deadline.signal.aborted) {
      await sleep(clock, this.#retryPeriodMs(), deadline.signal).catch(() => {})
      if (deadline.signal.aborted) break
      const isHeld = await this.#tryHold(deadline.signal)
      if (!isHeld && this.holder !== undefined && this.holder !== this.#options.identity) break
    }
    this.#onHeldUntilChange = undefined
    timer?.cancel()
    signal.removeEventListener('abort', onAbort)
  }

  #holdUntil(untilMs: number): void {
    if (untilMs === this.#heldUntilMs) return
    this.#heldUntilMs = untilMs
    this.#onHeldUntilChange?.()
  }

  /**
   * A candidate is mostly idle, so its own slowdown can be far below that of the apiserver beside it. Once
   * the machine is known to be slow, one slow renewal is therefore taken for a trend, and not for a fault.
   */
  #slowdown(): number {
    const local = this.#platform.clock.slowdown()
    return Math.max(
      local,
      this.#roundTrip.slowdownFor(this.#timings.retryPeriodMs, local > 1 ? 'longest' : 'shortest'),
    )
  }

  /** The duration of the observed Lease, but at least the configured one. */
  #observedDurationMs(): number {
    return Math.max(this.#timings.leaseDurationMs, (this.#observed?.spec?.leaseDurationSeconds ?? 0) * 1000)
  }

  /** Grows with the Lease, so that a slow machine has fewer requests to serve. */
  #retryPeriodMs(): number {
    const { retryPeriodMs, leaseDurationMs } = this.#timings
    return (
      retryPeriodMs *
      Math.max(1, Math.floor(this.#observedDurationMs() / (toSeconds(leaseDurationMs) * 1000)))
    )
  }

  /**
   * One attempt to create, acquire or renew the Lease. On success it counts as held from the attempt's start.
   */
  async #tryHold(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#platform
    const startMs = clock.monotonicMs()
    const slowdown = this.#slowdown()
    const heldMs = stretchMs(this.#timings.renewDeadlineMs, slowdown)
    const timeoutMs = heldMs / 2
    try {
      // The apiserver's cache will do, because a claim that rests on a stale Lease fails with a conflict.
      const resourceVersion = this.#observed?.metadata.resourceVersion
      if (!this.isLeading || !this.#observed) await this.#observe({ signal, timeoutMs, resourceVersion })
      const next = this.#claim(startMs, slowdown)
      if (!next) return false
      // A write that shortens the Lease may succeed even if its response is lost.
      this.#holdUntil(Math.min(this.#heldUntilMs, startMs + heldMs))
      const held = this.#observed
        ? await this.#leases.update(next, { signal, timeoutMs })
        : await this.#leases.create(next, { signal, timeoutMs })
      this.#observed = held
      this.#observedMs = startMs
      this.#holdUntil(startMs + heldMs)
      this.#roundTrip.record(clock.monotonicMs() - startMs)
      return true
    } catch (error) {
      if (isConflict(error) || isAlreadyExists(error) || isNotFound(error)) {
        sometimes('leader election: a write of the Lease conflicts')
        await this.#observe({ signal, timeoutMs }).catch(() => {})
      } else if (!signal.aborted) {
        this.#platform.log.warn('cannot acquire or renew the Lease', {
          lease: this.#options.leaseName,
          error: messageOf(error),
        })
      }
      return false
    }
  }

  /** Reads the Lease. The observation time advances only if it has changed. */
  async #observe(options: GetOptions): Promise<void> {
    const found = await this.#leases.get(this.#options.leaseName, options).catch((error: unknown) => {
      if (isNotFound(error)) return undefined
      throw error
    })
    if (found?.metadata.resourceVersion === this.#observed?.metadata.resourceVersion && found) return
    this.#observed = found
    this.#observedMs = this.#platform.clock.monotonicMs()
  }

  /** The Lease to write, or undefined while another candidate holds it. */
  #claim(nowMs: number, slowdown: number): Lease | undefined {
    const { identity, leaseName, namespace } = this.#options
    const spec = this.#observed?.spec
    const holder = spec?.holderIdentity || undefined
    const isOurs = holder === identity
    const durationMs = stretchMs(this.#timings.leaseDurationMs, slowdown)
    const runsOutMs = this.#observedMs + Math.max(durationMs, this.#observedDurationMs())
    if (holder !== undefined && !isOurs && nowMs < runsOutMs) return undefined
    sometimes('leader election: an expired Lease is taken over', holder !== undefined && !isOurs)
    const now = formatMicroTime(this.#platform.clock.wallMs())
    const next: LeaseSpec = {
      ...spec,
      holderIdentity: identity,
      leaseDurationSeconds: toSeconds(durationMs),
      acquireTime: isOurs && spec?.acquireTime ? spec.acquireTime : now,
      renewTime: now,
      leaseTransitions: (spec?.leaseTransitions ?? 0) + (this.#observed && !isOurs ? 1 : 0),
    }
    if (this.#observed) return { ...this.#observed, spec: next }
    return {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: { name: leaseName, namespace: namespace ?? 'kube-system' },
      spec: next,
    }
  }
}

function toSeconds(durationMs: number): number {
  return Math.max(Math.ceil(durationMs / 1000), 1)
}

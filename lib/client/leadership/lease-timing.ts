/**
 * The timings of one candidate, adapted to the speed of its machine. A leader whose machine or apiserver is
 * slow writes a longer `leaseDurationSeconds`, and stretches its own timings to match. Other candidates
 * honour the longer duration, as client-go's do. A candidate on a slow machine waits longer too.
 */
import type { Lease } from '../../api/types.ts'
import type { Clock } from '../../platform/clock.ts'
import { silencesMs } from '../../platform/timeouts/liveness.ts'
import { RoundTrip } from '../../platform/timeouts/round-trip.ts'

export interface LeaderElectionTimings {
  /** A lease unchanged for this long may be taken. */
  readonly leaseDurationMs: number
  /** A leader that could not renew for this long stops. Below `leaseDurationMs`. */
  readonly renewDeadlineMs: number
  /** The time between attempts to acquire or renew the Lease. */
  readonly retryPeriodMs: number
}

export const leaderElectionTimings: LeaderElectionTimings = {
  leaseDurationMs: 15_000,
  renewDeadlineMs: 10_000,
  retryPeriodMs: 2000,
}

export const acquireJitterFactor = 1.2
/** The estimate of a leader's lateness is multiplied by this factor at each renewal. */
const latenessDecay = 0.7
/** The renewal period of a leader that has work. It is short, because a failure would delay that work. */
const hurriedPeriodMs = 1000
/**
 * Scales the margin that a leader adds to the time by which it promises its next renewal. The margin grows
 * with the square of the slowdown. It is below a second on a machine that is merely busy. It reaches the
 * Lease's duration on a starved machine, where a needless takeover costs the most.
 */
const marginStepMs = 150
/**
 * A leader whose renewals are later than this does not promise to renew at once when an apiserver asks it to.
 */
const promptLatenessMs = 100

export class LeaseTiming {
  readonly configured: LeaderElectionTimings
  readonly #clock: Clock
  readonly #roundTrip = new RoundTrip()
  #latenessMs = 0
  #hasWorked = false
  #isHurried = false

  /** @throws if the timings contradict each other */
  constructor(clock: Clock, given: Partial<LeaderElectionTimings> = {}) {
    const {
      leaseDurationMs = leaderElectionTimings.leaseDurationMs,
      renewDeadlineMs = leaderElectionTimings.renewDeadlineMs,
      retryPeriodMs = leaderElectionTimings.retryPeriodMs,
    } = given
    if (!(leaseDurationMs > renewDeadlineMs && renewDeadlineMs > retryPeriodMs * acquireJitterFactor)) {
      const found = `${leaseDurationMs}/${renewDeadlineMs}/${retryPeriodMs} ms`
      throw new Error(
        `leader election: lease duration > renew deadline > 1.2 * retry period, but found ${found}`,
      )
    }
    this.configured = { leaseDurationMs, renewDeadlineMs, retryPeriodMs }
    this.#clock = clock
  }

  /**
   * The factor by which to stretch the timings: the larger of this process's own slowdown and the slowdown
   * that the latency of its renewals implies. The latency matters because a candidate is mostly idle, and so
   * waits less for a CPU than the apiserver does.
   *
   * On a healthy machine the fastest recent renewal counts, because a slow renewal was probably caused by a
   * fault. On a slow machine the slowest one counts.
   */
  slowdown(): number {
    const local = this.#clock.slowdown()
    const sample = local > 1 ? 'longest' : 'shortest'
    return Math.max(local, this.#roundTrip.slowdownFor(this.configured.retryPeriodMs, sample))
  }

  recordWrite(durationMs: number): void {
    this.#roundTrip.record(durationMs)
  }

  /** Records the time from when a renewal was due until it succeeded. */
  recordLateness(lateMs: number): void {
    this.#latenessMs = Math.max(lateMs, this.#latenessMs * latenessDecay)
  }

  /** Records a write of the leader. Returns whether it should renew now, to announce a shorter period. */
  recordWork(): boolean {
    const isFirst = !this.#hasWorked
    this.#hasWorked = true
    return isFirst && !this.#isHurried && this.#canHurry()
  }

  /** Call this before each renewal. It chooses how long to wait between that renewal and the next. */
  choosePeriod(): void {
    this.#isHurried = this.#hasWorked && this.#canHurry()
    this.#hasWorked = false
  }

  /** The time until the next renewal. */
  periodMs(usualMs: number): number {
    return this.#isHurried ? hurriedPeriodMs : usualMs
  }

  /**
   * Whether the leader may use `hurriedPeriodMs`. Each renewal is a chance to be late and so be replaced, so
   * a slow leader keeps the usual period.
   */
  #canHurry(): boolean {
    const isPunctual = this.#latenessMs < silencesMs.requests && this.slowdown() === 1
    return isPunctual && hurriedPeriodMs < this.configured.retryPeriodMs
  }

  /** Whether the leader can promise to renew at once when an apiserver asks it to. */
  isPrompt(): boolean {
    return this.#latenessMs < promptLatenessMs && this.slowdown() === 1 && this.#gcPauseMs() === 0
  }

  /** A leader with a large heap pauses rarely but for long, so its recent renewals do not predict this. */
  #gcPauseMs(): number {
    return this.#clock.gcPauseMs?.() ?? 0
  }

  /**
   * The time within which the leader promises the renewal that follows `lease`, estimated from its recent
   * renewals.
   */
  renewsWithinMs(lease: Lease): number {
    const slowdown = this.slowdown()
    const marginMs = 2 * this.#latenessMs + slowdown * (slowdown - 1) * marginStepMs + this.#gcPauseMs()
    const durationMs = durationMsOf(this.configured, lease)
    return Math.min(
      Math.ceil(this.periodMs(retryPeriodMsOf(this.configured, durationMs)) + marginMs),
      durationMs,
    )
  }
}

/** The duration of a Lease, but at least the configured one. */
export function durationMsOf({ leaseDurationMs }: LeaderElectionTimings, lease: Lease | undefined): number {
  return Math.max(leaseDurationMs, (lease?.spec?.leaseDurationSeconds ?? 0) * 1000)
}

/** The retry period grows with the Lease's duration, so that a slow machine has fewer requests to serve. */
export function retryPeriodMsOf(timings: LeaderElectionTimings, durationMs: number): number {
  const usualMs = toSeconds(timings.leaseDurationMs) * 1000
  return timings.retryPeriodMs * Math.max(1, Math.floor(durationMs / usualMs))
}

export function toSeconds(durationMs: number): number {
  return Math.max(Math.ceil(durationMs / 1000), 1)
}

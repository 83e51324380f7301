/** The clocks of one simulated machine. They show virtual time until a fault makes them jump or drift. */
import type { Clock, Timer, TimerPurpose } from '../clock.ts'
import { SlowdownMeter } from '../timeouts/slowdown.ts'
import type { EventLoop, EventOwner } from './event-loop.ts'

/**
 * A timer that was set while the clock ran slow is checked this often, so that it notices when the rate is
 * normal again.
 */
const recheckUs = 50_000

export class SimClock {
  /** Added to the wall clock only. */
  wallOffsetMs = 0
  /** While set, each new timer fires this much later. */
  drawLatenessUs: (() => number) | undefined
  readonly #loop: EventLoop
  readonly #startMs: number
  #rate = 1
  /** The event loop's times and this machine's local times at the last change of the rate. */
  #since = { trueUs: 0, localUs: 0, livenessUs: 0, localLivenessUs: 0 }

  /** `startMs`: what the wall clock shows when the world begins. */
  constructor(loop: EventLoop, startMs: number) {
    this.#loop = loop
    this.#startMs = startMs
  }

  /** How fast local time passes relative to true time. The rate applies to both clocks and to all timers. */
  get rate(): number {
    return this.#rate
  }

  set rate(rate: number) {
    const { nowUs: trueUs, livenessUs } = this.#loop
    const localUs = this.#localUs('exact')
    const localLivenessUs = this.#localUs('liveness')
    this.#since = { trueUs, localUs, livenessUs, localLivenessUs }
    this.#rate = rate
  }

  /** The clock as one process sees it; its timers die with the process. */
  view(owner: EventOwner): Clock {
    // As with `setImmediate`, timers without a delay keep their order even when they are late.
    let lastImmediateUs = 0
    const setTimer = (purpose: TimerPurpose, delayMs: number, callback: () => void): Timer => {
      const delayUs = Math.ceil(delayMs * 1000) + (this.drawLatenessUs?.() ?? 0)
      if (delayMs > 0) return this.#setTimer(owner, purpose, this.#localUs(purpose) + delayUs, callback)
      lastImmediateUs = Math.max(lastImmediateUs, this.#localUs('exact') + delayUs)
      return this.#setTimer(owner, 'exact', lastImmediateUs, callback)
    }
    const meter = new SlowdownMeter(() => owner.cpu?.waits ?? { count: 0, totalMs: 0 })
    const clockFor = (purpose: TimerPurpose): Clock => ({
      slowdown: () => (purpose === 'exact' ? meter.at(this.#localUs(purpose) / 1000) : exact.slowdown()),
      wallMs: () => this.#startMs + this.wallOffsetMs + Math.floor(this.#localUs('exact') / 1000),
      monotonicMs: () => this.#localUs(purpose) / 1000,
      setTimer: (delayMs, callback) => setTimer(purpose, delayMs, callback),
    })
    const exact = clockFor('exact')
    const purposes = { exact, polling: clockFor('polling'), liveness: clockFor('liveness') }
    for (const clock of Object.values(purposes)) Object.assign(clock, { purposes })
    return exact
  }

  #localUs(purpose: TimerPurpose): number {
    const since = this.#since
    return purpose === 'liveness'
      ? since.localLivenessUs + Math.floor((this.#loop.livenessUs - since.livenessUs) * this.#rate)
      : since.localUs + Math.floor((this.#loop.nowUs - since.trueUs) * this.#rate)
  }

  /** A timer is never early by the local clock, whatever happens to the rate meanwhile. */
  #setTimer(owner: EventOwner, purpose: TimerPurpose, dueUs: number, callback: () => void): Timer {
    const leftUs = dueUs - this.#localUs(purpose)
    let pending = this.#loop.schedule({
      delayUs: Math.min(leftUs / this.#rate, leftUs + recheckUs),
      label: 'timer',
      owner,
      purpose,
      run: () => {
        if (this.#localUs(purpose) < dueUs) pending = this.#setTimer(owner, purpose, dueUs, callback)
        else callback()
      },
    })
    return { cancel: () => pending.cancel() }
  }
}

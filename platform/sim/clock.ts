/** The clocks of one simulated machine. They show virtual time until a fault makes them jump or drift. */
import type { Clock, Timer } from '../clock.ts'
import { SlowdownMeter } from '../slowdown.ts'
import type { EventLoop, EventOwner } from './event-loop.ts'

/** A timer that was set on a slow clock notices within this time that the clock is right again. */
const recheckUs = 50_000

export class SimClock {
  /** Added to the wall clock only. */
  wallOffsetMs = 0
  /** While set, each new timer fires this much later. */
  drawLatenessUs: (() => number) | undefined
  readonly #loop: EventLoop
  readonly #startMs: number
  #rate = 1
  /** Both times at the last change of the rate. */
  #since = { trueUs: 0, localUs: 0 }

  /** `startMs`: what the wall clock shows when the world begins. */
  constructor(loop: EventLoop, startMs: number) {
    this.#loop = loop
    this.#startMs = startMs
  }

  /** Local time per true time, for both clocks and all timers. */
  get rate(): number {
    return this.#rate
  }

  set rate(rate: number) {
    this.#since = { trueUs: this.#loop.nowUs, localUs: this.#localUs() }
    this.#rate = rate
  }

  /** The clock as one process sees it; its timers die with the process. */
  view(owner: EventOwner): Clock {
    // As with `setImmediate`, timers without a delay keep their order even when they are late.
    let lastImmediateUs = 0
    const dueUsOf = (delayMs: number): number => {
      const dueUs = this.#localUs() + Math.ceil(delayMs * 1000) + (this.drawLatenessUs?.() ?? 0)
      if (delayMs > 0) return dueUs
      lastImmediateUs = Math.max(lastImmediateUs, dueUs)
      return lastImmediateUs
    }
    const meter = new SlowdownMeter(() => owner.cpu?.waits ?? { count: 0, totalMs: 0 })
    return {
      slowdown: () => meter.at(this.#localUs() / 1000),
      wallMs: () => this.#startMs + this.wallOffsetMs + Math.floor(this.#localUs() / 1000),
      monotonicMs: () => this.#localUs() / 1000,
      setTimer: (delayMs, callback) => this.#setTimer(owner, dueUsOf(delayMs), callback),
    }
  }

  #localUs(): number {
    return this.#since.localUs + Math.floor((this.#loop.nowUs - this.#since.trueUs) * this.#rate)
  }

  /** A timer is never early by the local clock, whatever happens to the rate meanwhile. */
  #setTimer(owner: EventOwner, dueUs: number, callback: () => void): Timer {
    const leftUs = dueUs - this.#localUs()
    let pending = this.#loop.schedule({
      delayUs: Math.min(leftUs / this.#rate, leftUs + recheckUs),
      label: 'timer',
      owner,
      run: () => {
        if (this.#localUs() < dueUs) pending = this.#setTimer(owner, dueUs, callback)
        else callback()
      },
    })
    return { cancel: () => pending.cancel() }
  }
}

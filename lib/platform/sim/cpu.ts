/**
 * A process that shares its CPU with busy loops. Each time that it has work, it waits for its turn and then
 * runs for one time slice. It never gets more than an equal share, so a costly event delays the next turn.
 */
import type { Random } from '../random.ts'
import type { CpuWaits } from '../timeouts/slowdown.ts'

const sliceUs = 4000
const eventCostUs = 300
/** One event in this many also collects garbage. */
const eventsPerCollection = 500
const collectionCostUs = 30_000

export class SimCpu {
  readonly #busyLoops: () => number
  readonly #random: Random
  #turnUs = -1
  #usedUs = 0
  #waits: CpuWaits = { count: 0, totalMs: 0 }

  constructor(busyLoops: () => number, random: Random) {
    this.#busyLoops = busyLoops
    this.#random = random
  }

  get waits(): CpuWaits {
    return this.#waits
  }

  /**
   * Returns how long a due event must wait for the CPU. If the result is 0, the event runs now, and its cost
   * is deducted from the time slice.
   */
  admit(nowUs: number): number {
    if (nowUs < this.#turnUs) return this.#turnUs - nowUs
    const loops = this.#busyLoops()
    if (loops === 0) return 0
    if (nowUs === this.#turnUs && this.#usedUs < sliceUs) {
      this.#usedUs += this.#random.int(eventsPerCollection) === 0 ? collectionCostUs : eventCostUs
      return 0
    }
    const owedUs = this.#turnUs + this.#usedUs * loops - nowUs
    const waitUs = Math.max(owedUs, 1 + this.#random.int(loops * sliceUs))
    this.#turnUs = nowUs + waitUs
    this.#usedUs = 0
    this.#waits = { count: this.#waits.count + 1, totalMs: this.#waits.totalMs + waitUs / 1000 }
    return waitUs
  }
}

/** Processes many items in time slices, yielding to the event loop in between. */
import { type Clock, sleep } from '../../lib/platform/clock.ts'

const sliceMs = 10

/** Use one per response, because a time slice can span several calls. */
export class Slicer {
  readonly #clock: Clock
  #spentMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async filter<T>(items: readonly T[], isKept: (item: T) => boolean): Promise<readonly T[]> {
    const kept = await this.map(items, isKept)
    return items.filter((_, index) => kept[index])
  }

  async map<T, R>(items: readonly T[], work: (item: T) => R): Promise<readonly R[]> {
    const results: R[] = []
    for (const item of items) {
      const startMs = this.#clock.monotonicMs()
      results.push(work(item))
      this.#spentMs += this.#clock.monotonicMs() - startMs
      if (this.#spentMs < sliceMs) continue
      this.#spentMs = 0
      await sleep(this.#clock, 0)
    }
    return results
  }
}

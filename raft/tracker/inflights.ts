/**
 * Tracks unacknowledged appends to one follower, bounded by count and size. Indexes only increase, so an ack
 * also covers all earlier appends.
 */
import { assert } from '../../lib/platform/assert.ts'
import type { LogIndex } from '../types.ts'

export interface InflightLimits {
  readonly messagesMax: number
  readonly bytesMax: number
}

export class Inflights {
  readonly #limits: InflightLimits
  /** A queue stored as two parallel arrays starting at `#head`, to avoid allocations on the hot path. */
  #lastIndexes: number[] = []
  #sizes: number[] = []
  #head = 0
  #bytes = 0

  constructor(limits: InflightLimits) {
    this.#limits = limits
  }

  get count(): number {
    return this.#lastIndexes.length - this.#head
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The byte limit is soft, so that an append larger than it can still be sent. */
  get isFull(): boolean {
    return this.count >= this.#limits.messagesMax || this.#bytes >= this.#limits.bytesMax
  }

  /** Records a sent append that ends at `lastIndex`. */
  add(lastIndex: LogIndex, sizeBytes: number): void {
    assert(!this.isFull, () => `inflight append ${lastIndex} beyond the limit of ${this.count}`)
    const previous = this.#lastIndexes.at(-1) ?? 0
    assert(lastIndex >= previous, () => `inflight append ${lastIndex} after ${previous}`)
    this.#lastIndexes.push(lastIndex)
    this.#sizes.push(sizeBytes)
    this.#bytes += sizeBytes
  }

  /** Frees all appends up to `matchIndex`. */
  freeTo(matchIndex: LogIndex): void {
    while (this.#head < this.#lastIndexes.length && (this.#lastIndexes[this.#head] ?? 0) <= matchIndex) {
      this.#bytes -= this.#sizes[this.#head] ?? 0
      this.#head += 1
    }
    if (this.#head > 256 || this.#head === this.#lastIndexes.length) {
      this.#lastIndexes.splice(0, this.#head)
      this.#sizes.splice(0, this.#head)
      this.#head = 0
    }
  }

  reset(): void {
    this.#lastIndexes = []
    this.#sizes = []
    this.#head = 0
    this.#bytes = 0
  }
}

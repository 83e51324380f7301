/** Recent sync durations, for status and logs. */
const kept = 1024

export class SyncLatencies {
  readonly #ring = new Float64Array(kept)
  #count = 0

  add(ms: number): void {
    this.#ring[this.#count % kept] = ms
    this.#count += 1
  }

  /** The number of recorded durations. */
  get count(): number {
    return this.#count
  }

  /** The latest duration. */
  get last(): number {
    return this.#count === 0 ? 0 : (this.#ring[(this.#count - 1) % kept] ?? 0)
  }

  /** Whether the last `count` durations were all below `ms`. False if there are fewer than `count`. */
  areBelow(ms: number, count: number): boolean {
    if (this.#count < count) return false
    for (let i = 1; i <= count; i += 1) {
      if ((this.#ring[(this.#count - i) % kept] ?? ms) >= ms) return false
    }
    return true
  }

  /** Returns a quantile of the last 1024 durations, or 0 if there are none. */
  quantile(fraction: number): number {
    const length = Math.min(this.#count, kept)
    if (length === 0) return 0
    const sorted = this.#ring.slice(0, length).sort()
    return sorted[Math.min(length - 1, Math.ceil(fraction * length) - 1)] ?? 0
  }
}

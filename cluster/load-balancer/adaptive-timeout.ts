/**
 * How long an apiserver may take to answer before its silence means anything. On a loaded machine all answer
 * late: how long answers have taken of late, of whichever apiserver, is the measure.
 */

/** On an idle machine. */
export const timeoutMsMin = 600
export const timeoutMsMax = 10_000
/** An answer may take so many times what answers take. */
const timesUsual = 8
/** Part of each quicker answer in the measure; a slower one counts at once. */
const decay = 0.1

export class AdaptiveTimeout {
  #answerMs = 0

  get ms(): number {
    return Math.min(timeoutMsMax, Math.max(timeoutMsMin, this.#answerMs * timesUsual))
  }

  /** An answer took that long. */
  saw(tookMs: number): void {
    this.#answerMs = tookMs > this.#answerMs ? tookMs : this.#answerMs + (tookMs - this.#answerMs) * decay
  }
}

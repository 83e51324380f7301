/** Shows the progress of a long run: one updating line on a terminal, otherwise a line every few seconds. */
import type { Clock } from '../../lib/platform/clock.ts'

interface Output {
  readonly isTty: boolean
  write(text: string): void
}

export interface Done {
  readonly fraction: number
  readonly count: number
  /** Set once the run is late, when no estimate of its end is possible. */
  readonly waitingFor?: string | undefined
}

export class ProgressLine {
  readonly #clock: Clock
  readonly #output: Output
  readonly #eraseLine: string
  readonly #startMs: number
  #shownMs: number

  constructor(clock: Clock, output: Output, eraseLine = '\r\u001b[K') {
    this.#eraseLine = eraseLine
    this.#clock = clock
    this.#output = output
    this.#startMs = clock.monotonicMs()
    this.#shownMs = this.#startMs
  }

  get elapsedMs(): number {
    return this.#clock.monotonicMs() - this.#startMs
  }

  /** Reports that `fraction` of the run and `count` units are done. */
  update({ fraction, count, unit, waitingFor }: Done & { readonly unit: string }): void {
    if (fraction <= 0) return
    const seconds = this.elapsedMs / 1000
    const done = Math.min(1, fraction)
    const rate = Number((count / seconds).toPrecision(2))
    const outlook = waitingFor
      ? `waiting for ${waitingFor}`
      : `${rate} a second · ${Math.ceil(seconds / done - seconds)} s left`
    this.show(`${Math.floor(done * 100)}% · ${count} ${unit} · ${outlook}`)
  }

  /** Drops `text` if the previous line was shown too recently. */
  show(text: string): void {
    const nowMs = this.#clock.monotonicMs()
    const { isTty } = this.#output
    if (nowMs - this.#shownMs < (isTty ? 200 : 10_000)) return
    this.#shownMs = nowMs
    this.#output.write(isTty ? `${this.#eraseLine}   ${text}` : `   ${text}\n`)
  }

  /** Call this before writing other output. */
  clear(): void {
    if (this.#output.isTty) this.#output.write(this.#eraseLine)
  }
}

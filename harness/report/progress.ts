/** Shows the progress of a long run: one updating line on a terminal, otherwise a line every few seconds. */
import type { Clock } from '../../platform/clock.ts'

interface Output {
  readonly isTty: boolean
  write(text: string): void
}

export class Progress {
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

  /** Reports that `fraction` of the run and `count` units are done. Output is rate-limited. */
  update({
    fraction,
    count,
    unit,
  }: {
    readonly fraction: number
    readonly count: number
    readonly unit: string
  }): void {
    const nowMs = this.#clock.monotonicMs()
    const { isTty } = this.#output
    if (fraction <= 0 || nowMs - this.#shownMs < (isTty ? 200 : 10_000)) return
    this.#shownMs = nowMs
    const seconds = (nowMs - this.#startMs) / 1000
    const done = Math.min(1, fraction)
    const rate = Number((count / seconds).toPrecision(2))
    const line = `   ${Math.floor(done * 100)}% · ${count} ${unit} · ${rate} a second · ${Math.ceil(seconds / done - seconds)} s left`
    this.#output.write(isTty ? this.#eraseLine + line : `${line}\n`)
  }

  /** Call this before writing other output. */
  clear(): void {
    if (this.#output.isTty) this.#output.write(this.#eraseLine)
  }
}

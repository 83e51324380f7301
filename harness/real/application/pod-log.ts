/** The bounded log of one pod, across its containers and their restarts. */
import type { TraceEvent } from '../../../lib/trace/events.ts'
import { readLine, withMessageFirst } from '../../../lib/trace/log-lines.ts'
import { clipped, counted } from '../../../lib/trace/wording.ts'

export const lineLengthMax = 500
const parsedLengthMax = 8_000
const linesMax = 2_000
/** This many last lines are always kept, even repetitions, to show what a pod was doing at the end. */
const lastLinesKept = 100

export class PodLog {
  readonly #pod: string
  #lines: { readonly atMs: number; readonly text: string; readonly pattern: string }[] = []
  #omitted = 0

  constructor(pod: string) {
    this.#pod = pod
  }

  get events(): readonly TraceEvent[] {
    const process = this.#pod
    const lines = this.#lines.map(({ atMs, text }): TraceEvent => ({ type: 'log', process, atMs, text }))
    const text = `The log of ${process} was too long. ${counted(this.#omitted, 'line')} are omitted, the most repetitive first.`
    return this.#omitted > 0 ? [{ type: 'note', process, atMs: 0, text, isWarning: true }, ...lines] : lines
  }

  add(atMs: number, line: string): void {
    const text = printableLine(line)
    if (text.trim() === '') return
    if (this.#lines.push({ atMs, text, pattern: readLine(text).pattern }) > linesMax) this.#thin()
  }

  /** Drops the most repetitive lines, so that a flood does not displace the one report of an election. */
  #thin(): void {
    const counts = new Map<string, number>()
    const ranked = this.#lines.map((line, index, { length }) => {
      const { pattern } = line
      const repeats = counts.get(pattern) ?? 0
      counts.set(pattern, repeats + 1)
      return { line, repeats: index >= length - lastLinesKept ? 0 : repeats }
    })
    const best = ranked
      .reverse()
      .sort((a, b) => a.repeats - b.repeats)
      .slice(0, 0.75 * linesMax)
    const kept = new Set(best.map(({ line }) => line))
    this.#omitted += this.#lines.length - kept.size
    this.#lines = this.#lines.filter((line) => kept.has(line))
  }
}

/** Bounds a line, and removes colours and other control characters, which would reach a terminal. */
export function printableLine(line: string): string {
  const shortened = line.length > lineLengthMax ? withMessageFirst(line.slice(0, parsedLengthMax)) : line
  return clipped(shortened, lineLengthMax).replace(/\p{Cc}\[[\d;]*m|[^\P{Cc}\t]/gu, '')
}

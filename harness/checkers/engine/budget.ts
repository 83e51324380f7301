/** The limits of one check, and how its independent parts share them. */
import { assert } from '../../../lib/platform/assert.ts'

/** A check that reaches a limit is inconclusive. */
export interface SearchLimits {
  /** Units of work, which do not depend on the machine or its load. Default 200,000,000. */
  readonly stepsMax?: number
  /** By default there is no limit on time. */
  readonly timeoutMs?: number
  /** An estimate of what the check holds besides the history. Default 256 MiB. */
  readonly memoryBytes?: number
}

export const defaultSearchLimits = { stepsMax: 200_000_000, timeoutMs: Infinity, memoryBytes: 256 * 2 ** 20 }

export interface BudgetOptions extends SearchLimits {
  /** Required with `timeoutMs`. */
  readonly nowMs?: () => number
  /** Called very often, with the share of `stepsMax` that is spent. */
  readonly onProgress?: (fraction: number) => void
}

/** Aborts a check. Its message names the limit. */
export class LimitReached extends Error {}

/** A computation that pauses after each turn, and then says how many bytes it holds. */
export type Task<Result> = Generator<number, Result, void>

export const turnSteps = 20_000
const pollSteps = 500

export class Budget {
  readonly memoryBytes: number
  readonly #poll: () => void
  #steps = 0
  #pollAtSteps = 0

  /** @throws RangeError */
  constructor({
    stepsMax = defaultSearchLimits.stepsMax,
    timeoutMs = defaultSearchLimits.timeoutMs,
    memoryBytes = defaultSearchLimits.memoryBytes,
    nowMs,
    onProgress,
  }: BudgetOptions = {}) {
    if (!(stepsMax > 0 && timeoutMs > 0 && memoryBytes > 0))
      throw new RangeError('stepsMax, timeoutMs and memoryBytes must be positive')
    assert(nowMs !== undefined || timeoutMs === Infinity, 'a limit on time needs a clock')
    const deadlineMs = (nowMs?.() ?? 0) + timeoutMs
    this.memoryBytes = memoryBytes
    this.#poll = () => {
      if (this.#steps > stepsMax) throw new LimitReached(`${stepsMax} steps (stepsMax)`)
      if (nowMs && timeoutMs < Infinity && nowMs() > deadlineMs)
        throw new LimitReached(`${timeoutMs} ms (timeoutMs)`)
      this.#pollAtSteps = Math.min(stepsMax, this.#steps + pollSteps)
      onProgress?.(this.#steps / stepsMax)
    }
  }

  get steps(): number {
    return this.#steps
  }

  /** @throws LimitReached */
  spend(steps: number): void {
    this.#steps += steps
    if (this.#steps > this.#pollAtSteps) this.#poll()
  }

  /** Runs a task that the verdict does not depend on. Undefined after `untilSteps` or at a limit. */
  attempt<Result>(task: Task<Result>, untilSteps: number): Result | undefined {
    while (this.#steps < untilSteps) {
      const turn = takeTurn(task)
      if (turn instanceof LimitReached) break
      if (turn.done) return turn.value
      if (turn.value > this.memoryBytes) break
    }
    return undefined
  }
}

/**
 * Runs a task for each part in turns, so that a hard part cannot hide the result of an easy one. When the
 * tasks hold too much memory together, the largest is dropped, and later starts again alone.
 */
export function* inTurns<Part, Result>(
  parts: readonly Part[],
  start: (part: Part) => Task<Result>,
  budget: Budget,
): Generator<readonly [Part, Result | LimitReached]> {
  const running = new Set(parts.map((part) => ({ part, task: start(part), bytes: 0 })))
  const postponed: Part[] = []
  let totalBytes = 0
  while (running.size > 0) {
    for (const one of running) {
      const turn = takeTurn(one.task)
      totalBytes -= one.bytes
      if (turn instanceof LimitReached || turn.done) {
        running.delete(one)
        yield [one.part, turn instanceof LimitReached ? turn : turn.value]
        continue
      }
      one.bytes = turn.value
      totalBytes += one.bytes
      if (totalBytes <= budget.memoryBytes) continue
      const largest = [...running].reduce((a, b) => (b.bytes > a.bytes ? b : a))
      running.delete(largest)
      totalBytes -= largest.bytes
      if (largest.bytes <= budget.memoryBytes) postponed.push(largest.part)
      else yield [largest.part, new LimitReached(`${budget.memoryBytes} bytes (memoryBytes)`)]
    }
  }
  for (const part of postponed) yield* inTurns([part], start, budget)
}

function takeTurn<Result>(task: Task<Result>): IteratorResult<number, Result> | LimitReached {
  try {
    return task.next()
  } catch (error) {
    if (error instanceof LimitReached) return error
    throw error
  }
}

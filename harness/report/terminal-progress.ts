/** Shows progress during the long calls of `skedia/testing`, which would otherwise print nothing. */
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { standardError } from '../../lib/platform/node/warnings.ts'
import { ProgressLine } from './progress.ts'

const quietMs = 1_000

/** Shows in a terminal how much of its budget a check has spent. */
export function withTerminalProgress<T>(check: (onProgress?: (fraction: number) => void) => T): T {
  const output = standardError()
  if (!output.isTty) return check()
  const progress = new ProgressLine(createNodeClock(), output)
  try {
    return check((fraction) => {
      if (progress.elapsedMs < quietMs) return
      const seconds = Math.floor(progress.elapsedMs / 1000)
      progress.show(
        `checking the history for ${seconds} s · ${Math.floor(fraction * 100)}% of the limit on steps`,
      )
    })
  } finally {
    if (progress.elapsedMs >= quietMs) progress.clear()
  }
}

/**
 * The totals of this process. They are printed because fast-check prints nothing while it searches and
 * shrinks.
 */
const simulations = { count: 0, spentMs: 0, shownMs: 0 }

/**
 * Runs a simulation, and now and then prints the totals. It prints whole lines, because the caller may print
 * between two simulations.
 */
export async function countingSimulation<T>(simulate: () => Promise<T>): Promise<T> {
  const clock = createNodeClock()
  const output = standardError()
  const startMs = clock.monotonicMs()
  const result = await simulate()
  simulations.count += 1
  simulations.spentMs += clock.monotonicMs() - startMs
  const { count, spentMs, shownMs } = simulations
  if (count > 1 && spentMs - shownMs >= (output.isTty ? 5_000 : 20_000)) {
    simulations.shownMs = spentMs
    output.write(`skedia: ${count} simulations so far, in ${Math.round(spentMs / 1000)} s\n`)
  }
  return result
}

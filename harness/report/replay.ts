/** Goes through a kept run again. */
import { checkHistory, historyCheckers } from '../checkers/check-history.ts'
import { verdictOf } from '../checkers/verdict.ts'
import type { Run } from '../history/run.ts'

export interface Replay {
  readonly run: Run
  /** What was done, in a sentence. */
  readonly note: string
}

/** A simulated run happens again. Real processes cannot be made to repeat themselves, so their history is judged again. */
export async function replayRun(kept: Run): Promise<Replay> {
  const { violations, doubts } = checkHistory(kept.history, kept.checkOptions)
  const observed = kept.verdict.violations.filter(({ checker }) => !historyCheckers.includes(checker))
  const verdict = verdictOf([...violations, ...observed], [...new Set([...doubts, ...kept.verdict.doubts])])
  return {
    run: { ...kept, verdict },
    note: `the recorded history was checked again; for the same faults anew:  ${kept.command}`,
  }
}

/** Replays a saved run. */
import { messageOf } from '../../../lib/platform/assert.ts'
import { judgeApplication } from '../../checkers/application-verdict.ts'
import { checkHistory, historyCheckers } from '../../checkers/check-history.ts'
import { checkLinearizable } from '../../checkers/linearizable.ts'
import { verdictOf } from '../../checkers/verdict.ts'
import type { Run } from '../../checkers/run.ts'
import type { LayerRunOptions } from '../layers/layer.ts'
import { loadScenario } from '../layers/catalog.ts'
import { blaming, RunDirectoryError } from '../../report/run-directory.ts'

interface Replay {
  readonly run: Run
  /** Describes how the run was replayed. */
  readonly note: string
}

/**
 * Reruns a simulation. A run of real processes is not reproducible, so its history is checked again.
 * @throws RunDirectoryError
 */
export async function replayRun(kept: Run, options: Pick<LayerRunOptions, 'onStart'> = {}): Promise<Replay> {
  if (kept.scenario === undefined) return blaming('its history cannot be checked', () => recheck(kept))
  const { layer, scenario } = await loadScenario(kept.scenario).catch((cause: unknown) => {
    throw new RunDirectoryError(`run.json: ${messageOf(cause)}`, { cause })
  })
  const { run } = await layer.run(scenario, { ...options, isRecorded: true })
  const isSame =
    observationsOf(run) === observationsOf(kept) && (kept.traceHash ?? run.traceHash) === run.traceHash
  const note = `the simulation ran again and gave ${isSame ? 'the same history' : 'another history: the code or the scenario has changed'}`
  return { run: { ...run, command: kept.command }, note }
}

/** A warning if the replay ended with another result, or with the violation of another checker. */
export function changeOfVerdict(kept: Run, replayed: Run): string | undefined {
  const before = verdictText(kept)
  const after = verdictText(replayed)
  return before === after
    ? undefined
    : `the verdict has changed: it was saved as ${before}, and is now ${after}`
}

function verdictText({ verdict: { result, violations } }: Run): string {
  if (violations[0]) return `${result} (${violations[0].checker})`
  return result === 'held' ? result : 'inconclusive'
}

/** What a run observed. Most layers record no operations, so the history alone cannot tell runs apart. */
function observationsOf({ history, strikes, samples, verdict }: Run): string {
  const violations = verdict.violations.map(({ checker, atMs }) => [checker, atMs])
  return JSON.stringify([history.operations, strikes, samples, violations])
}

function recheck(kept: Run): Replay {
  if (kept.checkOptions.model === 'own')
    return { run: kept, note: 'a model cannot be saved, so this is the saved verdict' }
  if (kept.requests && kept.history.operations.length === 0)
    return { run: kept, note: `this check of the API saved only its verdict; to repeat it:  ${kept.command}` }
  const { violations, doubts } = kept.requests
    ? checkLinearizable(kept.history.operations)
    : checkHistory(kept.history, kept.checkOptions)
  const observed = kept.verdict.violations.filter(({ checker }) => !historyCheckers.includes(checker))
  const verdict = kept.application
    ? judgeApplication(kept.history, kept.application)
    : verdictOf([...violations, ...observed], [...new Set([...doubts, ...kept.verdict.doubts])])
  return {
    run: { ...kept, verdict: { ...kept.verdict, ...verdict } },
    note: `the recorded history was checked again; to repeat ${kept.checkOptions.model === 'registers' ? 'it' : 'the faults'}:  ${kept.command}`,
  }
}

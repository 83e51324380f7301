/** Puts a run into the player's page: one file that loads nothing, so that it opens from disk or from CI. */
import { fieldOf } from '../../api/meta/json.ts'
import { html } from '../../platform/markup.ts'
import page from '../../trace/browser/report.html' with { type: 'text' }
import { encodeReport, type Report } from '../../trace/trace.ts'
import type { Run } from '../history/run.ts'
import { headlineOf, summaryOf, verdictText } from './run-text.ts'
import { linearizationOf, stepsText, traceOf } from './run-trace.ts'

const notation =
  'In an operation, r/0=v13@25 is the key r/0 with the value v13, written at revision 25, and r/* is every key that starts with r/. ' +
  'The brackets after the arrow hold what was read, replaced or deleted. A client whose name ends in @m1 talks only to m1.'
const raftSetting =
  'Apart from the faults that are shown, this layer may lose, repeat and reorder messages, fire election timers early, and falsely report that the leader is dead. Raft must be safe under all of these.'
/** For a viewer that runs no scripts. */
const textLinesMax = 300

export function reportPage(run: Run, replayCommand: string): string {
  const { title, command, verdict, log, misses = [] } = run
  const report: Report = {
    result: verdict.result,
    headline: headlineOf(run),
    title,
    summary: summaryOf(run),
    commands: [replayCommand, command],
    warnings: [...verdict.doubts, ...misses.map(({ message }) => message)],
    notation: run.history.operations.length > 0 && !run.checkOptions.model ? notation : undefined,
    setting: fieldOf(run.scenario, 'scope') === 'raft' ? raftSetting : undefined,
    log,
    trace: { ...traceOf(run), linearization: linearizationOf(run) },
  }
  const steps = stepsText(run, 'conflicting').split('\n').slice(-textLinesMax).join('\n')
  const data = encodeReport(report)
  const text = html`${title}\n${verdictText(run)}\nThe timeline needs JavaScript. The last steps:\n${steps}`
    .markup
  return page.replace(/\/\* (data|text) \*\//g, (_, part) => (part === 'data' ? data : text))
}

/** Puts a run into the player's page: one file that loads nothing, so that it opens from disk or from CI. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { html } from '../../lib/platform/encoding/markup.ts'
import page from '../../lib/trace/browser/report.html' with { type: 'text' }
import { encodeReport, type TraceReport, type Trace } from '../../lib/trace/trace.ts'
import { byNaturalOrder, moment } from '../../lib/trace/wording.ts'
import type { Run } from '../checkers/run.ts'
import {
  clientTable,
  coverageNotes,
  crashLines,
  headlineOf,
  isViolatedBeforeFaults,
  runSummaryOf,
  verdictText,
} from './run-text.ts'
import { linearizationOf, stepsText, traceOf } from './run-trace.ts'
import { stepCharts } from './step-text.ts'

const notation =
  'In an operation, r/0=v13@25 is the key r/0 with the value v13, written at revision 25, and r/* is every key that starts with r/. ' +
  'The brackets after the arrow hold what was read, replaced or deleted. A client whose name ends in @m1 talks only to m1.'
const raftSetting =
  'Apart from the faults that are shown, this layer may lose, repeat and reorder messages, fire election timers early, and falsely report that the leader is dead. Raft must be safe under all of these.'
/** A viewer that runs no scripts gets this many lines of steps as text. */
const textLinesMax = 300

export function runReportPage(run: Run, replayCommand: string): string {
  const { title, command, verdict, log, misses = [] } = run
  const trace = { ...traceOf(run), linearization: linearizationOf(run) }
  const report: TraceReport = {
    result: verdict.result,
    headline: headlineOf(run),
    title,
    summary: runSummaryOf(run),
    commands: [replayCommand, command],
    warnings: [
      ...verdict.doubts,
      ...(verdict.coverage?.warnings ?? []),
      ...misses.map(({ message }) => message),
    ],
    notation: run.history.operations.length > 0 && !run.checkOptions.model ? notation : undefined,
    setting: fieldOf(run.scenario, 'scope') === 'raft' ? raftSetting : undefined,
    isBeforeFaults: isViolatedBeforeFaults(run),
    crashes: run.application?.crashes?.map(crashLines),
    steps: stepCharts(run),
    table: clientTable(run),
    notes: coverageNotes(run),
    appendices: { "The last lines of the processes' logs": log, ...logsOf(trace) },
    trace,
  }
  const steps = stepsText(run, 'conflicting').split('\n').slice(-textLinesMax).join('\n')
  return pageOf(
    report,
    `${title}\n${verdictText(run)}\nThe timeline needs JavaScript. The last steps:\n${steps}`,
  )
}

/** `text` is for a viewer that runs no scripts. */
export function pageOf(report: TraceReport, text: string): string {
  return page.replace(/\/\* (data|text) \*\//g, (_, part) =>
    part === 'data' ? encodeReport(report) : html`${text}`.markup,
  )
}

/** An appendix for each pod or controller that has printed something. */
export function logsOf({ events }: Trace): TraceReport['appendices'] {
  const logs: Record<string, string[]> = {}
  for (const { process, atMs, text } of events.filter((event) => event.type === 'log'))
    (logs[`The log of ${process}`] ??= []).push(`${moment(atMs, 3)}  ${text}`)
  return Object.fromEntries(Object.entries(logs).sort(([a], [b]) => byNaturalOrder(a, b)))
}

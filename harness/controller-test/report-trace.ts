/** Puts a controller test into the player's page, with a run for each finding and one without faults. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type TracedChange, changesIn, involvedObjects } from '../../lib/trace/objects.ts'
import { emptyTrace, type TraceReport, type Trace } from '../../lib/trace/trace.ts'
import { logsOf, pageOf } from '../report/report-page.ts'
import { faultCounts, gapLines } from './coverage.ts'
import {
  findingText,
  harmfulWrites,
  hintsOf,
  ignoreFlags,
  isFault,
  isWrite,
  requestText,
  controllerTestSummary,
} from './report-text.ts'
import { traceEventsOf } from './trace-events.ts'
import type { ControllerTestReport, Finding, Problem, TraceEntry } from './types.ts'

const headlines = { held: '✓ held', violated: '✗ violated', unknown: '? inconclusive' } as const
const rules: Readonly<Record<Problem['type'], string>> = {
  leaked: 'A step leaves no object behind that it does not leave in the reference runs.',
  duplicated: 'A step leaves no more objects of one name than it does in the reference runs.',
  missing: 'A step ends with every object that it ends with in the reference runs.',
  'wrongly deleted':
    'The controller deletes no object that it keeps in the reference runs, even to create it again.',
  different: 'A step leaves each object as it does in the reference runs.',
  'never settles': 'The controller stops changing an object once it has the wanted state.',
  'crash loop': 'The controller can start from any state that a fault leaves behind.',
  invariant: 'Each of your invariants holds after every write.',
  'step failed': 'A step of the scenario succeeds under faults as it does without them.',
}
const writesShown = { beforeFault: 3, total: 12 }

export function controllerReportPage(
  controller: string,
  report: ControllerTestReport,
  replayCommand: (finding: Finding) => string,
): string {
  const { result, findings, doubts, notes, varyingFields, referenceTrace, inconclusiveTrace } = report
  const runOf = (label: string, entries: readonly TraceEntry[]): TraceReport => {
    const trace = traceOf(entries)
    return {
      ...{
        label,
        result,
        headline: headlines[result],
        title: controller,
        summary: controllerTestSummary(report),
        trace,
      },
      commands: [],
      warnings: doubts,
      setting: faultCounts(report) && `Faults injected: ${faultCounts(report)}`,
      appendices: {
        'Notes, and what was not tested': [...notes, ...gapLines(report)],
        'Fields that vary between fault-free runs, and are not compared': varyingFields,
        ...logsOf(trace),
      },
    }
  }
  const failed = findings.map((finding): TraceReport => {
    const run = runOf(`Finding in ${finding.step}`, finding.trace)
    return {
      ...run,
      commands: [replayCommand(finding)],
      table: writesTable(finding.trace, referenceTrace),
      notes: [
        `Fault: ${finding.causes.join('; ') || 'none'}.`,
        ...hintsOf(finding),
        ...(finding.ignore.length > 0 ? [`If it is not a bug: ${ignoreFlags(finding)}`] : []),
      ],
      trace: { ...run.trace, findings: findingsOf(finding, run.trace) },
    }
  })
  const [first = runOf('No run', []), ...others] = [
    ...failed,
    ...(inconclusiveTrace ? [runOf('The run without a verdict', inconclusiveTrace)] : []),
    ...(referenceTrace.length > 0 ? [runOf('Fault-free run', referenceTrace)] : []),
  ]
  return pageOf(
    { ...first, others },
    [`${controller}: ${controllerTestSummary(report)}`, ...doubts, ...findings.map(findingText)].join('\n'),
  )
}

function traceOf(entries: readonly TraceEntry[]): Trace {
  const faults = entries.filter(isFault).map((entry) => {
    const { atMs } = entry.type === 'request' ? entry.request : entry
    return { label: entryText(entry), targets: [], startMs: atMs, endMs: atMs }
  })
  return { ...emptyTrace, events: traceEventsOf(entries), faults }
}

function findingsOf(finding: Finding, { events }: Trace): Trace['findings'] {
  const changes = changesIn(events)
  const atMs = events.at(-1)?.atMs ?? 0
  return finding.problems.map((problem) => {
    const { type, subject, details, revision } = problem
    const name = changes.find((change) => change.revision === revision)?.process ?? subject
    const own = changes.filter(({ process }) =>
      name.endsWith('*') ? process.startsWith(name.slice(0, -1)) : process === name,
    )
    // Also show the controller's last writes, because a missing object has no changes of its own.
    const written = changes.filter(({ request }) => request).slice(-3)
    return {
      ...{ atMs, title: type, message: subject, rule: rules[type], calls: [], entries: [] },
      details: details.some((line) => /^[-+] /.test(line)) ? ['(- expected, + found)', ...details] : details,
      objects: involvedObjects(
        changes,
        [...own, ...written].map(({ process }) => process),
      ),
      revision: revision ?? suspectAmong(own, problem, finding)?.revision,
    }
  })
}

/** The controller's write that caused a problem. There is none if the mistake was to omit a write. */
function suspectAmong(
  changes: readonly TracedChange[],
  { type, details }: Problem,
  finding: Finding,
): TracedChange | undefined {
  const stepMs =
    finding.trace
      .map((entry) => (entry.type === 'step' ? entry.atMs : undefined))
      .filter(isDefined)
      .at(-1) ?? 0
  const harmful = [...harmfulWrites(finding).keys()]
    .filter((entry) => entry.type === 'request')
    .map((entry) => entry.request.atMs)
  const differs = (path: string): boolean =>
    details.some((line) => line.startsWith(`${path}:`, 2) || line.startsWith(`${path}[`, 2))
  return changes.findLast(({ request, fields }) => {
    if (request === undefined) return false
    if (type === 'different') return request.sentMs >= stepMs && fields.some(([path]) => differs(path))
    return type === 'never settles' || harmful.includes(request.sentMs)
  })
}

/** The writes of both runs side by side, in the step of the first fault, or else in the failing step. */
function writesTable(trace: readonly TraceEntry[], reference: readonly TraceEntry[]): TraceReport['table'] {
  const isShown = (entry: TraceEntry) => isWrite(entry) || entry.type === 'step' || entry.type === 'fault'
  const own = trace.filter(isShown)
  const expected = reference.filter(isShown)
  const fault = own.findIndex(isFault)
  const start = own.findLastIndex(({ type }, index) => type === 'step' && (fault === -1 || index < fault))
  // A shrunk scenario may number its steps differently.
  const nameOf = (entry?: TraceEntry) => entry?.type === 'step' && entry.text.replace(/^\d+/, '')
  const match = expected.findIndex((entry) => entry.type === 'step' && nameOf(entry) === nameOf(own[start]))
  const skipped = Math.max(0, fault - start - 1 - writesShown.beforeFault)
  const stepCount = own.slice(start).filter(({ type }) => type === 'step').length
  const end = expected
    .map(({ type }, index) => (type === 'step' && index >= match ? index : undefined))
    .filter(isDefined)[stepCount]
  const columns = [own.slice(start + skipped), match === -1 ? [] : expected.slice(match + skipped, end)]
  return [
    ["The controller's writes in this run", 'In a fault-free run'],
    columns.map((entries) =>
      [
        ...entries.slice(0, writesShown.total).map(entryText),
        entries.length > writesShown.total ? '…' : '',
      ].join('\n'),
    ),
  ]
}

function entryText(entry: TraceEntry): string {
  if (entry.type !== 'request') return entry.type === 'step' ? `[${entry.text}]` : entry.text
  return requestText(entry.request) + (entry.request.fault ? ` (${entry.request.fault})` : '')
}

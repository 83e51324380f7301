/** Formats a run as text, for the terminal and the report. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { describeLoss, lossesOf } from '../../lib/trace/losses.ts'
import { counted, describeDuration, listed, moment } from '../../lib/trace/wording.ts'
import type { ContainerCrash, TestedRevision } from '../checkers/application-record.ts'
import { periods } from '../checkers/coverage.ts'
import type { Verdict } from '../checkers/verdict.ts'
import { storeCallOf, describeOperation } from '../history/describe.ts'
import type { History, HistoryOperation, HistoryOutcome } from '../history/history.ts'
import type { Run } from '../checkers/run.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import { violationTitleOf } from './rules.ts'
import { causeLines, stepsSummary, stepTable } from './step-text.ts'

const lossesPerClientMax = 3
const indent = ' '.repeat(15)

const headlines: Readonly<Record<Verdict['result'], string>> = {
  held: '✓ held: linearizable, and all watch and lease guarantees were met',
  violated: '✗ violated',
  unknown: '? inconclusive: no violation was found, but the run tested too little',
}

export function headlineOf(run: Run): string {
  if (run.application?.steps && run.verdict.result === 'held')
    return '✓ held: every step stayed within its limits'
  if (run.application?.steps && run.verdict.result === 'unknown') return '? inconclusive'
  if (isViolatedBeforeFaults(run)) return `${resultText(run)} before any fault`
  const count = run.verdict.result === 'violated' ? 0 : (run.untested?.length ?? 0)
  const untested = count === 1 ? '1 sequence of faults was' : `${count} sequences of faults were`
  return count === 0 ? resultText(run) : `${resultText(run)}; ${untested} not tested`
}

/**
 * Whether the first violation of a user's run was complete before its first fault began, so that it needs no
 * fault. A lost write is dated by its acknowledgement, and may have been lost much later.
 */
export function isViolatedBeforeFaults(run: Run): boolean {
  const { verdict, application, nemesis = [], history, calls = [] } = run
  const [first] = verdict.violations
  const startsMs = [
    ...(application?.faults ?? []).map(({ dueMs }) => dueMs),
    ...nemesis.map(({ startMs }) => startMs),
  ]
  if (first === undefined || first.checker === 'lost-writes' || startsMs.length === 0) return false
  const named = first.operations.map((id) => history.operations[id] ?? calls[id - history.operations.length])
  const endsMs = named.map((call) => call?.returnMs ?? call?.callMs ?? Infinity)
  return Math.max(first.atMs, ...endsMs) < Math.min(...startsMs)
}

/** A heading, and the last lines of the container. */
export function crashLines({
  pod,
  container,
  exitCode,
  reason,
  count,
  lastLines,
}: ContainerCrash): readonly string[] {
  const how = `with code ${exitCode}${reason ? ` (${reason})` : ''}${count > 1 ? `, ${count} times` : ''}`
  const heading = `The container ${container} of ${pod} exited ${how}. ${lastLines.length > 0 ? 'Its last lines:' : 'It printed nothing.'}`
  return [heading, ...lastLines.map((line) => `  │ ${line}`)]
}

function resultText({
  verdict: { result, violations },
  requests,
  checkOptions: { model },
  guarantee = 'linearizable',
}: Run): string {
  if (violations.some(({ checker }) => checker === 'divergence')) return '✗ the replicas diverged'
  if (violations[0]?.checker === 'recovery' && model) return '✗ did not recover'
  if (result === 'held' && model)
    return model === 'set' ? '✓ held: no acknowledged write was lost' : `✓ held: ${guarantee}`
  const isApi = requests !== undefined && result === 'held'
  return isApi ? '✓ held: every response matched the store, and the controllers converged' : headlines[result]
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}

export function countOutcomes({
  history,
  calls = [],
  omittedCalls,
}: Run): Readonly<Record<HistoryOutcome['type'], number>> {
  const counts = { ok: 0, failed: 0, unknown: 0, ...omittedCalls }
  for (const { outcome } of history.operations) counts[outcome.type] += 1
  for (const { outcome } of calls) counts[outcome] += 1
  return counts
}

export function runSummaryOf(run: Run): string {
  if (run.application?.steps) return stepsSummary(run, run.application.steps)
  const { history, strikes, requests, checkOptions } = run
  const { ok, failed, unknown } = requests ?? countOutcomes(run)
  const effective = strikes.filter(({ evidence }) => evidence !== undefined).length
  const faults =
    strikes.length === 0 ? 'no scheduled faults' : `${effective} of ${strikes.length} faults took effect`
  if (checkOptions.model && strikes.length === 0)
    return `${ok} operations succeeded, ${failed} failed, ${unknown} unknown`
  if (checkOptions.model)
    return `${ok} operations succeeded, ${failed} failed, ${unknown} unknown · ${faults}`
  // Most layers of the simulation record no history.
  if (!requests && history.isShared && history.operations.length === 0) return faults
  return `${ok} operations succeeded, ${failed} failed, ${unknown} unknown · ${requests?.watches ?? history.watches.length} watches · ${faults}`
}

/** `isolate m2 (leader, direction both) for 1200 ms: 41 frames lost` */
export function describeInjection(injection: Injection): string {
  const { startMs, endMs, evidence = 'no effect was seen' } = injection
  return `${describeInjectedFault(injection)} for ${Math.round(endMs - startMs)} ms: ${evidence}`
}

/** `isolate m2 (leader, direction both)` */
export function describeInjectedFault({ fault, targets: hit }: Injection): string {
  const targets = hit.map((name) => name.replace(/^pod\/default\//, 'pod/'))
  const { kind, target, atMs: _atMs, durationMs: _durationMs, ...rest } = fault
  const details = [
    ...(targets.includes(target) ? [] : [target]),
    ...Object.entries(rest)
      .filter(([, value]) => String(value) !== '')
      .map((pair) => pair.join(' ')),
  ]
  return fault.kind === 'split'
    ? `split ${[...targets, ...fault.with].join(', ')} from ${fault.from.join(', ')}`
    : [kind, ...targets, ...(details.length > 0 ? [`(${details.join(', ')})`] : [])].join(' ')
}

export function timedLine(atMs: number, text: string): string {
  return `${seconds(atMs).padStart(11)}  ${text}\n`
}

/** Each violation with its operations, and each reason why the run is inconclusive. */
export function findingsText(
  { violations, doubts }: Verdict,
  { operations }: Pick<History, 'operations'>,
): string {
  const found = violations.flatMap(({ atMs, checker, message, stack, operations: ids }) => [
    timedLine(
      atMs,
      `${violationTitleOf(checker)}: ${checker === 'recovery' ? message.replaceAll('\n', `\n${indent}`) : message}`,
    ),
    ...(stack?.match(/(?<=^ +)at .*/gm) ?? []).map((frame) => `${indent}${frame}\n`),
    ...(checker === 'lost-writes' ? lossLines : operationLines)(operations, ids).map(
      (line) => `${indent}${line}\n`,
    ),
  ])
  return [...found, ...doubts.map((reason) => `   ? ${reason}\n`)].join('')
}

function operationLines(operations: readonly HistoryOperation[], ids: readonly number[]): readonly string[] {
  return ids
    .map((id) => operations[id])
    .filter(isDefined)
    .map((each) => `${seconds(each.callMs)} to ${seconds(each.returnMs)}  ${describeOperation(each)}`)
}

function lossLines(operations: readonly HistoryOperation[], ids: readonly number[]): readonly string[] {
  const losses = lossesOf(operations.map(storeCallOf), ids)
  return [...new Set(losses.map(({ client }) => client))].flatMap((client) => {
    const own = losses.filter((loss) => loss.client === client)
    const rest = own.splice(lossesPerClientMax).flatMap(({ calls }) => calls)
    return [
      ...own.map(describeLoss),
      ...(rest.length > 0 ? [`${client} lost ${rest.length} more later`] : []),
    ]
  })
}

/** A row of headings, and one for each client of an application, or for each of its steps. */
export function clientTable(run: Run): readonly (readonly string[])[] {
  if (run.application?.steps) return stepTable(run)
  const { verdict, history } = run
  const lost = verdict.violations.find(({ checker }) => checker === 'lost-writes')?.operations ?? []
  const rows = verdict.coverage?.clients.map(({ client, commonestError: error, ...counts }) => [
    client,
    ...periods.map(
      (period) =>
        Object.entries(counts[period])
          .filter(([, count]) => count > 0)
          .map(([outcome, count]) => `${count} ${outcome === 'acknowledged' ? 'ok' : outcome}`)
          .join(', ') || '-',
    ),
    ...(lost.length > 0
      ? [`${lost.slice(0, -1).filter((id) => history.operations[id]?.client === client).length}`]
      : []),
    error ? `${error.message} (${error.count}×)` : '',
  ])
  const headings = [
    'client',
    'before faults',
    'during',
    'after',
    ...(lost.length > 0 ? ['lost'] : []),
    'commonest error',
  ]
  return rows?.length ? [headings, ...rows] : []
}

/** The notes that a reader needs in addition to the verdict. */
export function coverageNotes(run: Run): readonly string[] {
  const { notes = [], calls = [], omittedCalls, verdict } = run
  const choice = verdict.result === 'violated' ? 'around the violation' : 'from the start'
  const excerpt = `The report has only ${counted(calls.length, 'operation')} ${choice}. All were checked.`
  return [...notes, ...(omittedCalls ? [excerpt] : []), ...applicationNotes(run)]
}

/** The faults that an application has suffered, their cost, and what they cannot reveal. */
function applicationNotes({
  verdict: { coverage },
  application,
  strikes,
  endMs: runEndMs,
}: Run): readonly string[] {
  if (coverage === undefined) return []
  if (application?.steps) {
    const { notes, clients } = application.steps
    const images = (application.revisions ?? []).flatMap(({ images }) => images.map(({ name }) => name))
    const blindSpot =
      clients === 'http' || coverage.limits.length === 0
        ? []
        : [`This run cannot reveal ${coverage.limits.join(', or ')}.`]
    return [...notes, `The pods ran ${listed(images)}.`, ...blindSpot]
  }
  const {
    longestOutage: { startMs, endMs },
    limits,
  } = coverage
  const describe = (one: Injection): string => {
    const lastedMs = Math.round(one.endMs - one.startMs)
    const seen = [one.evidence ?? (one.witness ? undefined : 'no effect was seen'), one.witness?.text]
    const facts =
      one.endMs === runEndMs
        ? ['still active']
        : [...new Set(seen)].filter((fact) => fact && fact !== 'applied')
    return `${describeInjectedFault(one)}${lastedMs > 0 ? ` for ${lastedMs} ms` : ''}${facts.length > 0 ? `: ${facts.join('; ')}` : ''}`
  }
  return [
    ...(application?.revisions ?? []).map(describeRevision),
    ...strikes.map((one) => `Fault at ${moment(one.startMs, 1)}: ${describe(one)}.`),
    `The longest time without a successful write was ${describeDuration(endMs - startMs)}, from ${moment(startMs, 1)}.`,
    ...(limits.length > 0 ? [`This run cannot reveal ${limits.join(', or ')}.`] : []),
  ]
}

function describeRevision({ revision, images, replicas }: TestedRevision): string {
  const names = listed([...new Set(images.map(({ name }) => name))])
  return `${listed(replicas)} ran ${names}${revision === undefined ? '' : `, at the revision ${revision}`}.`
}

/** The findings, and for an application also what was tested and where its report is. */
export function detailsText(run: Run): string {
  const table = clientTable(run)
  const widthOf = (column: number): number => Math.max(...table.map((row) => row[column]?.length ?? 0))
  const lines = [
    ...(run.application?.crashes ?? []).flatMap(crashLines),
    ...table.map((row) =>
      row
        .map((cell, column) => cell.padEnd(widthOf(column)))
        .join('  ')
        .trimEnd(),
    ),
    ...causeLines(run),
    ...coverageNotes(run),
    ...(run.verdict.coverage?.warnings ?? []).map((warning) => `! ${warning}`),
    ...(run.directory ? [`The report is ${run.directory}/report.html`] : []),
  ]
  return (
    findingsText(run.verdict, run.history) +
    conflictingCallsText(run) +
    lines.map((line) => `   ${line}\n`).join('')
  )
}

/** The conflicting operations of a user's model, which are not in the history of the store. */
function conflictingCallsText({ verdict, history, calls = [] }: Run): string {
  const lines = verdict.violations
    .flatMap(({ operations }) => operations)
    .map((id) => {
      const call = calls[id - history.operations.length]
      if (!call) return ''
      const end = call.returnMs === undefined ? 'onwards' : `to ${seconds(call.returnMs)}`
      return `${indent}${seconds(call.callMs)} ${end}  ${call.name ?? `#${id}`} ${call.client} ${call.text}\n`
    })
  return lines.join('')
}

export function missesText({ misses = [] }: Run): string {
  return misses.map(({ message }) => ` ! ${message}\n`).join('')
}

/** The verdict of a run, with what the run has tested. */
export function verdictText(run: Run): string {
  return ` ${headlineOf(run)}\n${detailsText(run)}   ${runSummaryOf(run)}\n${missesText(run)}`
}

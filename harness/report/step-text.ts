/** Formats the steps of an application's test, for the terminal and for the page. */
import type { StepCause, StepChart } from '../../lib/trace/step-chart.ts'
import { byNaturalOrder, counted, describeDuration } from '../../lib/trace/wording.ts'
import type { Run } from '../checkers/run.ts'
import { causesOf } from '../checkers/steps/step-causes.ts'
import type { StepsRecord } from '../checkers/steps/step-record.ts'
import { overlapMs, type StepResult } from '../checkers/steps/step-results.ts'
import { resultsOfSteps } from '../checkers/steps/step-verdict.ts'

export interface ReportedStep extends StepResult {
  readonly causes: readonly StepCause[]
  /** Such as `12 s, 4,310 requests, 17 failed, outage 1.0 s`. */
  readonly summary: string
}

const marks = { held: '✓', violated: '✗', unknown: '?' } as const
const failuresDrawnMax = 2_000

/**
 * The steps with their results. The first entry is the period without any step. Empty for a run that has no
 * steps.
 */
export function reportedSteps({ history, application }: Run): readonly ReportedStep[] {
  const record = application?.steps
  if (application === undefined || record === undefined) return []
  return resultsOfSteps(history.operations, application).map((result) => ({
    ...result,
    causes: causesOf(result, record),
    summary: summaryOf(result, record),
  }))
}

export function stepLine(result: StepResult, record: StepsRecord): string {
  return `${marks[result.result]} ${result.step.label}: ${summaryOf(result, record)}`
}

export function stepsSummary(run: Run, { endpointLagMs }: StepsRecord): string {
  const results = reportedSteps(run)
  const steps = results.slice(1)
  const heldCount = steps.filter(({ result }) => result === 'held').length
  const starvedMs = results.reduce((sum, one) => sum + one.starvedMs, 0)
  const starvation =
    starvedMs > 0 ? `starved of CPU for ${describeDuration(starvedMs)}` : 'never starved of CPU'
  return `${heldCount} of ${counted(steps.length, 'step')} held · endpoint lag ${describeDuration(endpointLagMs)} · ${starvation}`
}

/** A row of headings, and one for each step. */
export function stepTable(run: Run): readonly (readonly string[])[] {
  const hasWrites = run.application?.steps?.clients !== 'http'
  const rows = reportedSteps(run).map(({ step, result, requestCount, failures, outageMs, lost }, index) => [
    `${marks[result]} ${index === 0 ? '' : `${index}. `}${step.label}`,
    describeDuration(step.tookMs),
    requestCount.toLocaleString('en'),
    failures.length.toLocaleString('en'),
    outageMs > 0 ? describeDuration(outageMs) : '-',
    ...(hasWrites ? [lost.length.toLocaleString('en')] : []),
  ])
  return [['  step', 'took', 'requests', 'failed', 'outage', ...(hasWrites ? ['lost writes'] : [])], ...rows]
}

/** Each cause once, with the evidence of the first step that shows it. */
export function causeLines(run: Run): readonly string[] {
  const found = reportedSteps(run).flatMap(({ causes, result }, number) =>
    causes.map((cause) => ({ ...cause, number, result })),
  )
  return [...new Set(found.map(({ name }) => name))].flatMap((name) => {
    const own = found.filter((cause) => cause.name === name)
    const harmful = own.find(({ result }) => result === 'violated')
    const shown = harmful ?? own[0]
    const steps = `${own.length === 1 ? 'step' : 'steps'} ${own.map(({ number }) => number).join(', ')}`
    return [`${harmful ? 'Cause' : 'Note'} (${steps}): ${shown?.evidence}`, `  Remedy: ${shown?.remedy}`]
  })
}

export function stepCharts(run: Run): readonly StepChart[] {
  const record = run.application?.steps
  if (run.application === undefined || record === undefined) return []
  const clients = [...new Set(run.application.attempts.map(({ client }) => client))].sort(byNaturalOrder)
  const chartOf = (
    { step, result, summary, problems, inconclusive, causes, failures, lost }: ReportedStep,
    number: number,
  ): StepChart => ({
    label: `${number}. ${step.label}`,
    startMs: step.startMs,
    endMs: step.endMs,
    result,
    summary,
    problems: inconclusive === undefined ? problems.map(({ message }) => message) : [inconclusive],
    causes,
    endpointLagMs: record.endpointLagMs,
    pods: record.pods
      .filter(({ createdMs, goneMs = Infinity }) => createdMs < step.endMs && goneMs > step.startMs)
      .sort(
        (a, b) =>
          Number(a.createdMs > step.startMs) - Number(b.createdMs > step.startMs) ||
          byNaturalOrder(a.name, b.name),
      ),
    clients: clients.map((name) => ({
      name,
      failures: failures
        .filter(({ client }) => client === name)
        .slice(0, failuresDrawnMax)
        .map(({ callMs, returnMs, error = '' }) => ({ startMs: callMs, endMs: returnMs, error })),
      lostMs: lost.filter(({ client }) => client === name).map(({ acknowledgedMs }) => acknowledgedMs),
    })),
    starved: record.starved.filter((span) => overlapMs(span, step) > 0),
  })
  return reportedSteps(run).map(chartOf).slice(1)
}

function summaryOf(
  { step, requestCount, failures, outageMs, lost }: StepResult,
  { clients }: StepsRecord,
): string {
  return [
    step.stuck === undefined
      ? describeDuration(step.tookMs)
      : `not finished after ${describeDuration(step.tookMs)}`,
    counted(requestCount, 'request'),
    `${failures.length.toLocaleString('en')} failed`,
    ...(outageMs > 0 ? [`outage ${describeDuration(outageMs)}`] : []),
    ...(clients === 'http' ? [] : [`${counted(lost.length, 'write')} lost`]),
  ].join(', ')
}

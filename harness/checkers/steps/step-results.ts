/**
 * What each step has cost the clients, and whether that is within its limits. Pure. The first row that
 * applies decides a step.
 *
 *     2 s of starvation, at once or as a tenth of the step                     inconclusive
 *     a limit is exceeded, also without the moments of starvation              violated
 *     the step has not ended                                                   violated
 *     a limit is exceeded only with those moments                              inconclusive
 *     the step has hit no pod                                                  inconclusive
 *     otherwise                                                                held
 *
 * Starvation spoils a pass too, because it slows a pod's exit and so hides races. A limit that is exceeded in
 * the period without any step shows that the test cannot judge the steps, and is no violation.
 */
import type { TimeSpan } from '../../../lib/trace/trace.ts'
import { counted, describeDuration, patternOf } from '../../../lib/trace/wording.ts'
import type { CallAttempt } from '../application-record.ts'
import type { Verdict } from '../verdict.ts'
import type { StepRecord, StepsRecord } from './step-record.ts'

/** An acknowledged write that the application no longer has. */
export interface LostWrite {
  readonly value: string
  readonly client: string
  readonly acknowledgedMs: number
}

export interface StepProblem {
  readonly checker: 'lost-writes' | 'failed-requests' | 'outage' | 'stuck-step'
  readonly message: string
  readonly atMs: number
}

export interface StepResult {
  readonly step: StepRecord
  readonly result: Verdict['result']
  readonly requestCount: number
  readonly failures: readonly CallAttempt[]
  readonly lost: readonly LostWrite[]
  readonly outageMs: number
  readonly starvedMs: number
  /** Whether the result is `unknown` because of starvation. */
  readonly isStarved: boolean
  /** Empty unless the result is `violated`. */
  readonly problems: readonly StepProblem[]
  /** Set if the result is `unknown`. */
  readonly inconclusive?: string | undefined
}

const starvedShareMax = 0.1
const stallMsMax = 2_000
/**
 * A database may distrust its own timers after a stall. A Sentinel, for example, suspends itself this long.
 */
const aftermathMs = 30_000

export function stepResultsOf(
  record: StepsRecord,
  attempts: readonly CallAttempt[],
  lost: readonly LostWrite[],
): readonly StepResult[] {
  const { steps } = record
  const outages = outagesOf(attempts, record.clients === 'replicas')
  // A write that no read after a step has missed was lost by the last one.
  const stepOfLoss = ({ value }: LostWrite) =>
    steps.find(({ missing }) => missing.includes(value)) ?? steps.at(-1)
  const reachMs = record.clients === 'http' ? 0 : aftermathMs
  return steps.map((step) => {
    const isWithin = (atMs: number): boolean => step.startMs <= atMs && atMs < step.endMs
    const own = attempts.filter((attempt) => isWithin(attempt.returnMs) && isFinished(attempt))
    return resultOf(step, {
      requests: own,
      outages: outages.filter(({ firstFailureMs }) => isWithin(firstFailureMs)),
      lost: lost.filter((write) => stepOfLoss(write) === step),
      starved: merged(record.starved).filter(
        (span) => overlapMs(span, { ...step, startMs: step.startMs - reachMs }) > 0,
      ),
    })
  })
}

/** Such as `ECONNREFUSED (12×), timed out (1×)`, the commonest first. */
export function describeErrors(failures: readonly CallAttempt[]): string {
  const errors = new Map<string, { readonly text: string; readonly count: number }>()
  for (const { error = '' } of failures)
    errors.set(patternOf(error), { text: error, count: (errors.get(patternOf(error))?.count ?? 0) + 1 })
  const commonest = [...errors.values()].sort((a, b) => b.count - a.count).slice(0, 3)
  return commonest.map(({ text, count }) => `${text} (${count}×)`).join(', ')
}

interface StepFacts {
  readonly requests: readonly CallAttempt[]
  readonly outages: readonly TimeSpan[]
  readonly lost: readonly LostWrite[]
  readonly starved: readonly TimeSpan[]
}

function resultOf(step: StepRecord, facts: StepFacts): StepResult {
  const { requests, outages, lost, starved } = facts
  const starvedMs = sum(starved.map((span) => overlapMs(span, step)))
  const figures = {
    step,
    requestCount: sum(requests.map(({ count = 1 }) => count)),
    failures: requests.filter(({ outcome }) => outcome !== 'acknowledged'),
    lost,
    outageMs: Math.max(0, ...outages.map(lengthMs)),
    starvedMs,
    isStarved: false,
  }
  const unknown = (inconclusive: string): StepResult => ({
    ...figures,
    result: 'unknown',
    problems: [],
    inconclusive,
  })
  const problems = problemsOf(step, { ...facts, starved: [] })
  const seen = problems.map(({ message }) => message).join('; ')
  const starvation = `the machine was starved of CPU for ${describeDuration(sum(starved.map(lengthMs)))}, so time cannot be judged${seen && ` (${seen})`}`
  const isSevere =
    starvedMs >= Math.max(stallMsMax, starvedShareMax * lengthMs(step)) ||
    starved.some((span) => lengthMs(span) >= stallMsMax)
  if (isSevere || (problems.length > 0 && problemsOf(step, facts).length === 0))
    return { ...unknown(starvation), isStarved: true }
  if (problems.length > 0)
    return step.kinds.length === 0 ? unknown(seen) : { ...figures, result: 'violated', problems }
  if (step.untested !== undefined) return unknown(step.untested)
  if (requests.length === 0) return unknown('no client has made a request')
  return { ...figures, result: 'held', problems }
}

/** Leaves out the failed requests and the parts of outages that coincide with `starved`. */
function problemsOf(
  { limits, stuck, tookMs, startMs }: StepRecord,
  { requests, outages, lost, starved }: StepFacts,
): readonly StepProblem[] {
  const exceeds = (value: number, limit: number | 'any'): boolean => limit !== 'any' && value > limit
  const failures = requests
    .filter(({ outcome }) => outcome !== 'acknowledged')
    .filter(
      ({ callMs, returnMs }) => !starved.some((span) => span.startMs <= returnMs && callMs <= span.endMs),
    )
  const netMs = (outage: TimeSpan): number =>
    lengthMs(outage) - sum(starved.map((span) => overlapMs(span, outage)))
  const [outage] = outages.toSorted((a, b) => netMs(b) - netMs(a))
  const problems: StepProblem[] = []
  if (lost[0] && exceeds(lost.length, limits.lostWrites)) {
    const message = `${counted(lost.length, 'acknowledged write')} lost, and the limit is ${limits.lostWrites}`
    problems.push({ checker: 'lost-writes', message, atMs: lost[0].acknowledgedMs })
  }
  if (failures[0] && exceeds(failures.length, limits.failedRequests)) {
    const message = `${counted(failures.length, 'request')} failed, and the limit is ${limits.failedRequests}: ${describeErrors(failures)}`
    problems.push({ checker: 'failed-requests', message, atMs: failures[0].returnMs })
  }
  if (outage && exceeds(netMs(outage), limits.outageMs)) {
    const message = `a client had no success for ${describeDuration(lengthMs(outage))}, and the limit is ${describeDuration(Number(limits.outageMs))}`
    problems.push({ checker: 'outage', message, atMs: outage.startMs })
  }
  if (stuck !== undefined)
    problems.push({
      checker: 'stuck-step',
      message: `not finished after ${describeDuration(tookMs)}: ${stuck}`,
      atMs: startMs + tookMs,
    })
  return problems
}

/** The times between two successes of a client that have a failure in between. */
function outagesOf(
  attempts: readonly CallAttempt[],
  isOneClient: boolean,
): readonly (TimeSpan & { readonly firstFailureMs: number })[] {
  const outages: { readonly startMs: number; endMs: number; readonly firstFailureMs: number }[] = []
  const states = new Map<string, { readonly successMs: number; readonly outage?: (typeof outages)[number] }>()
  for (const { client, outcome, callMs, returnMs } of attempts
    .filter(isFinished)
    .sort((a, b) => a.returnMs - b.returnMs)) {
    const key = isOneClient ? '' : client
    const { successMs, outage } = states.get(key) ?? { successMs: callMs }
    if (outage) outage.endMs = returnMs
    if (outcome === 'acknowledged') {
      states.set(key, { successMs: returnMs })
    } else if (outage === undefined) {
      const begun = { startMs: successMs, endMs: returnMs, firstFailureMs: returnMs }
      outages.push(begun)
      states.set(key, { successMs, outage: begun })
    }
  }
  return outages
}

function isFinished({ outcome, error }: CallAttempt): boolean {
  return outcome === 'acknowledged' || error !== undefined
}

/** Joins the spans of consecutive samples. */
function merged(spans: readonly TimeSpan[]): readonly TimeSpan[] {
  const gapMsMax = 100
  const joined: TimeSpan[] = []
  for (const span of spans.toSorted((a, b) => a.startMs - b.startMs)) {
    const last = joined.at(-1)
    if (last && span.startMs <= last.endMs + gapMsMax)
      joined[joined.length - 1] = { startMs: last.startMs, endMs: Math.max(last.endMs, span.endMs) }
    else joined.push(span)
  }
  return joined
}

export function overlapMs(one: TimeSpan, other: TimeSpan): number {
  return Math.max(0, Math.min(one.endMs, other.endMs) - Math.max(one.startMs, other.startMs))
}

function lengthMs({ startMs, endMs }: TimeSpan): number {
  return endMs - startMs
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** Converts a run, of this release or an earlier one, into a trace for the player. */
import { isPowerLoss } from '../../lib/faults/active/active-fault.ts'
import { parseTarget } from '../../lib/faults/active/fault-target.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import { linksOf } from '../../lib/faults/links.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import { changesIn } from '../../lib/trace/objects.ts'
import { messageLabel } from '../../lib/trace/raft-sentences.ts'
import { logEvidenceOf } from '../../lib/trace/log-evidence.ts'
import { type TraceStep, traceStepsOf } from '../../lib/trace/steps.ts'
import type { TracedCall, FaultSpan, TraceFinding, Linearization, Trace } from '../../lib/trace/trace.ts'
import { byNaturalOrder, listed } from '../../lib/trace/wording.ts'
import { longestOrder } from '../checkers/longest-order.ts'
import { judgedOperations } from '../checkers/serializable-reads.ts'
import type { Violation } from '../checkers/verdict.ts'
import { storeCallOf } from '../history/describe.ts'
import type { Run } from '../checkers/run.ts'
import { objectsOf } from './object-events.ts'
import { ruleOf, violationTitleOf } from './rules.ts'
import { describeInjectedFault, describeInjection, timedLine } from './run-text.ts'

/** Converts a run into a trace. The trace has no linearization, because finding one takes a search. */
export function traceOf(run: Run): Trace {
  const { events = [], complete } = run.record ?? {}
  // Use a member's samples until its record begins, because a record of limited size may begin long after the
  // run did.
  const recordedFromMs = new Map(
    events
      .toReversed()
      .filter(({ type }) => type === 'raft')
      .map(({ process, atMs }) => [process, run.endMs === undefined ? atMs : 0]),
  )
  const samples = run.samples
    .map(({ member, ...sample }): TraceEvent | undefined =>
      sample.atMs >= (recordedFromMs.get(member) ?? Infinity)
        ? undefined
        : { ...sample, type: 'sample', process: member },
    )
    .filter(isDefined)
  const calls = [...run.history.operations.map(storeCallOf), ...(run.calls ?? [])]
  return {
    events: [...events, ...samples].sort((a, b) => a.atMs - b.atMs),
    complete,
    groups: [],
    faults: [...run.strikes.map((injection) => spanOf(injection, run)), ...(run.nemesis ?? [])],
    calls,
    findings: run.verdict.violations.map((violation) => ({
      ...findingOf(violation, calls),
      ...objectsOf(violation, changesIn(events)),
    })),
  }
}

export function linearizationOf({
  linearization,
  verdict,
  history,
  checkOptions,
}: Run): Linearization | undefined {
  const stuck = verdict.violations.find(({ checker }) => checker === 'linearizable')?.operations.at(-1)
  if (linearization || checkOptions.model || stuck === undefined) return linearization
  return longestOrder(judgedOperations(history, checkOptions.reads), stuck)
}

/** The player's steps as text, with all operations or only the violating ones. */
export function stepsText(run: Run, scope: 'all' | 'conflicting'): string {
  const trace = traceOf(run)
  const named = new Set(trace.findings.flatMap(({ calls }) => calls))
  const isTelling = run.application && scope === 'conflicting' ? tellingStepsOf(trace) : () => true
  return traceStepsOf(trace)
    .filter(isTelling)
    .filter(({ isRoutine, call }) => (call === undefined ? !isRoutine : scope === 'all' || named.has(call)))
    .map(({ atMs, tone, lane, text }) =>
      timedLine(
        atMs,
        `${tone === 'bad' ? '✗ ' : lane ? '  ' : ''}${text.replaceAll('\n', `\n${' '.repeat(17)}`)}`,
      ),
    )
    .join('')
}

/**
 * Returns a filter for an application's steps. It drops the steps before the first fault, and the log lines
 * that the verdict's box omits too.
 */
function tellingStepsOf(trace: Trace): (step: TraceStep) => boolean {
  const faultMs = Math.min(...trace.faults.map(({ startMs }) => startMs))
  const lines = new Set<unknown>(
    logEvidenceOf(trace).flatMap(({ firstError, chosen }) =>
      [firstError, ...chosen].map((entry) => entry?.event),
    ),
  )
  return ({ event }) => {
    if (event === undefined) return true
    return event.type === 'log' ? lines.has(event) : event.atMs >= faultMs || faultMs === Infinity
  }
}

/** The last 30 messages before the first violation, and the next 10. */
export function messagesOf({
  record,
  verdict: {
    violations: [first],
  },
}: Run): Run['messages'] {
  if (!record || !first) return undefined
  const sent = record.events
    .filter((event) => event.type === 'raft')
    .flatMap(({ atMs, process: from, sent }) =>
      sent.map((message) => ({
        atMs,
        from,
        to: message.peer,
        text: `${message.type}: term ${message.term}, ${messageLabel(message)}`,
      })),
    )
  const count = sent.findLastIndex(({ atMs }) => atMs <= first.atMs) + 1
  return sent.slice(Math.max(0, count - 30), count + 10)
}

function spanOf(injection: Injection, { record, endMs: runEndMs, scenario, verdict }: Run): FaultSpan {
  const { fault, targets, startMs, endMs } = injection
  const isActive = endMs === runEndMs
  const timed = `${describeInjectedFault(injection)}${isActive ? '' : ` for ${Math.round(endMs - startMs)} ms`}`
  // A simulation has no evidence beyond the injection, and an application's run has its evidence in notes.
  const hasEvidence = !isActive && scenario === undefined && verdict.coverage === undefined
  return {
    kind: fault.kind,
    label: [fault.kind, ...targets].join(' '),
    detail: (hasEvidence ? describeInjection(injection) : timed) + sidesOf(injection, record?.events ?? []),
    targets,
    unpoweredNodes: isPowerLoss(fault.kind) ? targets.map(nodeOf) : [],
    startMs,
    endMs: isActive ? undefined : endMs,
  }
}

/**
 * The node that loses power with this target. A process loses power with its local machine, whose node has
 * the same number.
 */
function nodeOf(name: string): string {
  const target = parseTarget(name)
  return 'node' in target ? target.node : `n${name.slice(1)}`
}

/**
 * Describes the two sides of a partition. The fault names only one member and a size, from which the sides
 * follow if the membership has not changed.
 */
function sidesOf(
  { fault, targets: [target, other], startMs }: Injection,
  events: readonly TraceEvent[],
): string {
  if (fault.kind !== 'partition' || target === undefined || other) return ''
  const turns = events.filter((event) => event.type === 'raft')
  const members = [...new Set(turns.map(({ process }) => process))].sort(byNaturalOrder)
  const earlier = turns.filter(({ atMs }) => atMs <= startMs)
  if (earlier.length === 0 || earlier.some(({ state }) => state.voters.length !== members.length)) return ''
  const far = linksOf({ ...fault, target }, { members, hosts: members })
    .filter(([from]) => from === target)
    .map(([, to]) => to)
  return `; it separates ${listed(members.filter((name) => !far.includes(name)))} from ${listed(far)}`
}

function findingOf(
  { atMs, checker, message, stack, operations, lacking, component, entries = [] }: Violation,
  calls: readonly TracedCall[],
): TraceFinding {
  // A task's error names no operation, so suspect the task's operations that did not succeed, and its last
  // operation.
  const own = checker === 'client' ? [...calls.keys()].filter((id) => calls[id]?.client === 'task') : []
  const suspects = own.filter((id) => calls[id]?.outcome !== 'ok' || id === own.at(-1)).slice(-5)
  return {
    atMs,
    title: violationTitleOf(checker),
    message,
    rule: ruleOf(checker, component),
    stack,
    lacking,
    ...(checker === 'lost-writes'
      ? { calls: [], lost: operations.slice(0, -1) }
      : { calls: [...operations, ...suspects] }),
    entries,
  }
}

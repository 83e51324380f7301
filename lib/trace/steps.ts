/** Turns a trace into the steps that the player and `skedia replay` go through, each with one sentence. */
import { isDefined } from '../platform/narrowing.ts'
import type {
  LeaseChange,
  TracedMemberState,
  TracedMessage,
  EventOrigin,
  PodStatusEvent,
  RaftTurn,
  ProcessStatusEvent,
  TraceEvent,
} from './events.ts'
import { describeLoss, lossesOf } from './losses.ts'
import { changesIn, explainChange, suspectOf } from './objects.ts'
import { explainLine, explainPod } from './pod-sentences.ts'
import { explainTurn, type Sentence } from './raft-sentences.ts'
import { type TracedCall, faultsOf, isOnOtherKey, isWithinSpan, type Trace } from './trace.ts'
import { counted, describeDuration, listed } from './wording.ts'

export interface TraceStep extends Sentence {
  readonly atMs: number
  /** The process or client in whose lane it happens. */
  readonly lane?: string | undefined
  readonly event?: TraceEvent
  /** The index of the operation or finding that it shows. */
  readonly call?: number
  readonly finding?: number
}

/** Processes of one machine that fail within this time of each other are shown as one step. */
const togetherMs = 100
/** On a busy machine, a supervisor may take this long to stop all processes and record their fault. */
const injectionMsMax = 2_000
const atOnceMs = 5
/** This many turns before the first violation are never routine. */
const leadUpTurns = 3

/** In order of time. */
export function traceStepsOf(trace: Trace): readonly TraceStep[] {
  const { findings, calls } = trace
  const named = new Set(findings.flatMap((finding) => finding.calls))
  const isRoutine = (call: TracedCall, id: number): boolean =>
    (trace.events.length > 0 || isOnOtherKey(trace, call)) && call.client !== 'task' && !named.has(id)
  return [
    ...faultSteps(trace),
    ...electionSteps(trace),
    ...workloadSteps(trace),
    ...lossesOf(
      calls,
      findings.flatMap(({ lost = [] }) => lost),
    ).map((loss): TraceStep => ({ atMs: loss.startMs, tone: 'bad', text: `${describeLoss(loss)}.` })),
    ...calls
      .map((call, id) => (call.client ? callStep(call, id, isRoutine(call, id)) : undefined))
      .filter(isDefined),
    ...findings.map(
      ({ atMs, title, message }, finding): TraceStep => ({
        atMs,
        tone: 'bad',
        text: `${title}: ${message}`,
        finding,
      }),
    ),
  ].sort((a, b) => a.atMs - b.atMs)
}

export function callStep(
  { client, callMs, returnMs = callMs, text, outcome, name }: TracedCall,
  id: number,
  isRoutine = false,
): TraceStep {
  return {
    isRoutine,
    atMs: returnMs,
    lane: client,
    call: id,
    tone: outcome === 'ok' ? 'plain' : 'warn',
    text: `${name ?? `#${id}`} ${client} ${text}`,
  }
}

/** If the violation concerns objects, only the elections for the Lease of the suspect writer matter. */
function electionSteps(trace: Trace): readonly TraceStep[] {
  const { events, findings } = trace
  const steps = [...raftSteps(trace), ...sampleSteps(events), ...leaseSteps(events)]
  if (!findings[0]?.objects?.length) return steps
  const sender = suspectOf(changesIn(events), findings[0])?.request?.sender
  const leases = new Map(
    events.filter((event) => event.type === 'lease').map((event) => [event.process, event.lease]),
  )
  const matters = ({ lane = '', tone }: TraceStep): boolean =>
    tone === 'bad' || (leases.has(lane) && (sender === undefined || leases.get(lane) === leases.get(sender)))
  return steps.map((step) => (matters(step) ? step : { ...step, isRoutine: true }))
}

/** Pods, logs, objects, and the gaps in the record. */
function workloadSteps({ events, findings: [finding] }: Trace): readonly TraceStep[] {
  const suspect = suspectOf(changesIn(events), finding)
  const pods = new Map<string, PodStatusEvent>()
  const lineCounts = new Map<string, number>()
  const explain = (event: TraceEvent): Sentence | undefined => {
    switch (event.type) {
      case 'pod': {
        const before = pods.get(event.process)
        pods.set(event.process, event)
        return explainPod(event, before)
      }
      case 'log':
        return explainLine(event, lineCounts)
      case 'note':
        return { text: event.text, tone: event.isWarning ? 'warn' : 'plain', isRoutine: event.isRoutine }
      case 'object':
        return explainChange(event, finding, suspect)
      case 'gap':
        return {
          tone: 'warn',
          text: `The next ${describeDuration(event.endMs - event.atMs)} are missing from the record of ${event.process}, which was full.`,
        }
      default:
        return undefined
    }
  }
  return events
    .map((event) => {
      const sentence = explain(event)
      return sentence ? { ...sentence, atMs: event.atMs, lane: event.process, event } : undefined
    })
    .filter(isDefined)
}

interface Memory {
  turn: RaftTurn & EventOrigin
  grants: readonly TracedMessage[]
  readonly requests: Map<string, TracedMessage>
  /** The member's sentences since its term or leader last changed. */
  readonly said: Set<string>
}

function raftSteps({ events, complete, findings, calls }: Trace): readonly TraceStep[] {
  const turns = events.filter((event) => event.type === 'raft')
  const members = new Map<string, Memory>()
  const [finding] = findings
  const leadUp =
    finding?.calls.length === 0
      ? turns.filter(({ atMs }) => atMs <= finding.atMs && isWithinSpan(complete, atMs)).slice(-leadUpTurns)
      : []
  const suspectRead = turns.findLast(
    ({ atMs, read }) =>
      read?.confirmedBy && finding && atMs <= finding.atMs && finding.entries[0] === read.index,
  )
  const suspect = calls[finding?.calls.at(-1) ?? -1]
  const during = suspect && { startMs: suspect.callMs, endMs: suspect.returnMs ?? suspect.callMs }
  return events
    .map((turn) => {
      if (turn.type === 'gap') members.delete(turn.process)
      if (turn.type !== 'raft') return undefined
      const { atMs, process, state, received, omitted } = turn
      const memory: Memory = members.get(process) ?? {
        turn,
        grants: [],
        requests: new Map(),
        said: new Set(),
      }
      const { state: before, atMs: beforeMs } = memory.turn
      members.set(process, memory)
      memory.turn = turn
      memory.grants = [...memory.grants, ...received].filter(
        ({ isGranted, term }) => isGranted && term >= state.term,
      )
      for (const message of received)
        if (message.logTerm !== undefined) memory.requests.set(message.peer, message)
      const isContinuous = isWithinSpan(complete, beforeMs) && isWithinSpan(complete, atMs)
      const { text, tone, isRoutine } = explainTurn({ ...turn, ...memory, before, isContinuous })
      if (before.term !== state.term || before.leader !== state.leader) memory.said.clear()
      const isRepeated = memory.said.has(text)
      memory.said.add(text)
      const isEvidence =
        leadUp.includes(turn) ||
        (tone === 'bad' && turn === suspectRead) ||
        (tone === 'bad' && isWithinSpan(during, atMs)) ||
        (isContinuous && finding?.entries.some((index) => hasReached(before, state, index)))
      const gap = omitted ? ` (${counted(omitted, 'earlier step')} of ${process} omitted.)` : ''
      return {
        atMs,
        lane: process,
        event: turn,
        tone,
        text: text + gap,
        isRoutine: (isRoutine || isRepeated) && !isEvidence && !omitted,
      }
    })
    .filter(isDefined)
}

/** Whether a turn appended the entry at `index`, or moved the commit index past it. */
function hasReached(before: TracedMemberState, after: TracedMemberState, index: number): boolean {
  const crosses = (field: 'lastIndex' | 'commitIndex'): boolean =>
    before[field] < index && index <= after[field]
  return crosses('lastIndex') || crosses('commitIndex')
}

/** The processes that one fault stops together are a detail of its step, and have no step of their own. */
function faultSteps(trace: Trace): readonly TraceStep[] {
  const statuses = new Set(statusSteps(trace.events))
  const faults = faultsOf(trace).flatMap(
    ({ startMs, endMs, label, detail = label, targets }): readonly TraceStep[] => {
      const stops = [...statuses].filter(
        ({ status, names, atMs }) =>
          (status === 'killed' || status === 'paused') &&
          atMs <= startMs &&
          startMs - atMs < injectionMsMax &&
          names.every((name) => targets.includes(name)),
      )
      const own = stops.some(({ names }) => names.length > 1) ? stops : []
      for (const step of own) statuses.delete(step)
      return [
        {
          atMs: startMs,
          tone: 'warn',
          text: [`Fault: ${detail}.`, ...own.map(({ text }) => text)].join('\n'),
        },
        ...(endMs === undefined || endMs === startMs
          ? []
          : [{ atMs: endMs, tone: 'plain', text: `The fault ends: ${label}.` } as const]),
      ]
    },
  )
  return [...faults, ...statuses]
}

type StatusStep = TraceStep & Pick<ProcessStatusEvent, 'status'> & { readonly names: readonly string[] }

function statusSteps(events: readonly TraceEvent[]): readonly StatusStep[] {
  const steps: StatusStep[] = []
  const changes = events.filter((event) => event.type === 'status')
  const hidden = new Set<TraceEvent>(changes.filter((_, index) => isFrozenToBeKilled(changes, index)))
  for (const [index, event] of events.entries()) {
    if (event.type !== 'status' || hidden.has(event)) continue
    const { atMs, process, status } = event
    // A kill can be recorded twice: when it is ordered, and when the process has ended.
    if (steps.findLast(({ names }) => names.includes(process))?.status === status) continue
    const last = steps.at(-1)
    const joined =
      last?.status === status &&
      events[index - 1]?.type === 'status' &&
      atMs - last.atMs < togetherMs &&
      !last.names.includes(process)
        ? steps.pop()
        : undefined
    const names = [...(joined?.names ?? []), process]
    const verb = (status === 'exited' ? ['has', 'have'] : ['is', 'are'])[Number(names.length > 1)]
    const tone = status === 'started' || status === 'resumed' ? 'plain' : 'warn'
    steps.push({
      atMs,
      event,
      lane: process,
      names,
      status,
      tone,
      text: `${listed(names)} ${verb} ${status}.`,
    })
  }
  return steps
}

/**
 * A supervisor that takes a machine's power freezes its processes, so that all stop at once, and then kills
 * them. Such a pause is recognized by a kill that follows at once, or that several paused processes share.
 */
function isFrozenToBeKilled(changes: readonly (ProcessStatusEvent & EventOrigin)[], index: number): boolean {
  const delayOfKill = (pause: ProcessStatusEvent & EventOrigin): number => {
    const next = changes.slice(changes.indexOf(pause) + 1).find(({ process }) => process === pause.process)
    return pause.status === 'paused' && next?.status === 'killed' ? next.atMs - pause.atMs : Infinity
  }
  const own = changes[index]
  if (own?.status !== 'paused' || delayOfKill(own) >= injectionMsMax) return false
  const isCompanion = (other: ProcessStatusEvent & EventOrigin): boolean =>
    other !== own && Math.abs(other.atMs - own.atMs) < togetherMs && delayOfKill(other) < injectionMsMax
  return delayOfKill(own) < atOnceMs || changes.some(isCompanion)
}

function sampleSteps(events: readonly TraceEvent[]): readonly TraceStep[] {
  const last = new Map<string, string>()
  return events
    .map((event): TraceStep | undefined => {
      if (event.type !== 'sample') return undefined
      const { atMs, process, role, term } = event
      const text = `${process} is ${role}${term === undefined ? '' : ` in term ${term}`}.`
      if (last.get(process) === text) return undefined
      last.set(process, text)
      return { atMs, lane: process, event, text, tone: role === 'leader' ? 'good' : 'plain' }
    })
    .filter(isDefined)
}

function leaseSteps(events: readonly TraceEvent[]): readonly TraceStep[] {
  /**
   * The step for each Lease's last renewal, kept until the Lease is acquired. Every claimant reports the same
   * renewal.
   */
  const renewals = new Map<string, TraceStep>()
  return events.flatMap((event): readonly TraceStep[] => {
    if (event.type !== 'lease') return []
    const { atMs, process, lease } = event
    if (event.step === 'claimed' && event.holder && event.renewedAgoMs !== undefined) {
      const text = `${event.holder} renews the Lease ${lease} for the last time.`
      renewals.set(lease, { atMs: atMs - event.renewedAgoMs, lane: event.holder, tone: 'plain', text })
    }
    const renewal = event.step === 'acquired' ? renewals.get(lease) : undefined
    if (renewal) renewals.delete(lease)
    return [...(renewal ? [renewal] : []), { atMs, lane: process, event, ...explainLease(event) }]
  })
}

function explainLease(event: LeaseChange & EventOrigin): Sentence {
  const { process, lease } = event
  switch (event.step) {
    case 'suspected': {
      const why = event.isDisconnected
        ? 'its connection to an apiserver has closed'
        : 'its renewal is overdue'
      return {
        tone: 'warn',
        text: `${process} suspects ${event.holder}, because ${why}, and reads the Lease ${lease} again to be sure.`,
      }
    }
    case 'claimed': {
      const why = {
        free: 'nobody holds it',
        own: 'it was the last holder',
        suspected: `the API responds and ${event.holder} has not renewed it for ${describeDuration(event.renewedAgoMs ?? 0)}`,
        expired: `${event.holder} has let it expire`,
      }[event.why]
      return { tone: 'warn', text: `${process} claims the Lease ${lease}, because ${why}.` }
    }
    case 'acquired':
      return {
        tone: 'good',
        text: `${process} holds the Lease ${lease} in term ${event.term}${event.isFenced ? ', and fenced writes of earlier terms are refused from now on' : ''}.`,
      }
    case 'applied':
      return {
        tone: 'plain',
        text: `${process}'s first fenced write is applied, because the Lease still has its term: ${event.request}.`,
      }
    case 'refused':
      return {
        tone: 'warn',
        text: `${process}'s fenced write is refused, because its term has ended: ${event.request}.`,
      }
    case 'working':
      return { tone: 'good', text: `${process}'s caches have caught up, and it starts to work.` }
    case 'lost':
      return {
        tone: 'warn',
        text: `${process} stops working, because it no longer holds the Lease ${lease}.`,
      }
    case 'stopped':
      return { tone: 'plain', text: `${process} shuts down, and gives up the Lease ${lease}.` }
  }
}

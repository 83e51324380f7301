/**
 * Finds the failovers of the store and of the Leases in a trace, and divides their time.
 *
 *     fault, or last contact ── detection ── noticed ── election ── elected ── retry ── first write or work
 *
 * If no majority was available, the time until its return takes the place of the detection.
 */
import { isDefined } from '../platform/narrowing.ts'
import type { EventOrigin, RaftTurn, TraceEvent } from './events.ts'
import { type FaultSpan, faultsOf, type TimeSpan, type Trace } from './trace.ts'
import { describeDuration } from './wording.ts'

export interface TracedFailover extends TimeSpan {
  /** `store`, or the name of a Lease. */
  readonly subject: string
  readonly from: string
  readonly to: string
  readonly term: number
  /** Consecutive phases. The third is missing until a write or some work has been seen. */
  readonly phases: readonly (TimeSpan & { readonly name: string })[]
  /** The time of the fault. Without a known fault, that of the old leader's last sign of life. */
  readonly firstStepMs: number
}

/** When one process last heard from its leader, and when it noticed that the leader was gone. */
interface LeaderSuspicion {
  readonly from: string
  readonly contactMs: number
  readonly noticedMs: number
}

/** A fault takes a moment to inject, so it may be recorded this long before the leader's last message. */
const injectionMsMax = 3_000
/** A message can arrive this long after its sender was stopped. */
export const flightMsMax = 200
/** Without a known client, a write that comes later than this was not waiting for the election. */
const retryMsMax = 1_000
/** A shorter wait for a quorum counts as part of the election, unless a majority was not running. */
const quorumLossMsMin = 1_000

/**
 * The failovers in the order of their elections. The first election after a start does not count as a
 * failover.
 */
export function failoversOf(trace: Trace): readonly TracedFailover[] {
  const causes = [
    ...faultsOf(trace),
    ...trace.events
      .filter((event) => isStop(event))
      .map((event) => ({ startMs: event.atMs, endMs: event.atMs + flightMsMax, targets: [event.process] })),
  ].sort((a, b) => a.startMs - b.startMs)
  return [...storeElections(trace), ...leaseElections(trace.events)]
    .sort((a, b) => a.electedMs - b.electedMs)
    .map(({ contactMs, noticedMs, electedMs, quorumMs, resumed, ...names }) => {
      const causeMs =
        causes.find(
          ({ startMs, endMs = Infinity, targets }) =>
            endMs >= contactMs &&
            targets.includes(names.from) &&
            startMs >= contactMs - injectionMsMax &&
            startMs <= noticedMs,
        )?.startMs ?? contactMs
      const startMs = Math.max(causeMs, contactMs)
      const phases = [
        { name: quorumMs ? 'no quorum' : 'detection', startMs, endMs: quorumMs ?? noticedMs },
        { name: 'election', startMs: quorumMs ?? noticedMs, endMs: electedMs },
        ...(resumed ? [{ ...resumed, startMs: electedMs }] : []),
      ]
      return {
        ...names,
        startMs,
        endMs: resumed?.endMs ?? electedMs,
        phases,
        firstStepMs: causeMs,
      }
    })
}

/** `store: m2 took over from m1 in 400 ms (detection 380 ms, election 20 ms; first write 12 ms later)` */
export function describeFailover(failover: TracedFailover): string {
  const { subject, from, to } = failover
  const what = from === to ? 'was elected again' : `took over from ${from}`
  return `${subject}: ${to} ${what} in ${describeDuration(takeoverMsOf(failover))} (${describePhases(failover)})`
}

/** The time until the election. The third phase is left out, because it depends on the viewer's clients. */
export function takeoverMsOf({ startMs, endMs, phases }: TracedFailover): number {
  return (phases[1]?.endMs ?? endMs) - startMs
}

export function describePhases({ phases }: TracedFailover): string {
  const texts = phases.map(({ name, startMs, endMs }) => `${name} ${describeDuration(endMs - startMs)}`)
  return texts.slice(0, 2).join(', ') + (texts[2] ? `; ${texts[2]} later` : '')
}

interface Election extends LeaderSuspicion, Pick<TracedFailover, 'subject' | 'to' | 'term'> {
  readonly electedMs: number
  readonly quorumMs?: number | undefined
  readonly resumed: { readonly name: string; readonly endMs: number } | undefined
}

function isStop(event: TraceEvent): boolean {
  return event.type === 'status' && event.status !== 'started' && event.status !== 'resumed'
}

/** A follower's record is enough, since the winner may run on another host. */
function* storeElections(trace: Trace): Generator<Election> {
  const leaders = new Map<string, string | undefined>()
  const suspicions = new Map<string, LeaderSuspicion>()
  const decided = new Set<string>()
  for (const event of trace.events) {
    const { atMs, process } = event
    const isGone = event.type === 'status' && event.status !== 'paused' && event.status !== 'resumed'
    if (isGone || event.type === 'gap' || (event.type === 'raft' && event.reasons.includes('start')))
      for (const known of [leaders, suspicions]) known.delete(process)
    if (event.type === 'sample' && event.leader) {
      leaders.set(process, event.leader)
      decided.add(`${event.leader} ${event.term}`)
    }
    if (event.type !== 'raft') continue
    const { leader: to, term } = event.state
    const from = leaders.get(process)
    if (from !== undefined && from !== to)
      suspicions.set(process, { from, noticedMs: atMs, contactMs: atMs - (event.silentMs ?? 0) })
    leaders.set(process, to)
    if (to === undefined) continue
    const own = suspicions.get(process)
    const suspicion = own ?? [...suspicions.values()].at(-1)
    suspicions.delete(process)
    if (decided.has(`${to} ${term}`)) continue
    decided.add(`${to} ${term}`)
    // The winner need not be the first member to notice the failure. Ignore a suspicion from before the
    // winner's last contact with the old leader, because it has another cause.
    const noticedMs = Math.min(
      suspicion?.noticedMs ?? atMs,
      ...[...suspicions.values()]
        .filter((other) => own && other.noticedMs > own.contactMs)
        .map((other) => other.noticedMs),
    )
    suspicions.clear()
    if (suspicion)
      yield {
        ...suspicion,
        noticedMs,
        subject: 'store',
        to,
        term,
        electedMs: atMs,
        quorumMs: quorumReturn(trace, event, noticedMs),
        resumed: firstWrite(trace, event),
      }
  }
}

/** When a majority last became available before the election, if it was missing after `noticedMs`. */
function quorumReturn(
  trace: Trace,
  { atMs, state: { voters } }: RaftTurn & EventOrigin,
  noticedMs: number,
): number | undefined {
  const events = trace.events.filter((event) => voters.includes(event.process) && event.atMs <= atMs)
  const stops = voters.flatMap((name) => stoppedSpans(events.filter(({ process }) => process === name)))
  const absences = [...stops, ...faultsOf(trace)]
  const lacksMajority = (spans: readonly Absence[], timeMs: number): boolean => {
    const absent = spans.filter(({ startMs, endMs = Infinity }) => startMs < timeMs && timeMs <= endMs)
    return (
      2 * voters.filter((name) => absent.some(({ targets }) => targets.includes(name))).length >=
      voters.length
    )
  }
  const returns = absences
    .filter(({ endMs = Infinity }) => noticedMs < endMs && endMs <= atMs)
    .map(({ endMs = Infinity }) => endMs)
    .filter((timeMs) => lacksMajority(timeMs - noticedMs < quorumLossMsMin ? stops : absences, timeMs))
  // A fault that nobody has recorded, such as a firewall's, shows as repeated campaigns without any response.
  const turns = events.filter((event) => event.type === 'raft').filter((turn) => turn.atMs >= noticedMs)
  const answered = turns.findIndex(({ received }) =>
    received.some(({ isGranted }) => isGranted !== undefined),
  )
  const answeredMs = turns[answered]?.atMs ?? noticedMs
  const campaigns = turns
    .slice(0, answered)
    .filter(({ sent }) => sent.some(({ type }) => type === 'pre-vote'))
  if (campaigns.length > 1 && answeredMs - Math.max(noticedMs, ...returns) >= quorumLossMsMin)
    return answeredMs
  return returns.length > 0 ? Math.max(...returns) : undefined
}

type Absence = Pick<FaultSpan, 'targets' | 'startMs' | 'endMs'>

/**
 * The spans in which a member was stopped. `events` are those of that member. A restarted member counts as
 * back only at its first turn, because a start takes time.
 */
function stoppedSpans(events: readonly TraceEvent[]): readonly Absence[] {
  return events
    .map((event, index) => {
      if (!isStop(event)) return undefined
      const later = events.slice(index)
      const back = later.find((next) => next.type === 'status' && !isStop(next))
      const turn = back && later.find((next) => next.type === 'raft' && next.atMs >= back.atMs)
      const isBooting = turn?.type === 'raft' && turn.reasons.includes('start')
      return { targets: [event.process], startMs: event.atMs, endMs: (isBooting ? turn : back)?.atMs }
    })
    .filter(isDefined)
}

function firstWrite(
  { events, calls }: Trace,
  { atMs, state: { term } }: RaftTurn & EventOrigin,
): Election['resumed'] {
  const committedMs = events.find(
    (event) =>
      event.type === 'raft' &&
      event.atMs >= atMs &&
      event.state.term === term &&
      event.state.terms.some(([first, own]) => own === term && event.state.commitIndex > first),
  )?.atMs
  if (committedMs === undefined) return undefined
  let endMs = Infinity
  let wasWaiting = false
  for (const { isWrite, outcome, callMs, returnMs = -Infinity } of calls) {
    if (!isWrite || returnMs < atMs) continue
    wasWaiting ||= callMs <= atMs
    if (outcome === 'ok' && returnMs >= committedMs) endMs = Math.min(endMs, returnMs)
  }
  if (wasWaiting && endMs < Infinity) return { name: "client's retry", endMs }
  return committedMs - atMs <= retryMsMax ? { name: 'first write', endMs: committedMs } : undefined
}

function* leaseElections(events: readonly TraceEvent[]): Generator<Election> {
  const changes = events.filter((event) => event.type === 'lease')
  const holders = new Map<string, string>()
  for (const [index, event] of changes.entries()) {
    if (event.step !== 'acquired') continue
    const { process: to, lease: subject, term, atMs: electedMs } = event
    const claim = changes.findLast((each, at) => at < index && each.process === to && each.step === 'claimed')
    const former = holders.get(subject)
    holders.set(subject, to)
    if (claim?.step !== 'claimed') continue
    const from = claim.holder ?? former
    const contactMs = claim.atMs - (claim.renewedAgoMs ?? 0)
    const wasStandingBy = !events.some(
      (each) =>
        each.type === 'status' &&
        each.status === 'started' &&
        each.process === to &&
        each.atMs > contactMs &&
        each.atMs < electedMs,
    )
    if (from === undefined || from === to || !wasStandingBy) continue
    const next = changes.find(
      (each, at) =>
        at > index && each.process === to && (each.step === 'working' || each.step === 'acquired'),
    )
    const resumed = next?.step === 'working' ? { name: 'first work', endMs: next.atMs } : undefined
    yield { subject, from, to, term, contactMs, noticedMs: claim.atMs, electedMs, resumed }
  }
}

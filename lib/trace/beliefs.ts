/** What each process believed: at one moment, and as periods for its lane. */
import { isDefined } from '../platform/narrowing.ts'
import type { TracedMemberState, EventOrigin, RaftTurn, TraceEvent } from './events.ts'
import { flightMsMax } from './failovers.ts'
import type { TraceStep } from './steps.ts'
import { isWithinSpan, type TimeSpan, type Trace } from './trace.ts'
import { byNaturalOrder } from './wording.ts'

export interface Belief {
  readonly name: string
  readonly role: string
  readonly term?: number | undefined
  readonly commitIndex?: number | undefined
  /** Absent if the member was only polled. */
  readonly state?: TracedMemberState
  readonly recordedMs: number
  /** `down` or `paused`. */
  readonly absence?: string | undefined
  /** The member is down or paused, or its state may have changed since without being recorded. */
  readonly isOld?: boolean
  /**
   * This leader's log is reconstructed from what its followers have received. The real log may have been
   * longer.
   */
  readonly isLogFromFollowers?: boolean
}

export interface Period extends TimeSpan {
  /** A Raft role, or a state such as `holder`, `down`, `ready` or `terminating`. */
  readonly role: string
  readonly term?: number | undefined
}

const absences: Readonly<Record<string, string>> = { killed: 'down', exited: 'down', paused: 'paused' }

/** The state of each member just after a step. */
export function beliefsAt(
  { events, complete }: Trace,
  step: Pick<TraceStep, 'atMs' | 'event'>,
): readonly Belief[] {
  const beliefs = new Map<string, Belief>()
  for (const event of events) {
    if (event.atMs > step.atMs) break
    const { process: name, atMs: recordedMs } = event
    const known = beliefs.get(name)
    if (event.type === 'raft') {
      const absence = event.reasons.includes('start') ? undefined : known?.absence
      beliefs.set(name, { ...event.state, name, state: event.state, recordedMs, absence })
    } else if (event.type === 'sample') {
      beliefs.set(
        name,
        known && event.term === undefined
          ? { ...known, absence: event.role }
          : { ...event, name, recordedMs },
      )
    } else if (event.type === 'status' && known && event.status !== 'started') {
      beliefs.set(name, { ...known, absence: absences[event.status] })
    } else if (event.type === 'gap') {
      beliefs.delete(name)
    }
    if (event === step.event) break
  }
  const isCurrent = ({ recordedMs, state }: Belief): boolean =>
    recordedMs === step.atMs ||
    (isWithinSpan(complete, recordedMs) && isWithinSpan(complete, step.atMs)) ||
    // A member records every change until it has committed an entry of its leader's term.
    (state !== undefined &&
      (!state.leader ||
        !state.terms.some(([first, term]) => term === state.term && first <= state.commitIndex)))
  const turns = events.filter((event) => event.type === 'raft')
  const known = [...beliefs.values()]
    .map((belief): Belief => ({ ...belief, isOld: belief.absence !== undefined || !isCurrent(belief) }))
    .map((belief) => (belief.isOld && !belief.absence ? withLogOfNextTurn(belief, turns, step.atMs) : belief))
  const witnesses = [...turns.filter(({ atMs }) => atMs <= step.atMs), ...known]
    .map(({ state }) => state)
    .filter(isDefined)
  return known
    .map((belief) =>
      belief.isOld && !isWithinSpan(complete, belief.recordedMs)
        ? withLogOfFollowers(belief, witnesses)
        : belief,
    )
    .sort((a, b) => byNaturalOrder(a.name, b.name))
}

/**
 * Fills in a member's log at `atMs` from its next recorded turn. A real member records nothing between
 * elections. But only the leader changes a follower's log, so if the leader has been silent since `atMs`, the
 * next turn still shows the log as it was then.
 */
function withLogOfNextTurn(belief: Belief, turns: readonly (RaftTurn & EventOrigin)[], atMs: number): Belief {
  const next = turns.find((turn) => turn.process === belief.name && turn.atMs > atMs)
  if (!belief.state || next?.silentMs === undefined || next.atMs - next.silentMs > atMs + flightMsMax)
    return belief
  if (next.received.some(({ type }) => type === 'append' || type === 'snapshot')) return belief
  const { commitIndex, lastIndex, stableIndex, terms } = next.state
  const state = { ...belief.state, commitIndex, lastIndex, stableIndex, terms }
  return { ...belief, state, commitIndex, isOld: false }
}

/**
 * Extends a leader's log from its followers' records. The leader has at least the entries of its term that
 * they have, and at least their commit index.
 */
function withLogOfFollowers(belief: Belief, witnesses: readonly TracedMemberState[]): Belief {
  const { state: own } = belief
  if (own?.role !== 'leader') return belief
  const states = [
    own,
    ...witnesses.filter(({ term, terms }) => term === own.term && terms.at(-1)?.[1] === term),
  ]
  const highest = (field: 'lastIndex' | 'commitIndex'): number =>
    states.reduce((most, state) => Math.max(most, state[field]), 0)
  const lastIndex = highest('lastIndex')
  const commitIndex = highest('commitIndex')
  if (lastIndex === own.lastIndex) return belief
  return { ...belief, state: { ...own, lastIndex, commitIndex }, commitIndex, isLogFromFollowers: true }
}

/** The periods of each process. The last period of a process has no end. */
export function periodsOf(events: readonly TraceEvent[]): ReadonlyMap<string, readonly Period[]> {
  const lanes = new Map<string, Period[]>()
  const gapEndsMs = new Map<string, number>()
  for (const event of events) {
    // Skip the events within a gap. The supervisor may have recorded a restart there, which must not seem to
    // end the gap.
    if (event.atMs < (gapEndsMs.get(event.process) ?? -Infinity)) continue
    if (event.type === 'gap') gapEndsMs.set(event.process, event.endMs)
    const periods = lanes.get(event.process) ?? []
    const next = roleAfter(event, periods)
    const last = periods.at(-1)
    if (next === undefined || (next.role === last?.role && next.term === last.term)) continue
    if (last) periods[periods.length - 1] = { ...last, endMs: event.atMs }
    periods.push({ role: next.role, term: next.term, startMs: event.atMs, endMs: Infinity })
    lanes.set(event.process, periods)
  }
  return lanes
}

function roleAfter(event: TraceEvent, periods: readonly Period[]): Pick<Period, 'role' | 'term'> | undefined {
  switch (event.type) {
    case 'raft':
      return event.state
    case 'sample':
      return event
    case 'status':
      if (event.status === 'resumed') return periods.findLast(({ role }) => role !== 'paused')
      return { role: absences[event.status] ?? 'running' }
    case 'lease':
      if (event.step === 'acquired') return { role: 'holder', term: event.term }
      return event.step === 'lost' || event.step === 'stopped' ? { role: 'running' } : undefined
    case 'gap':
      return { role: 'unrecorded' }
    case 'pod':
      return { role: event.status === 'Deleted' ? 'deleted' : event.isReady ? 'ready' : 'unready' }
    case 'object':
      if (event.verb === 'removes') return { role: 'deleted' }
      if (event.verb === 'deletes') return { role: 'terminating' }
      return event.verb === 'creates' || periods.length === 0 ? { role: 'exists' } : undefined
    case 'log':
    case 'note':
    case 'faults':
    case 'measurement':
      return undefined
  }
}

/**
 * Chooses at most `count` log indexes to show, in ascending order: the most important ones, and then those
 * just before them.
 */
export function logColumns(
  beliefs: readonly Belief[],
  named: readonly number[],
  count: number,
): readonly number[] {
  const states = beliefs
    .toSorted((a, b) => b.recordedMs - a.recordedMs)
    .map(({ state }) => state)
    .filter(isDefined)
  const lastIndex = Math.max(0, ...states.map((state) => state.lastIndex))
  const anchors = [
    ...named,
    ...states.map((state) => state.lastIndex),
    ...states.map((state) => state.commitIndex),
  ]
  const columns = new Set<number>()
  for (let back = 0; back < count; back += 1)
    for (const anchor of back < 2 ? anchors : [...named, lastIndex])
      if (columns.size < count && anchor - back > 0 && anchor <= lastIndex) columns.add(anchor - back)
  return [...columns].sort((a, b) => a - b)
}

/**
 * Trace validation: maps each step of a real member to model actions with the same effect, or finds the rule
 * that forbids them. A valid trace is a behaviour of the model and so has its properties.
 *
 * One disk write can contain several steps of the core, and does not record the order of votes, entries and
 * snapshots. The few possible orders are searched. The model does not constrain configuration changes, so the
 * member's configuration is used and the properties are checked again for each leader.
 */
import type { WireMessage } from '../../raft/message.ts'
import type { ConfState, HardState, LogPosition } from '../../raft/types.ts'
import { specTermAt } from './log.ts'
import { brokenProperty } from './properties.ts'
import {
  type SpecAction,
  type Configuration,
  committedLog,
  leaderOfTerm,
  perform,
  rulesOf,
  type SpecState,
  serverOf,
} from './raft-model.ts'

/** What one event did to one member. */
export interface MemberObservation {
  readonly server: string
  /** What has become durable, in order. */
  readonly hardStates: readonly HardState[]
  readonly entries: readonly LogPosition[]
  /** The index up to which the member's state machine is durable. */
  readonly checkpointIndex: number
  readonly sent: readonly WireMessage[]
  /** The term that the member leads, if it leads. */
  readonly leadsTerm: number | undefined
  readonly commitIndex: number
  readonly appliedIndex: number
  /** The configurations that the member may have used during the event. */
  readonly confStates: readonly ConfState[]
}

/** The next state, or why there is none. */
type Next = SpecState | string

export function followObservation(state: SpecState, seen: MemberObservation): Next {
  const next = explain(state, seen, { votes: newVotes(state, seen), entries: seen.entries })
  if (typeof next === 'string' || next.leaders.length === state.leaders.length) return next
  const broken = brokenProperty(next)
  return broken === undefined ? next : `${broken} does not hold`
}

/**
 * Searches for an order of the event's entries and votes that the model allows. It prefers orders with the
 * entries before the votes, so that an old leader can count every acknowledgement that it may have seen.
 */
function explain(
  start: SpecState,
  seen: MemberObservation,
  { votes, entries }: { readonly votes: readonly SpecAction[]; readonly entries: readonly LogPosition[] },
): Next {
  const [vote, ...laterVotes] = votes
  const states: Next[] = [start]
  let last: Next = start
  for (const entry of entries) {
    last = andThen(last, (state) => orAfterSnapshot(state, seen, (from) => append(from, seen, entry)))
    states.push(last)
  }
  if (!vote) return andThen(last, (state) => conclude(state, seen))
  const splits = [...states.entries()].filter(([, state]) => typeof state !== 'string').reverse()
  return firstAllowed(splits, ([count, before]) => {
    const voted = andThen(before, (state) =>
      vote.type === 'campaign'
        ? attempt(withSnapshot(state, seen), vote)
        : orAfterSnapshot(state, seen, (from) => attempt(from, vote)),
    )
    return andThen(voted, (state) =>
      explain(state, seen, { votes: laterVotes, entries: entries.slice(count) }),
    )
  })
}

/**
 * The member's votes and campaigns that the model lacks so far. Each counts from the moment that it is on
 * disk or has been sent.
 */
function newVotes(state: SpecState, { server, hardStates, sent }: MemberObservation): readonly SpecAction[] {
  const votes: { readonly term: number; readonly candidate: string }[] = []
  const add = (term: number, candidate: string | undefined): void => {
    if (candidate === undefined || serverOf(state, server).votedFor[term] === candidate) return
    if (!votes.some((vote) => vote.term === term && vote.candidate === candidate))
      votes.push({ term, candidate })
  }
  for (const { term, vote } of hardStates) add(term, vote)
  for (const message of sent) {
    if (message.type === 'vote' && !message.isPre) add(message.term, server)
    if (message.type === 'vote-response' && !message.isPre && message.isGranted) add(message.term, message.to)
  }
  return votes
    .sort((a, b) => a.term - b.term)
    .map(({ term, candidate }) =>
      candidate === server ? { type: 'campaign', server, term } : { type: 'vote', server, term, candidate },
    )
}

/** Attributes the entry to the earliest leader that has it and whose term the member still accepts. */
function append(start: SpecState, seen: MemberObservation, { term, index }: LogPosition): Next {
  const { server } = seen
  // A leadership may begin and end within one event.
  return andThen(leaderOfTerm(start, term) ? start : lead(start, seen, term), (state) => {
    const { currentTerm, log } = serverOf(state, server)
    const from = state.leaders.find(
      (leader) => leader.term >= currentTerm && specTermAt(leader.log, index) === term,
    )
    if (!from) return `no leader since term ${currentTerm} has an entry ${index} of term ${term} (5.1, 5.3)`
    if (specTermAt(log, index) === term && log.lastIndex > (seen.entries.at(-1)?.index ?? 0))
      return `it cut its log at entry ${index} without a conflict (5.3)`
    return attempt(state, { type: 'append', server, term: from.term, index })
  })
}

function conclude(start: SpecState, seen: MemberObservation): Next {
  const { server, leadsTerm, commitIndex, appliedIndex } = seen
  const led =
    leadsTerm === undefined || leaderOfTerm(start, leadsTerm)?.server === server
      ? start
      : lead(start, seen, leadsTerm)
  const committed = andThen(led, (state) => {
    if (commitIndex <= committedLog(state).lastIndex) return state
    const term = state.leaders.findLast((leader) => leader.server === server)?.term ?? 0
    return counting(seen, (configuration) =>
      attempt(state, { type: 'commit', server, term, index: commitIndex, configuration }),
    )
  })
  // Up to its checkpoint, a member may have got its state from a snapshot, so no `apply` action is needed.
  if (appliedIndex <= seen.checkpointIndex) return committed
  return andThen(committed, (state) => attempt(state, { type: 'apply', server, index: appliedIndex }))
}

function lead(state: SpecState, seen: MemberObservation, term: number): Next {
  return counting(seen, (configuration) =>
    attempt(state, { type: 'lead', server: seen.server, term, configuration }),
  )
}

function counting({ confStates }: MemberObservation, act: (configuration: Configuration) => Next): Next {
  return firstAllowed(confStates, ({ voters, votersOutgoing }) =>
    act(votersOutgoing.length > 0 ? [voters, votersOutgoing] : [voters]),
  )
}

/**
 * Tries `act`, and if the model forbids it, tries again after installing the member's snapshot. The snapshot
 * comes second because a vote that was cast before the snapshot may reach the disk after it.
 */
function orAfterSnapshot(state: SpecState, seen: MemberObservation, act: (state: SpecState) => Next): Next {
  const next = act(state)
  return typeof next === 'string' ? act(withSnapshot(state, seen)) : next
}

function withSnapshot(state: SpecState, { server, checkpointIndex: index }: MemberObservation): SpecState {
  const installed = attempt(state, { type: 'install-snapshot', server, index })
  return typeof installed === 'string' ? state : installed
}

function attempt(state: SpecState, action: SpecAction): Next {
  const rules = rulesOf(state, action)
  for (const rule in rules) if (!rules[rule]) return `${describe(action)} breaks the rule that ${rule}`
  return perform(state, action)
}

/** `the step "commit" (server m3, term 7, index 34)` */
function describe({ type, ...fields }: SpecAction): string {
  const details = Object.entries(fields).map(([name, value]) => `${name} ${JSON.stringify(value)}`)
  return `the step "${type}" (${details.join(', ').replaceAll('"', '')})`
}

function andThen(next: Next, act: (state: SpecState) => Next): Next {
  return typeof next === 'string' ? next : act(next)
}

/** Returns the first allowed choice, or else the reason why the first choice is not allowed. */
function firstAllowed<T>(choices: readonly T[], act: (choice: T) => Next): Next {
  let refusal: string | undefined
  for (const choice of choices) {
    const next = act(choice)
    if (typeof next !== 'string') return next
    refusal ??= next
  }
  return refusal ?? 'there was nothing to choose from'
}

/**
 * Reports what a member does, so that TLC can check it against `harness/spec/tla/Raft.tla`. Each event is
 * reported before anything that depends on it is written or sent.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { changeMembership, type ConfChange, decodeConfChange } from '../conf-change.ts'
import type { Message, WireMessage } from '../message.ts'
import type { ChangeResult, ProposeResult } from '../raft-node.ts'
import { RawNode, type Ready } from '../raw-node.ts'
import type { ConfState, LogPosition, MemberId } from '../types.ts'
import { toLogIndex } from '../types.ts'

/** The part of a member's state that the specification has. */
export interface TracedState {
  readonly term: number
  readonly vote: MemberId | undefined
  readonly role: string
  readonly last: LogPosition
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly conf: ConfState
  /** A leader's read round. */
  readonly round: { readonly id: number; readonly index: number } | undefined
  /** The configuration that a leader's last entry leads to, if that entry is a change. */
  readonly proposed: ConfState | undefined
}

export type Cause =
  /** `isForced` marks a new cluster that is made from one member. */
  | { readonly type: 'start'; readonly cluster: string; readonly isForced: boolean }
  | { readonly type: 'append'; readonly term: number; readonly previous: number; readonly last: number }
  | { readonly type: 'heartbeat'; readonly term: number; readonly from: MemberId; readonly readId: number }
  | { readonly type: 'durable'; readonly sequence: number }
  | {
      readonly type: 'ready'
      readonly sequence: number
      /** The indexes of the membership changes that the Ready applies. */
      readonly changes: readonly number[]
      /** The read indexes that the Ready hands out. */
      readonly reads: readonly number[]
    }
  | { readonly type: 'read-index-response' | 'install' | 'other' }

export type DriverTraceEvent = { readonly member: MemberId } & (
  | { readonly cause: Cause; readonly state: TracedState }
  /** Vote requests, votes and acknowledgements, as they leave. */
  | { readonly sent: readonly Message[] }
)

type Trace = (event: DriverTraceEvent) => void

export class TracedNode extends RawNode {
  readonly #trace: Trace
  #last = ''

  constructor(options: ConstructorParameters<typeof RawNode>[0], trace: Trace, start: Cause) {
    super(options)
    this.#trace = trace
    this.#report(start)
  }

  /** Call with all messages that go to the transport. */
  sending(messages: readonly WireMessage[]): void {
    const sent = messages
      .map((message) => {
        if (message.type === 'vote') return message.isPre ? undefined : message
        if (message.type === 'vote-response') return message.isGranted && !message.isPre ? message : undefined
        return message.type === 'append-accepted' ? message : undefined
      })
      .filter(isDefined)
    if (sent.length > 0) this.#trace({ member: this.id, sent })
  }

  override step(message: Message, nowMs: number): void {
    super.step(message, nowMs)
    this.#report(causeOf(message))
  }

  override tick(nowMs: number): void {
    super.tick(nowMs)
    this.#report()
  }

  override leaderGone(id: MemberId, nowMs: number): void {
    super.leaderGone(id, nowMs)
    this.#report()
  }

  override propose(data: Uint8Array): ProposeResult {
    const result = super.propose(data)
    this.#report()
    return result
  }

  override proposeConfChange(change: ConfChange): ChangeResult {
    const result = super.proposeConfChange(change)
    this.#report()
    return result
  }

  override durable(sequence: number, nowMs: number): void {
    super.durable(sequence, nowMs)
    this.#report({ type: 'durable', sequence })
  }

  override snapshotInstalled(): void {
    super.snapshotInstalled()
    this.#report({ type: 'install' })
  }

  override ready(): Ready | undefined {
    const ready = super.ready()
    if (ready === undefined) return undefined
    const changes = ready.committed
      .filter(({ entry }) => entry.kind === 'conf-change')
      .map(({ entry }) => entry.index)
    const responses = ready.messages.filter((message) => message.type === 'read-index-response')
    const reads = [...ready.readStates, ...responses].map(({ index }) => index)
    const isEventful = ready.write !== undefined || changes.length > 0 || reads.length > 0
    this.#report(isEventful ? { type: 'ready', sequence: ready.syncSequence, changes, reads } : undefined)
    return ready
  }

  #report(cause: Cause = { type: 'other' }): void {
    const state = this.#state()
    const text = JSON.stringify({ ...state, appliedIndex: undefined })
    if (cause.type === 'other' && text === this.#last) return
    this.#last = text
    this.#trace({ member: this.id, cause, state })
  }

  #state(): TracedState {
    const { term, vote, role, confState: conf, log } = this.status()
    const { lastIndex, lastTerm, commitIndex, appliedIndex } = log
    const round = role.kind === 'leader' ? role.readRound : undefined
    const [entry] =
      role.kind === 'leader' && lastIndex > appliedIndex ? log.slice(toLogIndex(lastIndex), 1) : []
    const change =
      entry?.kind === 'conf-change' ? changeMembership(conf, decodeConfChange(entry.data)) : undefined
    return {
      ...{ term, vote, role: role.kind, commitIndex, appliedIndex, conf },
      last: { index: lastIndex, term: lastTerm },
      round: round && { id: round.id, index: round.index },
      proposed: change && (change.ok ? change.confState : conf),
    }
  }
}

function causeOf(message: Message): Cause | undefined {
  const { type, term, from } = message
  if (type === 'append')
    return { type, term, previous: message.prevIndex, last: message.prevIndex + message.entries.length }
  if (type === 'heartbeat' && message.readId > 0) return { type, term, from, readId: message.readId }
  return type === 'read-index-response' ? { type } : undefined
}

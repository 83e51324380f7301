/**
 * Records a member's turns for the player (`lib/trace/`). In production it records only elections: from the
 * first change or vote until the new term has committed a write. Any other turn costs a few comparisons.
 */
import type { ElectionRecorder } from '../../lib/platform/recorder.ts'
import {
  isElectionMessage,
  type TracedMemberState,
  type TracedMessage,
  type RaftTurn,
} from '../../lib/trace/events.ts'
import type { RaftLog } from '../log.ts'
import type { WireMessage } from '../message.ts'
import type { RawNode, Ready } from '../raw-node.ts'
import type { ReadRound } from '../state.ts'
import { type ConfState, type MemberId, toLogIndex } from '../types.ts'

/** The most turns recorded per term and leader. Without a quorum, a member campaigns indefinitely. */
export const turnsMax = 48
const termsMax = 6

export class TurnRecorder {
  readonly #recorder: ElectionRecorder
  readonly #core: RawNode
  readonly #nameOf: (id: MemberId) => string
  /** The turn in progress, if it is being recorded. */
  #turn:
    | {
        readonly atMs: number
        readonly received: TracedMessage[]
        readonly sent: TracedMessage[]
        readonly reasons: string[]
        read?: RaftTurn['read']
      }
    | undefined
  /**
   * `electing` lasts until a term's first commit, and `resuming` until the next commit of that term's leader.
   */
  #phase: 'electing' | 'resuming' | 'steady' = 'electing'
  #last: TracedMemberState | undefined
  #confState: ConfState | undefined
  #leaderId: MemberId | undefined
  #contactMs: number | undefined
  #round: ReadRound | undefined
  #turns = 0

  constructor(recorder: ElectionRecorder, core: RawNode, nameOf: (id: MemberId) => string) {
    this.#recorder = recorder
    this.#core = core
    this.#nameOf = nameOf
  }

  /** Call before the core gets the message. `nowMs` is on the member's own clock, as for `endTurn`. */
  receiving(message: WireMessage, nowMs: number): void {
    if (message.from === this.#leaderId) this.#contactMs = nowMs
    if (this.#wants(message) || message.term !== this.#last?.term)
      this.#add('received', message, message.from)
  }

  sending(messages: readonly WireMessage[]): void {
    for (const message of messages) if (this.#wants(message)) this.#add('sent', message, message.to)
  }

  /** Call before the Ready is carried out. */
  handling(ready: Ready): void {
    for (const { reason } of ready.changes) this.#begin().reasons.push(reason)
    if (ready.committed.length > 0) {
      const { confState, log } = this.#core.status()
      const isResumed = this.#phase === 'resuming' && log.commitIndex !== this.#last?.commitIndex
      if (isResumed || confState !== this.#confState) this.#begin()
    }
    if (this.#recorder.isComplete) this.#noteRead(ready)
  }

  endTurn(nowMs: number): void {
    if (!this.#turn && this.#phase === 'steady' && !this.#recorder.isComplete) return
    if (!this.#turn && !this.#hasChanged()) return
    const turn = this.#begin()
    const last = this.#last
    const state = this.#state()
    const { leaderId, confState } = this.#core.status()
    const phase = phaseOf(state)
    const isNews =
      state.term !== last?.term ||
      leaderId !== this.#leaderId ||
      phase !== this.#phase ||
      confState !== this.#confState
    const omitted = isNews && this.#turns > turnsMax ? this.#turns - turnsMax : undefined
    const silentMs =
      this.#contactMs === undefined ? undefined : Math.round((nowMs - this.#contactMs) * 1000) / 1000
    if (last === undefined) turn.reasons.unshift('start')
    if (leaderId !== this.#leaderId)
      this.#contactMs = leaderId && leaderId !== this.#core.id ? nowMs : undefined
    this.#turns = isNews || this.#recorder.isComplete ? 1 : this.#turns + 1
    this.#turn = undefined
    this.#last = state
    this.#phase = phase
    this.#leaderId = leaderId
    this.#confState = confState
    const event: RaftTurn & typeof turn = {
      type: 'raft',
      id: this.#core.id,
      ...turn,
      state,
      silentMs,
      omitted,
    }
    if (this.#turns <= turnsMax) this.#recorder.record(event)
  }

  #wants({ type }: WireMessage): boolean {
    return (
      this.#turn !== undefined ||
      this.#phase === 'electing' ||
      this.#recorder.isComplete ||
      isElectionMessage(type)
    )
  }

  /**
   * Starts recording a turn. The turn's time is taken before it handles or sends anything, so that no message
   * appears to arrive before it was sent.
   */
  #begin() {
    this.#turn ??= { atMs: this.#recorder.nowMs(), received: [], sent: [], reasons: [] }
    return this.#turn
  }

  #add(list: 'received' | 'sent', message: WireMessage, peer: MemberId): void {
    const fields = fieldsOf(message)
    if (fields)
      this.#begin()[list].push({
        type: message.type,
        peer: this.#nameOf(peer),
        term: message.term,
        ...fields,
      })
  }

  #noteRead({ readStates, messages }: Ready): void {
    const { role } = this.#core.status()
    const round = role.kind === 'leader' ? role.readRound : undefined
    const read = readStates[0] ?? messages.find((message) => message.type === 'read-index-response')
    const confirmedBy = role.kind === 'leader' ? [...(this.#round?.acks ?? [])].map(this.#nameOf) : undefined
    if (read) this.#begin().read = { index: read.index, confirmedBy }
    this.#round = round
  }

  #hasChanged(): boolean {
    const { log } = this.#core.status()
    if (log.commitIndex !== this.#last?.commitIndex) return true
    if (this.#phase !== 'electing' && !this.#recorder.isComplete) return false
    return log.lastIndex !== this.#last.lastIndex || log.stableIndex !== this.#last.stableIndex
  }

  #state(): TracedMemberState {
    const { role, term, vote, leaderId, confState, log } = this.#core.status()
    const nameOf = this.#nameOf
    return {
      role: role.kind,
      term,
      vote: vote && nameOf(vote),
      leader: leaderId && nameOf(leaderId),
      hasRecentLeader: this.#core.hasRecentLeader,
      commitIndex: log.commitIndex,
      lastIndex: log.lastIndex,
      stableIndex: log.stableIndex,
      terms: lastTermsOf(log),
      voters: confState.voters.map(nameOf),
      outgoing: confState.votersOutgoing.map(nameOf),
      matches:
        role.kind === 'leader'
          ? [...role.progress].map(([id, { matchIndex }]) => [nameOf(id), matchIndex])
          : undefined,
    }
  }
}

function phaseOf({
  leader,
  role,
  term,
  terms,
  commitIndex,
}: TracedMemberState): 'electing' | 'resuming' | 'steady' {
  const [firstIndex = 0, lastTerm] = terms.at(-1) ?? []
  if (leader === undefined || lastTerm !== term || commitIndex < firstIndex) return 'electing'
  return role === 'leader' && commitIndex === firstIndex ? 'resuming' : 'steady'
}

/** Terms never decrease along a log, so a binary search finds where each begins. */
function lastTermsOf(log: RaftLog): TracedMemberState['terms'] {
  const terms: [number, number][] = []
  const oldest = Math.max(1, log.firstIndex - 1)
  for (let high: number = log.lastIndex; high >= oldest && terms.length < termsMax; high -= 1) {
    const term = log.termAt(toLogIndex(high)) ?? 0
    for (let low = oldest; low < high;) {
      const middle = Math.floor((low + high) / 2)
      if (log.termAt(toLogIndex(middle)) === term) high = middle
      else low = middle + 1
    }
    terms.unshift([high, term])
  }
  return terms
}

/** Undefined for the messages between drivers. The data of entries is never recorded. */
function fieldsOf(message: WireMessage): Partial<TracedMessage> | undefined {
  switch (message.type) {
    case 'vote':
      return {
        type: message.isPre ? 'pre-vote' : 'vote',
        index: message.lastIndex,
        logTerm: message.lastTerm,
      }
    case 'vote-response':
      return { type: message.isPre ? 'pre-vote-response' : 'vote-response', isGranted: message.isGranted }
    case 'append': {
      const count = message.entries.length
      return {
        index: message.prevIndex + count,
        count,
        prevTerm: message.prevTerm,
        tag: `${message.commitIndex}`,
      }
    }
    case 'append-accepted':
      return { index: message.matchIndex }
    case 'append-rejected':
      return { index: message.prevIndex }
    case 'heartbeat':
    case 'heartbeat-response':
      return { tag: `${message.readId} ${message.timing?.sentMs}` }
    case 'read-index':
    case 'read-index-response':
      return { tag: `${message.requestId}` }
    case 'snapshot':
      return { index: message.meta.index }
    case 'stale-term':
    case 'timeout-now':
      return {}
    default:
      return undefined
  }
}

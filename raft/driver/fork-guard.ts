/**
 * Keeps the messages of a forked history (`../lineage.ts`) away from the core, whose rules assume that
 * committed entries always match.
 *
 * A member announces its history ahead of each vote request, and a leader does so once per term and
 * connection. Until a leader's announcement has been accepted, its appends, heartbeats and snapshots are
 * dropped.
 *
 *   the sender                                                     this member
 *   is a candidate with a forked history                           ignores it, so a minority cannot win
 *   leads, and lacks an entry that is committed here               ignores it, as it may just be deposed
 *   leads a forked history, and this member has another leader     ignores it
 *   leads a forked history, and has committed in its term          halts for good, and keeps its data
 *
 * A member halts only on proof, so no crash, delay or partition can cause a false alarm.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Log } from '../../lib/platform/log.ts'
import { extendLineage, findFork, firstDifference, type LineageHistory, lineageFrom } from '../lineage.ts'
import type { AppendRequest, DriverMessage, HistoryAnnouncement, Message, WireMessage } from '../message.ts'
import type { Fork } from '../raft-node.ts'
import type { RawNode } from '../raw-node.ts'
import type { StateMachine } from '../state-machine.ts'
import { type LogIndex, type MemberId, type Term, toLogIndex } from '../types.ts'

/** The protocol level from which members announce their histories. */
const historyLevel = 3

interface ForkGuardOptions {
  readonly log: Log
  readonly core: Pick<RawNode, 'id' | 'status' | 'hasRecentLeader'>
  readonly stateMachine: Pick<StateMachine, 'applied' | 'lineage' | 'appliedBeforeRestart'>
  /** The highest protocol level that both this member and the peer support. */
  readonly levelWith: (peer: MemberId) => number
  readonly isRemoved: (peer: MemberId) => boolean
  readonly send: (message: WireMessage) => void
  readonly onFork: (fork: Fork) => void
}

export class ForkGuard {
  /** The peers whose latest announcement proved a fork. */
  readonly forkedPeers = new Set<MemberId>()
  readonly #options: ForkGuardOptions
  /**
   * The state machine's applied index before the restart. It proves a commit that the commit index in the WAL
   * may not show yet.
   */
  readonly #committedBeforeRestart: number
  /** The term in which each peer was last sent this leader's history. */
  readonly #announced = new Map<MemberId, Term>()
  /**
   * For each peer, the latest term in which its history was accepted, so that this member may follow it as
   * leader.
   */
  readonly #verified = new Map<MemberId, Term>()
  /** For each peer, the term in which it claimed to have entries that this leader lacks. */
  readonly #distrusted = new Map<MemberId, Term>()
  readonly #logged = new Map<MemberId, string>()

  constructor(options: ForkGuardOptions) {
    this.#options = options
    const { appliedBeforeRestart } = options.stateMachine
    const { lastIndex } = options.core.status().log
    this.#committedBeforeRestart = appliedBeforeRestart <= lastIndex ? appliedBeforeRestart : 0
  }

  /** Returns the frame for a connected peer: `messages`, preceded by an announcement if one is due. */
  withHistory(to: MemberId, messages: readonly WireMessage[]): readonly WireMessage[] {
    const announced = this.#announced.get(to)
    const isDue = messages.some(
      ({ type, term }) =>
        type === 'vote' || ((type === 'append' || type === 'heartbeat') && term !== announced),
    )
    return isDue && this.#announces(to) ? [this.#announce(to), ...messages] : messages
  }

  /** Announces the history again. Call when messages to the peer may have been lost, as in its restart. */
  lost(peer: MemberId): void {
    this.#announced.delete(peer)
  }

  mayFollow(leader: MemberId, term: Term): boolean {
    return this.#verified.get(leader) === term || !this.#announces(leader)
  }

  /** Delivers the messages of a frame, up to the first that must be dropped. */
  receive(frame: readonly WireMessage[], deliver: (message: Message | DriverMessage) => void): void {
    for (const message of frame) {
      if (!this.#admits(message)) return
      if (message.type !== 'history' && message.type !== 'history-request') deliver(message)
    }
  }

  #admits(message: WireMessage): boolean {
    const { core, send } = this.#options
    const { from, term } = message
    switch (message.type) {
      case 'history':
        return this.#admitsHistory(message)
      case 'history-request':
        // Announce the history with the next heartbeat instead of at once, which limits the rate if the peer
        // keeps asking.
        this.lost(from)
        return true
      case 'append':
      case 'heartbeat':
        if (!this.#announces(from)) return message.type === 'heartbeat' || this.#admitsOlderRelease(message)
        if (this.mayFollow(from, term)) return true
        sometimes('raft: a member asks for the history of a leader')
        send({ type: 'history-request', from: core.id, to: from, term })
        return false
      case 'append-accepted':
        return this.#admitsClaim(message, message.matchIndex)
      case 'heartbeat-response':
        return this.#admitsClaim(message, message.commitIndex)
      case 'read-index':
        return this.#distrusted.get(from) !== term
      default:
        return true
    }
  }

  #admitsHistory(theirs: HistoryAnnouncement): boolean {
    const { from, term, isLeader, lineage, commitIndex } = theirs
    const own = this.#history()
    const index = findFork(own, theirs)
    if (index !== undefined) {
      this.forkedPeers.add(from)
      this.#verified.delete(from)
      const hasCommittedInTerm = commitIndex >= (lineage.at(-1)?.index ?? 0)
      if (isLeader && hasCommittedInTerm) this.#halt({ index, leaderId: from })
      return this.#ignore(from, `its history differs from this member's from entry ${index} on`)
    }
    this.forkedPeers.delete(from)
    if (!isLeader) return true
    const missing = firstDifference(own.lineage, lineage, own.commitIndex)
    // Let the messages of a leader from an earlier term through. The core accepts no entries from that
    // leader, and tells it to step down.
    if (missing !== undefined && term >= this.#options.core.status().term)
      return this.#ignore(from, `it leads without the committed entry ${missing}`)
    if (term > (this.#verified.get(from) ?? 0)) this.#verified.set(from, term)
    return true
  }

  /** A leader of an older release announces no history, so compare the terms that its appends show. */
  #admitsOlderRelease({ from, prevIndex, prevTerm, entries, commitIndex }: AppendRequest): boolean {
    if (prevIndex > this.#options.core.status().log.commitIndex) return true
    const index = findFork(this.#history(), {
      lineage: entries.reduce(extendLineage, lineageFrom({ index: prevIndex, term: prevTerm })),
      commitIndex: toLogIndex(Math.min(commitIndex, prevIndex + entries.length)),
    })
    if (index === undefined) return true
    this.#halt({ index, leaderId: from })
    return this.#ignore(from, `its entry ${index} differs from this member's`)
  }

  /**
   * Ignores a peer for the rest of the term if it claims an `index` beyond this leader's log. Either the peer
   * runs an older release and has a forked history, or this leader was reverted to an earlier state,
   * including its memory. In the second case, the leader must lose its quorum.
   */
  #admitsClaim({ from, term }: Message, index: LogIndex): boolean {
    const own = this.#options.core.status()
    if (own.role.kind !== 'leader' || own.term !== term) return true
    if (index <= own.log.lastIndex) return this.#distrusted.get(from) !== term
    this.#distrusted.set(from, term)
    return this.#ignore(from, `it has entry ${index}, which is beyond this leader's log`)
  }

  #halt(fork: Fork): void {
    const { core, isRemoved, onFork } = this.#options
    const { leaderId, log } = core.status()
    if (core.hasRecentLeader && leaderId !== fork.leaderId) return
    // Do not halt for a leader that was removed, or whose removal may be unapplied. `--force-new-cluster`
    // forks the history on purpose, and removes the other members.
    if (isRemoved(fork.leaderId) || log.hasUnappliedConfChange()) return
    onFork(fork)
  }

  #ignore(peer: MemberId, reason: string): false {
    if (this.#logged.get(peer) !== reason) this.#options.log.warn('ignoring a raft peer', { peer, reason })
    this.#logged.set(peer, reason)
    return false
  }

  #announces(peer: MemberId): boolean {
    return this.#options.levelWith(peer) >= historyLevel
  }

  #announce(to: MemberId): HistoryAnnouncement {
    const { core } = this.#options
    const { term, role } = core.status()
    const isLeader = role.kind === 'leader'
    if (isLeader) this.#announced.set(to, term)
    return { type: 'history', from: core.id, to, term, isLeader, ...this.#history() }
  }

  #history(): LineageHistory {
    const { core, stateMachine } = this.#options
    const { log } = core.status()
    const applied = stateMachine.applied()
    let lineage = stateMachine.lineage()
    // Use only the state machine's lineage if the log does not contain the applied entry. That happens at the
    // end of a snapshot install, which replaces the state machine before the log.
    if (!log.matches(applied)) return { lineage, commitIndex: applied.index }
    for (let index = applied.index + 1; index <= log.lastIndex; index += 1) {
      if (log.termAt(toLogIndex(index)) !== lineage.at(-1)?.term)
        lineage = log.slice(toLogIndex(index), 1).slice(0, 1).reduce(extendLineage, lineage)
    }
    return { lineage, commitIndex: toLogIndex(Math.max(log.commitIndex, this.#committedBeforeRestart)) }
  }
}

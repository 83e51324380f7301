/**
 * Tells a leader's owner when a peer falls silent, which is the earliest sign that a machine is lost. The
 * report is only a hint for other failure detectors, and has no effect on Raft.
 *
 * Each silence is reported once. A peer whose connection has closed is not reported, because a machine that
 * closes connections still runs.
 */
import type { LeadershipChange } from '../raft-node.ts'
import type { RawNode } from '../raw-node.ts'
import type { MemberId } from '../types.ts'

export interface SilentPeersOptions {
  readonly core: Pick<RawNode, 'silentPeers'>
  readonly isConnected: (peer: MemberId) => boolean
  readonly onSilent: (peer: MemberId) => void
}

export class SilentPeers {
  readonly #options: SilentPeersOptions
  readonly #reportedMs = new Map<MemberId, number>()
  /** The last leader that this member followed, unless that leader has handed over its role. */
  #formerLeader: MemberId | undefined

  constructor(options: SilentPeersOptions) {
    this.#options = options
  }

  /**
   * A new leader reports the former leader as silent at once, because it has already waited an election
   * timeout for that leader.
   */
  leadershipChanged({ role, leaderId, reason }: LeadershipChange, nowMs: number): void {
    if (role === 'leader' && this.#formerLeader) this.#report(this.#formerLeader, nowMs)
    if (role === 'leader' || reason === 'transfer') this.#formerLeader = undefined
    else this.#formerLeader = leaderId ?? this.#formerLeader
  }

  tick(nowMs: number): void {
    for (const { id, lastContactMs } of this.#options.core.silentPeers())
      if (lastContactMs > (this.#reportedMs.get(id) ?? Number.NEGATIVE_INFINITY)) this.#report(id, nowMs)
  }

  #report(peer: MemberId, nowMs: number): void {
    this.#reportedMs.set(peer, nowMs)
    if (this.#options.isConnected(peer)) this.#options.onSilent(peer)
  }
}

/**
 * Keeps the transport's peers in sync with the applied configuration and detects this member's removal.
 * Addresses replicated in the state machine (`PeerDirectory`) are tried first, then those given at startup.
 * Until the first leader has replicated addresses, only the latter exist.
 */
import * as joint from '../quorum/joint.ts'
import type { RaftMember } from '../raft-node.ts'
import type { PeerBook } from '../state-machine.ts'
import type { ConfState, MemberId } from '../types.ts'

export interface MembershipWatchOptions {
  readonly self: MemberId
  readonly initial: readonly RaftMember[]
  readonly book: () => PeerBook | undefined
  readonly update: (peers: readonly RaftMember[]) => void
}

export class MembershipWatch {
  readonly #options: MembershipWatchOptions
  #book: PeerBook | undefined
  #confState: ConfState | undefined
  /** False for a joining member until its addition is applied. */
  #wasMember = false
  #isMember = false
  #removed: ReadonlySet<MemberId> = new Set()
  #peers: readonly RaftMember[] = []

  constructor(options: MembershipWatchOptions) {
    this.#options = options
  }

  /**
   * Ids that are permanently rejected. Excludes outgoing voters: the state machine drops a replaced member on
   * entering the joint configuration, but its vote may be needed until the cluster leaves it.
   */
  get removed(): ReadonlySet<MemberId> {
    return this.#removed
  }

  /** Whether this member has left the configuration after being part of it. */
  get isRemoved(): boolean {
    return (this.#wasMember && !this.#isMember) || this.removed.has(this.#options.self)
  }

  /** Call after applying entries. */
  refresh(confState: ConfState): void {
    const book = this.#options.book()
    if (book === this.#book && confState === this.#confState) return
    this.#book = book
    this.#confState = confState
    const members = joint.allMembers(confState)
    this.#isMember = members.includes(this.#options.self)
    this.#wasMember ||= this.#isMember
    this.#removed = new Set([...(book?.removed ?? [])].filter((id) => !members.includes(id)))
    this.#peers = members.flatMap((id) => this.#find(id))
    this.#options.update(this.#peers)
  }

  #find(id: MemberId): readonly RaftMember[] {
    const isMeant = (member: RaftMember) => member.id === id
    const told = this.#book?.members.find(isMeant) ?? this.#peers.find(isMeant)
    const given = this.#options.initial.find(isMeant)
    if (!told || !given) return [told ?? given].filter((member) => member !== undefined)
    const known = [told.peerAddress, ...(told.otherAddresses ?? [])]
    const isNew = !known.some(
      ({ host, port }) => host === given.peerAddress.host && port === given.peerAddress.port,
    )
    const others = [...known.slice(1), ...(isNew ? [given.peerAddress] : [])]
    return [{ ...told, otherAddresses: others }]
  }
}

/**
 * Keeps the transport's peers to what the applied membership says, and notices that this member has none of
 * it any more. Addresses come from the state machine (`PeerBook`); what the
 * member was started with is tried after them, and counts alone where there are none (before the first leader
 * has replicated them).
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
  /** A member that is being added has not been one yet. */
  #wasMember = false
  #isMember = false
  #removed: ReadonlySet<MemberId> = new Set()
  #peers: readonly RaftMember[] = []

  constructor(options: MembershipWatchOptions) {
    this.#options = options
  }

  /**
   * Ids never to be talked to again. The state machine drops a replaced member when the joint configuration
   * begins, but its vote may be needed until that is left.
   */
  get removed(): ReadonlySet<MemberId> {
    return this.#removed
  }

  /** Whether this member was one and is one no more. */
  get isRemoved(): boolean {
    return (this.#wasMember && !this.#isMember) || this.removed.has(this.#options.self)
  }

  /** Something was applied. */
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

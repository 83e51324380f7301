/**
 * Keeps the transport's peers in sync with the applied configuration and detects this member's removal.
 * Addresses replicated in the state machine (`PeerDirectory`) are tried first, then those given at startup.
 * Until the first leader has replicated addresses, only the latter exist.
 */
import * as joint from '../quorum/joint.ts'
import type { RaftMember } from '../raft-node.ts'
import type { PeerDirectory } from '../state-machine.ts'
import type { ConfState, MemberId } from '../types.ts'

export interface MembershipWatchOptions {
  readonly self: MemberId
  readonly initial: readonly RaftMember[]
  readonly peerDirectory: () => PeerDirectory | undefined
  readonly update: (peers: readonly RaftMember[]) => void
}

export class MembershipWatch {
  readonly #options: MembershipWatchOptions
  #peerDirectory: PeerDirectory | undefined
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

  /** Returns the member's name, or its id if the name is not known. */
  nameOf(id: MemberId): string {
    return this.#find(id)[0]?.name || id
  }

  /** Call after applying entries. */
  refresh(confState: ConfState): void {
    const peerDirectory = this.#options.peerDirectory()
    if (peerDirectory === this.#peerDirectory && confState === this.#confState) return
    this.#peerDirectory = peerDirectory
    this.#confState = confState
    const members = joint.allMembers(confState)
    this.#isMember = members.includes(this.#options.self)
    this.#wasMember ||= this.#isMember
    this.#removed = new Set([...(peerDirectory?.removed ?? [])].filter((id) => !members.includes(id)))
    this.#peers = members.flatMap((id) => this.#find(id))
    this.#options.update(this.#peers)
  }

  #find(id: MemberId): readonly RaftMember[] {
    const isSelected = (member: RaftMember) => member.id === id
    const replicated = this.#peerDirectory?.members.find(isSelected) ?? this.#peers.find(isSelected)
    const given = this.#options.initial.find(isSelected)
    if (!replicated || !given) return [replicated ?? given].filter((member) => member !== undefined)
    const known = [replicated.peerAddress, ...(replicated.otherAddresses ?? [])]
    const isNew = !known.some(
      ({ host, port }) => host === given.peerAddress.host && port === given.peerAddress.port,
    )
    const others = [...known.slice(1), ...(isNew ? [given.peerAddress] : [])]
    return [{ ...replicated, otherAddresses: others }]
  }
}

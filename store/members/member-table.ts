/**
 * The members as replicated state: names, addresses, ids that are never used again, and the replacement that
 * is under way. Who votes and who learns is Raft's `ConfState`; the two change in the same step.
 *
 *   add ─▶ unstarted (no name) ─ the member starts ─▶ attributes ─ … ─ remove ─▶ its id in `removed` for ever
 *
 *   replace m by n:   add n as a learner, replacement = (m, n) ─ caught up ─▶ swap: n votes, m is gone
 *
 * Any leader finds the replacement in the state and goes on with it. Source: etcd's server/membership.
 */
import type { RaftMember } from '../../raft/raft-node.ts'
import type { PeerBook } from '../../raft/state-machine.ts'
import { toMemberId } from '../../raft/types.ts'
import { Refusal } from '../errors.ts'
import type { MemberEndpoint } from '../native-protocol.ts'
import type { MemberAction, MemberRecord } from './actions.ts'
import { parseMemberUrl } from './urls.ts'

export interface Replacement {
  readonly remove: string
  readonly add: string
}

/** What a checkpoint and a snapshot hold of it. */
export interface MemberContents {
  readonly records: readonly MemberRecord[]
  readonly removed: readonly string[]
  readonly replacement: Replacement | undefined
}

export class MemberTable {
  readonly #records = new Map<string, MemberRecord>()
  readonly #removed = new Set<string>()
  #replacement: Replacement | undefined
  #book: PeerBook | undefined
  #memberEndpoints: readonly MemberEndpoint[] | undefined

  /** By id. */
  list(): readonly MemberRecord[] {
    return [...this.#records.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  get(id: string): MemberRecord | undefined {
    return this.#records.get(id)
  }

  isRemoved(id: string): boolean {
    return this.#removed.has(id)
  }

  get replacement(): Replacement | undefined {
    return this.#replacement
  }

  /** Where Raft finds the members; the same object until something changes. */
  book(): PeerBook {
    this.#book ??= {
      members: this.list().flatMap(toRaftMember),
      removed: new Set([...this.#removed].map(toMemberId)),
    }
    return this.#book
  }

  /** Where the members take clients; the same list until something changes. */
  clientEndpoints(): readonly MemberEndpoint[] {
    this.#memberEndpoints ??= this.list().flatMap(({ id, clientUrls }) => {
      const url = clientUrls.map(parseMemberUrl).find((parsed) => parsed !== undefined)
      return url ? [{ id, ...url.address }] : []
    })
    return this.#memberEndpoints
  }

  #changed(): void {
    this.#book = undefined
    this.#memberEndpoints = undefined
  }

  /** @throws Refusal when it does not fit: every member refuses alike */
  apply(action: MemberAction): void {
    this.#changed()
    switch (action.type) {
      case 'attributes':
        this.#setAttributes(action.member)
        return
      case 'peer-urls':
        this.#setPeerUrls(action.id, action.peerUrls)
        return
      case 'initial':
        for (const member of action.members)
          if (!this.#records.has(member.id) && !this.#removed.has(member.id)) this.#put(member)
        return
      case 'add':
        this.#put(action.member)
        if (action.replaces !== undefined)
          this.#replacement = { remove: action.replaces, add: action.member.id }
        return
      case 'remove':
        this.#remove(action.id)
        return
      case 'promote':
        return
      case 'swap':
        this.#remove(action.remove)
        this.#replacement = undefined
        return
    }
  }

  #put(member: MemberRecord): void {
    this.#records.set(member.id, member)
  }

  #setAttributes(member: MemberRecord): void {
    if (this.#removed.has(member.id)) throw notFound(member.id)
    const known = this.#records.get(member.id)
    this.#put({ ...member, peerUrls: known?.peerUrls ?? member.peerUrls })
  }

  #setPeerUrls(id: string, peerUrls: readonly string[]): void {
    const known = this.#records.get(id)
    if (!known) throw notFound(id)
    this.checkFree(peerUrls, id)
    this.#put({ ...known, peerUrls })
  }

  #remove(id: string): void {
    this.#records.delete(id)
    this.#removed.add(id)
    const { remove, add } = this.#replacement ?? {}
    if (id === remove || id === add) this.#replacement = undefined
  }

  /** @throws Refusal `peer-url-exists` when another member than `except` has one of these */
  checkFree(peerUrls: readonly string[], except?: string): void {
    for (const { id, peerUrls: taken } of this.#records.values()) {
      const same = id === except ? undefined : peerUrls.find((url) => taken.includes(url))
      if (same !== undefined)
        throw new Refusal('peer-url-exists', `member ${id} has the peer URL ${same} already`)
    }
  }

  contents(): MemberContents {
    return { records: this.list(), removed: [...this.#removed].sort(), replacement: this.#replacement }
  }

  restore({ records, removed, replacement }: MemberContents): void {
    for (const record of records) this.#put(record)
    for (const id of removed) this.#removed.add(id)
    this.#replacement = replacement
    this.#changed()
  }
}

function notFound(id: string): Refusal {
  return new Refusal('member-not-found', `there is no member ${id}`)
}

/** The member at its peer URLs; none while it has none that can be read. */
function toRaftMember({ id, name, peerUrls }: MemberRecord): readonly RaftMember[] {
  const [peerAddress, ...otherAddresses] = peerUrls.flatMap((url) => parseMemberUrl(url)?.address ?? [])
  return peerAddress ? [{ id: toMemberId(id), name: name || id, peerAddress, otherAddresses }] : []
}

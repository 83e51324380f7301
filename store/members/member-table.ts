/**
 * The replicated member table: names, addresses, removed ids and any replacement in progress. Voters and
 * learners are tracked in Raft's `ConfState`, which changes atomically with this table.
 *
 *   add ─▶ unstarted (no name) ─ member starts ─▶ attributes ─ … ─ remove ─▶ id stays in `removed`
 *
 *   replace m with n:   add n as a learner, replacement = (m, n) ─ caught up ─▶ swap: promote n, remove m
 *
 * Because a replacement is replicated, any leader can complete it. Source: etcd's server/membership.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { RaftMember } from '../../raft/raft-node.ts'
import type { PeerDirectory } from '../../raft/state-machine.ts'
import { toMemberId } from '../../raft/types.ts'
import { StoreRefusal } from '../errors.ts'
import type { MemberEndpoint } from '../native-protocol.ts'
import type { MemberAction, MemberRecord } from './actions.ts'
import { parseMemberUrl } from './urls.ts'

export interface Replacement {
  readonly remove: string
  readonly add: string
}

/** The table's contents in a checkpoint or snapshot. */
export interface MemberContents {
  readonly records: readonly MemberRecord[]
  readonly removed: readonly string[]
  readonly replacement: Replacement | undefined
}

export class MemberTable {
  readonly #records = new Map<string, MemberRecord>()
  readonly #removed = new Set<string>()
  #replacement: Replacement | undefined
  #peerDirectory: PeerDirectory | undefined
  #memberEndpoints: readonly MemberEndpoint[] | undefined

  /** Returns the members, sorted by id. */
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

  /** Returns the peer addresses for Raft, as the same object until the table changes. */
  peerDirectory(): PeerDirectory {
    this.#peerDirectory ??= {
      members: this.list().flatMap(toRaftMember),
      removed: new Set([...this.#removed].map(toMemberId)),
    }
    return this.#peerDirectory
  }

  /** Returns the client addresses, as the same list until the table changes. */
  clientEndpoints(): readonly MemberEndpoint[] {
    this.#memberEndpoints ??= this.list()
      .map(({ id, clientUrls }) => {
        const url = clientUrls.map(parseMemberUrl).find((parsed) => parsed !== undefined)
        return url ? { id, ...url.address } : undefined
      })
      .filter(isDefined)
    return this.#memberEndpoints
  }

  #changed(): void {
    this.#peerDirectory = undefined
    this.#memberEndpoints = undefined
  }

  /** @throws Refusal if the action is invalid for the current table */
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

  /** @throws Refusal `peer-url-exists` if a member other than `except` uses one of these URLs */
  checkFree(peerUrls: readonly string[], except?: string): void {
    for (const { id, peerUrls: taken } of this.#records.values()) {
      const same = id === except ? undefined : peerUrls.find((url) => taken.includes(url))
      if (same !== undefined)
        throw new StoreRefusal('peer-url-exists', `member ${id} already has the peer URL ${same}`)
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

function notFound(id: string): StoreRefusal {
  return new StoreRefusal('member-not-found', `member ${id} does not exist`)
}

/** Returns an empty list if the member has no valid peer URL. */
function toRaftMember({ id, name, peerUrls }: MemberRecord): readonly RaftMember[] {
  const [peerAddress, ...otherAddresses] = peerUrls
    .map((url) => parseMemberUrl(url)?.address)
    .filter(isDefined)
  return peerAddress ? [{ id: toMemberId(id), name: name || id, peerAddress, otherAddresses }] : []
}

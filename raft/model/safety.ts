/**
 * Checks Raft's five properties (Raft paper, Figure 3) and their underlying rules after every event, from
 * each member's disk, messages and in-memory state.
 *
 * A client would see a broken rule only after a rare crash. This oracle sees it immediately: a vote or
 * acknowledgement must be on disk before it is sent, and an entry must be on a quorum of disks when it is
 * committed. Quorums are counted here, independently of the code under test.
 *
 * A log is an array of terms by index, with 0 at index 0. By Log Matching, index and term identify an entry.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { ConfState, Entry, MemberId, RaftStatus } from '../index.ts'
import type { VoteRequest, WireMessage } from '../message.ts'
import type { RawNode } from '../raw-node.ts'
import type { HardState } from '../types.ts'
import type { WalRecord } from '../wal/records.ts'

export type ObservedMemberState = Pick<
  RaftStatus,
  'id' | 'role' | 'term' | 'commitIndex' | 'appliedIndex' | 'lastIndex' | 'confState'
>

/** What one event did to one member. */
export interface MemberTransition {
  readonly name: string
  /** Undefined at the first step after a start. */
  readonly before: ObservedMemberState | undefined
  readonly after: ObservedMemberState
  /** What has become durable in its WAL. */
  readonly records: readonly WalRecord[]
  /** The index up to which its state machine is durable. */
  readonly checkpointIndex: number
  readonly sent: readonly WireMessage[]
}

interface Disk {
  term: number
  log: number[]
  checkpointIndex: number
  /** A snapshot has replaced the log, and no entry has followed yet. */
  isJustInstalled: boolean
  readonly votes: Map<number, MemberId>
}

interface Leadership {
  readonly name: string
  /** The leader's log when it was elected; all later entries are of its own term. */
  readonly inherited: readonly number[]
  /** The highest index that the leader has committed. */
  commitIndex: number
}

/** `entries` are the indexes that the message names. */
type Violate = (checker: string, message: string, details?: { readonly entries: readonly number[] }) => void

export class RaftSafety {
  readonly #violate: Violate
  readonly #disks = new Map<MemberId, Disk>()
  readonly #leaders = new Map<number, Leadership>()
  /** By term and index: a digest of the entry and of its predecessor's term. */
  readonly #entries = new Map<number, Map<number, number>>()
  /** By `candidate/term`. */
  readonly #campaigns = new Map<string, VoteRequest>()
  /** By `voter/term`. */
  readonly #grants = new Map<string, MemberId>()
  readonly #committed: number[] = [0]

  constructor(violate: Violate) {
    this.#violate = violate
  }

  /** The highest index that any leader has committed. */
  get commitIndex(): number {
    return this.#committed.length - 1
  }

  observe(step: MemberTransition): void {
    const disk = this.#diskOf(step.after.id)
    for (const record of step.records) this.#store(step.name, disk, record)
    this.#checkCheckpoint(step, disk)
    this.#checkMemory(step, disk)
    if (step.after.role === 'leader') this.#checkLeader(step, disk)
    if (step.after.commitIndex > this.commitIndex) this.#checkCommit(step)
    const { appliedIndex } = step.after
    if (disk.log[appliedIndex] !== this.#committed[appliedIndex]) {
      this.#violate(
        'state machine safety',
        `${step.name} has applied entry ${appliedIndex}; its disk has term ${disk.log[appliedIndex] ?? 'none'} there, and the committed term is ${this.#committed[appliedIndex] ?? 'none'}`,
        { entries: [appliedIndex] },
      )
    }
    for (const message of step.sent) this.#checkMessage(step.name, disk, message)
  }

  /** Call when a member has been given another disk. */
  forgetDisk(id: MemberId): void {
    this.#disks.delete(id)
  }

  /** Checks the match index that a leader has for one of its peers. */
  checkMatch({ name, after: { term } }: MemberTransition, id: MemberId, index: number): void {
    if (!this.#holds(id, { term, index }))
      this.#violate(
        'commit rule',
        `${name} counts entry ${index} as stored by ${id}, whose disk does not hold it`,
        { entries: [index] },
      )
  }

  /**
   * Whether a member's disk matches the log of the leader of `term` up to `index`. Also true if the member
   * has moved on to a later term.
   */
  #holds(id: MemberId, { term, index }: { readonly term: number; readonly index: number }): boolean {
    const disk = this.#diskOf(id)
    // A late snapshot of an earlier leader is acknowledged in the current term, which may have no leader yet.
    const expected = this.#leaders.has(term) ? this.#termAtLeader(term, index) : this.#committed[index]
    return disk.term > term || index <= disk.checkpointIndex || (disk.log[index] ?? -1) === expected
  }

  #termAtLeader(term: number, index: number): number {
    return this.#leaders.get(term)?.inherited[index] ?? term
  }

  #diskOf(id: MemberId): Disk {
    const known = this.#disks.get(id)
    if (known) return known
    const disk: Disk = { term: 0, log: [0], checkpointIndex: 0, isJustInstalled: false, votes: new Map() }
    this.#disks.set(id, disk)
    return disk
  }

  #store(name: string, disk: Disk, record: WalRecord): void {
    if (record.type === 'hard-state') this.#storeHardState(name, disk, record.hardState)
    if (record.type !== 'entries') return
    const { prev, entries } = record
    this.#checkEntries(name, prev.term, entries)
    const replaced = disk.log.splice(prev.index + 1, disk.log.length, ...entries.map(({ term }) => term))
    disk.isJustInstalled = false
    // Only a conflict with a leader's entry may remove entries.
    if (replaced.length > entries.length && entries.every(({ term }, at) => term === replaced[at]))
      this.#violate(
        'durability',
        `${name} dropped its entries after ${disk.log.length - 1} without a conflict`,
      )
  }

  #storeHardState(name: string, disk: Disk, { term, vote }: HardState): void {
    const known = disk.votes.get(term)
    if (term < disk.term) this.#violate('durability', `${name} wrote term ${term} over term ${disk.term}`)
    if (known !== undefined && known !== vote)
      this.#violate('election safety', `${name} changed its vote in term ${term}`)
    disk.term = term
    if (vote === undefined || known !== undefined) return
    disk.votes.set(term, vote)
    const request = this.#campaigns.get(`${vote}/${term}`)
    // A vote may be cast while a snapshot is installed, and reach the disk after it.
    if (!request || disk.isJustInstalled) return
    const lastIndex = disk.log.length - 1
    const lastTerm = disk.log.at(-1) ?? 0
    if ((request.lastTerm - lastTerm || request.lastIndex - lastIndex) < 0)
      this.#violate(
        'leader completeness',
        `${name}, whose log ends at ${lastIndex}/${lastTerm}, voted for a log that ends at ${request.lastIndex}/${request.lastTerm}`,
      )
  }

  /** By induction, equal entries with equal predecessors make equal logs. */
  #checkEntries(name: string, prevTerm: number, entries: readonly Entry[]): void {
    for (const [at, { index, term, data }] of entries.entries()) {
      const ofTerm = this.#entries.get(term) ?? new Map<number, number>()
      const digest = crc32c(data, entries[at - 1]?.term ?? prevTerm)
      if ((ofTerm.get(index) ?? digest) !== digest)
        this.#violate(
          'log matching',
          `entry ${index}/${term} of ${name}, or the one before it, differs from another copy`,
          { entries: [index] },
        )
      this.#entries.set(term, ofTerm.set(index, digest))
    }
  }

  #checkCheckpoint({ name, checkpointIndex }: MemberTransition, disk: Disk): void {
    if (checkpointIndex < disk.checkpointIndex)
      this.#violate(
        'durability',
        `${name} had made its state durable up to entry ${disk.checkpointIndex}, and is back at ${checkpointIndex}`,
        { entries: [disk.checkpointIndex] },
      )
    disk.checkpointIndex = checkpointIndex
    if (disk.log[checkpointIndex] === this.#committed[checkpointIndex]) return
    disk.log = this.#committed.slice(0, checkpointIndex + 1)
    disk.isJustInstalled = true
  }

  /** A running member loses no state, and a restarted one loses no durable state. */
  #checkMemory({ name, before, after }: MemberTransition, disk: Disk): void {
    if (!before) {
      if (after.term < disk.term || after.lastIndex < disk.log.length - 1)
        this.#violate(
          'durability',
          `${name} started in term ${after.term} with ${after.lastIndex} entries; it had synced term ${disk.term} and ${disk.log.length - 1} entries`,
        )
      return
    }
    for (const field of monotonic)
      if (after[field] < before[field])
        this.#violate('monotonicity', `the ${field} of ${name} fell from ${before[field]} to ${after[field]}`)
  }

  #checkLeader({ name, before, after }: MemberTransition, disk: Disk): void {
    const { id, term, confState } = after
    if (before?.role === 'leader' && before.term === term) {
      if (after.lastIndex < before.lastIndex)
        this.#violate('leader append-only', `${name} shortened its log while it led term ${term}`)
      return
    }
    const rival = this.#leaders.get(term)
    if (rival)
      this.#violate('election safety', `${name} leads term ${term}, which ${rival.name} has led before`)
    const hasVoted = (voter: MemberId): boolean => {
      const votedFor = voter === id ? disk.votes.get(term) : this.#grants.get(`${voter}/${term}`)
      return votedFor === id
    }
    if (!isQuorum(confState, hasVoted) && !(before && isQuorum(before.confState, hasVoted)))
      this.#violate('election safety', `${name} leads term ${term} without the votes of a quorum`)
    for (const [earlier, { commitIndex }] of this.#leaders) {
      if (earlier < term && disk.log[commitIndex] !== this.#committed[commitIndex])
        this.#violate(
          'leader completeness',
          `${name} leads term ${term} without entry ${commitIndex}, which term ${earlier} has committed`,
          { entries: [commitIndex] },
        )
    }
    this.#leaders.set(term, { name, inherited: [...disk.log], commitIndex: 0 })
  }

  /**
   * Checks an advance of the commit index. It uses the state before the event, because the event that commits
   * may also apply a membership change and end the leadership.
   */
  #checkCommit({ name, before, after }: MemberTransition): void {
    const { commitIndex } = after
    const { term, confState } = before?.role === 'leader' ? before : after
    const leader = this.#leaders.get(term)
    if (leader?.name !== name) {
      this.#violate(
        'commit rule',
        `${name} considers entry ${commitIndex} committed; leaders have committed up to ${this.commitIndex}`,
        { entries: [commitIndex] },
      )
      return
    }
    const isStored = (id: MemberId): boolean => this.#diskOf(id).log[commitIndex] === term
    if (this.#termAtLeader(term, commitIndex) !== term)
      this.#violate(
        'commit rule',
        `${name} committed entry ${commitIndex} of an earlier term than ${term} by counting`,
        { entries: [commitIndex] },
      )
    else if (!isQuorum(confState, isStored) && !isQuorum(after.confState, isStored))
      this.#violate(
        'commit rule',
        `${name} committed entry ${commitIndex}/${term}, which no quorum has on disk`,
        { entries: [commitIndex] },
      )
    if (this.#termAtLeader(term, this.commitIndex) !== this.#committed.at(-1))
      this.#violate(
        'state machine safety',
        `${name} committed a different entry at index ${this.commitIndex} than was committed before`,
        { entries: [this.commitIndex] },
      )
    while (this.commitIndex < commitIndex)
      this.#committed.push(this.#termAtLeader(term, this.commitIndex + 1))
    leader.commitIndex = commitIndex
  }

  #checkMessage(name: string, disk: Disk, message: WireMessage): void {
    const { from, to, term } = message
    if (message.type === 'append') {
      this.#checkEntries(name, message.prevTerm, message.entries)
    } else if (message.type === 'append-accepted') {
      if (disk.term < term || !this.#holds(from, { term, index: message.matchIndex }))
        this.#violate(
          'durability',
          `${name} acknowledged entry ${message.matchIndex} in term ${term}, which its disk does not hold`,
          { entries: [message.matchIndex] },
        )
    } else if (message.type === 'vote' && !message.isPre) {
      this.#campaigns.set(`${from}/${term}`, message)
      if (disk.votes.get(term) !== from)
        this.#violate('durability', `${name} requested votes in term ${term} before its own was on disk`)
    } else if (message.type === 'vote-response' && message.isGranted && !message.isPre) {
      this.#grants.set(`${from}/${term}`, to)
      if (disk.votes.get(term) !== to && (disk.term <= term || disk.votes.has(term)))
        this.#violate('durability', `${name} granted a vote in term ${term} that its disk does not hold`)
    }
  }
}

export function memberStateOf(core: RawNode): ObservedMemberState {
  const { role, term, confState, log } = core.status()
  const { commitIndex, appliedIndex, lastIndex } = log
  return { id: core.id, role: role.kind, term, commitIndex, appliedIndex, lastIndex, confState }
}

const monotonic = ['term', 'commitIndex', 'appliedIndex'] as const

function isQuorum({ voters, votersOutgoing }: ConfState, counts: (id: MemberId) => boolean): boolean {
  const isMajority = (ids: readonly MemberId[]): boolean => 2 * ids.filter(counts).length > ids.length
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing))
}

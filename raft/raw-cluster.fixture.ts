/**
 * A test cluster of `RawNode`s. The network is a list of messages, disks lose unsynced writes in a crash, and
 * the state machine is a list of entries. Scripts (`interaction.fixture.ts`) drive every step.
 *
 * `check` asserts the invariants in Figure 3 of the Raft paper and must pass after every step.
 */
import { assert, defined } from '../platform/assert.ts'
import { seededRandom } from '../platform/random.ts'
import { initialConfState } from './conf-change.ts'
import type { Message } from './message.ts'
import type { DiskWrite, Ready, Restored } from './raw-node.ts'
import { RawNode } from './raw-node.ts'
import type { LeadershipChange } from './raft-node.ts'
import type { CoreOptions } from './state.ts'
import type { ConfState, Entry, HardState, LogIndex, LogPosition, MemberId, Term } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

/** The contents of a WAL, as recovery would read them. */
interface DiskState {
  hardState: HardState
  offset: LogPosition
  entries: readonly Entry[]
}

/** A member's persistent state, and its core while it is running. */
export class RawMember {
  readonly id: MemberId
  node: RawNode | undefined
  disk: DiskState
  /** Unsynced writes. Any prefix may survive a crash. */
  pendingWrites: DiskWrite[] = []
  heldMessages: { readonly after: number; readonly messages: readonly Message[] }[] = []
  durableSequence = 0
  /** The state machine's last applied entry. `durableApplied` is the one that survives a crash. */
  applied: { index: LogIndex; confState: ConfState }
  durableApplied: { index: LogIndex; confState: ConfState }
  readonly confirmedReads: { readonly context: number; readonly index: LogIndex }[] = []
  readonly changes: LeadershipChange[] = []
  startCount = 0

  constructor(id: MemberId, initial: Restored) {
    const { hardState, offset, entries, appliedIndex, confState } = initial
    this.id = id
    this.disk = { hardState, offset, entries }
    this.applied = { index: appliedIndex, confState }
    this.durableApplied = this.applied
  }

  get core(): RawNode {
    return defined(this.node, `the core of stopped member ${this.id}`)
  }

  get lastDurableIndex(): number {
    return this.disk.offset.index + this.disk.entries.length
  }

  hasDurably(position: LogPosition): boolean {
    const { offset, entries } = this.disk
    if (position.index <= offset.index) return true
    return entries[position.index - offset.index - 1]?.term === position.term
  }
}

export interface RawClusterOptions {
  readonly seed: bigint
  readonly core: CoreOptions
  readonly voters: readonly MemberId[]
  readonly learners?: readonly MemberId[]
  /** Receives one line per event. */
  readonly trace?: (line: string) => void
}

/** The first entry seen committed at an index. All members must agree with it. */
interface Committed {
  readonly term: Term
  readonly text: string
}

export class RawCluster {
  readonly options: RawClusterOptions
  readonly members = new Map<MemberId, RawMember>()
  readonly network: Message[] = []
  /** Directed links that drop all messages, as `from>to`. */
  readonly cuts = new Set<string>()
  nowMs = 0
  readonly #leaders = new Map<Term, MemberId>()
  readonly #committed = new Map<LogIndex, Committed>()
  readonly #history = new Map<LogIndex, Entry>()
  readonly #reads = new Map<number, LogIndex>()
  /** By `voter/term`. */
  readonly #votes = new Map<string, MemberId>()
  #lastContext = 0

  constructor(options: RawClusterOptions) {
    this.options = options
    const confState = { ...initialConfState(options.voters), learners: options.learners ?? [] }
    for (const id of [...options.voters, ...(options.learners ?? [])]) this.add(id, confState)
  }

  /** Adds a member with an empty disk and the initial configuration `confState`. */
  add(id: MemberId, confState: ConfState, initial?: Partial<Restored>): RawMember {
    const nothing = { index: toLogIndex(0), term: toTerm(0) }
    const hardState = { term: toTerm(0), vote: undefined, commitIndex: toLogIndex(0) }
    const restored = {
      hardState,
      offset: nothing,
      entries: [],
      appliedIndex: toLogIndex(0),
      confState,
      ...initial,
    }
    const member = new RawMember(id, restored)
    this.members.set(id, member)
    this.start(member)
    return member
  }

  member(id: MemberId): RawMember {
    return defined(this.members.get(id), `member ${id}`)
  }

  /** Starts a member from its disk. */
  start(member: RawMember): void {
    assert(!member.node, () => `member ${member.id} is already running`)
    const { disk, durableApplied, id } = member
    member.startCount += 1
    member.applied = durableApplied
    member.durableSequence = 0
    member.node = new RawNode({
      id,
      core: this.options.core,
      random: seededRandom(this.options.seed).fork(`${id} life ${member.startCount}`),
      nowMs: this.nowMs,
      restored: {
        hardState: disk.hardState,
        offset: disk.offset,
        entries: disk.entries,
        appliedIndex: durableApplied.index,
        confState: durableApplied.confState,
      },
    })
  }

  /** Crashes a member, keeping the first `kept` unsynced writes. */
  crash(member: RawMember, kept: number): void {
    for (const write of member.pendingWrites.slice(0, kept)) applyWrite(member.disk, write)
    member.pendingWrites = []
    member.heldMessages = []
    member.node = undefined
  }

  /** Handles one Ready, without syncing; false when there was none. */
  process(member: RawMember): boolean {
    const ready = member.node?.ready()
    if (!ready) return false
    for (const change of ready.changes) this.#noteChange(member, change)
    this.#post(ready.messages)
    if (ready.write) this.#write(member, ready.write)
    this.#apply(member, ready)
    this.#hold(member, ready)
    for (const { contexts, index } of ready.readStates) this.#confirm(member, contexts, index)
    for (const to of ready.snapshotsToSend) this.#sendSnapshot(member, to)
    if (ready.install) this.#install(member, ready.install.index, ready.install.confState)
    this.check()
    return true
  }

  /** Syncs the oldest `count` writes (default: all). Returns false if none was pending. */
  sync(member: RawMember, count = member.pendingWrites.length): boolean {
    const done = member.pendingWrites.splice(0, count)
    const last = done.at(-1)
    if (!last) return false
    for (const write of done) applyWrite(member.disk, write)
    member.durableSequence = last.sequence
    this.#trace(`${member.id}  disk has ${describeDisk(member.disk)}`)
    member.core.durable(last.sequence, this.nowMs)
    const free = member.heldMessages.filter(({ after }) => after <= last.sequence)
    member.heldMessages = member.heldMessages.filter(({ after }) => after > last.sequence)
    for (const { messages } of free) this.#post(messages)
    this.check()
    return true
  }

  /** Delivers a message, or drops it if the receiver is down or the link is cut. */
  deliver(message: Message): void {
    const receiver = this.members.get(message.to)
    const isCut = this.cuts.has(`${message.from}>${message.to}`)
    if (!receiver?.node || isCut) {
      this.lose(message)
      return
    }
    this.#hand(receiver.node, message)
    this.#reportSnapshot(message, true)
  }

  /** Delivers a snapshot without reporting the outcome to its sender. */
  deliverUnreported(message: Message): void {
    this.#hand(this.member(message.to).core, message)
  }

  #hand(receiver: RawNode, message: Message): void {
    this.#trace(describeMessage(message))
    receiver.step(message, this.nowMs)
    this.check()
  }

  lose(message: Message): void {
    this.#trace(`${describeMessage(message)}  lost`)
    this.#reportSnapshot(message, false)
  }

  /** Reports the outcome of a snapshot transfer to its sender. */
  #reportSnapshot(message: Message, isOk: boolean): void {
    if (message.type !== 'snapshot') return
    this.members.get(message.from)?.node?.snapshotSent(message.to, isOk)
  }

  /** Requests a read on `member`. Its read index must cover all entries committed so far. */
  read(member: RawMember): number {
    this.#lastContext += 1
    const committed = Math.max(0, ...this.#committed.keys())
    this.#reads.set(this.#lastContext, toLogIndex(committed))
    member.core.readIndex(this.#lastContext)
    return this.#lastContext
  }

  /** Flushes the state machine and compacts all but the last `keep` applied entries. */
  checkpoint(member: RawMember, keep: number): void {
    member.durableApplied = member.applied
    const index = toLogIndex(Math.max(0, member.applied.index - keep))
    member.core.compactTo(index)
    const { offset, entries } = member.disk
    if (index <= offset.index || index > member.lastDurableIndex) return
    const last = defined(entries[index - offset.index - 1], 'last compacted entry')
    member.disk.entries = entries.slice(index - offset.index)
    member.disk.offset = { index, term: last.term }
  }

  leader(): RawMember | undefined {
    const leaders = [...this.members.values()].filter(({ node }) => node?.status().role.kind === 'leader')
    return leaders.sort((a, b) => b.core.status().term - a.core.status().term)[0]
  }

  /** Asserts the invariants of Figure 3 across all members. */
  check(): void {
    const entries = new Map<string, { readonly text: string; readonly prevTerm: Term | undefined }>()
    for (const member of this.members.values()) {
      if (!member.node) continue
      const { log, term, role } = member.node.status()
      assert(
        log.commitIndex <= log.lastIndex,
        () => `${member.id}: commit ${log.commitIndex} > last ${log.lastIndex}`,
      )
      this.#checkLog(member.id, log, entries)
      this.#checkCommitted(member)
      if (role.kind === 'leader') this.#checkLeader(member.id, term, log)
    }
  }

  /** Log matching: entries with the same index and term have the same data and predecessor. */
  #checkLog(
    id: MemberId,
    log: ReturnType<RawNode['status']>['log'],
    seen: Map<string, { readonly text: string; readonly prevTerm: Term | undefined }>,
  ): void {
    for (const entry of log.slice(log.firstIndex, Number.MAX_SAFE_INTEGER)) {
      const key = `${entry.index}/${entry.term}`
      const prevTerm = log.termAt(toLogIndex(entry.index - 1))
      const known = seen.get(key)
      assert(
        !known || (known.text === textOf(entry) && known.prevTerm === prevTerm),
        () => `log matching: entry ${key} differs at ${id}`,
      )
      seen.set(key, { text: textOf(entry), prevTerm })
    }
  }

  /** A newly committed entry must be durable on a quorum, and must never change afterwards. */
  #checkCommitted(member: RawMember): void {
    const { log, confState, role, term } = member.core.status()
    for (let i = log.commitIndex; i >= log.firstIndex; i = toLogIndex(i - 1)) {
      const entry = defined(log.slice(i, 0)[0], `entry ${i}`)
      const known = this.#committed.get(i)
      if (known) {
        assert(
          known.term === entry.term && known.text === textOf(entry),
          () =>
            `state machine safety: ${member.id} commits ${entry.term} ${textOf(entry)} at ${i}, expected ${known.term} ${known.text}`,
        )
        return
      }
      assert(
        role.kind !== 'leader' || i < log.commitIndex || entry.term === term,
        () => `${member.id} commits entry ${i} of term ${entry.term} by counting, in term ${term}`,
      )
      const isDurable = (id: MemberId) => this.members.get(id)?.hasDurably(entry) ?? false
      assert(
        isQuorum(confState, isDurable) || log.hasUnappliedConfChange(),
        () => `${member.id} commits entry ${i} of term ${entry.term}, which no quorum has on disk`,
      )
      this.#committed.set(i, { term: entry.term, text: textOf(entry) })
    }
  }

  /** Election safety and leader completeness. */
  #checkLeader(id: MemberId, term: Term, log: ReturnType<RawNode['status']>['log']): void {
    const known = this.#leaders.get(term)
    assert(known === undefined || known === id, () => `election safety: ${known} and ${id} lead term ${term}`)
    if (known === id) return
    this.#leaders.set(term, id)
    const hasVoted = (voter: MemberId) => voter === id || this.#votes.get(`${voter}/${term}`) === id
    assert(
      isQuorum(this.member(id).core.status().confState, hasVoted),
      () => `${id} leads term ${term} without a quorum of votes`,
    )
    for (const [index, { term: committedTerm }] of this.#committed) {
      const held = log.termAt(index)
      assert(
        index < log.firstIndex || held === committedTerm,
        () => `leader completeness: ${id} leads term ${term} without committed entry ${index}`,
      )
    }
  }

  #noteChange(member: RawMember, change: LeadershipChange): void {
    member.changes.push(change)
    const leader = change.leaderId === undefined ? 'no leader' : `leader ${change.leaderId}`
    this.#trace(`${member.id}  is ${change.role} of term ${change.term}, ${leader} (${change.reason})`)
  }

  #post(messages: readonly Message[]): void {
    for (const message of messages) this.#checkDurableBeforeSend(message)
    this.network.push(...messages)
  }

  /** Asserts that a vote or ack is durable, or superseded by a durable later term, when it is sent. */
  #checkDurableBeforeSend(message: Message): void {
    const { from, to, term } = message
    const { disk, lastDurableIndex } = this.member(from)
    const assertDurable = (holds: boolean) =>
      assert(
        disk.hardState.term > term || (disk.hardState.term === term && holds),
        () => `${describeMessage(message)} was sent while the disk has ${describeDisk(disk)}`,
      )
    if (message.type === 'append-accepted') assertDurable(lastDurableIndex >= message.matchIndex)
    if (message.type === 'vote' && !message.isPre) assertDurable(disk.hardState.vote === from)
    if (message.type !== 'vote-response' || message.isPre || !message.isGranted) return
    assertDurable(disk.hardState.vote === to)
    assert((this.#votes.get(`${from}/${term}`) ?? to) === to, () => `${from} votes twice in term ${term}`)
    this.#votes.set(`${from}/${term}`, to)
  }

  #write(member: RawMember, write: DiskWrite): void {
    const previous = member.pendingWrites.at(-1)?.sequence ?? member.durableSequence
    assert(write.sequence > previous, () => `write ${write.sequence} after ${previous}`)
    member.pendingWrites.push(write)
  }

  #apply(member: RawMember, ready: Ready): void {
    for (const { entry, confState } of ready.committed) {
      assert(
        entry.index === member.applied.index + 1,
        () => `${member.id} applies ${entry.index} after ${member.applied.index}`,
      )
      assert(
        member.hasDurably(entry),
        () => `${member.id} applies entry ${entry.index}, which its own disk lacks`,
      )
      const known = this.#history.get(entry.index)
      assert(
        !known || (known.term === entry.term && textOf(known) === textOf(entry)),
        () => `state machine safety: ${member.id} applies something else at ${entry.index}`,
      )
      this.#history.set(entry.index, entry)
      member.applied = { index: entry.index, confState: confState ?? member.applied.confState }
      this.#trace(`${member.id}  applies ${describeEntry(entry)}`)
    }
  }

  #hold(member: RawMember, ready: Ready): void {
    if (ready.syncSequence <= member.durableSequence) this.#post(ready.messagesAfterSync)
    else if (ready.messagesAfterSync.length > 0)
      member.heldMessages.push({ after: ready.syncSequence, messages: ready.messagesAfterSync })
  }

  #confirm(member: RawMember, contexts: readonly number[], index: LogIndex): void {
    for (const context of contexts) {
      const least = defined(this.#reads.get(context), `read ${context}`)
      this.#reads.delete(context)
      assert(
        index >= least,
        () => `stale read: ${member.id} may read at ${index}, but ${least} was committed before`,
      )
      member.confirmedReads.push({ context, index })
      this.#trace(`${member.id}  may serve read ${context} at index ${index}`)
    }
  }

  #sendSnapshot(member: RawMember, to: MemberId): void {
    const { index, confState } = member.applied
    member.core.snapshotStarted(to, index)
    const term = defined(member.core.status().log.termAt(index), `term of applied entry ${index}`)
    this.#post([
      {
        type: 'snapshot',
        from: member.id,
        to,
        term: member.core.status().term,
        meta: { index, term, confState },
      },
    ])
  }

  #install(member: RawMember, index: LogIndex, confState: ConfState): void {
    // The marker is written after everything else and synced before the switch.
    this.sync(member)
    const entry = defined(this.#history.get(index), `applied entry ${index}`)
    member.disk = { hardState: member.disk.hardState, offset: { index, term: entry.term }, entries: [] }
    member.applied = { index, confState }
    member.durableApplied = member.applied
    this.#trace(`${member.id}  installs snapshot at ${index}/${entry.term}`)
    member.core.snapshotInstalled()
  }

  #trace(line: string): void {
    this.options.trace?.(line)
  }
}

/** Independent of `quorum/`, so that a bug there cannot also affect this check. */
function isQuorum({ voters, votersOutgoing }: ConfState, counts: (id: MemberId) => boolean): boolean {
  return [voters, votersOutgoing].every(
    (ids) => ids.length === 0 || 2 * ids.filter(counts).length > ids.length,
  )
}

function applyWrite(disk: DiskState, write: DiskWrite): void {
  if (write.hardState) disk.hardState = write.hardState
  const first = write.entries[0]
  if (!first) return
  const kept = first.index - disk.offset.index - 1
  assert(kept >= 0 && kept <= disk.entries.length, () => `write at ${first.index} leaves a gap`)
  disk.entries = [...disk.entries.slice(0, kept), ...write.entries]
}

function describeDisk(disk: DiskState): string {
  const last = disk.entries.at(-1) ?? disk.offset
  const { term, vote } = disk.hardState
  return `term ${term}${vote === undefined ? '' : ` vote ${vote}`}, log to ${last.index}/${last.term}`
}

function textOf(entry: Entry): string {
  return new TextDecoder().decode(entry.data)
}

function describeEntry(entry: Entry): string {
  const what = entry.kind === 'normal' ? JSON.stringify(textOf(entry)) : entry.kind
  return `${entry.index}/${entry.term} ${what}`
}

/** One line per message, for scripts. */
export function describeMessage(message: Message): string {
  const head = `${message.from}→${message.to}`
  return `${head} ${describeBody(message)}`
}

function describeBody(m: Message): string {
  switch (m.type) {
    case 'append': {
      const entries = m.entries.map(describeEntry).join(', ')
      return `append term ${m.term} after ${m.prevIndex}/${m.prevTerm} commit ${m.commitIndex}: [${entries}]`
    }
    case 'append-accepted':
      return `accepted term ${m.term} match ${m.matchIndex}`
    case 'append-rejected':
      return `rejected term ${m.term} after ${m.prevIndex}, hint ${m.hintIndex}/${m.hintTerm}`
    case 'heartbeat':
      return `heartbeat term ${m.term} commit ${m.commitIndex}${m.readId > 0 ? ` read ${m.readId}` : ''}`
    case 'heartbeat-response':
      return `heartbeat-response term ${m.term} commit ${m.commitIndex}${m.readId > 0 ? ` read ${m.readId}` : ''}`
    case 'vote':
      return `${m.isPre ? 'pre-vote' : 'vote'} term ${m.term} last ${m.lastIndex}/${m.lastTerm}${m.isTransfer ? ' by transfer' : ''}`
    case 'vote-response':
      return `${m.isPre ? 'pre-vote' : 'vote'} ${m.isGranted ? 'granted' : 'refused'} term ${m.term} commit ${m.commitIndex}`
    case 'snapshot':
      return `snapshot term ${m.term} at ${m.meta.index}/${m.meta.term} voters ${m.meta.confState.voters.join(' ')}`
    case 'read-index':
      return `read-index term ${m.term}`
    case 'read-index-response':
      return `read-index-response term ${m.term} index ${m.index}`
    case 'stale-term':
      return `stale-term term ${m.term}`
    case 'timeout-now':
      return `timeout-now term ${m.term}`
  }
}

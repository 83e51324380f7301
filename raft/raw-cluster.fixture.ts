/**
 * A cluster of `RawNode`s in which a test chooses each delivery and sync. The network is a list of messages.
 * The disks, and the oracle that judges every step, are those of the simulation.
 */
import { assert, defined } from '../lib/platform/assert.ts'
import { seededRandom } from '../lib/platform/random.ts'
import { initialConfState } from './conf-change.ts'
import type { Message } from './message.ts'
import { ModelDisk } from './model/disk.ts'
import { type ObservedMemberState, memberStateOf, RaftSafety } from './model/safety.ts'
import { type DiskWrite, RawNode, type Ready } from './raw-node.ts'
import type { SnapshotMeta } from './state-machine.ts'
import type { LeadershipChange } from './raft-node.ts'
import type { RaftCoreOptions } from './state.ts'
import { type ConfState, type Entry, type LogIndex, type MemberId, toLogIndex, toTerm } from './types.ts'

/** A member's persistent state, and its core while it is running. */
export class RawMember {
  readonly id: MemberId
  readonly disk: ModelDisk
  node: RawNode | undefined
  /** The member's state at the oracle's last check since it was started. */
  observed: ObservedMemberState | undefined
  heldMessages: { readonly after: number; readonly messages: readonly Message[] }[] = []
  durableSequence = 0
  /** The state machine's last applied entry. */
  applied: SnapshotMeta
  readonly confirmedReads: { readonly context: number; readonly index: LogIndex }[] = []
  readonly changes: LeadershipChange[] = []
  startCount = 0

  constructor(id: MemberId, confState: ConfState) {
    this.id = id
    this.disk = new ModelDisk(confState)
    this.applied = this.disk.checkpoint
  }

  get core(): RawNode {
    return defined(this.node, `the core of stopped member ${this.id}`)
  }
}

export interface RawClusterOptions {
  readonly seed: bigint
  readonly core: RaftCoreOptions
  readonly voters: readonly MemberId[]
  readonly learners?: readonly MemberId[]
  /** Receives one line per event. */
  readonly trace?: (line: string) => void
}

export class RawCluster {
  readonly options: RawClusterOptions
  readonly members = new Map<MemberId, RawMember>()
  readonly network: Message[] = []
  /** Directed links that drop all messages, as `from>to`. */
  readonly cuts = new Set<string>()
  nowMs = 0
  readonly #safety = new RaftSafety((checker, message) => assert(false, () => `${checker}: ${message}`))
  /** By context, the highest committed index at the time of the request. */
  readonly #reads = new Map<number, number>()
  #lastContext = 0

  constructor(options: RawClusterOptions) {
    this.options = options
    const confState = { ...initialConfState(options.voters), learners: options.learners ?? [] }
    for (const id of [...options.voters, ...(options.learners ?? [])]) this.add(id, confState)
  }

  /** Adds or replaces a member, whose disk holds only `confState` and `initial`. */
  add(id: MemberId, confState: ConfState, initial?: Pick<DiskWrite, 'hardState' | 'entries'>): RawMember {
    const member = new RawMember(id, confState)
    if (initial) member.disk.pending.push({ ...initial, sequence: 0, prevTerm: toTerm(0) })
    member.disk.sync(1)
    this.#safety.forgetDisk(id)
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
    const { disk, id } = member
    member.startCount += 1
    member.applied = disk.checkpoint
    member.durableSequence = 0
    member.node = new RawNode({
      id,
      core: this.options.core,
      random: seededRandom(this.options.seed).fork(`${id} life ${member.startCount}`),
      nowMs: this.nowMs,
      restored: disk.restored,
    })
    this.#observe(member)
  }

  /** Crashes a member, keeping the first `kept` unsynced writes. */
  crash(member: RawMember, kept: number): void {
    member.disk.crash(kept)
    member.observed = undefined
    member.heldMessages = []
    member.node = undefined
  }

  /** Handles one Ready, without syncing; false when there was none. */
  process(member: RawMember): boolean {
    const ready = member.node?.ready()
    if (!ready) return false
    for (const change of ready.changes) this.#noteChange(member, change)
    this.#observe(member, ready.messages)
    if (ready.write) this.#write(member, ready.write)
    this.#apply(member, ready)
    this.#hold(member, ready)
    for (const { contexts, index } of ready.readStates) this.#confirm(member, contexts, index)
    for (const to of ready.snapshotsToSend) this.#sendSnapshot(member, to)
    if (ready.install) this.#install(member, ready.install)
    this.#observe(member)
    return true
  }

  /** Syncs the oldest `count` writes (default: all). Returns false if none was pending. */
  sync(member: RawMember, count = member.disk.pending.length): boolean {
    const last = member.disk.pending.slice(0, count).at(-1)
    if (!last) return false
    member.disk.sync(count)
    member.durableSequence = last.sequence
    this.#trace(`${member.id}  disk has ${describeDisk(member.disk)}`)
    member.core.durable(last.sequence, this.nowMs)
    const free = member.heldMessages.filter(({ after }) => after <= last.sequence)
    member.heldMessages = member.heldMessages.filter(({ after }) => after > last.sequence)
    this.#observe(
      member,
      free.flatMap(({ messages }) => messages),
    )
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
    this.deliverUnreported(message)
    this.#reportSnapshot(message, true)
  }

  /** Delivers a snapshot without reporting the outcome to its sender. */
  deliverUnreported(message: Message): void {
    const receiver = this.member(message.to)
    this.#trace(describeMessage(message))
    receiver.core.step(message, this.nowMs)
    this.#observe(receiver)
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
    this.#reads.set(this.#lastContext, this.#safety.commitIndex)
    member.core.readIndex(this.#lastContext)
    return this.#lastContext
  }

  /** Flushes the state machine and compacts all but the last `keep` applied entries. */
  checkpoint(member: RawMember, keep: number): void {
    member.disk.checkpoint = member.applied
    const index = toLogIndex(Math.max(0, member.applied.index - keep))
    member.core.compactTo(index)
    member.disk.release(index)
  }

  /** Shows the oracle what a member has done since the last call, and sends its messages. */
  #observe(member: RawMember, sent: readonly Message[] = []): void {
    const { id: name, disk, observed: before } = member
    const after = memberStateOf(member.core)
    member.observed = after
    const checkpointIndex = disk.checkpoint.index
    this.#safety.observe({ name, before, after, records: disk.takeRecords(), checkpointIndex, sent })
    this.network.push(...sent)
  }

  #noteChange(member: RawMember, change: LeadershipChange): void {
    member.changes.push(change)
    const leader = change.leaderId === undefined ? 'no leader' : `leader ${change.leaderId}`
    this.#trace(`${member.id}  is ${change.role} of term ${change.term}, ${leader} (${change.reason})`)
  }

  #write(member: RawMember, write: DiskWrite): void {
    const previous = member.disk.pending.at(-1)?.sequence ?? member.durableSequence
    assert(write.sequence > previous, () => `write ${write.sequence} after ${previous}`)
    member.disk.pending.push(write)
  }

  #apply(member: RawMember, ready: Ready): void {
    for (const { entry, confState } of ready.committed) {
      assert(
        entry.index === member.applied.index + 1,
        () => `${member.id} applies ${entry.index} after ${member.applied.index}`,
      )
      member.applied = {
        index: entry.index,
        term: entry.term,
        confState: confState ?? member.applied.confState,
      }
      this.#trace(`${member.id}  applies ${describeEntry(entry)}`)
    }
  }

  #hold(member: RawMember, ready: Ready): void {
    if (ready.syncSequence <= member.durableSequence) this.#observe(member, ready.messagesAfterSync)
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
    const { id: from, applied: meta, core } = member
    core.snapshotStarted(to, meta.index)
    this.#observe(member, [{ type: 'snapshot', from, to, term: core.status().term, meta }])
  }

  #install(member: RawMember, meta: SnapshotMeta): void {
    // The marker is written after everything else and synced before the switch.
    this.sync(member)
    member.disk.install(meta)
    member.applied = meta
    this.#trace(`${member.id}  installs snapshot at ${meta.index}/${meta.term}`)
    member.core.snapshotInstalled()
  }

  #trace(line: string): void {
    this.options.trace?.(line)
  }
}

function describeDisk({ restored }: ModelDisk): string {
  const last = restored.entries.at(-1) ?? restored.offset
  const { term, vote } = restored.hardState
  return `term ${term}${vote === undefined ? '' : ` vote ${vote}`}, log to ${last.index}/${last.term}`
}

function describeEntry(entry: Entry): string {
  const what = entry.kind === 'normal' ? JSON.stringify(new TextDecoder().decode(entry.data)) : entry.kind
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

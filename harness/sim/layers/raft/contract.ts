/**
 * Checks what the Raft core promises its driver, and the rules that make membership changes safe. The rules
 * are checked directly, because a client would notice a broken one only after further, unlikely faults.
 */
import { crc32c } from '../../../../lib/platform/encoding/crc32c.ts'
import { stretchMs } from '../../../../lib/platform/timeouts/slowdown.ts'
import { type ConfChange, decodeConfChange, type SingleChange } from '../../../../raft/conf-change.ts'
import type { RaftLog } from '../../../../raft/log.ts'
import type { Message } from '../../../../raft/message.ts'
import type { RawNode, Ready } from '../../../../raft/raw-node.ts'
import type { AppliedEntry } from '../../../../raft/state-machine.ts'
import type { RaftCoreOptions } from '../../../../raft/state.ts'
import { type ConfState, type Entry, type MemberId, toLogIndex } from '../../../../raft/types.ts'
import type { ObservedMemberState, RaftSafety } from '../../../../raft/model/safety.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Acknowledgements } from './acknowledgements.ts'

interface Read {
  readonly id: MemberId
  /** The cluster's commit index when the read was requested. */
  readonly leastIndex: number
  isDropped: boolean
}

export class CoreContract {
  readonly #simulation: Simulation
  readonly #safety: RaftSafety
  readonly #options: RaftCoreOptions
  /** The reads that have no response yet, by context. */
  readonly #reads = new Map<number, Read>()
  /** By index: a digest of the entry and of the resulting configuration. */
  readonly #applied: number[] = []
  /** By index: the configuration from that entry on. */
  readonly #configurations = new Map<number, ConfState>()
  /** For each member, the leadership that it last reported, and when its leader last contacted it. */
  readonly #reported = new Map<MemberId, string>()
  readonly #contactsMs = new Map<MemberId, number>()
  /** The index and term of each accepted membership change. */
  readonly #requested = new Set<string>()
  /** For each member, the deadline of the last leadership transfer that it accepted. */
  readonly #transfersMs = new Map<MemberId, number>()
  /**
   * By `leader/term/peer`: the context of the newest read at the time when the peer last answered a
   * heartbeat.
   */
  readonly #confirmations = new Map<string, number>()
  readonly #installing = new Set<MemberId>()
  readonly #acknowledgements: Acknowledgements
  #lastContext = 0

  constructor(simulation: Simulation, safety: RaftSafety, options: RaftCoreOptions, initial: ConfState) {
    this.#simulation = simulation
    this.#safety = safety
    this.#options = options
    this.#acknowledgements = new Acknowledgements((message, details) =>
      simulation.violate('acknowledgements', message, details),
    )
    this.#configurations.set(0, initial)
  }

  /** Call when a member has started. A restart discards the member's pending reads. */
  started(core: RawNode): void {
    const { id } = core
    this.#reported.set(id, leadershipOf(core))
    this.#contactsMs.delete(id)
    this.#installing.delete(id)
    this.#acknowledgements.forget(id)
    for (const [context, read] of this.#reads) if (read.id === id) this.#reads.delete(context)
  }

  read(core: RawNode): void {
    this.#lastContext += 1
    this.#reads.set(this.#lastContext, {
      id: core.id,
      leastIndex: this.#safety.commitIndex,
      isDropped: false,
    })
    core.readIndex(this.#lastContext)
  }

  /** Cancels the member's oldest read. */
  dropRead(core: RawNode): void {
    const [context, read] = [...this.#reads].find(([, each]) => each.id === core.id && !each.isDropped) ?? []
    if (context === undefined || !read) return
    read.isDropped = true
    core.dropReads(new Set([context]))
  }

  hasPendingRead(id: MemberId): boolean {
    return [...this.#reads.values()].some((read) => read.id === id && !read.isDropped)
  }

  /**
   * Proposes `data`. A leader may refuse only during a transfer, after its own removal, or above
   * `maxUncommittedBytes`.
   */
  propose(core: RawNode, data: Uint8Array): void {
    const { role, term, confState, log } = core.status()
    const uncommitted = entriesAfter(log, log.commitIndex).filter((entry) => entry.term === term)
    const bytes = uncommitted.reduce((sum, entry) => sum + entry.data.length, 0)
    const isBusy = bytes > 0 && bytes + data.length > this.#options.maxUncommittedBytes
    const isExpected = role.kind === 'leader' && !role.transfer && isVoter(confState, core.id) && !isBusy
    const result = core.propose(data)
    if (result.accepted !== isExpected)
      this.#simulation.violate(
        'proposals',
        `${core.id}, a ${role.kind} with ${bytes} uncommitted bytes, responded to ${data.length} more with ${JSON.stringify(result)}`,
      )
  }

  /** Delivers a message. A member with a recent leader must ignore a campaign (dissertation 4.2.3). */
  step(core: RawNode, message: Message, nowMs: number): void {
    const { term, role, leaderId } = core.status()
    const silentMs = role.kind === 'leader' ? 0 : nowMs - (this.#contactsMs.get(core.id) ?? -Infinity)
    this.#acknowledgements.step(core, message, nowMs)
    const after = core.status()
    if (message.type === 'heartbeat' && message.term === after.term) this.#contactsMs.set(core.id, nowMs)
    if (message.type === 'heartbeat-response')
      this.#confirmations.set(`${core.id}/${message.term}/${message.from}`, this.#lastContext)
    if (message.type !== 'vote' || message.isTransfer || leaderId === undefined) return
    if (silentMs < this.#options.electionTimeoutMs && after.term > term)
      this.#simulation.violate(
        'stable leader',
        `${core.id} left term ${term} for a candidate ${silentMs} ms after a heartbeat`,
      )
  }

  /** Requests a leadership transfer, and checks that a leader accepts any other voter as its successor. */
  transfer(core: RawNode, to: MemberId, nowMs: number): void {
    const { role, confState } = core.status()
    const isExpected = role.kind === 'leader' && to !== core.id && isVoter(confState, to)
    if (isExpected)
      this.#transfersMs.set(core.id, nowMs + 1.5 * stretchMs(this.#options.electionTimeoutMs, core.slowdown))
    if (core.transferLeadership(to, nowMs) !== isExpected)
      this.#simulation.violate(
        'transfers',
        `${core.id} ${isExpected ? 'refused' : 'accepted'} a transfer to ${to}`,
      )
  }

  /**
   * Advances the core's time. Checks that a pending transfer ends after the longest election timeout, so that
   * the leader resumes its work if the transfer fails.
   */
  tick(core: RawNode, nowMs: number): void {
    const { role } = core.status()
    const wasTransferring = role.kind === 'leader' && role.transfer !== undefined
    core.tick(nowMs)
    if (!wasTransferring) return
    const isDue = nowMs >= (this.#transfersMs.get(core.id) ?? 0)
    if (isDue !== (role.transfer === undefined))
      this.#simulation.violate(
        'transfers',
        `${core.id} ${isDue ? 'continues a late' : 'has abandoned a recent'} transfer`,
      )
  }

  /**
   * Reports the leader `id` as gone. Its followers must forget their leader, and any other member must ignore
   * the report.
   */
  leaderGone(core: RawNode, id: MemberId, nowMs: number): void {
    const { term, leaderId } = core.status()
    const isFollower = leaderId === id && core.id !== id
    const expected = isFollower ? `follower in term ${term} with leader undefined` : leadershipOf(core)
    core.leaderGone(id, nowMs)
    if (leadershipOf(core) !== expected)
      this.#simulation.violate(
        'stable leader',
        `after the loss of ${id}, ${core.id} is ${leadershipOf(core)} instead of ${expected}`,
      )
  }

  installEnded(id: MemberId): void {
    this.#installing.delete(id)
  }

  /**
   * Proposes a membership change. The core must refuse an invalid change, and may call a refusal final only
   * if the change is invalid.
   */
  change(core: RawNode, change: ConfChange): void {
    const { role, confState } = core.status()
    const isValid = changed(confState, change) !== undefined
    const result = core.proposeConfChange(change)
    if (result.accepted) this.#requested.add(`${result.index}/${result.term}`)
    if (result.accepted)
      this.#simulation.world.log(core.id, 'info', 'proposed a change', { ...change, ...result })
    const mayAccept = isValid && role.kind === 'leader' && !role.transfer && isVoter(confState, core.id)
    const isWrongResponse = result.accepted ? !mayAccept : isValid && result.isFinal
    if (isWrongResponse)
      this.#simulation.violate(
        'membership',
        `${core.id} responded to ${JSON.stringify(change)} with ${JSON.stringify(result)}`,
      )
  }

  /** Call after an input and before `ready`, which applies membership changes. */
  beforeTurn(core: RawNode, before: ObservedMemberState | undefined): void {
    const { role, confState, log } = core.status()
    if (before?.role !== 'follower' || role.kind === 'follower') return
    if (!isVoter(confState, core.id))
      this.#simulation.violate('membership', `${core.id} campaigns but is no voter`)
    if (this.#installing.has(core.id))
      this.#simulation.violate('snapshots', `${core.id} campaigns during an install`)
    const change = entriesAfter(log, log.appliedIndex).find(isChange)
    if (change && change.index <= log.commitIndex)
      this.#simulation.violate(
        'membership',
        `${core.id} campaigns before applying the change at ${change.index}`,
      )
  }

  /**
   * Checks a `Ready`. `appliedIndex` is the applied index of the member's state machine before this `Ready`.
   */
  ready(core: RawNode, ready: Ready, appliedIndex: number): void {
    for (const [at, applied] of ready.committed.entries())
      this.#checkApplied(core, applied, appliedIndex + 1 + at)
    for (const message of ready.messages) {
      this.#checkAppend(core, message)
      this.#checkSuccessor(core, message)
    }
    this.#acknowledgements.checkSent(core, ready.messagesAfterSync)
    this.#checkReports(core, ready)
    const change = ready.write?.entries.findLast(isChange)
    if (change) this.#checkChange(core, change)
    this.#checkInstall(core.id, ready)
    for (const { contexts, index } of ready.readStates) {
      for (const context of contexts) {
        const read = this.#reads.get(context)
        this.#reads.delete(context)
        if (read?.id !== core.id)
          this.#simulation.violate('read index', `${core.id} confirmed read ${context} twice`)
        else if (index < read.leastIndex)
          this.#simulation.violate(
            'read index',
            `${core.id} may read at entry ${index}, but ${read.leastIndex} was committed before the request`,
            { entries: [index, read.leastIndex] },
          )
        else if (!this.#isConfirmed(core, context, appliedIndex))
          this.#simulation.violate(
            'read index',
            `${core.id} may read at entry ${index}, but no majority has responded since the request`,
            { entries: [index] },
          )
      }
    }
  }

  /**
   * Whether a quorum has confirmed the leader since the read was requested. This is checked directly, because
   * a read without a quorum is stale only if a deposed leader still reaches a minority, which few schedules
   * arrange. Any configuration that the leader had during this Ready may supply the quorum.
   */
  #isConfirmed(core: RawNode, context: number, appliedIndex: number): boolean {
    const { role, term, log } = core.status()
    if (role.kind !== 'leader') return true
    const hasResponded = (id: MemberId): boolean =>
      id === core.id || (this.#confirmations.get(`${core.id}/${term}/${id}`) ?? 0) >= context
    const applied = [...this.#configurations].filter(([since]) => since <= log.appliedIndex)
    return applied
      .slice(applied.findLastIndex(([since]) => since <= appliedIndex))
      .some(([, { voters, votersOutgoing }]) =>
        [voters, votersOutgoing].every(
          (ids) => ids.length === 0 || 2 * ids.filter(hasResponded).length > ids.length,
        ),
      )
  }

  #checkApplied({ id }: RawNode, { entry, confState }: AppliedEntry, index: number): void {
    const digest = crc32c(entry.data, entry.term)
    if (entry.index !== index || (this.#applied[index] ??= digest) !== digest)
      this.#simulation.violate(
        'state machine safety',
        `${id} applied entry ${entry.index}/${entry.term}, which is not what the others applied at index ${index}`,
        { entries: [entry.index, index] },
      )
    if ((confState !== undefined) !== (index === 1 || isChange(entry)))
      this.#simulation.violate(
        'membership',
        `${id} applied entry ${index} with the configuration ${JSON.stringify(confState)}`,
        { entries: [index] },
      )
    if (!confState) return
    const before = [...this.#configurations.values()].at(-1)
    if (before && isChange(entry) && !this.#configurations.has(index))
      this.#configurations.set(index, changed(before, decodeConfChange(entry.data)) ?? before)
    this.#checkConfiguration(id, { index, confState })
  }

  #checkConfiguration(id: MemberId, { index, confState }: { index: number; confState: ConfState }): void {
    const expected = JSON.stringify([...this.#configurations].findLast(([since]) => since <= index)?.[1])
    if (JSON.stringify(confState) !== expected)
      this.#simulation.violate(
        'members agree',
        `at entry ${index}, ${id} has the configuration ${JSON.stringify(confState)} instead of ${expected}`,
        { entries: [index] },
      )
  }

  /** A leader appends a change only after it has committed in its term and applied the previous change. */
  #checkChange(core: RawNode, change: Entry): void {
    const { role, term, log, confState } = core.status()
    if (role.kind !== 'leader' || change.term !== term) return
    const isAutomatic = confState.autoLeave && decodeConfChange(change.data).changes.length === 0
    if (!isAutomatic && !this.#requested.has(`${change.index}/${term}`))
      this.#simulation.violate(
        'membership',
        `${core.id} proposed a change at ${change.index} that nobody requested`,
      )
    const pending = entriesAfter(log, log.appliedIndex).find(isChange)
    if (pending && pending.index < change.index)
      this.#simulation.violate(
        'membership',
        `${core.id} proposed a change before applying the one at ${pending.index}`,
      )
    if (log.termAt(log.commitIndex) !== term)
      this.#simulation.violate(
        'membership',
        `${core.id} proposed a change before it had committed in term ${term}`,
      )
  }

  /** While the state machine is being replaced, it gets no entries and no second snapshot. */
  #checkInstall(id: MemberId, { install, committed }: Ready): void {
    if (this.#installing.has(id) && (install || committed.length > 0))
      this.#simulation.violate('snapshots', `${id} changes its state machine during an install`)
    if (!install) return
    this.#installing.add(id)
    this.#checkConfiguration(id, install)
  }

  /** Each change of role, term or leader is reported, once. */
  #checkReports(core: RawNode, { changes }: Ready): void {
    for (const { role, term, leaderId } of changes) {
      const leadership = `${role} in term ${term} with leader ${leaderId}`
      if (this.#reported.get(core.id) === leadership)
        this.#simulation.violate('reports', `${core.id} reported twice that it is ${leadership}`)
      this.#reported.set(core.id, leadership)
    }
    if (this.#reported.get(core.id) !== leadershipOf(core))
      this.#simulation.violate('reports', `${core.id} did not report that it is ${leadershipOf(core)}`)
  }

  /**
   * Checks that only a member with all committed entries is told to take over. Any other member would depose
   * the leader, and then lose the election.
   */
  #checkSuccessor(core: RawNode, { type, to }: Message): void {
    if (type !== 'timeout-now') return
    const { role, log } = core.status()
    const matchIndex = role.kind === 'leader' ? role.progress.get(to)?.matchIndex : undefined
    if (matchIndex !== undefined && matchIndex < log.commitIndex)
      this.#simulation.violate(
        'transfers',
        `${core.id} hands over to ${to}, which has ${matchIndex} of ${log.commitIndex} committed entries`,
      )
  }

  #checkAppend(core: RawNode, message: Message): void {
    if (message.type !== 'append' || message.entries.length < 2) return
    const bytes = message.entries.reduce((sum, { data }) => sum + data.length, 0)
    if (bytes > this.#options.maxMessageBytes)
      this.#simulation.violate('flow control', `${core.id} sent ${bytes} bytes in one append`)
  }
}

function isVoter({ voters, votersOutgoing }: ConfState, id: MemberId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id)
}

/** A model of membership changes. Undefined if the change is invalid. */
function changed(before: ConfState, { transition, changes }: ConfChange): ConfState | undefined {
  const wasJoint = before.votersOutgoing.length > 0
  if (wasJoint !== (changes.length === 0)) return undefined
  const types = new Map<MemberId, SingleChange['type']>([
    ...before.voters.map((id) => [id, 'add-voter'] as const),
    ...[...before.learners, ...before.learnersNext].map((id) => [id, 'add-learner'] as const),
    ...changes.map(({ id, type }) => [id, type] as const),
  ])
  const having = (type: SingleChange['type']): MemberId[] =>
    [...types.keys()].filter((id) => types.get(id) === type).sort()
  const isJoint = !wasJoint && (transition !== 'auto' || changes.length > 1)
  const votersOutgoing = isJoint ? before.voters : []
  const after = {
    voters: having('add-voter'),
    votersOutgoing,
    learners: having('add-learner').filter((id) => !votersOutgoing.includes(id)),
    learnersNext: having('add-learner').filter((id) => votersOutgoing.includes(id)),
    autoLeave: isJoint && transition !== 'explicit',
  }
  return after.voters.length > 0 ? after : undefined
}

function leadershipOf(core: RawNode): string {
  const { role, term, leaderId } = core.status()
  return `${role.kind} in term ${term} with leader ${leaderId}`
}

function isChange({ kind }: Entry): boolean {
  return kind === 'conf-change'
}

function entriesAfter(log: RaftLog, index: number): readonly Entry[] {
  return log.slice(toLogIndex(index + 1), Number.MAX_SAFE_INTEGER)
}

/**
 * Checks what the Raft core promises its driver, and the rules that make membership changes safe. A client
 * would see a broken rule only after further, unlikely faults.
 */
import { crc32c } from '../../../platform/crc32c.ts'
import type { RaftLog } from '../../../raft/log.ts'
import type { Message } from '../../../raft/message.ts'
import type { RawNode, Ready } from '../../../raft/raw-node.ts'
import type { AppliedEntry } from '../../../raft/state-machine.ts'
import type { CoreOptions } from '../../../raft/state.ts'
import { type ConfState, type Entry, type MemberId, toLogIndex } from '../../../raft/types.ts'
import type { MemberState, RaftSafety } from '../oracles/raft-safety.ts'
import type { Simulation } from '../simulation.ts'

interface Read {
  readonly id: MemberId
  /** The cluster's commit index when it was requested. */
  readonly leastIndex: number
  isDropped: boolean
}

export class CoreContract {
  readonly #simulation: Simulation
  readonly #safety: RaftSafety
  readonly #options: CoreOptions
  /** By context, until the response. */
  readonly #reads = new Map<number, Read>()
  /** By index: a digest of the entry and of the resulting configuration. */
  readonly #applied: number[] = []
  /** By index: the configuration from that entry on. */
  readonly #configurations = new Map<number, string>()
  #lastContext = 0

  constructor(simulation: Simulation, safety: RaftSafety, options: CoreOptions, initial: ConfState) {
    this.#simulation = simulation
    this.#safety = safety
    this.#options = options
    this.#configurations.set(0, JSON.stringify(initial))
  }

  /** A restart forgets the member's reads. */
  started(id: MemberId): void {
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

  /** Proposes `data`. A leader may refuse only during a transfer, after its removal, or above its limit. */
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

  /** Call after an input and before `ready`, which applies membership changes. */
  beforeTurn(core: RawNode, before: MemberState | undefined): void {
    const { role, confState, log } = core.status()
    if (before?.role !== 'follower' || role.kind === 'follower') return
    if (!isVoter(confState, core.id))
      this.#simulation.violate('membership', `${core.id} campaigns but is no voter`)
    const change = entriesAfter(log, log.appliedIndex).find(isChange)
    if (change && change.index <= log.commitIndex)
      this.#simulation.violate(
        'membership',
        `${core.id} campaigns before applying the change at ${change.index}`,
      )
  }

  /** `appliedIndex` is that of the member's state machine before this Ready. */
  ready(core: RawNode, ready: Ready, appliedIndex: number): void {
    for (const [at, applied] of ready.committed.entries())
      this.#checkApplied(core, applied, appliedIndex + 1 + at)
    for (const message of ready.messages) this.#checkAppend(core, message)
    const change = ready.write?.entries.findLast(isChange)
    if (change) this.#checkChange(core, change)
    if (ready.install) this.#checkConfiguration(core.id, ready.install)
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
          )
      }
    }
  }

  #checkApplied({ id }: RawNode, { entry, confState }: AppliedEntry, index: number): void {
    const digest = crc32c(entry.data, entry.term)
    if (entry.index !== index || (this.#applied[index] ??= digest) !== digest)
      this.#simulation.violate(
        'state machine safety',
        `${id} applied entry ${entry.index}/${entry.term}, which is not what the others applied at index ${index}`,
      )
    if ((confState !== undefined) !== (index === 1 || isChange(entry)))
      this.#simulation.violate(
        'membership',
        `${id} applied entry ${index} with the configuration ${JSON.stringify(confState)}`,
      )
    if (!confState) return
    if (!this.#configurations.has(index)) this.#configurations.set(index, JSON.stringify(confState))
    this.#checkConfiguration(id, { index, confState })
  }

  #checkConfiguration(id: MemberId, { index, confState }: { index: number; confState: ConfState }): void {
    const expected = [...this.#configurations].findLast(([since]) => since <= index)?.[1]
    if (JSON.stringify(confState) !== expected)
      this.#simulation.violate(
        'members agree',
        `at entry ${index}, ${id} has the configuration ${JSON.stringify(confState)} instead of ${expected}`,
      )
  }

  /** A leader appends a change only after it has committed in its term and applied the previous change. */
  #checkChange(core: RawNode, change: Entry): void {
    const { role, term, log } = core.status()
    if (role.kind !== 'leader' || change.term !== term) return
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

  #checkAppend(core: RawNode, message: Message): void {
    if (message.type !== 'append' || message.entries.length < 2) return
    const bytes = message.entries.reduce((sum, { data }) => sum + data.length, 0)
    if (bytes > this.#options.maxMessageBytes)
      this.#simulation.violate('flow control', `${core.id} sent ${bytes} bytes in one append`)
  }
}

export function isVoter({ voters, votersOutgoing }: ConfState, id: MemberId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id)
}

function isChange({ kind }: Entry): boolean {
  return kind === 'conf-change'
}

function entriesAfter(log: RaftLog, index: number): readonly Entry[] {
  return log.slice(toLogIndex(index + 1), Number.MAX_SAFE_INTEGER)
}

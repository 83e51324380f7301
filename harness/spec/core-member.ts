/**
 * The real Raft core with a disk, driven one input at a time for the exhaustive search. Time does not
 * advance, and mechanisms that only delay elections are disabled: every pre-vote succeeds, and there is no
 * leader stickiness.
 */
import type { Random } from '../../platform/random.ts'
import { initialConfState } from '../../raft/conf-change.ts'
import type { Message } from '../../raft/message.ts'
import { type DiskWrite, initialState, RawNode, type Restored } from '../../raft/raw-node.ts'
import type { CoreOptions } from '../../raft/state.ts'
import { type MemberId, toLogIndex, toTerm } from '../../raft/types.ts'
import type { Observation } from './trace.ts'

/** `sync` makes the oldest write durable; `crash` loses the others and starts the member again. */
export type Input = 'timeout' | 'propose' | 'sync' | 'crash' | Message

/** One entry per message, so that a log can be partially replicated. */
const core: CoreOptions = {
  heartbeatMs: 50,
  electionTimeoutMs: 250,
  maxMessageBytes: 1,
  maxInflightMessages: 64,
  maxInflightBytes: 1 << 20,
  maxUncommittedBytes: 1 << 20,
  maxApplyBytes: 1 << 20,
}
/** The core uses randomness only for timeouts, which never expire here. */
const random: Random = {
  fork: () => random,
  float: () => 0,
  int: () => 0,
  bytes: (length) => new Uint8Array(length),
}

export class CoreMember {
  readonly #id: MemberId
  readonly #syncsAtOnce: boolean
  #disk: Restored
  #node: RawNode
  /** Each unsynced write, with the messages that wait for it. */
  #pending: { readonly write: DiskWrite; readonly messagesAfterSync: Message[] }[] = []
  #sent: Message[] = []
  #synced: DiskWrite[] = []

  constructor(
    id: MemberId,
    options: { readonly voters: readonly MemberId[]; readonly syncsAtOnce: boolean },
  ) {
    this.#id = id
    this.#syncsAtOnce = options.syncsAtOnce
    this.#disk = initialState(initialConfState(options.voters))
    this.#node = this.#boot()
  }

  /** @throws AssertionFailed from the core */
  take(input: Input): Omit<Observation, 'sent'> & { readonly sent: readonly Message[] } {
    this.#sent = []
    this.#synced = []
    if (input === 'timeout') this.#node.campaign(0)
    else if (input === 'propose') this.#node.propose(Uint8Array.of(1))
    else if (input === 'sync') this.#sync()
    else if (input === 'crash') this.#node = this.#boot()
    else this.#node.step(input.type === 'vote' ? { ...input, isTransfer: true } : input, 0)
    this.#drain()
    const { term, role, log, confState } = this.#node.status()
    return {
      server: this.#id,
      hardStates: this.#synced.flatMap(({ hardState }) => hardState ?? []),
      entries: this.#synced.flatMap(({ entries }) => entries),
      checkpointIndex: 0,
      sent: this.#sent,
      leadsTerm: role.kind === 'leader' ? term : undefined,
      commitIndex: log.commitIndex,
      appliedIndex: log.appliedIndex,
      confStates: [confState],
    }
  }

  /**
   * Members with equal fingerprints are assumed to behave alike. Disk and pending writes determine the log.
   */
  fingerprint(): string {
    const { term, vote, log } = this.#node.status()
    const pending = this.#pending.map(({ write, messagesAfterSync }) => [
      write.hardState,
      write.entries,
      [...new Set(messagesAfterSync.map((each) => JSON.stringify(each)))].sort(),
    ])
    return JSON.stringify([
      this.#id,
      term,
      vote,
      log.commitIndex,
      log.stableIndex,
      this.#roleState(),
      this.#disk,
      pending,
    ])
  }

  #roleState(): unknown {
    const { role } = this.#node.status()
    if (role.kind === 'follower') return [role.leaderId, role.verifiedIndex]
    if (role.kind !== 'leader') return [role.kind, [...role.votes].sort()]
    return [...role.progress.values()].map((peer) => [
      peer,
      peer.state,
      peer.matchIndex,
      peer.nextIndex,
      peer.isPaused,
      peer.isAppendForced,
    ])
  }

  #boot(): RawNode {
    this.#pending = []
    return new RawNode({ id: this.#id, core, random, restored: this.#disk, nowMs: 0 })
  }

  #drain(): void {
    for (let ready = this.#node.ready(); ready; ready = this.#node.ready()) {
      const { write, messagesAfterSync, syncSequence, messages } = ready
      if (write) this.#pending.push({ write, messagesAfterSync: [] })
      const awaited = this.#pending.findLast((each) => each.write.sequence <= syncSequence)
      const queue = awaited?.messagesAfterSync ?? this.#sent
      queue.push(...messagesAfterSync)
      for (const message of messages) this.#send(message)
      if (this.#syncsAtOnce) this.#sync()
    }
  }

  #send(message: Message): void {
    if (message.type !== 'vote' || !message.isPre) {
      this.#sent.push(message)
      return
    }
    const { from: to, to: from, term } = message
    this.#node.step(
      {
        type: 'vote-response',
        from,
        to,
        term,
        isPre: true,
        isGranted: true,
        commitIndex: toLogIndex(0),
        commitTerm: toTerm(0),
      },
      0,
    )
  }

  #sync(): void {
    const oldest = this.#pending.shift()
    if (!oldest) return
    const { hardState = this.#disk.hardState, entries, sequence } = oldest.write
    const kept = this.#disk.entries.filter(
      ({ index }) => index < (entries[0]?.index ?? Number.POSITIVE_INFINITY),
    )
    this.#disk = { ...this.#disk, hardState, entries: [...kept, ...entries] }
    this.#synced.push(oldest.write)
    this.#sent.push(...oldest.messagesAfterSync)
    this.#node.durable(sequence, 0)
  }
}

/**
 * Batches the commands from one event-loop turn into one log entry, so that they share the cost of logging,
 * replication and apply. This adds no latency: the entry is proposed in the same Raft turn as its first
 * command would have been.
 *
 *   txn a ─┐
 *   txn b ─┼─ batch ─▶ (before Raft's turn) ─▶ one frame ─▶ propose ─▶ outcomes a b c
 *   txn c ─┘
 *
 * Commands beyond `entryBytesMax` go into additional entries in the same turn.
 */
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { ForwardResult, RaftNode } from '../../raft/raft-node.ts'
import type { LogIndex, Term } from '../../raft/types.ts'
import { type Command, encodeFrame } from '../machine/command.ts'
import type { Responder, Applied } from './responder.ts'

/** Approximate size limit of an entry. A larger command gets an entry of its own. */
const entryBytesMax = tunable('command batch bytes', 512 * 1024, [1, 200])

/** The fixed overhead charged per command. */
const commandBytes = 32

export interface GatheredCommand {
  readonly command: Command
  readonly respond: Responder<Applied>
}

/** The commands of one entry, which the leader has appended. */
export interface AppendedCommands {
  readonly index: LogIndex
  readonly term: Term
  readonly sizeBytes: number
  readonly responders: readonly Responder<Applied>[]
}

/** The commands of an entry that Raft did not accept. */
export interface RefusedCommands {
  readonly reason: (ForwardResult & { accepted: false })['reason']
  readonly responders: readonly Responder<Applied>[]
}

export class CommandBatcher {
  readonly #raft: Pick<RaftNode, 'beforeTurn' | 'proposeOrForward'>
  readonly #leaseClockMs: () => number
  readonly #onAppended: (appended: AppendedCommands) => void
  readonly #onRefused: (refused: RefusedCommands) => void
  #gathered: GatheredCommand[] = []
  #bytes = 0
  /** Commands submitted to Raft that are still waiting for the leader's response. */
  readonly #forwarded = { count: 0, bytes: 0 }

  constructor(options: {
    readonly raft: Pick<RaftNode, 'beforeTurn' | 'proposeOrForward'>
    readonly leaseClockMs: () => number
    readonly onAppended: (appended: AppendedCommands) => void
    readonly onRefused: (refused: RefusedCommands) => void
  }) {
    this.#raft = options.raft
    this.#leaseClockMs = options.leaseClockMs
    this.#onAppended = options.onAppended
    this.#onRefused = options.onRefused
  }

  /** Commands that are neither appended nor refused yet. */
  get count(): number {
    return this.#gathered.length + this.#forwarded.count
  }

  get sizeBytes(): number {
    return this.#bytes + this.#forwarded.bytes
  }

  add(gathered: GatheredCommand): void {
    const size = sizeOf(gathered.command)
    if (this.#gathered.length > 0 && this.#bytes + size > entryBytesMax()) this.#propose()
    if (this.#gathered.length === 0) this.#raft.beforeTurn(() => this.#propose())
    this.#gathered.push(gathered)
    this.#bytes += size
  }

  #propose(): void {
    const gathered = this.#gathered
    if (gathered.length === 0) return
    const leaseClockMs = this.#leaseClockMs()
    const data = encodeFrame({ leaseClockMs, commands: gathered.map(({ command }) => command) }, this.#bytes)
    this.#gathered = []
    this.#bytes = 0
    this.#forwarded.count += gathered.length
    this.#forwarded.bytes += data.length
    this.#raft.proposeOrForward(data, (result) => {
      this.#forwarded.count -= gathered.length
      this.#forwarded.bytes -= data.length
      const responders = gathered.map(({ respond }) => respond)
      if (result.accepted)
        this.#onAppended({ index: result.index, term: result.term, sizeBytes: data.length, responders })
      else this.#onRefused({ reason: result.reason, responders })
    })
  }
}

function sizeOf(command: Command): number {
  switch (command.kind) {
    case 'as':
      return commandBytes + command.caller.user.length + sizeOf(command.command)
    case 'txn':
      return commandBytes + command.request.length
    case 'auth':
      // Auth commands have names and keys of any length, and are rare enough that they can be encoded just to
      // measure them.
      return encodeFrame({ leaseClockMs: 0, commands: [command] }).length
    default:
      return commandBytes
  }
}

/**
 * Commands that arrive in one turn of the event loop share one log entry: one frame in the WAL, one entry in
 * each append, one step of apply. Nobody waits for it: the entry leaves in the turn in which its first
 * command would have left alone.
 *
 *   txn a ─┐
 *   txn b ─┼─ gather ─▶ (before Raft's turn) ─▶ one frame ─▶ propose ─▶ outcomes a b c
 *   txn c ─┘
 *
 * An entry is bounded: commands beyond `entryBytesMax` go into a further one of the same turn.
 */
import type { ForwardResult, RaftNode } from '../../raft/raft-node.ts'
import type { LogIndex, Term } from '../../raft/types.ts'
import { type Command, encodeFrame } from '../machine/command.ts'
import type { Answer, Applied } from './answer.ts'

/** A frame's commands weigh about so much at most, or are one. */
const entryBytesMax = 512 * 1024

/** What a command weighs beside what a client can make large. */
const commandBytes = 32

export interface GatheredCommand {
  readonly command: Command
  readonly answer: Answer<Applied>
}

/** The commands of one entry, which the leader has appended. */
export interface AppendedCommands {
  readonly index: LogIndex
  readonly term: Term
  readonly sizeBytes: number
  readonly answers: readonly Answer<Applied>[]
}

/** The commands of one entry that the log did not take. */
export interface RefusedCommands {
  readonly reason: (ForwardResult & { accepted: false })['reason']
  readonly answers: readonly Answer<Applied>[]
}

export class CommandBatcher {
  readonly #raft: Pick<RaftNode, 'beforeTurn' | 'proposeOrForward'>
  readonly #leaseClockMs: () => number
  readonly #onAppended: (appended: AppendedCommands) => void
  readonly #onRefused: (refused: RefusedCommands) => void
  #gathered: GatheredCommand[] = []
  #bytes = 0
  /** Handed to Raft, which has not answered: a follower waits for its leader. */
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
    if (this.#gathered.length > 0 && this.#bytes + size > entryBytesMax) this.#propose()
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
      const answers = gathered.map(({ answer }) => answer)
      if (result.accepted)
        this.#onAppended({ index: result.index, term: result.term, sizeBytes: data.length, answers })
      else this.#onRefused({ reason: result.reason, answers })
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
      // Names and keys of any length; rare enough to be written twice.
      return encodeFrame({ leaseClockMs: 0, commands: [command] }).length
    default:
      return commandBytes
  }
}

/**
 * Questions that members ask each other beside the log, by name: msgpack lists over Raft's own links
 * (`RaftNode.ask`), so no second connection, identity or address is needed.
 */
import type { RaftNode } from '../../raft/raft-node.ts'
import type { MemberId } from '../../raft/types.ts'
import { packCells, unpackCells } from '../cells.ts'

export type PeerCells = readonly unknown[]

/** Answers a question, now or later, once. Cells may be wrong in shape: they come from another process. */
export type PeerHandler = (cells: PeerCells, answer: (cells: PeerCells) => void) => void

/** The answer to a question that is not understood. */
const failed: PeerCells = ['failed']

export class PeerQuestions {
  readonly #raft: Pick<RaftNode, 'ask'>
  readonly #handlers = new Map<string, PeerHandler>()

  constructor(raft: Pick<RaftNode, 'ask'>) {
    this.#raft = raft
  }

  handle(name: string, handler: PeerHandler): void {
    this.#handlers.set(name, handler)
  }

  /** `done` hears undefined when no answer came, or one that says that it failed. */
  ask(
    question: {
      readonly to: MemberId
      readonly name: string
      readonly cells: PeerCells
      readonly timeoutMs: number
    },
    done: (cells: PeerCells | undefined) => void,
  ): void {
    const { to, name, cells, timeoutMs } = question
    this.#raft.ask({ to, data: packCells([name, ...cells]), timeoutMs }, (data) => {
      const answer = data === undefined ? undefined : unpacked(data)
      done(answer?.[0] === 'ok' ? answer.slice(1) : undefined)
    })
  }

  /** Another member asks. */
  asked(data: Uint8Array, send: (data: Uint8Array) => void): void {
    const answer = (cells: PeerCells): void => send(packCells(cells))
    const [name, ...cells] = unpacked(data) ?? []
    const handler = typeof name === 'string' ? this.#handlers.get(name) : undefined
    if (handler) handler(cells, (result) => answer(['ok', ...result]))
    else answer(failed)
  }
}

function unpacked(data: Uint8Array): PeerCells | undefined {
  try {
    return unpackCells(data, 'a question')
  } catch {
    return undefined
  }
}

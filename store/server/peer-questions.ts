/**
 * Named requests between members that bypass the log. They are msgpack lists sent over Raft's connections
 * (`RaftNode.requestPeer`), so they need no extra connection, identity or address.
 */
import type { RaftNode } from '../../raft/raft-node.ts'
import type { MemberId } from '../../raft/types.ts'
import { packCells, unpackCells } from '../cells.ts'

export type PeerCells = readonly unknown[]

/** Must respond exactly once, possibly asynchronously. The cells come from a peer and may be malformed. */
export type PeerHandler = (cells: PeerCells, answer: (cells: PeerCells) => void) => void

/** The response to an unknown or malformed request. */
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

  /** Calls `done` with the response, or with undefined on timeout or failure. */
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

  /** Dispatches a request from another member. */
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

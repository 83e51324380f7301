/**
 * Named requests between members that bypass the log. They are msgpack lists sent over Raft's connections
 * (`RaftNode.requestPeer`), so they need no extra connection, identity or address.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import type { MemberId } from '../../raft/types.ts'
import { packCells, unpackCells } from '../cells.ts'

export type PeerCells = readonly unknown[]

/** Must respond exactly once, possibly asynchronously. The cells come from a peer and may be malformed. */
export type PeerHandler = (cells: PeerCells, respond: (cells: PeerCells) => void) => void

/** The response to an unknown or malformed request. */
const failed: PeerCells = ['failed']

export class PeerRequests {
  readonly #raft: Pick<RaftNode, 'requestPeer'>
  readonly #log: Log
  readonly #handlers = new Map<string, PeerHandler>()

  constructor(raft: Pick<RaftNode, 'requestPeer'>, log: Log) {
    this.#log = log
    this.#raft = raft
  }

  handle(name: string, handler: PeerHandler): void {
    this.#handlers.set(name, handler)
  }

  /** Calls `done` with the response, or with undefined on timeout or failure. */
  requestPeer(
    request: {
      readonly to: MemberId
      readonly name: string
      readonly cells: PeerCells
      readonly timeoutMs: number
    },
    done: (cells: PeerCells | undefined) => void,
  ): void {
    const { to, name, cells, timeoutMs } = request
    this.#raft.requestPeer({ to, data: packCells([name, ...cells]), timeoutMs }, (data) => {
      const response = data === undefined ? undefined : unpacked(data, this.#log)
      done(response?.[0] === 'ok' ? response.slice(1) : undefined)
    })
  }

  /** Dispatches a request from another member. */
  dispatch(data: Uint8Array, send: (data: Uint8Array) => void): void {
    const respond = (cells: PeerCells): void => send(packCells(cells))
    const [name, ...cells] = unpacked(data, this.#log) ?? []
    const handler = typeof name === 'string' ? this.#handlers.get(name) : undefined
    if (handler) handler(cells, (result) => respond(['ok', ...result]))
    else respond(failed)
  }
}

function unpacked(data: Uint8Array, log: Log): PeerCells | undefined {
  try {
    return unpackCells(data, 'a peer request')
  } catch (error) {
    log.warn('cannot read a request or response from a peer', { error: messageOf(error) })
    return undefined
  }
}

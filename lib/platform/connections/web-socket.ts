/**
 * One side of a WebSocket (RFC 6455) on an upgraded connection. It uses only the frame codec of `ws`,
 * without sockets or timers, so it also runs in simulations.
 */
import { createHash } from 'node:crypto'
import type { Writable } from 'node:stream'
import { Receiver, Sender } from 'ws'
import type { ByteConnection } from '../network.ts'

// ws exports these two, and @types/ws leaves them out.
declare module 'ws' {
  export const Receiver: new (options: { isServer: boolean } & typeof receiverLimits) => Writable
  export const Sender: {
    frame(
      data: Uint8Array,
      options: { fin: boolean; opcode: number; mask: boolean; readOnly: true },
    ): Uint8Array[]
  }
}

const receiverLimits = {
  /** The limit of golang.org/x/net/websocket, which Kubernetes uses. */
  maxPayload: 32 * 1024 * 1024,
  // Each piece of a message costs about 100 bytes, however small it is. `Receiver` has no default for these.
  maxFragments: 16 * 1024,
  maxBufferedChunks: 64 * 1024,
}
const handshakeId = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'
const opcodes = { text: 1, binary: 2, close: 8, pong: 10 } as const
/** Status code 1000. */
const normalClosure = Uint8Array.of(0x03, 0xe8)

/** The headers of the 101 response. `protocol` is empty if the client requested none. */
export function acceptHeaders(key: string, protocol: string): Readonly<Record<string, string>> {
  return {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-accept': createHash('sha1').update(`${key}${handshakeId}`).digest('base64'),
    ...(protocol === '' ? {} : { 'sec-websocket-protocol': protocol }),
  }
}

/** One whole frame. Clients mask theirs, servers do not. */
export function formatFrame(opcode: number, payload: Uint8Array, from: 'client' | 'server'): Uint8Array {
  return Buffer.concat(Sender.frame(payload, { fin: true, opcode, mask: from === 'client', readOnly: true }))
}

export class WebSocket {
  readonly #connection: ByteConnection
  readonly #side: 'client' | 'server'
  readonly #receiver: Writable
  /** Messages from the last chunk. The next chunk is read only when this is empty. */
  readonly #received: { readonly isPing: boolean; readonly payload: Uint8Array }[] = []
  #hasPeerClosed = false
  #isClosed = false

  constructor(connection: ByteConnection, side: 'client' | 'server' = 'server') {
    this.#connection = connection
    this.#side = side
    this.#receiver = new Receiver({ isServer: side === 'server', ...receiverLimits })
    this.#receiver
      .on('message', (payload: Uint8Array) => this.#received.push({ isPing: false, payload }))
      .on('ping', (payload: Uint8Array) => this.#received.push({ isPing: true, payload }))
      .on('conclude', () => {
        this.#hasPeerClosed = true
      })
      .on('error', () => this.cancel())
  }

  /**
   * The next message, or undefined after the peer has closed. One read at a time. Also responds to pings.
   * @throws RangeError for an invalid frame or an oversized message, and closes the connection
   */
  async read(): Promise<Uint8Array | undefined> {
    for (;;) {
      const next = this.#received.shift()
      if (next === undefined) {
        const chunk = this.#hasPeerClosed ? undefined : await this.#connection.read()
        if (chunk === undefined) return undefined
        await new Promise<void>((resolve, reject) => {
          this.#receiver.write(chunk, (error) => (error ? reject(error) : resolve()))
        })
      } else if (next.isPing) {
        await this.#send(opcodes.pong, next.payload)
      } else {
        return next.payload
      }
    }
  }

  /** Sends a binary message; no-op once closed. */
  async write(payload: Uint8Array): Promise<void> {
    await this.#send(opcodes.binary, payload)
  }

  /** Sends a binary message that begins with its channel. */
  async writeTo(channel: number, payload: Uint8Array): Promise<void> {
    await this.write(Buffer.concat([Uint8Array.of(channel), payload]))
  }

  /** Sends a text message; no-op once closed. */
  async writeText(text: string): Promise<void> {
    await this.#send(opcodes.text, Buffer.from(text))
  }

  /** Sends the closing frame and ends the connection. Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    try {
      await this.#send(opcodes.close, normalClosure)
    } catch {
      // The peer has already closed.
    }
    this.#isClosed = true
    this.#connection.end()
  }

  /** Closes without a close frame. */
  cancel(): void {
    this.#isClosed = true
    this.#connection.cancel()
  }

  async #send(opcode: number, payload: Uint8Array): Promise<void> {
    if (!this.#isClosed) await this.#connection.write(formatFrame(opcode, payload, this.#side))
  }
}

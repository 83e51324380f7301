/**
 * The server side of a SPDY/3.1 session. It carries exec, attach and port-forward for clients that do not use
 * WebSocket, and port-forward tunneled through a WebSocket.
 */
import type { ByteConnection } from '../../lib/platform/network.ts'
import { type SpdyFrame, SpdyParser, SpdyWriter } from './spdy.ts'

/** An upgraded connection or a WebSocket. */
export interface SpdyTransport {
  read(): Promise<Uint8Array | undefined>
  write(bytes: Uint8Array): Promise<void>
  close(): Promise<void>
}

/** An event from the client. A stream reset is reported as `ended`. */
export type SpdyEvent =
  | {
      readonly kind: 'opened'
      readonly streamId: number
      readonly headers: ReadonlyMap<string, string>
    }
  | { readonly kind: 'data'; readonly streamId: number; readonly bytes: Uint8Array }
  | { readonly kind: 'ended'; readonly streamId: number; readonly isReset: boolean }

const empty = new Uint8Array()

export function connectionTransport(connection: ByteConnection): SpdyTransport {
  return {
    read: () => connection.read(),
    write: (bytes) => connection.write(bytes),
    close: () => Promise.resolve(connection.end()),
  }
}

export class SpdySession {
  readonly #transport: SpdyTransport
  readonly #parser = new SpdyParser()
  readonly #writer = new SpdyWriter()
  #events: SpdyEvent[] = []

  constructor(transport: SpdyTransport) {
    this.#transport = transport
  }

  /**
   * Returns the next event, or undefined when the client disconnects. Also accepts streams and answers pings.
   * Only one read may be pending.
   */
  async read(): Promise<SpdyEvent | undefined> {
    for (;;) {
      const event = this.#events.shift()
      if (event !== undefined) return event
      const bytes = await this.#transport.read()
      if (bytes === undefined) return undefined
      for (const frame of this.#parser.push(bytes)) this.#events.push(...(await this.#handle(frame)))
    }
  }

  async write(streamId: number, bytes: Uint8Array): Promise<void> {
    await this.#transport.write(this.#writer.data(streamId, bytes, false))
  }

  /** Sends any final bytes and half-closes the stream. */
  async end(streamId: number, bytes: Uint8Array = empty): Promise<void> {
    await this.#transport.write(this.#writer.data(streamId, bytes, true))
  }

  async close(): Promise<void> {
    await this.#transport.close()
  }

  async #handle(frame: SpdyFrame): Promise<readonly SpdyEvent[]> {
    switch (frame.kind) {
      case 'syn-stream': {
        const { streamId, headers, isFinal } = frame
        await this.#transport.write(this.#writer.reply(streamId))
        const opened: SpdyEvent = { kind: 'opened', streamId, headers }
        return isFinal ? [opened, { kind: 'ended', streamId, isReset: false }] : [opened]
      }
      case 'data': {
        const { streamId, payload, isFinal } = frame
        const data: readonly SpdyEvent[] =
          payload.length > 0 ? [{ kind: 'data', streamId, bytes: payload }] : []
        return isFinal ? [...data, { kind: 'ended', streamId, isReset: false }] : data
      }
      case 'reset':
        return [{ kind: 'ended', streamId: frame.streamId, isReset: true }]
      case 'ping':
        await this.#transport.write(this.#writer.ping(frame.payload))
        return []
      default:
        return []
    }
  }
}

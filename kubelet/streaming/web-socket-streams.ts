/**
 * exec and attach over WebSocket, with the streams multiplexed as channels.
 *
 * The first byte of a message is its channel: 0 stdin, 1 stdout, 2 stderr, 3 error (the final status), 4
 * resize. In v5, 255 closes the channel given by the next byte. The base64 subprotocols use text messages:
 * the channel's digit, followed by base64.
 */
import {
  type StreamedExit,
  type CommandInput,
  type CommandStreams,
  resultAsStatus,
  resultAsText,
  type OutputName,
  parseTerminalSize,
  type WantedStreams,
} from './command-streams.ts'
import type { WebSocket } from '../../lib/platform/connections/web-socket.ts'
import { fromBase64, toBase64 } from '../../lib/platform/encoding/base64.ts'

const channels = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 } as const

interface Subprotocol {
  readonly name: string
  readonly isText: boolean
  /** Whether the result is sent as a Status object. */
  readonly hasStatus: boolean
}

/** In order of preference. A client that offers no subprotocol uses v1. */
const subprotocols: readonly Subprotocol[] = [
  { name: 'v5.channel.k8s.io', isText: false, hasStatus: true },
  { name: 'v4.channel.k8s.io', isText: false, hasStatus: true },
  { name: 'v4.base64.channel.k8s.io', isText: true, hasStatus: true },
  { name: 'channel.k8s.io', isText: false, hasStatus: false },
  { name: 'base64.channel.k8s.io', isText: true, hasStatus: false },
  { name: '', isText: false, hasStatus: false },
]

export const commandProtocols: readonly string[] = subprotocols.map((subprotocol) => subprotocol.name)

/** Negotiates the subprotocol. Returns undefined if there is none in common. */
export function chooseProtocol(offered: string | undefined, known: readonly string[]): string | undefined {
  const names = (offered ?? '').split(',').map((name) => name.trim())
  return known.find((name) => names.includes(name))
}

export class WebSocketStreams implements CommandStreams {
  readonly #socket: WebSocket
  readonly #subprotocol: Subprotocol

  private constructor(socket: WebSocket, subprotocol: Subprotocol) {
    this.#socket = socket
    this.#subprotocol = subprotocol
  }

  /**
   * Sends an empty message on each output channel, which tells the client that the channel is open. @throws
   * NetworkError
   */
  static async open(socket: WebSocket, protocol: string, wanted: WantedStreams): Promise<WebSocketStreams> {
    const subprotocol = subprotocols.find((one) => one.name === protocol)
    if (subprotocol === undefined) throw new Error(`unknown remote command protocol ${protocol}`)
    const streams = new WebSocketStreams(socket, subprotocol)
    await streams.send('stdout', new Uint8Array())
    if (!wanted.tty) await streams.send('stderr', new Uint8Array())
    return streams
  }

  async send(name: OutputName, bytes: Uint8Array): Promise<void> {
    await this.#send(channels[name], bytes)
  }

  async finish(ending: StreamedExit): Promise<void> {
    if (this.#subprotocol.hasStatus) return await this.#send(channels.error, resultAsStatus(ending))
    const text = resultAsText(ending)
    if (text.length > 0) await this.#send(channels.error, text)
  }

  async read(): Promise<CommandInput | undefined> {
    for (;;) {
      const message = await this.#socket.read()
      if (message === undefined) return undefined
      const { channel, payload } = this.#parse(message)
      if (channel === channels.stdin) return { kind: 'stdin', bytes: payload }
      if (channel === channels.resize) return parseTerminalSize(payload)
      if (channel === channels.close && payload[0] === channels.stdin) return { kind: 'stdin-end' }
    }
  }

  async close(): Promise<void> {
    await this.#socket.close()
  }

  async #send(channel: number, bytes: Uint8Array): Promise<void> {
    if (this.#subprotocol.isText) return await this.#socket.writeText(`${channel}${toBase64(bytes)}`)
    await this.#socket.writeTo(channel, bytes)
  }

  #parse(message: Uint8Array): { readonly channel: number; readonly payload: Uint8Array } {
    const first = message[0] ?? 0
    if (!this.#subprotocol.isText) return { channel: first, payload: message.subarray(1) }
    const text = new TextDecoder().decode(message.subarray(1))
    return { channel: first - '0'.charCodeAt(0), payload: fromBase64(text) }
  }
}

/** Client-side test helpers: SPDY frames, masked WebSocket frames and a scripted connection. */
import { constants, deflateRawSync, deflateSync } from 'node:zlib'
import type { ByteConnection } from '../../lib/platform/network.ts'
import { headerDictionary } from './spdy.ts'
import { formatFrame } from '../../lib/platform/connections/web-socket.ts'

function word(value: number): readonly number[] {
  return [(value >>> 24) & 255, (value >>> 16) & 255, (value >>> 8) & 255, value & 255]
}

/** A SYN_STREAM frame with a sync-flushed header block. Only a session's first block has the zlib header. */
export function synStream(
  streamId: number,
  headers: Readonly<Record<string, string>>,
  isFirst = true,
): Uint8Array {
  const text = (value: string) => [...word(value.length), ...new TextEncoder().encode(value)]
  const plain = Uint8Array.from([
    ...word(Object.keys(headers).length),
    ...Object.entries(headers).flatMap(([name, value]) => [...text(name), ...text(value)]),
  ])
  const flush = { finishFlush: constants.Z_SYNC_FLUSH }
  const block = isFirst
    ? deflateSync(plain, { ...flush, dictionary: headerDictionary() })
    : deflateRawSync(plain, flush)
  const payload = [...word(streamId), 0, 0, 0, 0, 0, 0, ...block]
  return Uint8Array.from([0x80, 3, 0, 1, ...word(payload.length), ...payload])
}

/** A WebSocket frame as clients send it. */
export function maskedFrame(opcode: number, payload: Uint8Array): Uint8Array {
  return formatFrame(opcode, payload, 'client')
}

/** A connection that yields scripted client data, and records the server's writes in `sent`. */
export class ScriptedConnection implements ByteConnection {
  readonly remote = { host: '127.0.0.1', port: 1 }
  readonly sent: Uint8Array[] = []
  readonly ended: Promise<void>
  readonly #script: Uint8Array[]
  #onEnd: () => void = () => {}

  constructor(script: readonly Uint8Array[]) {
    this.#script = [...script]
    this.ended = new Promise((resolve) => {
      this.#onEnd = resolve
    })
  }

  /** After the scripted data, blocks until the connection is closed. */
  async read(): Promise<Uint8Array | undefined> {
    const next = this.#script.shift()
    if (next === undefined) await this.ended
    return next
  }

  write(bytes: Uint8Array): Promise<void> {
    this.sent.push(bytes)
    return Promise.resolve()
  }

  end(): void {
    this.#onEnd()
  }

  cancel(): void {
    this.#onEnd()
  }
}

/**
 * Sends one snapshot to one peer, reconnecting as needed. Unacknowledged chunks (at most `windowChunks`) are
 * buffered, so only those are resent after a connection breaks.
 *
 *   begin ─ chunk 0 ─ chunk 1 ─ ✂
 *                       resume ─▶ ◀─ resumed from 1 ─ chunk 1 ─ chunk 2 ─ … ─ end ─▶ ◀─ installed
 *
 * A refusal ends the transfer. The receiver refuses if it is busy with another snapshot, has discarded this
 * one, or finds a corrupt chunk.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import { BoundedQueue } from '../../lib/platform/async/queue.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import type { SnapshotReader } from '../state-machine.ts'
import type { SnapshotFrame } from './snapshot-frames.ts'
import {
  decodeSnapshotFrame,
  encodeSnapshotFrame,
  resumesMax,
  stallMs,
  windowChunks,
} from './snapshot-frames.ts'

const resumePauseMs = 200

export interface OutgoingSnapshotOptions {
  readonly clock: Clock
  readonly log: Log
  readonly chunkBytes: number
  readonly reader: SnapshotReader
  readonly begin: SnapshotFrame & { readonly type: 'begin' }
  readonly dial: (signal: AbortSignal) => Promise<FrameConnection>
  /** Resolves when the rate limit allows sending `sizeBytes`. */
  readonly pace: (sizeBytes: number, signal: AbortSignal) => Promise<void>
}

/** The receiver refused the snapshot, so reconnecting will not help. */
class Refused extends Error {
  constructor(reason: string) {
    super(`refused: ${reason}`)
    this.name = 'Refused'
  }
}

interface Link {
  readonly connection: FrameConnection
  readonly responses: BoundedQueue<Uint8Array>
  readonly signal: AbortSignal
}

export class OutgoingSnapshot {
  readonly #options: OutgoingSnapshotOptions
  /** Unacknowledged chunks, oldest first. */
  #window: (SnapshotFrame & { readonly type: 'chunk' })[] = []
  #chunks = 0
  #isRead = false
  #hasBegun = false
  sentBytes = 0

  constructor(options: OutgoingSnapshotOptions) {
    this.#options = options
  }

  /** Resolves when the peer has installed the snapshot. Rejects on failure or abort. */
  async deliver(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    for (let broken = 0; ;) {
      const before = this.#chunks - this.#window.length
      try {
        await this.#overOneConnection(signal)
        return
      } catch (error) {
        // Reset the failure count if this connection made progress.
        broken = this.#chunks - this.#window.length > before ? 1 : broken + 1
        if (signal.aborted || error instanceof Refused || broken > resumesMax) throw error
        log.info('snapshot stream interrupted; resuming', { error: messageOf(error), chunks: this.#chunks })
        await sleep(clock, resumePauseMs, signal)
      }
    }
  }

  async #overOneConnection(signal: AbortSignal): Promise<void> {
    const connection = await this.#options.dial(signal)
    const responses = new BoundedQueue<Uint8Array>(4 * windowChunks)
    connection.onFrame = (frame) => {
      responses.push(frame)
    }
    connection.onClose = () => responses.close()
    const link: Link = { connection, responses, signal }
    try {
      const isDone = this.#hasBegun && (await this.#resume(link))
      if (!this.#hasBegun) send(connection, this.#options.begin)
      this.#hasBegun = true
      if (!isDone) await this.#sendRest(link)
    } finally {
      connection.close()
    }
  }

  /** Returns true if the peer has already installed the snapshot. */
  async #resume(link: Link): Promise<boolean> {
    const { id, senderTerm } = this.#options.begin
    send(link.connection, { type: 'resume', id, senderTerm })
    const response = await this.#expect(['resumed', 'installed'], link)
    if (response.type === 'installed') return true
    const next = response.type === 'resumed' ? response.number : 0
    const first = this.#window[0]?.number ?? this.#chunks
    if (next < first || next > this.#chunks)
      throw new Refused(
        `the receiver resumes at chunk ${next}, but only ${first} to ${this.#chunks} are buffered`,
      )
    this.#window = this.#window.filter(({ number }) => number >= next)
    for (const chunk of this.#window) send(link.connection, chunk)
    return false
  }

  async #sendRest(link: Link): Promise<void> {
    while (!this.#isRead) {
      const data = this.#options.reader.read(this.#options.chunkBytes)
      if (!data) {
        this.#isRead = true
        break
      }
      const chunk = { type: 'chunk' as const, number: this.#chunks, data }
      // Buffer the chunk first, so that it can be resent after any later failure.
      this.#window.push(chunk)
      this.#chunks += 1
      this.sentBytes += data.length
      await this.#options.pace(data.length, link.signal)
      send(link.connection, chunk)
      while (this.#window.length >= windowChunks) await this.#acknowledged(link)
    }
    send(link.connection, { type: 'end', chunks: this.#chunks })
    while (this.#window.length > 0) await this.#acknowledged(link)
    await this.#expect(['installed'], link)
  }

  async #acknowledged(link: Link): Promise<void> {
    await this.#expect(['ack'], link)
    this.#window.shift()
  }

  /** @throws Refused, or another error on an unexpected frame or a timeout */
  async #expect(
    types: readonly SnapshotFrame['type'][],
    { responses, signal }: Link,
  ): Promise<SnapshotFrame> {
    const attempted = `snapshot stream, waiting for ${types.join(' or ')}`
    const options = { clock: stretched(this.#options.clock), timeoutMs: stallMs, attempted, parent: signal }
    for (;;) {
      const frame = await withDeadline(options, (deadline) => abortable(responses.next(), deadline))
      if (!frame) throw new Error('the receiver closed the connection')
      const response = decodeSnapshotFrame(frame)
      if (types.includes(response.type)) return response
      if (response.type === 'refused') throw new Refused(response.reason)
      if (response.type !== 'installing')
        throw new Refused(`expected ${types.join(' or ')}, received ${response.type}`)
    }
  }
}

function send(connection: FrameConnection, frame: SnapshotFrame): void {
  connection.send(encodeSnapshotFrame(frame))
}

function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason)
    signal.addEventListener('abort', onAbort, { once: true })
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}

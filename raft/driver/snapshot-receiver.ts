/**
 * Receives snapshots on a follower, one at a time. A second sender is refused and retries later.
 *
 *   begin ─▶ stage chunks ─▶ end ─▶ core decides ─▶ marker in the WAL ─▶ switch state ─▶ installed
 *
 * If the connection breaks, the staged chunks are kept for `resumableMs`, so that the same sender can
 * reconnect and resume from the first missing chunk.
 *
 * A crash before the switch leaves the old state intact. After the switch, recovery relies on the marker (see
 * `boot.ts`).
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import type { SnapshotMeta, SnapshotWriter } from '../state-machine.ts'
import type { MemberId, Term } from '../types.ts'
import type { SnapshotFrame } from './snapshot-frames.ts'
import {
  decodeSnapshotFrame,
  encodeSnapshotFrame,
  installingMs,
  resumableMs,
  stallMs,
} from './snapshot-frames.ts'

export interface SnapshotReceiverOptions {
  readonly clock: Clock
  readonly log: Log
  readonly wants: (meta: SnapshotMeta & { readonly senderTerm: Term }, from: MemberId) => boolean
  readonly beginInstall: (meta: SnapshotMeta) => SnapshotWriter
  /** Passes a fully received snapshot to the core, which may request an install. */
  readonly onComplete: (arrival: { from: MemberId; senderTerm: Term; meta: SnapshotMeta }) => void
}

interface Reception {
  readonly from: MemberId
  readonly id: string
  /** Undefined while disconnected. */
  connection: FrameConnection | undefined
  readonly senderTerm: Term
  readonly meta: SnapshotMeta
  readonly writer: SnapshotWriter
  chunks: number
  timer: Timer
  isInstalling: boolean
}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions
  #reception: Reception | undefined
  /** The outcome of the last transfer, in case its sender missed it. */
  #last: { readonly id: string; readonly verdict: SnapshotFrame } | undefined

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options
  }

  /** Accepts a snapshot connection from a peer. */
  accept(from: MemberId, connection: FrameConnection): void {
    connection.onFrame = (frame) => this.#receive(from, connection, frame)
    connection.onClose = () => this.#closed(connection)
  }

  /** Returns the fully received snapshot that matches `meta`, if any, for installation. */
  takeComplete(meta: SnapshotMeta): SnapshotWriter | undefined {
    const reception = this.#reception
    if (!reception || reception.meta !== meta) return undefined
    reception.isInstalling = true
    this.#sendInstalling(reception)
    return reception.writer
  }

  /** Reports the result of the install that followed `takeComplete`. */
  concluded(problem: Error | undefined): void {
    const reception = this.#reception
    this.#reception = undefined
    if (!reception) return
    this.#conclude(reception, verdict(problem))
  }

  close(): void {
    if (this.#reception) this.#giveUp(this.#reception, 'this member is closing')
  }

  #receive(from: MemberId, connection: FrameConnection, bytes: Uint8Array): void {
    try {
      const frame = decodeSnapshotFrame(bytes)
      if (frame.type === 'begin') this.#begin(from, connection, frame)
      else if (frame.type === 'resume') this.#resume(from, connection, frame)
      else this.#continue(connection, frame)
    } catch (error) {
      this.#options.log.warn('failed to receive snapshot', { peer: from, error: messageOf(error) })
      if (this.#reception?.connection === connection) this.#giveUp(this.#reception, messageOf(error))
      else this.#respond(connection, { type: 'refused', reason: messageOf(error) })
    }
  }

  #begin(from: MemberId, connection: FrameConnection, frame: SnapshotFrame & { type: 'begin' }): void {
    const { meta, senderTerm, id } = frame
    const { wants, beginInstall, log } = this.#options
    const reception = this.#reception
    if (reception?.connection || reception?.isInstalling) {
      this.#respond(connection, { type: 'refused', reason: 'another snapshot is being received' })
      return
    }
    if (!wants({ ...meta, senderTerm }, from)) {
      this.#respond(connection, {
        type: 'refused',
        reason: 'not needed, or from a former or unverified leader',
      })
      return
    }
    if (reception) this.#giveUp(reception, 'superseded by another snapshot')
    log.info('receiving snapshot', { peer: from, index: meta.index, term: meta.term })
    const writer = beginInstall(meta)
    const timer = this.#watch()
    this.#reception = {
      from,
      id,
      connection,
      senderTerm,
      meta,
      writer,
      chunks: 0,
      timer,
      isInstalling: false,
    }
  }

  #resume(
    from: MemberId,
    connection: FrameConnection,
    { id, senderTerm }: SnapshotFrame & { type: 'resume' },
  ): void {
    const reception = this.#reception
    if (this.#last?.id === id && id !== '') {
      this.#respond(connection, this.#last.verdict)
      return
    }
    const isSelected = reception?.from === from && reception.id === id && reception.senderTerm === senderTerm
    if (!reception || !isSelected || id === '') {
      this.#respond(connection, { type: 'refused', reason: 'unknown snapshot stream' })
      return
    }
    this.#options.log.info('snapshot stream resumed', { peer: from, chunks: reception.chunks })
    // This side may not have detected yet that the old connection is broken.
    const old = reception.connection
    reception.connection = connection
    sometimes('raft: a snapshot transfer resumes')
    if (old !== connection) old?.close()
    this.#respond(connection, { type: 'resumed', number: reception.chunks })
    if (reception.isInstalling) return
    reception.timer.cancel()
    reception.timer = this.#watch()
  }

  #continue(connection: FrameConnection, frame: SnapshotFrame): void {
    const reception = this.#reception
    if (!reception || reception.connection !== connection || reception.isInstalling) return
    if (frame.type === 'chunk' && frame.number === reception.chunks) {
      reception.writer.write(frame.data)
      reception.chunks += 1
      reception.timer.cancel()
      reception.timer = this.#watch()
      this.#respond(connection, { type: 'ack', number: frame.number })
    } else if (frame.type === 'end' && frame.chunks === reception.chunks) {
      this.#complete(reception)
    } else {
      throw new Error(
        `expected chunk ${reception.chunks}, received ${JSON.stringify({ ...frame, data: undefined })}`,
      )
    }
  }

  #complete(reception: Reception): void {
    reception.timer.cancel()
    const { from, senderTerm, meta } = reception
    this.#options.onComplete({ from, senderTerm, meta })
    if (reception.isInstalling || this.#reception !== reception) return
    // The core has caught up in the meantime and no longer needs the snapshot.
    this.#reception = undefined
    reception.writer.abort()
    this.#conclude(reception, { type: 'installed' })
  }

  #conclude({ id, timer, connection }: Reception, verdict: SnapshotFrame): void {
    timer.cancel()
    this.#last = { id, verdict }
    this.#respond(connection, verdict)
  }

  #sendInstalling(reception: Reception): void {
    this.#respond(reception.connection, { type: 'installing' })
    reception.timer = this.#options.clock.setTimer(installingMs, () => this.#sendInstalling(reception))
  }

  #watch(): Timer {
    return stretched(this.#options.clock).setTimer(stallMs, () => {
      if (this.#reception && !this.#reception.isInstalling) this.#broken(this.#reception)
    })
  }

  #closed(connection: FrameConnection): void {
    const reception = this.#reception
    if (reception?.connection !== connection) return
    if (reception.isInstalling) reception.connection = undefined
    else this.#broken(reception)
  }

  /** Keeps the partial snapshot if the sender can resume. */
  #broken(reception: Reception): void {
    reception.timer.cancel()
    reception.connection?.close()
    reception.connection = undefined
    if (reception.id === '') {
      this.#giveUp(reception, 'the connection was lost')
      return
    }
    reception.timer = this.#options.clock.setTimer(resumableMs, () =>
      this.#giveUp(reception, 'the sender did not reconnect'),
    )
  }

  #giveUp(reception: Reception, reason: string): void {
    reception.timer.cancel()
    this.#reception = undefined
    if (!reception.isInstalling) reception.writer.abort()
    this.#respond(reception.connection, { type: 'refused', reason })
  }

  #respond(connection: FrameConnection | undefined, frame: SnapshotFrame): void {
    connection?.send(encodeSnapshotFrame(frame))
  }
}

function verdict(problem: Error | undefined): SnapshotFrame {
  return problem ? { type: 'refused', reason: problem.message } : { type: 'installed' }
}

/**
 * Maintenance.Snapshot: streams the snapshot file in 32 KiB messages, followed by its SHA-256. A slow client
 * blocks only its own stream. Source: etcd `v3rpc/maintenance.go`.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Timer } from '../../../lib/platform/clock.ts'
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../lib/platform/grpc.ts'
import { StoreError } from '../../client/store-client.ts'
import { SnapshotResponse } from '../../etcd-protocol/maintenance.ts'
import { type SnapshotFile, trailerBytes } from '../../snapshot-file/snapshot-writer.ts'
import type { EtcdContext } from './calls.ts'
import { grpcStatusOf } from './errors.ts'
import { clusterVersion } from './version.ts'

const chunkBytes = 32 * 1024
/** Sending pauses while more than this is unsent. */
const highWaterBytes = 1024 * 1024
/** Maximum number of messages per event-loop turn. */
const chunksPerTurn = 16

/** A client that reads nothing for this long is cut off, because only a few snapshots can be open. */
const unreadMs = 60_000

/** Sends a snapshot on a call whose request has arrived. */
export function sendSnapshot(context: EtcdContext, call: GrpcServerCall): void {
  const held = context.service.snapshots.open((result) => {
    if (result instanceof StoreError) {
      call.finish(grpcStatusOf(result))
      return
    }
    const sending = new SnapshotSender(context, call, result)
    call.onDrain = () => sending.drained()
    call.onCancel = () => sending.close()
    sending.turn()
  })
  call.onCancel = () => held.close()
}

/** Sends a few chunks per event-loop turn, pausing when the client falls behind. */
class SnapshotSender {
  readonly #context: EtcdContext
  readonly #call: GrpcServerCall
  readonly #file: SnapshotFile
  #left: number
  #isUnread = false
  #timer: Timer | undefined

  constructor(context: EtcdContext, call: GrpcServerCall, file: SnapshotFile) {
    this.#context = context
    this.#call = call
    this.#file = file
    this.#left = file.sizeBytes - trailerBytes
  }

  /**
   * Resumes after the client has caught up. If called from inside `send`, the current turn simply continues.
   */
  drained(): void {
    if (!this.#isUnread) return
    this.#isUnread = false
    this.#timer?.cancel()
    this.turn()
  }

  close(): void {
    this.#timer?.cancel()
    this.#file.close()
  }

  turn(): void {
    try {
      for (let count = 0; count < chunksPerTurn; count += 1) {
        if (this.#call.bufferedBytes() > highWaterBytes) {
          this.#waitForClient()
          return
        }
        const blob = this.#file.read(chunkBytes)
        if (blob === undefined) {
          this.#end({ code: grpcCodes.ok, message: '' })
          return
        }
        this.#send(blob)
      }
    } catch (error) {
      this.#end(statusOfFailure(error))
      return
    }
    this.#timer = this.#context.clock.setTimer(0, () => this.turn())
  }

  #waitForClient(): void {
    this.#isUnread = true
    const unreadBytes = this.#call.bufferedBytes()
    this.#timer = this.#context.clock.setTimer(unreadMs, () => {
      if (this.#call.bufferedBytes() < unreadBytes) {
        this.#waitForClient()
      } else {
        const message = `etcdserver: the client has not read any snapshot data for ${unreadMs / 1000} s`
        this.#end({ code: grpcCodes.aborted, message })
      }
    })
  }

  #send(blob: Uint8Array): void {
    this.#left = Math.max(0, this.#left - blob.length)
    this.#call.send(SnapshotResponse.encode({ remainingBytes: this.#left, blob, version: clusterVersion }))
  }

  #end(status: GrpcStatus): void {
    this.close()
    this.#call.finish(status)
  }
}

function statusOfFailure(error: unknown): GrpcStatus {
  if (error instanceof StoreError) return grpcStatusOf(error)
  const message = `etcdserver: reading the snapshot failed: ${messageOf(error)}`
  return { code: grpcCodes.internal, message }
}

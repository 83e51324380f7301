/**
 * Maintenance.Snapshot: the snapshot file in messages of 32 KiB, the SHA-256 of all before in a last one. A
 * client that does not read holds nothing up but its own file. Source: etcd `v3rpc/maintenance.go`.
 */
import { messageOf } from '../../../platform/assert.ts'
import type { Timer } from '../../../platform/clock.ts'
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../platform/grpc.ts'
import { StoreError } from '../../client/store-client.ts'
import { SnapshotResponse } from '../../etcd-protocol/maintenance.ts'
import { type SnapshotFile, trailerBytes } from '../../snapshot-file/snapshot-writer.ts'
import type { EtcdContext } from './calls.ts'
import { statusOf } from './errors.ts'
import { clusterVersion } from './version.ts'

const chunkBytes = 32 * 1024
/** The file waits while so many bytes are unsent. */
const brakeBytes = 1024 * 1024
/** Messages in one turn of the event loop. */
const chunksPerTurn = 16

/** A client that has read nothing for so long loses its snapshot: there is room for few. */
const unreadMs = 60_000

/** Sends a snapshot; the call is at its first message. */
export function sendSnapshot(context: EtcdContext, call: GrpcServerCall): void {
  const held = context.service.snapshots.open((result) => {
    if (result instanceof StoreError) {
      call.finish(statusOf(result))
      return
    }
    const sending = new Sending(context, call, result)
    call.onDrain = () => sending.drained()
    call.onCancel = () => sending.close()
    sending.turn()
  })
  call.onCancel = () => held.close()
}

/** Sends in turns of the event loop; between them it waits for the next one, or for the client to read. */
class Sending {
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

  /** The client has read all. That may be heard within `send`, whose turn goes on by itself. */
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
        if (this.#call.bufferedBytes() > brakeBytes) {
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
      if (this.#call.bufferedBytes() < unreadBytes) this.#waitForClient()
      else {
        const message = `etcdserver: the client has read nothing of the snapshot for ${unreadMs / 1000} s`
        this.#end({ code: grpcCodes.aborted, message })
      }
    })
  }

  #send(blob: Uint8Array): void {
    const { replies, service } = this.#context
    this.#left = Math.max(0, this.#left - blob.length)
    const header = replies.header(service.watches.hub.revision)
    this.#call.send(
      SnapshotResponse.encode({ header, remainingBytes: this.#left, blob, version: clusterVersion }),
    )
  }

  #end(status: GrpcStatus): void {
    this.close()
    this.#call.finish(status)
  }
}

function statusOfFailure(error: unknown): GrpcStatus {
  if (error instanceof StoreError) return statusOf(error)
  const message = `etcdserver: reading the snapshot failed: ${messageOf(error)}`
  return { code: grpcCodes.internal, message }
}

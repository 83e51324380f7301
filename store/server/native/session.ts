/**
 * One native protocol connection. Responses may be sent in any order, and those from one event-loop turn
 * share a frame. If the client stops reading, its watches fall behind without buffering events. If other
 * responses pile up too, the connection is closed.
 */
import type { Clock } from '../../../lib/platform/clock.ts'
import type { GrpcObserver } from '../../../lib/platform/grpc.ts'
import type { FrameConnection } from '../../../lib/platform/network.ts'
import type { Caller } from '../../auth/actions.ts'
import { StoreError } from '../../client/store-client.ts'
import { toKeyRange } from '../../mvcc/key.ts'
import {
  checkVersion,
  decodeNativeMessages,
  encodeNativeMessages,
  helloMessage,
  leaderMessage,
  type MemberHello,
  type NativeMessage,
  statusMessage,
  unwrapForwarded,
} from '../../native-protocol.ts'
import {
  parseBytes,
  parseCount,
  parseFlag,
  parseLeaseId,
  parseMs,
  parseOptionalBytes,
  parseText,
} from '../../parse.ts'
import type { OperationOutcome, TxnOutcome } from '../../txn/txn.ts'
import { decodeTxn, parseRange } from '../../txn/txn-codec.ts'
import { isReadOnly } from '../../txn/validate.ts'
import type { OutgoingBatch, StoreWatcher, HubWatchOptions } from '../../watch/watch-hub.ts'
import { NotLeader } from '../responder.ts'
import type { ClientOperations } from '../authorized-operations.ts'
import type { RangeOutcome } from '../key-values.ts'
import type { StoreService } from '../service.ts'
import { countNativeCall } from './call-metrics.ts'

/** Watches pause while more than this is unsent. */
const watchHighWaterBytes = 1024 * 1024
/** The connection is closed once its unread responses exceed this size. */
const unreadBytesMax = 256 * 1024 * 1024
const watchesMax = 10_000

export interface SessionOptions {
  readonly service: StoreService
  readonly hello: MemberHello
  readonly clock: Clock
  readonly observer: GrpcObserver
  readonly onEnd: (session: NativeSession) => void
}

interface Call {
  readonly id: number
  readonly requestType: string
}

export class NativeSession {
  readonly #connection: FrameConnection
  readonly #options: SessionOptions
  readonly #watchers = new Map<number, StoreWatcher>()
  /** Watches waiting for their start revision, and whether progress has been requested for them. */
  readonly #starting = new Map<number, { wantsProgress: boolean }>()
  #outgoing: NativeMessage[] = []
  #outgoingBytes = 0
  #hasHello = false
  #isEnded = false

  constructor(connection: FrameConnection, options: SessionOptions) {
    this.#connection = connection
    this.#options = options
    connection.onFrame = (frame) => this.#readFrame(frame)
    connection.onClose = () => this.#end()
  }

  /** Flushes pending messages, then closes the watches and the connection. Idempotent. */
  close(): void {
    this.#flush()
    this.#end()
  }

  #end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    for (const watcher of this.#watchers.values()) this.#options.service.watches.hub.remove(watcher)
    this.#watchers.clear()
    this.#starting.clear()
    this.#connection.close()
    this.#options.onEnd(this)
  }

  /** Sends the current leader and member endpoints to the client. */
  sendLeader(): void {
    const { replica } = this.#options.service
    if (this.#hasHello) this.#send(leaderMessage(replica.leaderHint(), replica.endpoints()), 64)
  }

  sendSilence(memberId: string): void {
    if (this.#hasHello) this.#send(['silent', memberId], 32)
  }

  #flush(): void {
    if (this.#outgoing.length === 0 || this.#isEnded) return
    const messages = this.#outgoing
    const bytes = this.#outgoingBytes
    this.#outgoing = []
    this.#outgoingBytes = 0
    const frame = encodeNativeMessages(messages, bytes)
    this.#options.observer.onSend('', frame.length)
    this.#connection.send(frame)
    if (this.#connection.bufferedBytes() > unreadBytesMax) this.#end()
  }

  /** Buffers a message. The first one of a turn schedules the flush. */
  #send(message: NativeMessage, sizeBytes: number): void {
    if (this.#isEnded) return
    if (this.#outgoing.length === 0) this.#options.clock.setTimer(0, () => this.#flush())
    this.#outgoing.push(message)
    this.#outgoingBytes += sizeBytes
  }

  #readFrame(frame: Uint8Array): void {
    this.#options.observer.onReceive('', frame.length)
    try {
      for (const message of decodeNativeMessages(frame)) this.#readMessage(message)
    } catch (error) {
      // There is no request id to respond to, so send the reason and close the connection.
      if (!(error instanceof StoreError)) throw error
      this.#send(['error', 0, error.code, error.message, null], 0)
      this.close()
    }
  }

  #readMessage(message: NativeMessage): void {
    if (!this.#hasHello) {
      checkVersion(message)
      this.#hasHello = true
      this.#send(helloMessage(this.#options.hello), 64)
      this.sendLeader()
      return
    }
    const id = parseCount(message[1], 'request id')
    try {
      if (message[0] === 'pass-on') this.#execute(id, unwrapForwarded(message))
      else this.#redirectOrExecute(id, message)
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      this.#fail(id, error)
    }
  }

  /** A follower redirects writes to the leader, which saves a hop. It forwards only `pass-on` requests. */
  #redirectOrExecute(id: number, message: NativeMessage): void {
    const { service } = this.#options
    if (service.replica.isLeader || !isWrite(message)) this.#execute(id, message)
    else this.#fail(id, new NotLeader(service.replica.leaderHint()))
  }

  #execute(id: number, message: NativeMessage): void {
    const { service } = this.#options
    const requestType = parseText(message[0], 'request type')
    const call = { id, requestType }
    const operations = service.operationsFor(this.#caller())
    switch (requestType) {
      case 'range':
      case 'arranged-range':
        return operations.kv.range(
          { ...parseRange(message.slice(3)), serializable: parseFlag(message[2]) },
          this.#responder(call, rangeMessage, sizeOfRange),
        )
      case 'txn':
        return operations.kv.txn(
          decodeTxn(parseBytes(message[2], 'transaction')),
          this.#responder(call, txnMessage, sizeOfTxn),
        )
      case 'lease-grant':
        return operations.leases.grant(
          { ttlSeconds: parseMs(message[2], 'ttl') / 1000 },
          this.#responder(call, leaseMessage),
        )
      case 'lease-revoke':
        return operations.leases.revoke(parseLeaseId(message[2], 'lease id'), this.#done(call))
      case 'lease-keep-alive':
        return keepAlive(operations, parseLeaseId(message[2], 'lease id'), this.#done(call))
      case 'compact':
        return operations.compaction.compact(
          { revision: parseCount(message[2], 'revision'), isPhysical: false },
          this.#done(call),
        )
      case 'status':
        return this.#send(statusMessage(id, service.status()), 256)
      case 'watch':
        return this.#watch(id, message)
      case 'unwatch':
        return this.#unwatch(id)
      case 'progress':
        return this.#progress(id)
      case 'ping':
        return this.#send(['done', id, service.replica.raft.slowdown, service.watches.hub.revision], 16)
      default:
        throw new StoreError('invalid-argument', `unknown request type ${JSON.stringify(requestType)}`)
    }
  }

  /** This protocol has no tokens. With auth enabled, the user is the client certificate's common name. */
  #caller(): Caller | undefined {
    const { auth } = this.#options.service
    return auth.isEnabled ? auth.callerOfCertificate(this.#connection.peer?.commonName) : undefined
  }

  /** Returns a callback that sends the result or error of a call. */
  #responder<T>(
    { id, requestType }: Call,
    message: (id: number, result: T) => NativeMessage,
    sizeOf: (result: T) => number = sizeOfSmall,
  ): (result: T | StoreError | NotLeader) => void {
    const count = countNativeCall(this.#options.observer, requestType)
    return (result) => {
      count(result)
      if (result instanceof StoreError || result instanceof NotLeader) this.#fail(id, result)
      else this.#send(message(id, result), sizeOf(result))
    }
  }

  /** Returns a callback that sends `done` or the error of a call. */
  #done(call: Call): (result: unknown) => void {
    return this.#responder<unknown>(call, doneMessage)
  }

  #fail(id: number, error: StoreError | NotLeader): void {
    if (error instanceof NotLeader) this.sendLeader()
    const revision = error instanceof StoreError ? (error.revision ?? null) : null
    this.#send(['error', id, error.code, error.message, revision], 128)
  }

  #watch(id: number, message: NativeMessage): void {
    if (this.#watchers.has(id) || this.#starting.has(id)) {
      throw new StoreError('invalid-argument', `watch ${id} already exists`)
    }
    if (this.#watchers.size + this.#starting.size >= watchesMax) {
      throw new StoreError(
        'too-many-requests',
        `this connection has reached the limit of ${watchesMax} watches`,
      )
    }
    const startRevision = parseCount(message[4], 'watch.startRevision')
    const key = parseBytes(message[2], 'watch.key')
    const rangeEnd = parseOptionalBytes(message[3], 'watch.rangeEnd')
    const refusal = this.#options.service.auth.readRefusal({ key, rangeEnd }, this.#caller())
    if (refusal) throw refusal
    const options = {
      range: toKeyRange(key, rangeEnd),
      wantsPrevious: parseFlag(message[5]),
      wantsProgress: parseFlag(message[6]),
      noPut: parseFlag(message[7]),
      noDelete: parseFlag(message[8]),
    }
    if (startRevision > 0) {
      this.#startWatch(id, { ...options, startRevision })
      return
    }
    const starting = { wantsProgress: false }
    this.#starting.set(id, starting)
    this.#options.service.watches.startRevision((start) => {
      if (this.#starting.get(id) !== starting) return
      this.#starting.delete(id)
      if (start instanceof StoreError || start instanceof NotLeader) this.#fail(id, start)
      else this.#startWatch(id, { ...options, startRevision: start })
      if (starting.wantsProgress) this.#progress(id)
    })
  }

  #progress(id: number): void {
    const watcher = this.#watchers.get(id)
    const starting = this.#starting.get(id)
    if (watcher) this.#options.service.watches.hub.requestProgress(watcher)
    if (starting) starting.wantsProgress = true
  }

  #startWatch(id: number, options: HubWatchOptions): void {
    if (this.#isEnded) return
    this.#send(['watched', id, options.startRevision], 16)
    const watcher = this.#options.service.watches.hub.add(options, {
      isReady: () => this.#connection.bufferedBytes() + this.#outgoingBytes < watchHighWaterBytes,
      deliver: (batch) => this.#send(eventsMessage(id, batch), sizeOfBatch(batch)),
      end: (error) => {
        this.#watchers.delete(id)
        this.#send(['unwatched', id, error.code, error.message, error.revision ?? null], 128)
      },
    })
    this.#watchers.set(id, watcher)
  }

  #unwatch(id: number): void {
    this.#starting.delete(id)
    const watcher = this.#watchers.get(id)
    if (!watcher) return
    this.#watchers.delete(id)
    this.#options.service.watches.hub.remove(watcher)
  }
}

/** Unlike etcd's API, this protocol returns an error when renewing a missing lease. */
function keepAlive({ leases }: ClientOperations, id: string, respond: (result: unknown) => void): void {
  leases.keepAlive(id, (result) => {
    const isGone = !(result instanceof Error) && result.ttlSeconds === 0
    respond(
      isGone ? new StoreError('lease-not-found', `lease ${id} does not exist; it may have expired`) : result,
    )
  })
}

const writes = new Set<unknown>(['lease-grant', 'lease-revoke', 'lease-keep-alive', 'compact'])

function isWrite(message: NativeMessage): boolean {
  if (message[0] === 'txn') return !isReadOnly(decodeTxn(parseBytes(message[2], 'transaction')))
  return writes.has(message[0])
}

function eventsMessage(id: number, { revision, events }: OutgoingBatch): NativeMessage {
  return ['events', id, revision, events.map(({ record, previous }) => [record, previous ?? null])]
}

function sizeOfBatch({ events }: OutgoingBatch): number {
  let bytes = 32
  for (const { record, previous } of events) bytes += record.length + (previous?.length ?? 0)
  return bytes
}

function sizeOfRange({ records }: RangeOutcome): number {
  return records.reduce((sum, record) => sum + record.length, 64)
}

function sizeOfTxn({ results }: TxnOutcome): number {
  return sizeOfResults(results)
}

function sizeOfResults(results: readonly OperationOutcome[]): number {
  return results.reduce((sum, result) => sum + sizeOfResult(result), 64)
}

function sizeOfResult(result: OperationOutcome): number {
  if (result.type === 'range') return sizeOfRange(result)
  return result.type === 'txn' ? sizeOfResults(result.results) : 64
}

function sizeOfSmall(): number {
  return 64
}

function doneMessage(id: number): NativeMessage {
  return ['done', id]
}

function leaseMessage(id: number, lease: { readonly id: string }): NativeMessage {
  return ['lease', id, lease.id]
}

function rangeMessage(id: number, { revision, records, more, count }: RangeOutcome): NativeMessage {
  return ['range', id, revision, records, more, count]
}

function txnMessage(id: number, { revision, succeeded, results }: TxnOutcome): NativeMessage {
  return ['txn', id, revision, succeeded, results.map(resultCells)]
}

function resultCells(result: OperationOutcome): readonly unknown[] {
  switch (result.type) {
    case 'put':
      return [0, result.previous ?? null]
    case 'delete':
      return [1, result.deleted, result.previous]
    case 'range':
      return [2, result.revision, result.records, result.more, result.count]
    case 'txn':
      return [3, result.succeeded, result.results.map(resultCells)]
  }
}

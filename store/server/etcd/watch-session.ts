/**
 * One gRPC Watch stream, which multiplexes watches by id and delivers each in revision order. If the client
 * stops reading, its watches fall behind without buffering events.
 *
 *     create ─▶ created ─▶ events … ─▶ canceled (on request, compacted, or leader lost)
 *     progress ─▶ one response with id −1, once every watch on the stream has caught up
 *
 * Source: etcd `v3rpc/watch.go`, `mvcc/watchable_store.go` `progressIfSync`.
 */
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../lib/platform/grpc.ts'
import { runSliced, type Sliced } from '../../../lib/platform/async/slices.ts'
import { StoreError } from '../../client/store-client.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import type { Read, Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { tunable } from '../../../lib/platform/instrumentation/tunable.ts'
import { type WatchCreateRequest, EtcdWatchRequest, WatchResponse } from '../../etcd-protocol/watch.ts'
import { toKeyRange } from '../../mvcc/key.ts'
import type { OutgoingBatch, OutgoingEvent, StoreWatcher, HubWatchOptions } from '../../watch/watch-hub.ts'
import { endIfUnread, credentialsOf, type EtcdContext, statusOfThrown } from './calls.ts'
import { compacted, noLeader, grpcStatusOf } from './errors.ts'
import { sizeOfEvent } from './replies.ts'

/** Watches pause while more than this is unsent. */
const highWaterBytes = 1024 * 1024
/** The approximate response size for a watch that requested fragments. */
const fragmentBytes = tunable('watch fragment bytes', 1536 * 1024, [100])
const watchesMax = 10_000
/** The watch id −1, which means no watch or the whole stream. */
const allId = 'ffffffffffffffff'
const noBytes = Uint8Array.of(0)

interface Entry {
  readonly id: string
  readonly wantsProgress: boolean
  readonly wantsFragments: boolean
  readonly options: HubWatchOptions
  watcher: StoreWatcher
}

class WatchSession {
  readonly #call: GrpcServerCall
  readonly #context: EtcdContext
  readonly #entries = new Map<string, Entry>()
  /** Responses that wait for an earlier, large one to be encoded, so that all are sent in order. */
  readonly #unsent: (Sliced | Uint8Array)[] = []
  #nextId = 0
  #isProgressPending = false
  #isEnded = false

  constructor(call: GrpcServerCall, context: EtcdContext) {
    this.#call = call
    this.#context = context
    call.onMessage = (message) => this.#message(message)
    call.onCancel = () => this.#end()
    context.leaderGuard.add(call, () => this.#finish())
  }

  #end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    for (const { watcher } of this.#entries.values()) this.#context.service.watches.hub.remove(watcher)
    this.#entries.clear()
    this.#context.leaderGuard.remove(this.#call)
  }

  /** Ends the stream after the member has had no leader for too long. */
  #finish(): void {
    this.#end()
    this.#call.finish(noLeader)
  }

  #message(message: Uint8Array): void {
    if (this.#isEnded) return
    if (endIfUnread(this.#call)) {
      this.#end()
      return
    }
    try {
      const { createRequest, cancelRequest, progressRequest } = EtcdWatchRequest.decode(message)
      if (createRequest) this.#authorize(createRequest)
      else if (cancelRequest) this.#cancel(cancelRequest.watchId)
      else if (progressRequest) this.#progress()
    } catch (error) {
      this.#end()
      this.#call.finish(statusOfThrown(error))
    }
  }

  #send(revision: number, response: Written<typeof WatchResponse>): void {
    const header = this.#context.replies.header(revision)
    this.#enqueue(WatchResponse.encode({ header, ...response }))
  }

  #enqueue(response: Sliced | Uint8Array): void {
    if (this.#unsent.push(response) === 1) runSliced(this.#context.clock, this.#sendUnsent(), () => {})
  }

  *#sendUnsent(): Sliced {
    for (const response of this.#unsent)
      if (response instanceof Uint8Array) this.#call.send(response)
      else yield* response
    this.#unsent.length = 0
  }

  /** Authenticates and authorizes a create request. */
  #authorize(request: Read<typeof WatchCreateRequest>): void {
    const { auth } = this.#context.service
    auth.callerOf(credentialsOf(this.#call), (caller) => {
      if (this.#isEnded) return
      const refusal = caller instanceof StoreError ? caller : auth.readRefusal(keysOf(request), caller)
      if (refusal === undefined) this.#create(request)
      else this.#refuse(goError(grpcStatusOf(refusal)))
    })
  }

  #refuse(cancelReason: string): void {
    const { revision } = this.#context.service.watches.hub
    this.#send(revision, { watchId: allId, created: true, canceled: true, cancelReason })
  }

  #create(request: Read<typeof WatchCreateRequest>): void {
    const { revision } = this.#context.service.watches.hub
    const { key, rangeEnd } = keysOf(request)
    const range = toKeyRange(key, rangeEnd)
    const reason = this.#refusal(request, range.end !== undefined && range.start >= range.end)
    if (reason !== undefined) {
      this.#refuse(reason)
      return
    }
    const id = request.watchId === noId ? this.#newId() : request.watchId
    const options: HubWatchOptions = {
      range,
      startRevision: request.startRevision === 0 ? revision + 1 : request.startRevision,
      wantsPrevious: request.prevKv,
      wantsProgress: request.progressNotify,
      repeatsProgress: true,
      noPut: request.filters.includes('NOPUT'),
      noDelete: request.filters.includes('NODELETE'),
    }
    this.#send(revision, { watchId: id, created: true })
    this.#start({ id, wantsProgress: request.progressNotify, wantsFragments: request.fragment, options })
  }

  /** Returns the reason to reject a create request, if any. */
  #refusal(
    { watchId, startRevision }: Read<typeof WatchCreateRequest>,
    isEmpty: boolean,
  ): string | undefined {
    if (this.#entries.size >= watchesMax) return 'etcdserver: too many requests'
    if (startRevision < 0) return compacted.message
    if (isEmpty) return 'mvcc: watcher range is empty'
    if (watchId === allId || (watchId !== noId && this.#entries.has(watchId))) {
      return 'mvcc: duplicate watch ID provided on the WatchStream'
    }
    return undefined
  }

  #newId(): string {
    for (;;) {
      const id = this.#nextId.toString(16).padStart(16, '0')
      this.#nextId += 1
      if (!this.#entries.has(id)) return id
    }
  }

  #start(requested: Omit<Entry, 'watcher'>): void {
    const watcher = this.#watcher(requested.id, requested.options)
    this.#entries.set(requested.id, { ...requested, watcher })
  }

  #watcher(id: string, options: HubWatchOptions): StoreWatcher {
    return this.#context.service.watches.hub.add(options, {
      isReady: () => this.#unsent.length === 0 && this.#call.bufferedBytes() < highWaterBytes,
      deliver: (batch) => this.#deliver(id, batch),
      end: (error) => this.#ended(id, error),
    })
  }

  #deliver(id: string, batch: OutgoingBatch): void {
    const entry = this.#entries.get(id)
    if (!entry) return
    if (batch.events.length > 0) {
      // Do not send progress here: other watches on this stream may not have received this revision yet.
      this.#enqueue(this.#sendEvents(entry, batch))
      return
    }
    if (entry.wantsProgress) this.#send(batch.revision, { watchId: id })
    if (this.#isProgressPending) this.#progress()
  }

  *#sendEvents({ id, wantsFragments }: Entry, { revision, events }: OutgoingBatch): Sliced {
    const pieces = wantsFragments ? fragmentsOf(events) : [events]
    for (const [at, piece] of pieces.entries()) {
      const isFragment = at < pieces.length - 1
      this.#call.send(
        yield* this.#context.replies.events({ watchId: id, revision, events: piece, isFragment }),
      )
    }
  }

  #ended(id: string, error: StoreError): void {
    const entry = this.#entries.get(id)
    if (!entry) return
    if (error.code === 'no-leader') {
      // Resume the watch. `LeaderGuard` ends the streams that require a leader.
      const startRevision = this.#context.service.watches.hub.nextOf(entry.watcher)
      entry.watcher = this.#watcher(id, { ...entry.options, startRevision })
      return
    }
    this.#entries.delete(id)
    if (error.code === 'closed') {
      // Use UNAVAILABLE so that clients resume on another member. CANCELED would end their watches.
      this.#end()
      this.#call.finish(grpcStatusOf(error))
      return
    }
    if (error.code === 'compacted') {
      // As in etcd, the header has no revision and the compact revision is the only reason given.
      this.#send(0, { watchId: id, canceled: true, compactRevision: error.revision })
    } else {
      const cancelReason = grpcStatusOf(error).message
      this.#send(this.#context.service.watches.hub.revision, { watchId: id, canceled: true, cancelReason })
    }
  }

  #cancel(id: string): void {
    const entry = this.#entries.get(id)
    if (!entry) return
    this.#entries.delete(id)
    this.#context.service.watches.hub.remove(entry.watcher)
    this.#send(this.#context.service.watches.hub.revision, { watchId: id, canceled: true })
    if (this.#isProgressPending) this.#progress()
  }

  /** Sends stream-wide progress, or defers it until all watches have caught up. */
  #progress(): void {
    const { hub } = this.#context.service.watches
    const waiting = [...this.#entries.values()].filter(
      ({ watcher }) => !watcher.isSynced || hub.revision < watcher.options.startRevision - 1,
    )
    this.#isProgressPending = waiting.length > 0
    // Like etcd, do not respond if the stream has no watches.
    if (waiting.length === 0 && this.#entries.size > 0) this.#send(hub.revision, { watchId: allId })
    for (const { watcher } of waiting) hub.requestProgress(watcher)
  }
}

function keysOf({ key, rangeEnd }: Read<typeof WatchCreateRequest>): {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array | undefined
} {
  return {
    key: key.length === 0 ? noBytes : key,
    rangeEnd: rangeEnd.length === 0 ? undefined : rangeEnd,
  }
}

const codeNames: Readonly<Record<number, string>> = {
  [grpcCodes.invalidArgument]: 'InvalidArgument',
  [grpcCodes.permissionDenied]: 'PermissionDenied',
  [grpcCodes.unauthenticated]: 'Unauthenticated',
}

/** Formats a status as Go does. etcd uses that text as the cancel reason, and its clients compare it. */
function goError({ code, message }: GrpcStatus): string {
  return `rpc error: code = ${codeNames[code] ?? 'Unknown'} desc = ${message}`
}

/** Splits events into size-bounded fragments of at least one event each. */
function fragmentsOf(events: readonly OutgoingEvent[]): readonly (readonly OutgoingEvent[])[] {
  const pieces: OutgoingEvent[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const event of events) {
    bytes += sizeOfEvent(event)
    const last = pieces[pieces.length - 1]
    if (last !== undefined && bytes <= fragmentBytes()) {
      last.push(event)
    } else {
      pieces.push([event])
      bytes = sizeOfEvent(event)
    }
  }
  return pieces
}

/** As in etcd, a client that half-closes the stream keeps receiving events. */
export function watchHandler(context: EtcdContext): (call: GrpcServerCall) => void {
  return (call) => {
    if (context.service.replica.isClosed)
      call.finish({ code: grpcCodes.unavailable, message: 'etcdserver: server stopped' })
    else new WatchSession(call, context)
  }
}

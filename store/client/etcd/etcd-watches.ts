/**
 * Multiplexes a client's watches over one stream to one member. If the stream ends, each watch resumes from
 * its own position on the next member.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../../lib/platform/clock.ts'
import type { GrpcClientStream } from '../../../lib/platform/grpc.ts'
import type { Log } from '../../../lib/platform/log.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { EtcdWatchRequest as WatchRequestMessage, WatchResponse } from '../../etcd-protocol/watch.ts'
import { StoreError, type Watch, type WatchRequest } from '../store-client.ts'
import type { EtcdCalls } from './etcd-calls.ts'
import { type EtcdEndpoint, paths, requireLeader } from './etcd-endpoint.ts'
import { supportsProgress } from './etcd-version.ts'
import { EtcdWatch, type WatchMessage, type EtcdWatchHost } from './etcd-watch.ts'

/** Maximum number of watches per client. */
const watchesMax = 10_000
/** Retry interval for progress requests, which etcd ignores while any watch is catching up. */
const progressRetryMs = 100
/** The watch id (−1) of responses that apply to the whole stream. */
const wholeStream = 'ffffffffffffffff'

export class EtcdWatches {
  readonly #clock: Clock
  readonly #log: Log
  readonly #calls: EtcdCalls
  readonly #watches = new Set<EtcdWatch>()
  #stream: Stream | undefined
  #timer: Timer | undefined
  #tries = 0
  #nextId = 1
  #progressTimer: Timer | undefined

  constructor(clock: Clock, log: Log, calls: EtcdCalls) {
    this.#log = log
    this.#clock = clock
    this.#calls = calls
    // When the calls move to another member, move the watches too. An etcd member whose disk hangs fails
    // calls, but keeps its watches open and silent (etcd 16276).
    calls.onMove = () => {
      const stream = this.#stream
      if (stream === undefined || stream.endpoint === calls.endpoint) return
      stream.close()
      this.#streamEnded(stream)
    }
  }

  open(request: WatchRequest): Watch {
    const watch = new EtcdWatch(request, {
      attachLater: () => this.#attachLater(),
      supportsProgress: () => this.#supportsProgress(),
      onEnd: (ended) => this.#ended(ended),
    })
    if (this.#calls.isClosed) {
      watch.fail(new StoreError('closed', 'the store client is closed'))
    } else if (this.#watches.size >= watchesMax) {
      watch.fail(
        new StoreError('too-many-requests', `this client has reached the limit of ${watchesMax} watches`),
      )
    } else {
      this.#watches.add(watch)
      this.#attachAll()
    }
    return watch
  }

  #supportsProgress(): boolean | undefined {
    const version = this.#stream?.endpoint.version
    return version === undefined ? undefined : supportsProgress(version)
  }

  #ended(watch: EtcdWatch): void {
    this.#watches.delete(watch)
    if (this.#watches.size > 0) return
    this.#stream?.close()
    this.#stream = undefined
  }

  #attachLater(): void {
    if (this.#calls.isClosed || this.#timer !== undefined) return
    this.#timer = this.#clock.setTimer(this.#tries === 0 ? 0 : this.#calls.pauseMs(this.#tries), () => {
      this.#timer = undefined
      this.#attachAll()
    })
  }

  #attachAll(): void {
    if (this.#watches.size === 0 || this.#timer !== undefined) return
    if (this.#stream === undefined) {
      this.#stream = this.#openStream()
      return
    }
    if (!this.#stream.isOpen) return
    for (const watch of [...this.#watches]) {
      if (!watch.isDetached) continue
      this.#nextId += 1
      const id = this.#nextId.toString(16).padStart(16, '0')
      if (watch.attach(this.#stream, id)) this.#stream.byId.set(id, watch)
    }
  }

  #openStream(): Stream {
    const stream: Stream = new Stream(this.#calls.endpoint, {
      onOpen: () => {
        if (this.#stream === stream) this.#attachAll()
      },
      onResponse: (term) => {
        this.#tries = 0
        this.#calls.sawTerm(term)
      },
      onMalformed: (error) =>
        this.#log.warn('cannot read a watch response; reconnecting', { error: messageOf(error) }),
      onProgressWanted: () => this.#progressLater(),
      onEnd: () => this.#streamEnded(stream),
    })
    return stream
  }

  #streamEnded(stream: Stream): void {
    this.#calls.moveFrom(stream.endpoint)
    if (this.#stream !== stream) return
    this.#stream = undefined
    for (const watch of this.#watches) watch.detach()
    this.#tries += 1
    this.#attachLater()
  }

  #progressLater(): void {
    this.#progressTimer ??= this.#clock.setTimer(progressRetryMs, () => {
      this.#progressTimer = undefined
      if (![...this.#watches].some((watch) => watch.wantsProgress)) return
      this.#stream?.sendProgressRequest()
    })
  }

  close(): void {
    this.#timer?.cancel()
    this.#progressTimer?.cancel()
    for (const watch of [...this.#watches]) watch.cancel()
  }
}

interface StreamEvents {
  readonly onOpen: () => void
  readonly onResponse: (raftTerm: number) => void
  readonly onMalformed: (error: unknown) => void
  readonly onProgressWanted: () => void
  /** Called once, unless the stream is ended by `close`. */
  readonly onEnd: () => void
}

/** One watch stream on one member. */
class Stream implements EtcdWatchHost {
  readonly endpoint: EtcdEndpoint
  readonly byId = new Map<string, EtcdWatch>()
  readonly #events: StreamEvents
  #stream: Pick<GrpcClientStream, 'send' | 'cancel'> | undefined
  #isEnded = false

  constructor(endpoint: EtcdEndpoint, events: StreamEvents) {
    this.endpoint = endpoint
    this.#events = events
    endpoint
      .stream(paths.watch, requireLeader, {
        onMessage: (message) => this.#message(message),
        onEnd: () => this.#finish(),
      })
      .then(
        (stream) => this.#opened(stream),
        () => this.#finish(),
      )
  }

  /** Whether watches can be attached. */
  get isOpen(): boolean {
    return this.#stream !== undefined
  }

  #opened(stream: Pick<GrpcClientStream, 'send' | 'cancel'>): void {
    if (this.#isEnded) {
      stream.cancel()
      return
    }
    this.#stream = stream
    this.#events.onOpen()
  }

  #finish(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#events.onEnd()
  }

  #message(bytes: Uint8Array): void {
    if (this.#isEnded) return
    const response = decodeResponse(bytes, this.#events)
    if (response === undefined) {
      this.#stream?.cancel()
      this.#finish()
      return
    }
    this.#events.onResponse(response.header?.raftTerm ?? 0)
    if (response.watchId === wholeStream) {
      if (!response.canceled)
        for (const watch of this.byId.values()) watch.progress(response.header?.revision ?? 0)
      return
    }
    this.byId.get(response.watchId)?.take(response)
  }

  send(message: Written<typeof WatchRequestMessage>): void {
    this.#stream?.send(WatchRequestMessage.encode(message))
  }

  sendProgressRequest(): void {
    if (supportsProgress(this.endpoint.version ?? '')) {
      this.send({ progressRequest: {} })
      this.#events.onProgressWanted()
    }
  }

  forget(id: string): void {
    this.byId.delete(id)
  }

  close(): void {
    this.#isEnded = true
    this.#stream?.cancel()
  }
}

/** Returns undefined for a malformed response, after which the stream is unusable. */
function decodeResponse(bytes: Uint8Array, events: StreamEvents): WatchMessage | undefined {
  try {
    return WatchResponse.decode(bytes)
  } catch (error) {
    events.onMalformed(error)
    return undefined
  }
}

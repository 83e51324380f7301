/**
 * A client's connection to one member of an etcd. Before anything else it asks who the member is: its version
 * decides what may be asked of it, and a member of another cluster must not answer for this one. While calls
 * are under way and nothing is heard it is asked again, since a cut link or a stopped process is silence, not
 * an error.
 */
import { messageOf } from '../../../platform/assert.ts'
import { type Clock, DeadlineExceeded, type Timer, withDeadline } from '../../../platform/clock.ts'
import {
  type GrpcChannel,
  type GrpcClientStream,
  GrpcError,
  grpcCodes,
  type GrpcStatus,
} from '../../../platform/grpc.ts'
import { type Address, formatAddress, type Network, type TlsIdentity } from '../../../platform/network.ts'
import { Empty } from '../../etcd-protocol/header.ts'
import { StatusResponse } from '../../etcd-protocol/maintenance.ts'
import { noId } from '../../../platform/protobuf/field.ts'
import type { Read } from '../../../platform/protobuf/message.ts'

export type EndpointStatus = Read<typeof StatusResponse>

export interface EtcdEndpointOptions {
  readonly address: Address
  /** Undefined: plain text. */
  readonly tls: Partial<TlsIdentity> | undefined
  /** Whether a member of that cluster is one of ours. */
  readonly accepts: (clusterId: string) => boolean
  /** Hears the raft term whenever the member tells its status. */
  readonly onTerm: (term: number) => void
}

const connectTimeoutMs = 1_000
const statusTimeoutMs = 1_500
/**
 * Silence after which the member is asked whether it lives and who leads: with calls under way, and with
 * streams only.
 */
const callSilenceMs = 300
const streamSilenceMs = 1_000
/** Answers of a watch's history may be large; etcd bounds them by what is in a thousand revisions. */
const messageBytesMax = 512 * 1024 * 1024

export class EtcdEndpoint {
  readonly name: string
  readonly #clock: Clock
  readonly #network: Network
  readonly #options: EtcdEndpointOptions
  readonly #streams = new Set<(status: GrpcStatus) => void>()
  #channel: GrpcChannel | undefined
  #identity: Promise<EndpointStatus> | undefined
  #version: string | undefined
  #inFlight = 0
  /** Of what is under way, those that are not streams. */
  #calls = 0
  #heardMs = 0
  #timer: Timer | undefined
  #isClosed = false

  constructor(platform: { readonly clock: Clock; readonly network: Network }, options: EtcdEndpointOptions) {
    this.name = formatAddress(options.address)
    this.#clock = platform.clock
    this.#network = platform.network
    this.#options = options
  }

  /** What the member says it runs; undefined until it has said so on this connection. */
  get version(): string | undefined {
    return this.#version
  }

  /** One call. @throws GrpcError; the signal's reason */
  async unary(
    path: string,
    message: Uint8Array,
    options: {
      readonly timeoutMs: number
      readonly signal: AbortSignal | undefined
      readonly metadata?: Readonly<Record<string, string>>
    },
  ): Promise<Uint8Array> {
    const deadlineMs = this.#clock.monotonicMs() + options.timeoutMs
    this.#calls += 1
    this.#begin()
    try {
      if (this.#version === undefined) await this.#identifyWithin(options)
      const timeoutMs = deadlineMs - this.#clock.monotonicMs()
      if (timeoutMs <= 0) throw notSent(`no connection to ${this.name} within ${options.timeoutMs} ms`)
      const answer = await this.#open().unary(path, message, { ...options, timeoutMs })
      this.#heard()
      return answer
    } catch (error) {
      if (error instanceof GrpcError) this.#failed(error)
      throw error
    } finally {
      this.#calls -= 1
      this.#end()
    }
  }

  /** A stream on a member that is known. `onEnd` is called once, also when the member falls silent. */
  async stream(
    path: string,
    metadata: Readonly<Record<string, string>>,
    handlers: { onMessage: (message: Uint8Array) => void; onEnd: (status: GrpcStatus) => void },
  ): Promise<Pick<GrpcClientStream, 'send' | 'cancel'>> {
    await this.identify()
    const stream = this.#open().stream(path, { metadata })
    const finish = (status: GrpcStatus) => {
      if (!this.#streams.delete(finish)) return
      this.#end()
      this.#failed(new GrpcError({ ...status, maybeDelivered: true }))
      handlers.onEnd(status)
    }
    this.#begin()
    this.#streams.add(finish)
    stream.onMessage = (message) => {
      this.#heard()
      if (this.#streams.has(finish)) handlers.onMessage(message)
    }
    stream.onEnd = finish
    return {
      send: (message) => stream.send(message),
      cancel: () => {
        if (!this.#streams.delete(finish)) return
        this.#end()
        stream.cancel()
      },
    }
  }

  /**
   * Who the member is, asked once for each connection.
   * @throws GrpcError that says that nothing else was sent
   */
  identify(): Promise<EndpointStatus> {
    this.#identity ??= this.#askIdentity().catch((error: unknown) => {
      this.#identity = undefined
      throw notSent(messageOf(error))
    })
    return this.#identity
  }

  async #identifyWithin(options: { timeoutMs: number; signal: AbortSignal | undefined }): Promise<void> {
    const attempted = `connection to ${this.name}`
    const { timeoutMs, signal: parent } = options
    try {
      await withDeadline({ clock: this.#clock, timeoutMs, attempted, parent }, (signal) =>
        Promise.race([this.identify(), abortOf(signal)]),
      )
    } catch (error) {
      throw error instanceof DeadlineExceeded ? notSent(error.message) : error
    }
  }

  async #askIdentity(): Promise<EndpointStatus> {
    const status = await this.status(statusTimeoutMs)
    const clusterId = status.header?.clusterId ?? noId
    if (!this.#options.accepts(clusterId)) {
      throw notSent(
        `${this.name} belongs to another cluster (${clusterId}) than the first endpoint that answered`,
      )
    }
    this.#version = status.version
    return status
  }

  /** The member's status now. @throws GrpcError */
  async status(timeoutMs: number): Promise<EndpointStatus> {
    const answer = await this.#open().unary(paths.status, Empty.encode({}), { timeoutMs })
    this.#heard()
    const status = StatusResponse.decode(answer)
    this.#options.onTerm(status.raftTerm)
    return status
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#timer = undefined
    this.#reset('the client is closed')
  }

  /** @throws GrpcError when the client is closed: a call may have waited meanwhile */
  #open(): GrpcChannel {
    if (this.#isClosed) throw notSent('the client is closed')
    this.#channel ??= this.#network.grpcChannel({
      address: this.#options.address,
      tls: this.#options.tls,
      connectTimeoutMs,
      messageBytesMax,
    })
    return this.#channel
  }

  #heard(): void {
    this.#heardMs = this.#clock.monotonicMs()
  }

  /** A lost connection may lead to another process next time: who it is must be asked again. */
  #failed(error: GrpcError): void {
    if (error.code === grpcCodes.unavailable && !error.message.startsWith('etcdserver:')) this.#forget()
    else this.#heard()
  }

  #forget(): void {
    this.#identity = undefined
    this.#version = undefined
  }

  #begin(): void {
    this.#inFlight += 1
    if (this.#inFlight > 1 && this.#calls !== 1) return
    if (this.#inFlight === 1) this.#heard()
    this.#timer?.cancel()
    this.#listen()
  }

  #end(): void {
    this.#inFlight -= 1
    if (this.#inFlight > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Asks a silent member whether it lives, and gives up on it when it does not say so. */
  #listen(): void {
    if (this.#isClosed) return
    const silenceMs = this.#calls > 0 ? callSilenceMs : streamSilenceMs
    const leftMs = this.#heardMs + silenceMs - this.#clock.monotonicMs()
    // At least a millisecond: what rounding leaves over must not be waited for again and again.
    this.#timer = this.#clock.setTimer(leftMs > 0 ? Math.max(1, leftMs) : silenceMs, () => {
      const channel = this.#channel
      if (this.#clock.monotonicMs() - this.#heardMs < silenceMs || channel === undefined) {
        this.#listen()
        return
      }
      this.status(statusTimeoutMs).then(
        () => this.#timer && this.#listen(),
        () => {
          if (this.#channel === channel)
            this.#reset(`${this.name} has not answered for ${statusTimeoutMs} ms and more`)
          if (this.#timer) this.#listen()
        },
      )
    })
  }

  /** Ends all that is under way; the next call dials anew. */
  #reset(reason: string): void {
    this.#forget()
    this.#channel?.close()
    this.#channel = undefined
    for (const finish of [...this.#streams]) finish({ code: grpcCodes.unavailable, message: reason })
  }
}

/** Paths of what a client calls. */
export const paths = {
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  watch: '/etcdserverpb.Watch/Watch',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  status: '/etcdserverpb.Maintenance/Status',
} as const

/** etcd: refuse at once while there is no leader, and end streams when it is lost. */
export const requireLeader = { hasleader: 'true' } as const

function abortOf(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
  })
}

function notSent(message: string): GrpcError {
  return new GrpcError({ code: grpcCodes.unavailable, message, maybeDelivered: false })
}

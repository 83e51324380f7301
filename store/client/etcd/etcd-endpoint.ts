/**
 * A client's connection to one etcd member. It first requests the member's status, to learn its version and
 * to reject a member of another cluster. It repeats that request as a liveness probe when calls are pending
 * and nothing arrives, because a partition or a paused process produces no error.
 *
 * Some releases of etcd show the status only to root (etcd 21466). The refusal then serves as the sign of
 * life, the version counts as unknown, and the cluster is recognized by the header of each response.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded, withDeadline } from '../../../lib/platform/clock.ts'
import {
  type GrpcChannel,
  type GrpcClientStream,
  GrpcError,
  grpcCodes,
  type GrpcStatus,
} from '../../../lib/platform/grpc.ts'
import { deadlinesMs, FailureDetector, silencesMs } from '../../../lib/platform/timeouts/liveness.ts'
import { type Address, formatAddress, type Network, type TlsIdentity } from '../../../lib/platform/network.ts'
import { Empty, HeaderOnly } from '../../etcd-protocol/header.ts'
import { StatusResponse } from '../../etcd-protocol/maintenance.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import type { Read } from '../../../lib/platform/encoding/protobuf/message.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'

export type EndpointStatus = Read<typeof StatusResponse>

export interface EtcdEndpointOptions {
  readonly address: Address
  /** Undefined disables TLS. */
  readonly tls: Partial<TlsIdentity> | undefined
  /** Whether `clusterId` is the expected cluster. */
  readonly accepts: (clusterId: string) => boolean
  /** Receives the Raft term from each status response. */
  readonly onTerm: (term: number) => void
}

/** Longer than a ping's deadline, because the first status request also has to connect. */
const identifyTimeoutMs = 1.5 * deadlinesMs.ping
/** Watch responses can be large: etcd limits them to 1,000 revisions, not by size. */
const messageBytesMax = 512 * 1024 * 1024

export class EtcdEndpoint {
  readonly name: string
  readonly #clock: Clock
  readonly #network: Network
  readonly #options: EtcdEndpointOptions
  readonly #streams = new Set<(status: GrpcStatus) => void>()
  #channel: GrpcChannel | undefined
  #identity: Promise<void> | undefined
  #version: string | undefined
  /** Number of pending unary calls. */
  #calls = 0
  readonly #detector: FailureDetector
  #isClosed = false

  constructor(platform: { readonly clock: Clock; readonly network: Network }, options: EtcdEndpointOptions) {
    this.name = formatAddress(options.address)
    this.#clock = platform.clock
    this.#network = platform.network
    this.#options = options
    this.#detector = new FailureDetector(platform.clock, {
      silenceMs: () => {
        if (this.#calls > 0) return silencesMs.requests
        return this.#streams.size > 0 ? silencesMs.watches : undefined
      },
      slowdown: () => platform.clock.slowdown(),
      // Ignore a failed ping, because the detector notices the missing response.
      ping: () => {
        void this.status(this.#stretchMs(deadlinesMs.call)).catch(() => {})
      },
      onSuspect: (silentMs) => this.#reset(`${this.name} has not responded for ${Math.round(silentMs)} ms`),
    })
  }

  /** The member's version; undefined until it is reported on this connection, and empty if it is withheld. */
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
    try {
      if (this.#version === undefined) await this.#identifyWithin(options)
      const timeoutMs = deadlineMs - this.#clock.monotonicMs()
      if (timeoutMs <= 0) throw notSent(`no connection to ${this.name} within ${options.timeoutMs} ms`)
      this.#detector.expect()
      const response = await this.#open().unary(path, message, { ...options, timeoutMs })
      this.#detector.heard()
      const header = this.#version === '' ? HeaderOnly.decode(response).header : undefined
      if (header) this.#requireCluster(header.clusterId, true)
      if (header) this.#options.onTerm(header.raftTerm)
      return response
    } catch (error) {
      if (error instanceof GrpcError) this.#failed(error)
      throw error
    } finally {
      this.#calls -= 1
    }
  }

  /** Opens a stream to an identified member. `onEnd` is called once, even if the member stops responding. */
  async stream(
    path: string,
    metadata: Readonly<Record<string, string>>,
    handlers: { onMessage: (message: Uint8Array) => void; onEnd: (status: GrpcStatus) => void },
  ): Promise<Pick<GrpcClientStream, 'send' | 'cancel'>> {
    await this.identify()
    const stream = this.#open().stream(path, { metadata })
    const finish = (status: GrpcStatus) => {
      if (!this.#streams.delete(finish)) return
      this.#failed(new GrpcError({ ...status, maybeDelivered: true }))
      handlers.onEnd(status)
    }
    this.#streams.add(finish)
    this.#detector.expect()
    stream.onMessage = (message) => {
      // While a call is pending, an event does not prove that the connection works. Events keep arriving if
      // only the direction to the member is cut.
      if (this.#calls === 0) this.#detector.heard()
      if (this.#streams.has(finish)) handlers.onMessage(message)
    }
    stream.onEnd = finish
    return {
      send: (message) => stream.send(message),
      cancel: () => {
        if (!this.#streams.delete(finish)) return
        stream.cancel()
      },
    }
  }

  /**
   * Fetches the member's status once per connection.
   * @throws GrpcError that marks the caller's request as not sent
   */
  identify(): Promise<void> {
    this.#identity ??= this.#fetchIdentity().catch((error: unknown) => {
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

  async #fetchIdentity(): Promise<void> {
    const status = await this.status(this.#stretchMs(identifyTimeoutMs)).catch((error: unknown) => {
      if (!isRefusal(error)) throw error
    })
    if (status) this.#requireCluster(status.header?.clusterId ?? noId, false)
    this.#version = status?.version ?? ''
  }

  #requireCluster(clusterId: string, maybeDelivered: boolean): void {
    if (this.#options.accepts(clusterId)) return
    const message = `${this.name} belongs to another cluster (${clusterId}); all endpoints must be in the same cluster`
    throw new GrpcError({ code: grpcCodes.unavailable, message, maybeDelivered })
  }

  /** Fetches the member's current status. @throws GrpcError */
  async status(timeoutMs: number): Promise<EndpointStatus> {
    const response = await this.#open()
      .unary(paths.status, Empty.encode({}), { timeoutMs })
      .catch((error: unknown) => {
        if (isRefusal(error)) this.#detector.heard()
        throw error
      })
    this.#detector.heard()
    const status = StatusResponse.decode(response)
    this.#options.onTerm(status.raftTerm)
    return status
  }

  close(): void {
    this.#isClosed = true
    this.#reset('the client is closed')
  }

  /** @throws GrpcError if the client was closed, possibly while the call was waiting */
  #open(): GrpcChannel {
    if (this.#isClosed) throw notSent('the client is closed')
    this.#channel ??= this.#network.grpcChannel({
      address: this.#options.address,
      tls: this.#options.tls,
      connectTimeoutMs: this.#stretchMs(deadlinesMs.ping),
      messageBytesMax,
    })
    return this.#channel
  }

  #stretchMs(timeoutMs: number): number {
    return stretchMs(timeoutMs, this.#clock.slowdown())
  }

  /** Forgets the identity after a lost connection, because reconnecting may reach a different process. */
  #failed(error: GrpcError): void {
    if (error.code === grpcCodes.unavailable && !error.message.startsWith('etcdserver:')) this.#forget()
    else this.#detector.heard()
  }

  #forget(): void {
    this.#identity = undefined
    this.#version = undefined
  }

  /** Fails all pending calls and streams. The next call reconnects. */
  #reset(reason: string): void {
    this.#detector.stop()
    this.#forget()
    this.#channel?.close()
    this.#channel = undefined
    for (const finish of [...this.#streams]) finish({ code: grpcCodes.unavailable, message: reason })
  }
}

/** The gRPC methods that the client uses. */
export const paths = {
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  watch: '/etcdserverpb.Watch/Watch',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  status: '/etcdserverpb.Maintenance/Status',
} as const

/** Metadata that makes etcd reject calls and end streams while it has no leader. */
export const requireLeader = { hasleader: 'true' } as const

function abortOf(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
  })
}

/** Whether permission was denied. Some releases of etcd show that only in the error's text. */
function isRefusal(error: unknown): boolean {
  return (
    error instanceof GrpcError &&
    (error.code === grpcCodes.permissionDenied || error.message.endsWith('permission denied'))
  )
}

function notSent(message: string): GrpcError {
  return new GrpcError({ code: grpcCodes.unavailable, message, maybeDelivered: false })
}

/**
 * Handling shared by all gRPC methods: authentication, error mapping and leader checks. A unary handler turns
 * request bytes into a response, and its errors are converted to etcd's statuses.
 *
 * With the metadata `hasleader: true` (etcd's require-leader), a call fails immediately if the member has no
 * leader, and an open stream ends after three election timeouts without one.
 */
import type { Clock, Timer } from '../../../lib/platform/clock.ts'
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../lib/platform/grpc.ts'
import type { Caller } from '../../auth/actions.ts'
import { StoreError } from '../../client/store-client.ts'
import { ProtoError, TooManyMessages } from '../../../lib/platform/encoding/protobuf/reader.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { statuses } from '../../etcd-protocol/statuses.ts'
import { NotLeader } from '../responder.ts'
import type { Credentials, MethodAccess } from '../auth.ts'
import type { ClientOperations } from '../authorized-operations.ts'
import type { StoreService } from '../service.ts'
import { EtcdRefusal, noLeader, grpcStatusOf } from './errors.ts'
import type { Replies } from './replies.ts'

export interface EtcdContext {
  readonly clock: Clock
  readonly service: StoreService
  readonly replies: Replies
  readonly leaderGuard: LeaderGuard
}

export type CallHandler = (call: GrpcServerCall) => void

/** The response side of one call. */
export class GrpcReply {
  readonly call: GrpcServerCall
  /** Undefined if the call is anonymous or auth is disabled. */
  readonly caller: Caller | undefined
  /** The service's operations, restricted to the caller's permissions. */
  readonly operations: ClientOperations

  constructor(service: StoreService, call: GrpcServerCall, caller: Caller | undefined) {
    this.call = call
    this.caller = caller
    this.operations = service.operationsFor(caller)
  }

  /** Sends one message and ends the call with OK. */
  send(message: Uint8Array): void {
    this.call.reply(message)
  }

  fail(error: StoreError | NotLeader): void {
    this.call.finish(grpcStatusOf(error))
  }

  refuse(status: GrpcStatus): void {
    this.call.finish(status)
  }

  /** Returns a service callback that fails the call on an error and otherwise passes the result to `use`. */
  onResult<T>(use: (result: T) => void): (result: T | StoreError | NotLeader) => void {
    return (result) => {
      if (result instanceof StoreError || result instanceof NotLeader) this.fail(result)
      else use(result)
    }
  }
}

/** Converts a handler's exception to a status. Rethrows unexpected errors. */
export function statusOfThrown(error: unknown): GrpcStatus {
  if (error instanceof EtcdRefusal) return error.status
  if (error instanceof StoreError || error instanceof NotLeader) return grpcStatusOf(error)
  // Only transactions are decoded with a message limit.
  if (error instanceof TooManyMessages) return statuses['too-many-operations']
  if (error instanceof ProtoError) {
    return { code: grpcCodes.internal, message: `grpc: error unmarshalling request: ${error.message}` }
  }
  throw error
}

/** Whether the call has etcd's require-leader metadata. */
function requiresLeader(call: GrpcServerCall): boolean {
  return call.metadata['hasleader'] === 'true'
}

/**
 * Authenticates the call by its token, or else its certificate, then calls `run`. An error thrown by `run`
 * becomes the call's status.
 */
export function withCaller(
  { service }: EtcdContext,
  call: GrpcServerCall,
  run: (caller: Caller | undefined) => void,
): void {
  const guarded = (caller: Caller | undefined) => {
    try {
      const refusal = service.auth.refusal(accessOf(call.path), caller)
      if (refusal) throw refusal
      run(caller)
    } catch (error) {
      call.finish(statusOfThrown(error))
    }
  }
  // Authenticate carries a password. A token that comes with it may have expired, and is ignored.
  if (!service.auth.isEnabled || call.path === '/etcdserverpb.Auth/Authenticate') {
    guarded(undefined)
    return
  }
  service.auth.callerOf(credentialsOf(call), (caller) => {
    if (caller instanceof StoreError) call.finish(grpcStatusOf(caller))
    else guarded(caller)
  })
}

/**
 * Extracts the token (called `authorization` by the gateway) and the certificate's common name. As in etcd,
 * the certificate is ignored for calls through a gateway, because it is the gateway's own.
 */
export function credentialsOf({ metadata, peer }: GrpcServerCall): Credentials {
  const isProxied = metadata['grpcgateway-accept'] !== undefined
  return {
    token: (metadata['token'] ?? metadata['authorization'])?.replace(/^Bearer /, ''),
    commonName: isProxied ? undefined : peer?.commonName,
  }
}

/** Services whose operations do their own authorization. */
const selfChecked =
  /^\/(etcdserverpb\.(KV|Watch|Lease|Auth)|v3lockpb\.Lock|v3electionpb\.Election|grpc\.health\.v1\.Health)\//

/** Overrides by method. Any other method requires root, unless its service is `selfChecked`. */
const rights: Readonly<Record<string, MethodAccess>> = {
  '/etcdserverpb.KV/Compact': 'root',
  '/etcdserverpb.Maintenance/Status': 'user',
  '/etcdserverpb.Maintenance/Alarm': 'user',
  '/etcdserverpb.Cluster/MemberList': 'user',
}

function accessOf(path: string): MethodAccess {
  return rights[path] ?? (selfChecked.test(path) ? 'open' : 'root')
}

/** Builds a handler for a single-request method. It may stream responses with `call.send`. */
export function unary(
  context: EtcdContext,
  run: (message: Uint8Array, reply: GrpcReply) => void,
): CallHandler {
  return (call) => {
    let hasRequest = false
    call.onMessage = (message) => {
      if (hasRequest) return
      hasRequest = true
      const { replica } = context.service
      if (requiresLeader(call) && (!replica.hasLeader || replica.isOvertaken)) {
        call.finish(noLeader)
        return
      }
      // Authentication may be asynchronous, so track cancellation here until `run` installs its handler.
      let isGone = false
      if (context.service.auth.isEnabled) {
        call.onCancel = () => {
          isGone = true
        }
      }
      withCaller(context, call, (caller) => {
        if (!isGone) run(message, new GrpcReply(context.service, call, caller))
      })
    }
    call.onEnd = () => {
      if (!hasRequest) call.finish({ code: grpcCodes.internal, message: 'the call ended without a request' })
    }
  }
}

/** A stream is ended once its unread responses exceed this size. */
const unreadBytesMax = 64 * 1024 * 1024

/** Ends the stream if the client is not reading its responses. Returns whether it did. */
export function endIfUnread(call: GrpcServerCall): boolean {
  const isUnread = call.bufferedBytes() > unreadBytesMax
  if (isUnread) {
    const text = `${call.bufferedBytes()} bytes of responses are unread`
    call.finish(grpcStatusOf(new StoreError('too-many-requests', text)))
  }
  return isUnread
}

/** Ends require-leader streams when this member has had no leader for too long. */
export class LeaderGuard {
  readonly #clock: Clock
  readonly #hasLeader: () => boolean
  readonly #leaderlessMs: number
  readonly #streams = new Map<GrpcServerCall, () => void>()
  #timer: Timer | undefined
  #seenMs = 0

  constructor(options: {
    readonly clock: Clock
    readonly hasLeader: () => boolean
    readonly leaderlessMs: number
  }) {
    this.#clock = options.clock
    this.#hasLeader = options.hasLeader
    this.#leaderlessMs = options.leaderlessMs
  }

  /** Guards a require-leader stream until `remove`. `end` is called at most once, possibly synchronously. */
  add(call: GrpcServerCall, end: () => void): void {
    if (!requiresLeader(call)) return
    if (!this.#hasLeader()) {
      end()
      return
    }
    if (this.#streams.size === 0) this.#seenMs = this.#clock.monotonicMs()
    this.#streams.set(call, end)
    this.#timer ??= this.#clock.setTimer(this.#leaderlessMs / 6, () => this.#check())
  }

  remove(call: GrpcServerCall): void {
    this.#streams.delete(call)
  }

  close(): void {
    this.#timer?.cancel()
    this.#streams.clear()
  }

  #check(): void {
    this.#timer = undefined
    if (this.#streams.size === 0) return
    const nowMs = this.#clock.monotonicMs()
    if (this.#hasLeader()) this.#seenMs = nowMs
    if (nowMs - this.#seenMs >= stretchMs(this.#leaderlessMs, this.#clock.slowdown())) {
      const ends = [...this.#streams.values()]
      this.#streams.clear()
      for (const end of ends) end()
      return
    }
    this.#timer = this.#clock.setTimer(this.#leaderlessMs / 6, () => this.#check())
  }
}

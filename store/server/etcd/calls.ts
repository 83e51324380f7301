/**
 * From gRPC calls to the service and back: what every method of etcd's API does alike. A unary method is a
 * function from the request's bytes to an answer; whatever it throws or is told becomes etcd's status.
 *
 * `hasleader: true` in the metadata (etcd's require-leader): a call fails at once on a member that knows no
 * leader; a stream that has begun ends when the member has known none for three election timeouts.
 */
import type { Clock, Timer } from '../../../platform/clock.ts'
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../../platform/grpc.ts'
import type { Caller } from '../../auth/actions.ts'
import { StoreError } from '../../client/store-client.ts'
import { ProtoError, TooManyMessages } from '../../../platform/protobuf/reader.ts'
import { statuses } from '../../etcd-protocol/statuses.ts'
import { NotLeader } from '../answer.ts'
import type { Credentials, MethodRight } from '../auth.ts'
import type { ClientOperations } from '../authorized-operations.ts'
import type { StoreService } from '../service.ts'
import { EtcdRefusal, noLeader, statusOf } from './errors.ts'
import type { Replies } from './replies.ts'

export interface EtcdContext {
  readonly clock: Clock
  readonly service: StoreService
  readonly replies: Replies
  readonly leaderGuard: LeaderGuard
}

export type CallHandler = (call: GrpcServerCall) => void

/** What one call is told. */
export class Reply {
  readonly call: GrpcServerCall
  /** Whose call it is; undefined: nobody's, or auth is off. */
  readonly caller: Caller | undefined
  /** The service's verbs as the caller may use them. */
  readonly verbs: ClientOperations

  constructor(service: StoreService, call: GrpcServerCall, caller: Caller | undefined) {
    this.call = call
    this.caller = caller
    this.verbs = service.verbsOf(caller)
  }

  /** One message and OK. */
  send(message: Uint8Array): void {
    this.call.reply(message)
  }

  fail(error: StoreError | NotLeader): void {
    this.call.finish(statusOf(error))
  }

  refuse(status: GrpcStatus): void {
    this.call.finish(status)
  }

  /** For the service's callbacks: fails by itself, else hands the result on. */
  onResult<T>(use: (result: T) => void): (result: T | StoreError | NotLeader) => void {
    return (result) => {
      if (result instanceof StoreError || result instanceof NotLeader) this.fail(result)
      else use(result)
    }
  }
}

/** The status for what a handler threw; bugs are thrown on. */
export function statusOfThrown(error: unknown): GrpcStatus {
  if (error instanceof EtcdRefusal) return error.status
  if (error instanceof StoreError || error instanceof NotLeader) return statusOf(error)
  // Only transactions are read up to a number.
  if (error instanceof TooManyMessages) return statuses['too-many-operations']
  if (error instanceof ProtoError) {
    return { code: grpcCodes.internal, message: `grpc: error unmarshalling request: ${error.message}` }
  }
  throw error
}

/** Whether the call wants a member that knows a leader. */
function requiresLeader(call: GrpcServerCall): boolean {
  return call.metadata['hasleader'] === 'true'
}

/**
 * Finds out whose call it is (the token of its metadata, else the name in its certificate), then goes on.
 * What `run` throws is the call's status.
 */
export function withCaller(
  { service }: EtcdContext,
  call: GrpcServerCall,
  run: (caller: Caller | undefined) => void,
): void {
  const guarded = (caller: Caller | undefined) => {
    try {
      const refusal = service.auth.refusal(rightOf(call.path), caller)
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
    if (caller instanceof StoreError) call.finish(statusOf(caller))
    else guarded(caller)
  })
}

/**
 * The token of the metadata (`authorization` is the gateway's name for it), and the name in the certificate.
 * What comes through a gateway comes with the gateway's certificate, which is nobody's user (etcd does the
 * same).
 */
export function credentialsOf({ metadata, peer }: GrpcServerCall): Credentials {
  const isPassedOn = metadata['grpcgateway-accept'] !== undefined
  return {
    token: metadata['token'] ?? metadata['authorization'],
    commonName: isPassedOn ? undefined : peer?.commonName,
  }
}

/** Services whose verbs say themselves what their callers may do. */
const selfChecked =
  /^\/(etcdserverpb\.(KV|Watch|Lease|Auth)|v3lockpb\.Lock|v3electionpb\.Election|grpc\.health\.v1\.Health)\//

/** Of the other services' methods: what is not named is root's. */
const rights: Readonly<Record<string, MethodRight>> = {
  '/etcdserverpb.Maintenance/Status': 'user',
  '/etcdserverpb.Maintenance/Alarm': 'user',
  '/etcdserverpb.Cluster/MemberList': 'user',
}

/** What a method needs of its caller. */
function rightOf(path: string): MethodRight {
  return rights[path] ?? (selfChecked.test(path) ? 'open' : 'root')
}

/** A method of one request and one answer (or, with `call.send`, of many answers). */
export function unary(context: EtcdContext, run: (message: Uint8Array, reply: Reply) => void): CallHandler {
  return (call) => {
    let isAsked = false
    call.onMessage = (message) => {
      if (isAsked) return
      isAsked = true
      if (requiresLeader(call) && !context.service.replica.hasLeader) {
        call.finish(noLeader)
        return
      }
      // Whose token it is may take a while to tell, and no handler hears of an end before `run`.
      let isGone = false
      if (context.service.auth.isEnabled) {
        call.onCancel = () => {
          isGone = true
        }
      }
      withCaller(context, call, (caller) => {
        if (!isGone) run(message, new Reply(context.service, call, caller))
      })
    }
    call.onEnd = () => {
      if (!isAsked) call.finish({ code: grpcCodes.internal, message: 'the call ended without a request' })
    }
  }
}

/** A stream whose client leaves so many bytes of answers unread is ended. */
const unreadBytesMax = 64 * 1024 * 1024

/** Ends a stream whose client asks and does not read; whether it did. */
export function endIfUnread(call: GrpcServerCall): boolean {
  const isUnread = call.bufferedBytes() > unreadBytesMax
  if (isUnread) {
    const text = `${call.bufferedBytes()} bytes of answers are unread`
    call.finish(statusOf(new StoreError('too-many-requests', text)))
  }
  return isUnread
}

/** Ends streams that require a leader when this member has known none for too long. */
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

  /**
   * Watches over a stream if it asked for that; `end` is called once, perhaps within this call. `remove`
   * undoes.
   */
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
    if (nowMs - this.#seenMs >= this.#leaderlessMs) {
      const ends = [...this.#streams.values()]
      this.#streams.clear()
      for (const end of ends) end()
      return
    }
    this.#timer = this.#clock.setTimer(this.#leaderlessMs / 6, () => this.#check())
  }
}

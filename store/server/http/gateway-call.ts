/** An in-process gRPC call, which the gateway creates from an HTTP request and reads responses from. */
import { type GrpcHandler, type GrpcServerCall, type GrpcStatus } from '../../../lib/platform/grpc.ts'
import type { Address } from '../../../lib/platform/network.ts'

/** A message or final status from the handler. */
export type GatewayResponse =
  | { readonly kind: 'message'; readonly message: Uint8Array }
  | { readonly kind: 'end'; readonly status: GrpcStatus }

export class GatewayCall implements GrpcServerCall {
  readonly path: string
  readonly metadata: Readonly<Record<string, string>>
  /** As in etcd, client certificates do not authenticate gateway requests. */
  readonly peer = undefined
  readonly remote: Address
  readonly timeoutMs = undefined
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onCancel: () => void = () => {}
  onDrain: () => void = () => {}
  readonly #responses: GatewayResponse[] = []
  #bytes = 0
  #isEnded = false
  #isCancelled = false
  #wake: (() => void) | undefined

  constructor(options: {
    readonly path: string
    readonly metadata: Readonly<Record<string, string>>
    readonly remote: Address
  }) {
    this.path = options.path
    this.metadata = options.metadata
    this.remote = options.remote
  }

  /**
   * Passes the call to its handler, unless it is already canceled: the handler would miss the cancellation.
   */
  start(handler: GrpcHandler): void {
    if (!this.#isCancelled) handler(this)
  }

  send(message: Uint8Array): void {
    if (this.#isEnded) return
    this.#bytes += message.length
    this.#put({ kind: 'message', message })
  }

  bufferedBytes(): number {
    return this.#bytes
  }

  reply(message: Uint8Array): void {
    this.send(message)
    this.finish({ code: 0, message: '' })
  }

  finish(status: GrpcStatus): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#put({ kind: 'end', status })
  }

  /** Call when the client disconnects. Idempotent. */
  cancel(): void {
    if (this.#isCancelled) return
    this.#isCancelled = true
    const wasEnded = this.#isEnded
    this.#isEnded = true
    this.#signal()
    if (!wasEnded) this.onCancel()
  }

  /** Returns the next response, or undefined if the call was canceled. Only one read may be pending. */
  async next(): Promise<GatewayResponse | undefined> {
    while (!this.#isCancelled) {
      const respond = this.#responses.shift()
      if (respond !== undefined) {
        this.#taken(respond)
        return respond
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return undefined
  }

  #taken(response: GatewayResponse): void {
    if (response.kind === 'end') return
    this.#bytes -= response.message.length
    if (this.#responses.length === 0 && !this.#isEnded) this.onDrain()
  }

  #put(response: GatewayResponse): void {
    this.#responses.push(response)
    this.#signal()
  }

  #signal(): void {
    this.#wake?.()
    this.#wake = undefined
  }
}

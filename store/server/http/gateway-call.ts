/**
 * A gRPC call that no wire brought: the gateway makes it of an HTTP request and takes the answers out as they
 * come.
 */
import { type GrpcHandler, type GrpcServerCall, type GrpcStatus } from '../../../platform/grpc.ts'
import type { Address } from '../../../platform/network.ts'

/** What the answering side has said so far. */
export type GatewayAnswer =
  | { readonly kind: 'message'; readonly message: Uint8Array }
  | { readonly kind: 'end'; readonly status: GrpcStatus }

export class GatewayCall implements GrpcServerCall {
  readonly path: string
  readonly metadata: Readonly<Record<string, string>>
  /** As in etcd, a certificate says nothing about who asks through the gateway. */
  readonly peer = undefined
  readonly remote: Address
  readonly timeoutMs = undefined
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onCancel: () => void = () => {}
  onDrain: () => void = () => {}
  readonly #answers: GatewayAnswer[] = []
  #bytes = 0
  #isOver = false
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

  /** Hands the call to its handler, unless the client has gone away: the handler would never hear of it. */
  start(handler: GrpcHandler): void {
    if (!this.#isCancelled) handler(this)
  }

  send(message: Uint8Array): void {
    if (this.#isOver) return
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
    if (this.#isOver) return
    this.#isOver = true
    this.#put({ kind: 'end', status })
  }

  /** The client went away. Idempotent. */
  cancel(): void {
    if (this.#isCancelled) return
    this.#isCancelled = true
    const wasOver = this.#isOver
    this.#isOver = true
    this.#signal()
    if (!wasOver) this.onCancel()
  }

  /** The next answer; undefined when the call was cancelled. One reader at a time. */
  async next(): Promise<GatewayAnswer | undefined> {
    while (!this.#isCancelled) {
      const answer = this.#answers.shift()
      if (answer !== undefined) {
        this.#taken(answer)
        return answer
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return undefined
  }

  #taken(answer: GatewayAnswer): void {
    if (answer.kind === 'end') return
    this.#bytes -= answer.message.length
    if (this.#answers.length === 0 && !this.#isOver) this.onDrain()
  }

  #put(answer: GatewayAnswer): void {
    this.#answers.push(answer)
    this.#signal()
  }

  #signal(): void {
    this.#wake?.()
    this.#wake = undefined
  }
}

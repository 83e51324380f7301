/**
 * Holds back etcd clients until this member's name and client URLs are in the replicated member list, as etcd
 * does. Tools rely on a member that responds being listed. Metrics, liveness and the native protocol stay
 * available, so that a member without a quorum can still be diagnosed.
 */
import { type GrpcHandler, type GrpcServerCall, grpcCodes } from '../../lib/platform/grpc.ts'
import type { HttpHandler } from '../../lib/platform/network.ts'

interface HeldCall {
  readonly handler: GrpcHandler
  readonly messages: Uint8Array[]
  isEnded: boolean
}

const heldCallsMax = 256
const heldMessagesMax = 16
const message = 'the member is starting and has not published its client URLs yet'

export class StartupGate {
  readonly #held = new Map<GrpcServerCall, HeldCall>()
  #isOpen = false

  /** Serves the held calls in order of arrival. Idempotent. */
  open(): void {
    this.#isOpen = true
    for (const [call, { handler, messages, isEnded }] of this.#held) {
      this.#held.delete(call)
      handler(call)
      for (const bytes of messages) call.onMessage(bytes)
      if (isEnded) call.onEnd()
    }
  }

  /** Delays calls until the gate opens. Calls beyond the limits fail with UNAVAILABLE. */
  grpc(handler: GrpcHandler): GrpcHandler {
    return (call) => (this.#isOpen ? handler(call) : this.#hold(call, handler))
  }

  /** Fails readiness checks until the gate opens. */
  http(handler: HttpHandler): HttpHandler {
    return {
      request: async (request) => {
        const response = await handler.request(request)
        if (this.#isOpen || response.status !== 200 || !/^\/(health|readyz)$/.test(request.url))
          return response
        const body = JSON.stringify({ health: 'false', reason: message })
        return { status: 503, headers: { 'content-type': 'application/json' }, body }
      },
    }
  }

  #hold(call: GrpcServerCall, handler: GrpcHandler): void {
    const held: HeldCall = { handler, messages: [], isEnded: false }
    const reject = (): void => {
      this.#held.delete(call)
      call.finish({ code: grpcCodes.unavailable, message })
    }
    call.onMessage = (bytes) => {
      if (!this.#isOpen && held.messages.push(bytes) > heldMessagesMax) reject()
    }
    call.onEnd = () => {
      held.isEnded = true
    }
    call.onCancel = () => this.#held.delete(call)
    if (this.#held.set(call, held).size > heldCallsMax) reject()
  }
}

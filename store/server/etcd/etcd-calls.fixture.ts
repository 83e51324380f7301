/** Calls a simulated member's gRPC handlers directly, without a network. */
import { defined } from '../../../lib/platform/assert.ts'
import type { GrpcHandler, GrpcServerCall, GrpcStatus } from '../../../lib/platform/grpc.ts'
import type { ProtobufMessage } from '../../../lib/platform/encoding/protobuf/message.ts'

/** One call as its client sees it. */
export class TestCall implements GrpcServerCall {
  readonly path: string
  readonly metadata: Readonly<Record<string, string>>
  readonly peer = undefined
  readonly remote = { host: 'client', port: 1 }
  readonly timeoutMs = undefined
  readonly sent: Uint8Array[] = []
  status: GrpcStatus | undefined
  /** The value that `bufferedBytes` returns. */
  unsentBytes = 0
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onCancel: () => void = () => {}
  onDrain: () => void = () => {}

  constructor(path: string, metadata: Readonly<Record<string, string>> = {}) {
    this.path = path
    this.metadata = metadata
  }

  /** Simulates a fast client: the call drains before `send` returns, as it can on a real connection. */
  send(message: Uint8Array): void {
    if (this.status !== undefined) return
    this.sent.push(message.slice())
    if (this.unsentBytes === 0) this.onDrain()
  }

  bufferedBytes(): number {
    return this.unsentBytes
  }

  finish(status: GrpcStatus): void {
    this.status ??= status
  }

  reply(message: Uint8Array): void {
    this.send(message)
    this.finish({ code: 0, message: '' })
  }
}

export interface CallWorld {
  readonly handle: () => GrpcHandler
  readonly runUntil: (isDone: () => boolean) => Promise<boolean>
}

/** Makes calls and waits for their responses in virtual time. */
export class EtcdTestCalls {
  readonly #world: CallWorld

  constructor(world: CallWorld) {
    this.#world = world
  }

  /** Sends one raw request and waits for the call to end. */
  async raw(
    path: string,
    request: Uint8Array,
    metadata?: Readonly<Record<string, string>>,
  ): Promise<TestCall> {
    const call = this.stream(path, metadata)
    call.onMessage(request)
    call.onEnd()
    await this.#world.runUntil(() => call.status !== undefined)
    return call
  }

  /** Returns the decoded response, or throws the status as an error. */
  async unary<Out, In, Out2, In2>(
    path: string,
    messages: readonly [ProtobufMessage<Out, In>, ProtobufMessage<Out2, In2>],
    request: In,
  ): Promise<Out2> {
    const [requests, responses] = messages
    const { status, sent } = await this.raw(path, requests.encode(request))
    if (status?.code !== 0) throw new CallFailed(defined(status, `status of ${path}`))
    return responses.decode(defined(sent[0], `response to ${path}`))
  }

  /** Opens a streaming call. Send requests with `onMessage` and read responses from `sent`. */
  stream(path: string, metadata?: Readonly<Record<string, string>>): TestCall {
    const call = new TestCall(path, metadata)
    this.#world.handle()(call)
    return call
  }

  async until(isDone: () => boolean): Promise<void> {
    const inTime = await this.#world.runUntil(isDone)
    if (!inTime) throw new Error('timed out waiting for the condition')
  }
}

class CallFailed extends Error {
  readonly code: number
  constructor(status: GrpcStatus) {
    super(status.message)
    this.name = 'CallFailed'
    this.code = status.code
  }
}

/** A gRPC server's call behind a `LinkGate`. A call that has lost a message fails when the link heals. */
import { type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../platform/grpc.ts'
import type { LinkGate, Pass } from './link-gate.ts'

const lost: GrpcStatus = {
  code: grpcCodes.unavailable,
  message: 'the links were cut while the call was open',
}

export class ImpairedCall implements GrpcServerCall {
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onCancel: () => void = () => {}
  onDrain: () => void = () => {}
  readonly #inner: GrpcServerCall
  readonly #pass: Pass
  #isOver = false

  constructor(inner: GrpcServerCall, gate: LinkGate) {
    this.#inner = inner
    this.#pass = gate.stream(undefined, () => {
      if (this.#isOver) return
      inner.finish(lost)
      this.onCancel()
    })
    inner.onMessage = (message) => this.#pass('in', () => this.onMessage(message))
    inner.onEnd = () => this.#pass('in', () => this.onEnd())
    inner.onDrain = () => this.#pass('in', () => this.onDrain())
    inner.onCancel = () => {
      this.#isOver = true
      this.onCancel()
    }
  }

  get path() {
    return this.#inner.path
  }

  get metadata() {
    return this.#inner.metadata
  }

  get peer() {
    return this.#inner.peer
  }

  get remote() {
    return this.#inner.remote
  }

  get timeoutMs() {
    return this.#inner.timeoutMs
  }

  send(message: Uint8Array): void {
    this.#pass('out', () => this.#inner.send(message))
  }

  bufferedBytes(): number {
    return this.#inner.bufferedBytes()
  }

  reply(message: Uint8Array): void {
    this.#isOver ||= this.#pass('out', () => this.#inner.reply(message))
  }

  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void {
    this.#isOver ||= this.#pass('out', () => this.#inner.finish(status, trailers))
  }
}

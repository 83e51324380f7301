/** A gRPC server's call behind a `LinkGate`. A call that has lost a message fails when the link heals. */
import { type GrpcServerCall, grpcCodes } from '../../platform/grpc.ts'
import type { LinkGate } from './link-gate.ts'

export function impairedCall(inner: GrpcServerCall, gate: LinkGate): GrpcServerCall {
  let isOver = false
  const pass = gate.stream(undefined, () => {
    if (isOver) return
    inner.finish({ code: grpcCodes.unavailable, message: 'the links were cut while the call was open' })
    outer.onCancel()
  })
  const end = (send: () => void): void => {
    isOver ||= pass('out', send)
  }
  const outer: GrpcServerCall = {
    path: inner.path,
    metadata: inner.metadata,
    peer: inner.peer,
    remote: inner.remote,
    timeoutMs: inner.timeoutMs,
    onMessage: () => {},
    onEnd: () => {},
    onCancel: () => {},
    onDrain: () => {},
    send: (message) => pass('out', () => inner.send(message)),
    bufferedBytes: () => inner.bufferedBytes(),
    reply: (message) => end(() => inner.reply(message)),
    finish: (status, trailers) => end(() => inner.finish(status, trailers)),
  }
  inner.onMessage = (message) => pass('in', () => outer.onMessage(message))
  inner.onEnd = () => pass('in', () => outer.onEnd())
  inner.onDrain = () => pass('in', () => outer.onDrain())
  inner.onCancel = () => {
    isOver = true
    outer.onCancel()
  }
  return outer
}

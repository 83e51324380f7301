/**
 * A client for the gRPC health checking protocol, used by probes.
 * Source: grpc/doc/health-checking.md; the messages follow kubelet `pkg/probe/grpc/grpc.go`.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { GrpcError, grpcCodes } from '../../lib/platform/grpc.ts'
import type { Network } from '../../lib/platform/network.ts'

export interface HealthRequest {
  readonly host: string
  readonly port: number
  /** Empty: the server as a whole. */
  readonly service: string
  readonly userAgent: string
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

const connectionSilenceMs = 60_000
const messageBytesMax = 64 * 1024
const statuses = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'] as const

/** Resolves if the service is SERVING. @throws Error with a message for the probe's event */
export async function checkHealth(network: Network, request: HealthRequest): Promise<void> {
  const { host, port, service, timeoutMs, signal } = request
  const channel = network.grpcChannel({
    address: { host, port },
    connectTimeoutMs: timeoutMs,
    messageBytesMax,
    keepAliveMs: connectionSilenceMs,
  })
  try {
    const response = await channel.unary('/grpc.health.v1.Health/Check', healthRequest(service), {
      metadata: { 'user-agent': request.userAgent },
      timeoutMs,
      signal,
    })
    const status = statusIn(response)
    if (status !== 'SERVING') throw new Error(`service unhealthy (responded with "${status}")`)
  } catch (error) {
    if (error instanceof GrpcError) throw new Error(failureText(error, timeoutMs), { cause: error })
    throw error
  } finally {
    channel.close()
  }
}

function failureText(error: GrpcError, timeoutMs: number): string {
  const message = messageOf(error)
  if (error.code === grpcCodes.unimplemented)
    return `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${message}`
  if (error.code === grpcCodes.deadlineExceeded)
    return `timeout: health rpc did not complete within ${timeoutMs / 1000}s`
  return `error: health rpc probe failed: ${message}`
}

/** `HealthCheckRequest { string service = 1 }` */
function healthRequest(service: string): Uint8Array {
  const name = new TextEncoder().encode(service)
  if (name.length === 0) return new Uint8Array()
  // The length is a varint: it takes two bytes above 127.
  const length = name.length < 128 ? [name.length] : [(name.length & 0x7f) | 0x80, name.length >> 7]
  return Uint8Array.from([0x0a, ...length, ...name])
}

/** `HealthCheckResponse { ServingStatus status = 1 }`; a field that is left out is 0. */
function statusIn(message: Uint8Array): string {
  const value = message[0] === 0x08 ? (message[1] ?? 0) : 0
  return statuses[value] ?? String(value)
}

/** gRPC over Unix sockets, for CSI drivers, device plugins and CRI runtimes. */
import {
  type GrpcChannel,
  grpcCodes,
  GrpcError,
  type GrpcHandler,
  type GrpcStatus,
} from '../../lib/platform/grpc.ts'
import type { Listener, Network } from '../../lib/platform/network.ts'
import {
  decodeSparseMessage,
  encodeSparseMessage,
  type MessageOf,
  type MessageTable,
} from '../../lib/platform/encoding/protobuf/sparse.ts'
import type { Method } from './method.ts'

const connectTimeoutMs = 5000
const callTimeoutMs = 120_000
const messageBytesMax = 16 << 20
/**
 * grpc-go servers disconnect clients that ping more often than every five minutes. A Unix socket detects a
 * dead peer without pings.
 */
const keepAliveMs = 3_600_000
/** The size of Linux's `sun_path` minus the terminator. Node silently truncates longer paths. */
const socketPathBytesMax = 107

/** A gRPC error, formatted as grpc-go formats it. */
export class RpcError extends Error {
  /** One of `grpcCodes`. */
  readonly code: number
  readonly codeName: string
  constructor(method: string, error: GrpcError) {
    const [name = 'unknown'] = Object.entries(grpcCodes).find(([, code]) => code === error.code) ?? []
    const codeName = `${name.charAt(0).toUpperCase()}${name.slice(1)}`
    super(`${method}: rpc error: code = ${codeName} desc = ${error.message}`, { cause: error })
    this.name = 'RpcError'
    this.code = error.code
    this.codeName = codeName
  }
}

/** A `catch` handler that maps NOT_FOUND to undefined and rethrows other errors. */
export function unlessNotFound(error: unknown): undefined {
  if (error instanceof RpcError && error.code === grpcCodes.notFound) return undefined
  throw error
}

export class RpcClient {
  readonly #channel: GrpcChannel

  /** Connects lazily, and reconnects after a lost connection. */
  constructor(network: Pick<Network, 'grpcChannel'>, socketPath: string) {
    const address = { host: socketPath, port: 0 }
    this.#channel = network.grpcChannel({ address, connectTimeoutMs, messageBytesMax, keepAliveMs })
  }

  /** @throws RpcError; the signal's reason */
  async call<Request extends MessageTable, Response extends MessageTable>(
    method: Method<Request, Response>,
    request: NoInfer<MessageOf<Request>>,
    {
      timeoutMs = callTimeoutMs,
      signal,
    }: { readonly timeoutMs?: number; readonly signal?: AbortSignal } = {},
  ): Promise<MessageOf<Response>> {
    try {
      const response = await this.#channel.unary(method.path, encodeSparseMessage(method.request, request), {
        timeoutMs,
        signal,
      })
      return decodeSparseMessage(method.response, response)
    } catch (error) {
      throw error instanceof GrpcError ? new RpcError(method.name, error) : error
    }
  }

  /** Calls a server-streaming method with an empty request. Resolves with the final status. */
  watch<Response extends MessageTable>(
    method: Method<MessageTable, Response>,
    onMessage: (message: MessageOf<Response>) => void,
  ): Promise<GrpcStatus> {
    return new Promise((resolve) => {
      const stream = this.#channel.stream(method.path)
      stream.onEnd = resolve
      stream.onMessage = (bytes) => {
        try {
          onMessage(decodeSparseMessage(method.response, bytes))
        } catch (error) {
          stream.cancel()
          resolve({ code: grpcCodes.internal, message: String(error) })
        }
      }
      stream.send(new Uint8Array())
      stream.end()
    })
  }

  /** Calls in flight fail with UNAVAILABLE. */
  close(): void {
    this.#channel.close()
  }
}

/** Serves gRPC on a Unix socket. @throws NetworkError; Error if the path is too long */
export async function listenRpc(
  network: Pick<Network, 'listenClients'>,
  path: string,
  grpc: GrpcHandler,
): Promise<Listener> {
  if (new TextEncoder().encode(path).length > socketPathBytesMax)
    throw new Error(
      `cannot listen at ${path}: a socket's path has at most ${socketPathBytesMax} bytes; use a shorter directory`,
    )
  return await network.listenClients({
    address: { host: path, port: 0 },
    tls: undefined,
    frameBytesMax: 1,
    messageBytesMax,
    onFrames: (connection) => connection.close(),
    http: { request: async () => ({ status: 404, headers: {} }) },
    grpc,
  })
}

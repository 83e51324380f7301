/**
 * gRPC over Unix sockets, by tables: how a node talks with storage drivers, device plugins and a CRI runtime.
 */
import { type GrpcChannel, grpcCodes, GrpcError, type GrpcHandler } from '../../platform/grpc.ts'
import type { Listener, Network } from '../../platform/network.ts'
import {
  decodeMessage,
  encodeMessage,
  type MessageOf,
  type MessageTable,
} from '../../platform/protobuf/sparse.ts'
import type { Method } from './method.ts'

const connectTimeoutMs = 5000
const callTimeoutMs = 120_000
const messageBytesMax = 16 << 20
/**
 * Go's servers drop a client that pings more often than every five minutes. A socket tells of a dead peer
 * anyway.
 */
const keepAliveMs = 3_600_000
/** `sun_path` of Linux without its closing zero. Node cuts a longer path off without a word. */
const socketPathBytesMax = 107

/** A refusal, in the words of Go's gRPC, which people search for. */
export class RpcError extends Error {
  /** One of `grpcCodes`. */
  readonly code: number
  constructor(method: string, error: GrpcError) {
    const [name = 'unknown'] = Object.entries(grpcCodes).find(([, code]) => code === error.code) ?? []
    const codeName = `${name.charAt(0).toUpperCase()}${name.slice(1)}`
    super(`${method}: rpc error: code = ${codeName} desc = ${error.message}`, { cause: error })
    this.name = 'RpcError'
    this.code = error.code
  }
}

/** For `catch`: NOT_FOUND becomes undefined, and every other error is thrown on. */
export function unlessNotFound(error: unknown): undefined {
  if (error instanceof RpcError && error.code === grpcCodes.notFound) return undefined
  throw error
}

export class RpcClient {
  readonly #channel: GrpcChannel

  /** Connects when it is first called, and again after the connection was lost. */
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
      const answer = await this.#channel.unary(method.path, encodeMessage(method.request, request), {
        timeoutMs,
        signal,
      })
      return decodeMessage(method.response, answer)
    } catch (error) {
      throw error instanceof GrpcError ? new RpcError(method.name, error) : error
    }
  }

  /** Calls a method that takes nothing and answers with a stream. Resolves with the reason of its end. */
  watch<Response extends MessageTable>(
    method: Method<MessageTable, Response>,
    onMessage: (message: MessageOf<Response>) => void,
  ): Promise<string> {
    return new Promise((resolve) => {
      const stream = this.#channel.stream(method.path)
      stream.onEnd = ({ message }) => resolve(message)
      stream.onMessage = (bytes) => {
        try {
          onMessage(decodeMessage(method.response, bytes))
        } catch (error) {
          stream.cancel()
          resolve(String(error))
        }
      }
      stream.send(new Uint8Array())
      stream.end()
    })
  }

  /** Calls and streams that are under way end as UNAVAILABLE. */
  close(): void {
    this.#channel.close()
  }
}

/** Serves gRPC, and nothing else, at a Unix socket. @throws NetworkError; Error when the path is too long */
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

/**
 * One storage driver, called over its socket. Drivers that run in pods have the node's directory at /var/lib/kubelet, those
 * beside the kubelet see it where it is; a driver's endpoint tells which, and paths are said as it sees them.
 */
import { trusted } from '../../api/meta/json.ts'
import { type GrpcChannel, grpcCodes, GrpcError } from '../../platform/grpc.ts'
import type { Network } from '../../platform/network.ts'
import { type MethodName, methods } from './messages.ts'
import { decodeMessage, encodeMessage } from '../../api/meta/protobuf-table.ts'

/** Where kubelets live everywhere else. */
export const usualRoot = '/var/lib/kubelet'
const connectTimeoutMs = 5000
const callTimeoutMs = 120_000
const messageBytesMax = 4 << 20

/** A driver's refusal, in the words of Go's gRPC, which people search for. */
export class CsiError extends Error {
  /** One of `grpcCodes`. */
  readonly code: number
  constructor(method: string, error: GrpcError) {
    const [name = 'unknown'] = Object.entries(grpcCodes).find(([, code]) => code === error.code) ?? []
    const codeName = `${name.charAt(0).toUpperCase()}${name.slice(1)}`
    super(`${method}: rpc error: code = ${codeName} desc = ${error.message}`, { cause: error })
    this.name = 'CsiError'
    this.code = error.code
  }
}

export interface CsiDriverOptions {
  readonly network: Pick<Network, 'grpcChannel'>
  readonly rootDir: string
  /** The socket's path, as the driver says it or as it is. */
  readonly endpoint: string
}

export class CsiDriver {
  readonly #channel: GrpcChannel
  readonly #rootDir: string
  readonly #isInPod: boolean

  /** Connects when it is first called. */
  constructor({ network, rootDir, endpoint }: CsiDriverOptions) {
    this.#rootDir = rootDir
    this.#isInPod = rootDir !== usualRoot && endpoint.startsWith(`${usualRoot}/`)
    const host = this.#isInPod ? `${rootDir}${endpoint.slice(usualRoot.length)}` : endpoint
    this.#channel = network.grpcChannel({ address: { host, port: 0 }, connectTimeoutMs, messageBytesMax })
  }

  /** A path below the node's directory, as the driver sees it. */
  pathSeen(path: string): string {
    return this.#isInPod && path.startsWith(`${this.#rootDir}/`)
      ? `${usualRoot}${path.slice(this.#rootDir.length)}`
      : path
  }

  /** Calls one of its methods; `T` is what the method's table says. @throws CsiError; the signal's reason */
  async call<T>(name: MethodName, request: object, signal?: AbortSignal): Promise<T> {
    const { path, request: requestTable, response } = methods[name]
    try {
      const options = { timeoutMs: callTimeoutMs, signal }
      const answer = await this.#channel.unary(path, encodeMessage(requestTable, request), options)
      return trusted<T>(decodeMessage(response, answer))
    } catch (error) {
      throw error instanceof GrpcError ? new CsiError(name, error) : error
    }
  }

  close(): void {
    this.#channel.close()
  }
}

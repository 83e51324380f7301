/**
 * One storage driver, called over its socket. Drivers that run in pods have the node's directory at
 * /var/lib/kubelet, those beside the kubelet see it where it is; a driver's endpoint tells which, and paths
 * are said as it sees them.
 */
import { trusted } from '../../api/meta/json.ts'
import type { Network } from '../../platform/network.ts'
import type { Method } from '../rpc/method.ts'
import { type MethodName, methods } from './messages.ts'
import { RpcClient } from '../rpc/socket-rpc.ts'

/** Where kubelets live everywhere else. */
export const usualRoot = '/var/lib/kubelet'

export interface CsiDriverOptions {
  readonly network: Pick<Network, 'grpcChannel'>
  readonly rootDir: string
  /** The socket's path, as the driver says it or as it is. */
  readonly endpoint: string
}

export class CsiDriver {
  readonly #client: RpcClient
  readonly #rootDir: string
  readonly #isInPod: boolean

  /** Connects when it is first called. */
  constructor({ network, rootDir, endpoint }: CsiDriverOptions) {
    this.#rootDir = rootDir
    this.#isInPod = rootDir !== usualRoot && endpoint.startsWith(`${usualRoot}/`)
    const host = this.#isInPod ? `${rootDir}${endpoint.slice(usualRoot.length)}` : endpoint
    this.#client = new RpcClient(network, host)
  }

  /** A path below the node's directory, as the driver sees it. */
  pathSeen(path: string): string {
    return this.#isInPod && path.startsWith(`${this.#rootDir}/`)
      ? `${usualRoot}${path.slice(this.#rootDir.length)}`
      : path
  }

  /** Calls one of its methods; `T` is what the method's table says. @throws RpcError; the signal's reason */
  async call<T>(name: MethodName, request: object, signal?: AbortSignal): Promise<T> {
    const method: Method = methods[name]
    return trusted<T>(await this.#client.call(method, { ...request }, { signal }))
  }

  close(): void {
    this.#client.close()
  }
}

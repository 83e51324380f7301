/**
 * A client for one CSI driver. A driver in a pod sees the kubelet's root as /var/lib/kubelet, while a driver
 * on the host sees the real path. The driver's endpoint reveals which applies, and paths are translated
 * accordingly.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import type { Network } from '../../lib/platform/network.ts'
import type { Method } from '../rpc/method.ts'
import { type MethodName, methods } from './messages.ts'
import { RpcClient } from '../rpc/socket-rpc.ts'

/** The upstream kubelet's default root directory. */
export const defaultKubeletRoot = '/var/lib/kubelet'

export interface CsiDriverOptions {
  readonly network: Pick<Network, 'grpcChannel'>
  readonly rootDir: string
  /** The socket path, either as the driver sees it or on the host. */
  readonly endpoint: string
}

export class CsiDriver {
  readonly #client: RpcClient
  readonly #rootDir: string
  readonly #isInPod: boolean

  /** Connects lazily. */
  constructor({ network, rootDir, endpoint }: CsiDriverOptions) {
    this.#rootDir = rootDir
    const host = hostPathOf(rootDir, endpoint)
    this.#isInPod = host !== endpoint
    this.#client = new RpcClient(network, host)
  }

  /** Translates a path under the kubelet's root to the driver's view. */
  toDriverPath(path: string): string {
    return this.#isInPod && path.startsWith(`${this.#rootDir}/`)
      ? `${defaultKubeletRoot}${path.slice(this.#rootDir.length)}`
      : path
  }

  /** `T` must match the method's response table. @throws RpcError; the signal's reason */
  async call<T>(name: MethodName, request: object, signal?: AbortSignal): Promise<T> {
    const method: Method = methods[name]
    return trusted<T>(await this.#client.call(method, { ...request }, { signal }))
  }

  close(): void {
    this.#client.close()
  }
}

/** A plugin in a pod sees the kubelet's root directory at the default path. */
export function hostPathOf(rootDir: string, path: string): string {
  return path.startsWith(`${defaultKubeletRoot}/`) && !path.startsWith(`${rootDir}/`)
    ? `${rootDir}${path.slice(defaultKubeletRoot.length)}`
    : path
}

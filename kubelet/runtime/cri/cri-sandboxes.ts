/**
 * Pod sandboxes in a CRI runtime, which also sets up their network and assigns their ids.
 *
 * Removing a sandbox also removes its containers, whose exit codes and logs are still needed. `tearDown`
 * therefore only stops a sandbox that has containers; it is removed with its pod.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import type { Network } from '../../../lib/platform/network.ts'
import { checkHealth, type HealthRequest } from '../../network/grpc-health.ts'
import { httpGet } from '../../network/http-get.ts'
import type {
  PodConnection,
  PodHttpRequest,
  PodNetwork,
  PodSandbox,
  SandboxRequest,
} from '../../network/pod-network.ts'
import { type RpcClient, unlessNotFound } from '../../rpc/socket-rpc.ts'
import type { ContainerLogs } from '../oci/container-logs.ts'
import { nodeLabels, parseAnnotation, sandboxConfigOf } from './configs.ts'
import { cri, type SandboxConfig } from './messages.ts'

const statusTimeoutMs = 10_000

interface CriSandboxesOptions {
  readonly clock: Clock
  readonly network: Network
  readonly client: RpcClient
  readonly logs: ContainerLogs
  readonly nodeName: string
  readonly cgroupRoot: string
}

interface Listed {
  readonly id: string
  readonly request: SandboxRequest
  readonly attempt: number
  readonly isReady: boolean
}

export class CriSandboxes implements PodNetwork {
  readonly #options: CriSandboxesOptions
  /** The sandboxes that were ready at the last relist, by id. */
  readonly #ready = new Map<string, Listed>()
  #problem: string | undefined

  constructor(options: CriSandboxesOptions) {
    this.#options = options
  }

  /**
   * Checks the runtime's status. Returns the uids of the pods whose sandbox died since the last relist.
   * @throws RpcError
   */
  async relist(): Promise<readonly string[]> {
    try {
      const { status } = await this.#options.client.call(cri.status, {}, { timeoutMs: statusTimeoutMs })
      const unmet = status?.conditions?.find(
        ({ type, isTrue }) => !isTrue && (type === 'RuntimeReady' || type === 'NetworkReady'),
      )
      this.#problem = unmet && `the container runtime reports ${unmet.type}=false: ${unmet.message ?? ''}`
    } catch (error) {
      this.#problem = `the container runtime is down: ${messageOf(error)}`
      throw error
    }
    // Snapshot before listing: a sandbox that is created concurrently is missing from the list, but not dead.
    const before = [...this.#ready.values()]
    const alive = new Set((await this.#listed()).filter(({ isReady }) => isReady).map(({ id }) => id))
    const dead = before.filter(({ id }) => !alive.has(id))
    for (const { id } of dead) this.#ready.delete(id)
    return dead.map(({ request }) => request.podUid)
  }

  problem(): string | undefined {
    return this.#problem
  }

  async setUp(request: SandboxRequest): Promise<PodSandbox> {
    const earlier = await this.#listed(request.podUid)
    // An earlier call that timed out may have left a sandbox running.
    for (const { id } of earlier) await this.tearDown(id)
    const attempt = Math.max(-1, ...earlier.map((one) => one.attempt)) + 1
    const config = this.#configOf({ request, attempt })
    const { id = '' } = await this.#options.client.call(cri.runSandbox, {
      config,
      runtimeHandler: request.runtimeHandler,
    })
    return await this.#describe({ id, request, attempt, isReady: true })
  }

  async tearDown(id: string): Promise<void> {
    const { client } = this.#options
    await client.call(cri.stopSandbox, { id }).catch(unlessNotFound)
    this.#ready.delete(id)
    const { items = [] } = await client.call(cri.listContainers, { filter: { sandboxId: id } })
    if (items.length === 0) await client.call(cri.removeSandbox, { id })
  }

  /** Removes all of a pod's sandboxes and their containers. */
  async removePod(podUid: string): Promise<void> {
    for (const { id } of await this.#listed(podUid))
      await this.#options.client.call(cri.removeSandbox, { id })
  }

  async list(): Promise<readonly PodSandbox[]> {
    return await Promise.all((await this.#listed()).map((one) => this.#describe(one)))
  }

  hasEnded(id: string): boolean {
    return !this.#ready.has(id)
  }

  /** CreateContainer requires the sandbox's config. @throws Error if the sandbox has stopped */
  configOf(id: string): SandboxConfig {
    const found = this.#ready.get(id)
    if (found === undefined) throw new Error(`sandbox ${id} has stopped`)
    return this.#configOf(found)
  }

  get(request: PodHttpRequest): ReturnType<PodNetwork['get']> {
    return httpGet(this.#options, request)
  }

  checkHealth(request: HealthRequest): Promise<void> {
    return checkHealth(this.#options.network, request)
  }

  dial({ host, port, timeoutMs, signal }: Parameters<PodNetwork['dial']>[0]): Promise<PodConnection> {
    return this.#options.network.dialBytes({ address: { host, port }, timeoutMs, signal })
  }

  #configOf({ request, attempt }: Pick<Listed, 'request' | 'attempt'>): SandboxConfig {
    const { nodeName, cgroupRoot, logs } = this.#options
    return sandboxConfigOf(request, {
      nodeName,
      cgroupRoot,
      attempt,
      logDirectory: logs.directoryOf(request),
    })
  }

  async #listed(podUid?: string): Promise<readonly Listed[]> {
    const { client, nodeName } = this.#options
    const { items = [] } = await client.call(cri.listSandboxes, { filter: { labels: nodeLabels(nodeName) } })
    return items
      .map(({ id = '', annotations, metadata, isNotReady }) => ({
        id,
        request: parseAnnotation<SandboxRequest>(annotations),
        attempt: metadata?.attempt ?? 0,
        isReady: !isNotReady,
      }))
      .filter(({ request }) => podUid === undefined || request.podUid === podUid)
  }

  async #describe(listed: Listed): Promise<PodSandbox> {
    const { id, request } = listed
    const { podUid, podNamespace, podName, usesHostIpc, usesHostPid, runtimeHandler } = request
    const { status = {} } = await this.#options.client.call(cri.sandboxStatus, { id })
    const network = request.usesHostNetwork ? undefined : status.network
    if (!status.isNotReady) this.#ready.set(id, listed)
    return {
      id,
      podUid,
      podNamespace,
      podName,
      ip: network?.ip ?? '',
      otherIp: network?.additionalIps?.[0]?.ip,
      createdAtMs: (status.createdAtNs ?? 0) / 1e6,
      namespaces: { usesHostIpc, usesHostPid, runtimeHandler },
      isReady: !status.isNotReady,
    }
  }
}

/**
 * The interface for pod sandboxes and for connections to pods. Implemented by `cni-network.ts`,
 * `cri-sandboxes.ts` and the fake node host.
 */
import type { HealthRequest } from './grpc-health.ts'
import type { SandboxNamespaces } from '../runtime/oci-runtime.ts'

/** The namespaces and IPs that a pod's containers share. It outlives the containers. */
export interface PodSandbox {
  readonly id: string
  readonly podUid: string
  readonly podNamespace: string
  readonly podName: string
  /** Empty for `hostNetwork` pods, which use the node's IP. */
  readonly ip: string
  /** The secondary IP on a dual-stack node. */
  readonly otherIp?: string | undefined
  readonly createdAtMs: number
  readonly namespaces: SandboxNamespaces
  /** False if the namespaces, and therefore the containers, are gone, for example after a reboot. */
  readonly isReady: boolean
}

export interface SandboxRequest {
  readonly id: string
  readonly podUid: string
  readonly podNamespace: string
  readonly podName: string
  readonly usesHostNetwork: boolean
  readonly usesHostIpc: boolean
  readonly usesHostPid: boolean
  /** `hostUsers: false`. Such a pod uses none of the host's namespaces. */
  readonly hasUserNamespace?: boolean
  readonly runtimeHandler: string
  readonly hostPorts: readonly {
    readonly hostPort: number
    readonly containerPort: number
    readonly protocol: string
    readonly hostIP: string
  }[]
  /**
   * The next five fields are for CRI runtimes. The built-in runtime reads them from each container's spec.
   */
  readonly hostname: string
  readonly cgroupParent: string
  readonly sysctls: Readonly<Record<string, string>>
  readonly sharesPids: boolean
  readonly isPrivileged: boolean
}

/** The node could not connect a sandbox. */
export class SandboxNetworkError extends Error {}

export interface PodNetwork {
  /** Why the network is not ready, for the node's Ready condition; undefined if it is ready. */
  problem(): string | undefined
  /** @throws Error naming the failed plugin. The sandbox may then be listed, and must be torn down. */
  setUp(request: SandboxRequest): Promise<PodSandbox>
  /** Releases the IPs and namespaces. Idempotent. */
  tearDown(sandboxId: string): Promise<void>
  list(): Promise<readonly PodSandbox[]>
  /** Releases the addresses and namespaces that belong to no sandbox. @throws Error; try again later */
  collect?(): Promise<void>
  /** Writes the rules for hostPorts again if the kernel has lost them. @throws Error */
  restoreHostPorts?(): Promise<void>
  /** Whether the sandbox's pause process has exited, if it has one. */
  hasEnded?(sandboxId: string): boolean
  /** Sends a probe's or hook's HTTP GET. @throws NetworkError, DeadlineExceeded */
  get(request: PodHttpRequest): Promise<PodHttpResponse>
  /** Runs a gRPC health check. @throws Error with a message for the probe's event */
  checkHealth(request: HealthRequest): Promise<void>
  /**
   * Opens a TCP connection to a pod. With `inside`, it falls back to the pod's loopback interface.
   * @throws Error
   */
  dial(target: {
    readonly inside?: PodSandbox
    readonly host: string
    readonly port: number
    readonly timeoutMs: number
    readonly signal: AbortSignal
  }): Promise<PodConnection>
}

export interface PodHttpRequest {
  readonly url: string
  readonly headers: Readonly<Record<string, string | readonly string[]>>
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export interface PodHttpResponse {
  readonly status: number
  /** Set only for a redirect that was not followed. */
  readonly body?: string
}

/** A byte pipe to a pod's port. */
export interface PodConnection {
  read(): Promise<Uint8Array | undefined>
  write(bytes: Uint8Array): Promise<void>
  end(): void
  cancel(): void
}

/** A node host that delegates containers, images and pod networking to a CRI runtime such as containerd. */
import { messageOf } from '../../lib/platform/assert.ts'
import { grpcCodes } from '../../lib/platform/grpc.ts'
import { PullRecords } from '../images/pull-records.ts'
import {
  linuxMachineOf,
  type LinuxNodeHostOptions,
  type LinuxNodePlatform,
  logDirDefault,
} from './linux-node-host.ts'
import type { NodeHost } from './node-host.ts'
import { RpcClient, RpcError } from '../rpc/socket-rpc.ts'
import { createCriImages } from '../runtime/cri/cri-images.ts'
import { CriRuntime } from '../runtime/cri/cri-runtime.ts'
import { CriSandboxes } from '../runtime/cri/cri-sandboxes.ts'
import { cri } from '../runtime/cri/messages.ts'
import { openCgroups } from '../runtime/oci/cgroups.ts'
import { ContainerLogs } from '../runtime/oci/container-logs.ts'
import { machineFacts } from '../runtime/oci/machine.ts'
import type { RemoteRuntime } from '../runtime/oci-runtime.ts'

interface CriNodeHostOptions
  extends Pick<
    LinuxNodeHostOptions,
    'rootDir' | 'podCidr' | 'cgroupRoot' | 'logDir' | 'dnsRelay' | 'createsDisks' | 'localNodeId'
  > {
  /** The path of the runtime's socket. */
  readonly endpoint: string
  readonly nodeName: string
}

/** Connects to the runtime and adopts this node's containers. @throws Error if the runtime is unreachable */
export async function createCriNodeHost(
  platform: LinuxNodePlatform,
  options: CriNodeHostOptions,
): Promise<NodeHost<RemoteRuntime>> {
  const { files, network } = platform
  const { endpoint, rootDir, podCidr, logDir = logDirDefault } = options
  files.makeDirectory(rootDir, { mode: 0o711 })
  const machine = linuxMachineOf(platform, options, await machineFacts(platform, rootDir))
  const client = new RpcClient(network, endpoint)
  const common = {
    ...platform,
    ...options,
    client,
    logs: new ContainerLogs({ ...platform, rootDir, logDir }),
  }
  try {
    const { name = 'cri', version = 'unknown' } = await client.call(cri.version, {})
    await checkCgroupDriver(client)
    await client.call(cri.updateConfig, { config: { network: { podCidr } } })
    const { handlers = [] } = await client.call(cri.status, {})
    const info = {
      name,
      version: `${name}://${version.replace(/^v/, '')}`,
      handlers: handlers.map((handler) => handler.name ?? ''),
      isReal: true,
    }
    const sandboxes = new CriSandboxes(common)
    const runtime = new CriRuntime({ ...common, info, sandboxes, cgroups: openCgroups(files, platform.log) })
    await runtime.open()
    const pullRecords = new PullRecords(platform, `${options.rootDir}/pulled-with`)
    return { ...machine, runtime, network: sandboxes, images: createCriImages(client), pullRecords }
  } catch (error) {
    client.close()
    const hint = error instanceof RpcError ? '; check that it is running with its CRI plugin enabled' : ''
    throw new Error(`cannot use the container runtime at ${endpoint}: ${messageOf(error)}${hint}`, {
      cause: error,
    })
  }
}

/** @throws Error if the runtime uses systemd, which rejects this kubelet's cgroup paths */
async function checkCgroupDriver(client: RpcClient): Promise<void> {
  const config = await client.call(cri.config, {}).catch((error: unknown) => {
    // containerd 1.x does not report its driver.
    if (error instanceof RpcError && error.code === grpcCodes.unimplemented) return undefined
    throw error
  })
  if (config?.linux === undefined || config.linux.cgroupDriver === 'cgroupfs') return
  throw new Error(
    'the systemd cgroup driver is not supported; set SystemdCgroup = false (containerd) or cgroup_manager = "cgroupfs" (CRI-O)',
  )
}

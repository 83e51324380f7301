/**
 * The cluster's only load balancer. It runs in the supervisor, so kubectl's address stays open while any
 * supervised process is killed, paused or restarted.
 */
import { type Address, NetworkError } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { type ClusterFile, isWorker, portOf, processesOfKind } from '../definition/cluster-file.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'
import { type LoadBalancer, startLoadBalancer } from '../load-balancer/load-balancer.ts'
import type { FoundCluster } from '../directory/location.ts'
import { controlPlaneOf } from '../definition/machine-list.ts'
import { renewingIdentity, supervisorIdentityName } from '../pki/identities.ts'
import { holderOf, portInUse } from '../host/ports.ts'

const loopback = '127.0.0.1'

/** @throws CliError E_PORT_IN_USE */
export async function openApiEndpoint(
  platform: Platform,
  { cluster, dir }: FoundCluster,
  pidOf: (name: string) => number | undefined,
): Promise<LoadBalancer> {
  const { basePort: port, machine, network } = cluster
  const hosts = [
    // The bridge of a rootless cluster is in another network namespace, and forwards to the loopback.
    ...(network && !cluster.runtime.rootless ? [network.bridgeAddress] : []),
    ...(network && machine && !isWorker(cluster) ? [machine.address] : []),
  ]
  try {
    return await startLoadBalancer(platform, {
      listen: { host: loopback, port },
      alsoListen: hosts.map((host) => ({ host, port })),
      backends: apiBackendsOf(cluster),
      isBusy: (backend) => {
        const spec = cluster.processes.find(
          ({ host, ports }) => host === backend.host && ports['secure'] === backend.port,
        )
        if (spec === undefined) return undefined
        const pid = pidOf(spec.name)
        return pid !== undefined && platform.processes.find(pid)?.state === 'R'
      },
      preferredHost: loopback,
      tls: renewingIdentity(platform, dir, isWorker(cluster) ? supervisorIdentityName(cluster) : 'front'),
    })
  } catch (error) {
    if (!(error instanceof NetworkError && error.code === 'EADDRINUSE')) throw error
    const holder = await holderOf(platform.processes, port)
    throw portInUse({ name: 'the API endpoint', port, holder }, port + portBlockSize)
  }
}

export function apiBackendsOf(cluster: ClusterFile): readonly Address[] {
  const local = processesOfKind(cluster, 'apiserver').map((spec) => ({
    host: spec.host,
    port: portOf(spec, 'secure'),
  }))
  const remote = controlPlaneOf(cluster).filter(({ number }) => number !== cluster.machine?.number)
  return [...local, ...remote.map(({ address }) => ({ host: address, port: cluster.basePort + 1 }))]
}

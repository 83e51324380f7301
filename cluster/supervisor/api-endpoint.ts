/**
 * The cluster's only load balancer. It runs in the supervisor, so kubectl's address stays open while any
 * supervised process is killed, paused or restarted.
 */
import { NetworkError } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { portOf, processesOfKind, processNamed } from '../cluster-file.ts'
import { portBlockSize } from '../cluster-plan.ts'
import { type LoadBalancer, startLoadBalancer } from '../load-balancer/load-balancer.ts'
import type { FoundCluster } from '../location.ts'
import { renewingIdentity } from '../pki.ts'
import { holderOf, portInUse } from '../ports.ts'

/** @throws CliError E_PORT_IN_USE */
export async function openApiEndpoint(
  platform: Platform,
  { cluster, dir }: FoundCluster,
): Promise<LoadBalancer> {
  const spec = processNamed(cluster, 'f1')
  const port = portOf(spec, 'secure')
  try {
    return await startLoadBalancer(platform, {
      listen: { host: spec.host, port },
      backends: processesOfKind(cluster, 'apiserver').map((one) => ({
        host: one.host,
        port: portOf(one, 'secure'),
      })),
      tls: renewingIdentity(platform, dir, 'front'),
    })
  } catch (error) {
    if (!(error instanceof NetworkError && error.code === 'EADDRINUSE')) throw error
    const holder = await holderOf(platform.processes, port)
    throw portInUse({ name: spec.name, port, holder }, port + portBlockSize)
  }
}

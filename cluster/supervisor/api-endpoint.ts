/**
 * kubectl's address outlives `f1`. The supervisor opens the address, serves it as a front does, and gives
 * `f1` the same socket: each connection is taken by one of the two. When `f1` is killed or paused, nobody is
 * refused.
 */
import type { Platform } from '../../platform/platform.ts'
import { type ClusterFile, portOf, processNamed } from '../cluster-file.ts'
import { type LoadBalancer, startLoadBalancer } from '../load-balancer/load-balancer.ts'
import { clusterIdentity } from '../pki.ts'
import { loadBalancerBackends } from '../process-arguments.ts'

/** `f1` asks the apiservers more often; here it is enough to know who is there. */
const checkMs = 1_000

/** @throws NetworkError when the address is taken; Error where sockets cannot be shared */
export async function startStandIn(
  platform: Platform,
  cluster: ClusterFile,
  dir: string,
): Promise<LoadBalancer> {
  const spec = processNamed(cluster, 'f1')
  const front = await startLoadBalancer(platform, {
    listen: { host: spec.host, port: portOf(spec, 'secure') },
    backends: loadBalancerBackends(cluster),
    tls: clusterIdentity(platform.files, dir, 'front'),
    checkMs,
  })
  if (front.listener.descriptor !== undefined) return front
  await front.close()
  throw new Error('this system does not share sockets between processes')
}

/**
 * kubectl's address outlives `f1`. The supervisor opens the address, serves it as a front does, and gives
 * `f1` the same socket: each connection is taken by one of the two. When `f1` is killed or paused, nobody is
 * refused.
 */
import type { Powers } from '../../platform/powers.ts'
import { type ClusterFile, portOf, processNamed } from '../cluster-file.ts'
import { type Front, startFront } from '../load-balancer/load-balancer.ts'
import { clusterIdentity } from '../pki.ts'
import { frontBackends } from '../process-arguments.ts'

/** `f1` asks the apiservers more often; here it is enough to know who is there. */
const checkMs = 1_000

/** @throws NetworkError when the address is taken; Error where sockets cannot be shared */
export async function startStandIn(powers: Powers, cluster: ClusterFile, dir: string): Promise<Front> {
  const spec = processNamed(cluster, 'f1')
  const front = await startFront(powers, {
    listen: { host: spec.host, port: portOf(spec, 'secure') },
    backends: frontBackends(cluster),
    tls: clusterIdentity(powers.files, dir, 'front'),
    checkMs,
  })
  if (front.listener.descriptor !== undefined) return front
  await front.close()
  throw new Error('this system does not share sockets between processes')
}

/** Lists the features that the API accepts but this machine cannot enforce, for `up` and `status`. */
import type { Platform } from '../../lib/platform/platform.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { bridgeSysctlDirectory } from '../network/host-rules.ts'
import { findVirtualHost } from '../network/rootless/virtual-host.ts'

export function limitationsOf(
  platform: Pick<Platform, 'files' | 'processes'>,
  { cluster, dir }: FoundCluster,
): readonly string[] {
  if (cluster.network === undefined) return []
  const limitations: string[] = []
  if (!platform.files.exists(bridgeSysctlDirectory))
    limitations.push(
      'NetworkPolicy is not enforced between pods on the same node · sudo modprobe br_netfilter',
    )
  const controllers = findVirtualHost(platform, dir)?.controllers
  const missing = ['cpu', 'memory', 'pids'].filter((name) => controllers && !controllers.includes(name))
  if (missing.length > 0)
    limitations.push(
      `${missing.join(', ')} limits are not enforced without cgroup v2 delegation · see docs/installation.md`,
    )
  return limitations
}

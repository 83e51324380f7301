/** What a running cluster accepts in its API but cannot enforce on this machine, for `up` and `status`. */
import type { Files } from '../platform/files.ts'
import type { FoundCluster } from './location.ts'
import { bridgeSysctlDirectory } from './network/host-rules.ts'

export function limitationsOf(files: Files, { cluster }: FoundCluster): readonly string[] {
  if (cluster.network === undefined) return []
  const limitations: string[] = []
  if (!files.exists(bridgeSysctlDirectory))
    limitations.push(
      'NetworkPolicy is not enforced between pods on the same node · sudo modprobe br_netfilter',
    )
  return limitations
}

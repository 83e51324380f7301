/** How processes on the host reach the nodes and pods of a rootless cluster, to which it has no route. */
import { type Tunnel, withTunnel } from '../../../lib/platform/node/network/tunnel.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import type { FoundCluster } from '../../state/directory/location.ts'

/** Undefined unless the cluster is rootless. */
export function nodeTunnelOf({ cluster: { network, runtime }, dir }: FoundCluster): Tunnel | undefined {
  if (!runtime.rootless || network === undefined) return undefined
  const { nodeCidr, podCidr, ipv6 } = network
  return {
    socketPath: clusterPaths(dir).tunnelSocket,
    cidrs: [nodeCidr, podCidr, ...(ipv6 ? [`${ipv6.bridgeAddress}/64`, ipv6.podCidr] : [])],
  }
}

/** Returns a platform that can connect to the cluster's nodes and pods. */
export function withNodeAccess(platform: Platform, found: FoundCluster): Platform {
  const tunnel = nodeTunnelOf(found)
  return tunnel === undefined ? platform : { ...platform, network: withTunnel(platform.network, tunnel) }
}

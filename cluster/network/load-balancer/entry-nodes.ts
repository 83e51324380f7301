/**
 * Finds the Services whose traffic from the host must enter through a node. Pure.
 *
 * With `externalTrafficPolicy: Cluster`, a node masquerades what it forwards to another node. So users write
 * ingress policies that admit the nodes' addresses, which refuse a direct connection from the host.
 */
import type { NetworkPolicy, Pod } from '../../../lib/api/types.ts'
import { admitsHost, policyPodOf, type Target } from '../../../addons/proxy/index.ts'

export interface IngressView {
  /** The source address of the host's connections to pods. */
  readonly bridgeAddress: string
  readonly policies: readonly NetworkPolicy[]
  /** Those of all nodes. */
  readonly pods: readonly Pod[]
}

interface Route {
  readonly protocol: string
  /** `node` is the address of the target's node. */
  readonly targets: readonly (Target & { readonly node?: string | undefined })[]
  /** The addresses of the nodes that may be used. */
  readonly gateways: readonly string[]
}

/** Only such a policy can tell the host from a node. */
export function hasIngressBlock({ spec }: NetworkPolicy): boolean {
  return spec?.ingress?.some(({ from }) => from?.some(({ ipBlock }) => ipBlock)) ?? false
}

/** Chooses the gateways through which the most targets admit the host, or none if that gains nothing. */
export function entryChooserOf({
  bridgeAddress,
  policies,
  pods,
}: IngressView): (route: Route) => readonly string[] {
  const known = pods.flatMap((pod) => policyPodOf(pod) ?? [])
  const podAt = new Map(known.flatMap((pod) => pod.addresses.map((address) => [address, pod])))
  return ({ protocol, targets, gateways }) => {
    const countFrom = (source: string): number =>
      targets.filter(({ ip, port, node }) => {
        const pod = podAt.get(ip)
        // A node applies the policies of its own pods before it masquerades.
        const host = node === source ? bridgeAddress : source
        return pod === undefined || admitsHost(policies, pod, { host, protocol, port })
      }).length
    const direct = countFrom(bridgeAddress)
    if (direct === targets.length) return []
    const counts = gateways.map(countFrom)
    const best = Math.max(direct + 1, ...counts)
    return gateways.filter((_, at) => counts[at] === best)
  }
}

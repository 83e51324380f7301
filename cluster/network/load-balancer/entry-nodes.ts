/**
 * Finds the Services whose traffic from the host must enter through a node. Pure.
 *
 * With `externalTrafficPolicy: Cluster`, a node masquerades what it forwards to another node. So users write
 * ingress policies that admit the nodes' addresses. Such a policy refuses a direct connection from the host.
 */
import { admitsHost, policyPodOf, type ServiceTarget } from '../../../addons/proxy/index.ts'
import type { NetworkPolicy, Pod } from '../../../lib/api/persisted.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'

export interface IngressView {
  /** The source address of the host's connections to pods. */
  readonly bridgeAddress: string
  readonly policies: readonly NetworkPolicy[]
  /** The pods of all nodes. */
  readonly pods: readonly Pod[]
}

interface Route {
  readonly protocol: string
  /** `node` is the address of the target's node. */
  readonly targets: readonly (ServiceTarget & { readonly node?: string | undefined })[]
  /** The addresses of the nodes through which traffic may enter. */
  readonly gateways: readonly string[]
}

/** Only a policy with an `ipBlock` for ingress can treat the host and a node differently. */
export function hasIngressBlock({ spec }: NetworkPolicy): boolean {
  return spec.ingress?.some(({ from }) => from?.some(({ ipBlock }) => ipBlock)) ?? false
}

/**
 * Returns a function that chooses the gateways through which the most targets admit the host. It chooses none
 * if a direct connection reaches as many targets.
 */
export function entryChooserOf({
  bridgeAddress,
  policies,
  pods,
}: IngressView): (route: Route) => readonly string[] {
  const known = pods.map((pod) => policyPodOf(pod)).filter(isDefined)
  const podAt = new Map(known.flatMap((pod) => pod.addresses.map((address) => [address, pod])))
  return ({ protocol, targets, gateways }) => {
    const countFrom = (source: string): number =>
      targets.filter(({ ip, port, node }) => {
        const pod = podAt.get(ip)
        // A node applies the policies of its own pods before it masquerades, so they see the host's address.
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

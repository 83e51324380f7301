/**
 * The apiservers of one host share the bridge's address and have a port each, but the endpoints of the
 * `kubernetes` Service must have one port. So every apiserver after the first has an alias. Pure.
 *
 *     endpoint         apiserver
 *     10.64.0.1:6444   10.64.0.1:6444   a1
 *     10.64.0.2:6444 → 10.64.0.1:6445   a2
 *
 * Nodes translate an alias before they apply NetworkPolicies, so a policy for the bridge's address covers it.
 * The host translates it for its own processes, and for packets that a node has already translated once, as
 * a Service proxy that does not know the aliases does.
 */
import type { ClusterNetwork } from '../definition/cluster-file.ts'
import { apiserverAliasesOf } from '../definition/cluster-plan.ts'

/** nftables chains that send each alias to its apiserver, or to the load balancer, at `target`. */
export function aliasChains(
  { index }: ClusterNetwork,
  {
    basePort,
    target,
    from = '',
  }: { readonly basePort: number; readonly target: string; readonly from?: string },
): string {
  const aliases = apiserverAliasesOf(index)
  const rules = aliases.map(
    ({ number, address }) =>
      `ip daddr ${address} tcp dport ${basePort + 1} dnat to ${target}:${basePort + number}`,
  )
  return `
    chain apiservers {
      ${rules.join('\n      ')}
      ip daddr { ${aliases.map(({ address }) => address).join(', ')} } tcp dport ${basePort} dnat to ${target}
    }
    chain apiservers_prerouting {
      type nat hook prerouting priority -110
      ${from} jump apiservers
    }
    chain apiservers_output {
      type nat hook output priority -110
      jump apiservers
    }`
}

/**
 * The proxy's rules on a host that is not a node, for the addresses of load balancers. Connection tracking
 * keeps each flow with its endpoint, whatever happens to the other endpoints and nodes.
 */
import type { Platform } from '../../lib/platform/platform.ts'
import type { KernelRules } from './kernel-rules.ts'
import { KernelTable } from './kernel-table.ts'
import { type NftChain, nftTable } from './nftables.ts'
import { digestWith } from './proxy.ts'
import type { VirtualService } from './rules.ts'
import { FlowCleaner } from './stale-flows.ts'

/** One port of an IPv4 address. */
export interface BalancedPort
  extends Pick<VirtualService, 'id' | 'protocol' | 'port' | 'affinitySeconds' | 'serving' | 'sourceRanges'> {
  readonly address: string
  readonly targets: VirtualService['cluster']
}

/** Replaces all ports. With `isPeriodic`, also verifies the kernel's state. @throws ProcessError */
export type BalancerRules = (ports: readonly BalancedPort[], isPeriodic: boolean) => Promise<void>

const network = { family: 'IPv4', clusterCidr: '', unfilteredBridgeCidr: undefined } as const

/**
 * Moves the host's own flows to source ports below the ephemeral range. A direct connection to the same pod,
 * as for a published port, could otherwise get the same source port. The kernel would then translate that
 * connection too, and a firewall's reload, which suspends all translation, would reset it.
 */
const sourcePorts: NftChain = {
  hook: 'type nat hook postrouting priority srcnat',
  rules: ['iif 0 ct original ip daddr @cluster-ips meta l4proto { tcp, udp } masquerade to :1024-32767'],
}

/** The table `ip <name>` exists only while there is a port. */
export function createBalancerRules(
  { crypto, log }: Pick<Platform, 'crypto' | 'log'>,
  kernel: KernelRules,
  name: string,
): BalancerRules {
  const table = new KernelTable(kernel, { table: `ip ${name}`, comment: 'rules for load balancers' })
  const flows = new FlowCleaner({ kernel, family: network.family, log })
  const digest = digestWith(crypto)
  return async (ports, isPeriodic) => {
    const services = ports.map(virtualServiceOf)
    const { chains, ...rest } = nftTable(services, network, (text) => digest(text).slice(0, 8))
    // Leave out masquerading: replies return through the host anyway, and another program on the host may use
    // the same packet mark.
    const kept = new Map(
      [...chains]
        .filter(([id]) => id !== 'nat-postrouting' && id !== 'filter-input')
        .map(([id, chain]) => [id, withoutNodePorts(chain)]),
    ).set('source-ports', sourcePorts)
    if (isPeriodic) await table.verify()
    await (ports.length === 0 ? table.remove() : table.apply({ ...rest, chains: kept }))
    await flows.clean(services, isPeriodic)
  }
}

/** The host has no NodePorts, and their rules need `fib`, which some kernels lack. */
function withoutNodePorts(chain: NftChain): NftChain {
  return { ...chain, rules: chain.rules.filter((rule) => !/ @[\w-]+-nodeports$/.test(rule)) }
}

function virtualServiceOf({ address, targets, ...port }: BalancedPort): VirtualService {
  return {
    ...port,
    clusterIp: address,
    guardedIps: [address],
    internal: targets,
    hasTargetsSomewhere: targets.length > 0,
    externalIps: [],
    nodePort: undefined,
    external: [],
    cluster: [],
    externalPolicy: 'Cluster',
  }
}

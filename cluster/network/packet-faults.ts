/**
 * Makes the kernel lose and delay the packets of nodes and pods. docs/reference/fault-effects.md has the
 * effects.
 */
import { namesPods, type WantedNetwork } from '../../lib/faults/active/wanted-state.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths, type NodeNetworkSpec } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { type Command, runTool, tryTool } from '../host/network-tools.ts'
import { findVirtualHost } from './rootless/virtual-host.ts'
import { egressTable, faultRules, faultTable, type RulesInput } from './fault-rules.ts'
import { bridgeSysctlDirectory } from './host-rules.ts'
import { type DelayedLink, LinkDelays } from './link-delays.ts'
import { ownNamespace } from './table-keeper.ts'

type Host = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>

/** Replaces the tables in one transaction. It deletes only existing ones, as a kernel may lack a family. */
const replaceTables = String.raw`{
    nft list tables | sed -n 's/.* ${faultTable}$/delete &/p'
    echo "define links = { $(sed -n 's/^ *\(veth[^:]*\):.*/\1,/p' /proc/net/dev) eth0 }"
    cat
  } | nft -f -`

export class PacketFaults {
  readonly #host: Host
  readonly #found: FoundCluster
  readonly #delays: LinkDelays
  /** By node, the rules that were last written. */
  readonly #rules = new Map<string, string>()
  #hasEgressHook = true

  /** The commands of `host` must see the nodes' namespaces. `found.cluster` is read at each use. */
  constructor(host: Host, found: FoundCluster) {
    this.#host = host
    this.#found = found
    this.#delays = new LinkDelays(this.#host, `${clusterPaths(found.dir).run}/delayed-links.json`)
  }

  /**
   * Makes these the only faults of packets, also if another process wrote the present ones. Pods come and go,
   * so call it repeatedly while a fault lasts, but not concurrently.
   * @throws FaultRefused if the kernel cannot delay packets, CliError
   */
  async apply(wanted: WantedNetwork, readPods: () => RulesInput['pods']): Promise<void> {
    const { cluster, dir } = this.#found
    const { network } = cluster
    const { files } = this.#host
    const root = `/proc/${findVirtualHost(this.#host, dir)?.pid ?? 'self'}/root`
    // After a reboot there is no namespace, and so nothing to change.
    const nodes = network?.nodes.filter((node) => files.exists(root + namespaceOf(node))) ?? []
    if (network === undefined || nodes.length === 0) return
    const pods = namesPods(wanted) ? readPods() : []
    await this.#delays.apply(nodes.flatMap((node) => delayedLinksOf(node, wanted, pods)))
    const input = { cluster, network, wanted, pods, hasBridgeNetfilter: files.exists(bridgeSysctlDirectory) }
    const results = await Promise.allSettled(nodes.map((node) => this.#writeRules(node, input)))
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  async #writeRules(spec: NodeNetworkSpec, input: Omit<RulesInput, 'hasEgressHook'>): Promise<void> {
    const enter: Command = ['nsenter', `--net=${namespaceOf(spec)}`]
    const write = async (): Promise<void> => {
      const rules = faultRules({ ...input, hasEgressHook: this.#hasEgressHook }, spec.node)
      if (this.#rules.get(spec.node) === rules) return
      this.#rules.delete(spec.node)
      await runTool(this.#host, [...enter, 'sh', '-c', replaceTables], { input: rules })
      this.#rules.set(spec.node, rules)
    }
    try {
      await write()
    } catch (error) {
      // Either the kernel has no egress hook, or a pod's link was deleted after it had been listed. Test for
      // the hook, and try again.
      const check: Command = ['unshare', '--net', 'nft', egressTable('{ lo }')]
      this.#hasEgressHook = (await tryTool(this.#host, check)) !== undefined
      await write()
      if (!this.#hasEgressHook)
        this.#host.log.warn(
          'without the egress hook of nftables, a UDP flow to a Service can evade a fault',
          { error },
        )
    }
  }
}

function namespaceOf({ namespace }: NodeNetworkSpec): string {
  return `/run/netns/${namespace}`
}

function delayedLinksOf(
  spec: NodeNetworkSpec,
  { nodeLinks, podLinks }: WantedNetwork,
  pods: RulesInput['pods'],
): readonly DelayedLink[] {
  const own = namespaceOf(spec)
  const ofNode = { inner: own, outer: ownNamespace, delayMs: nodeLinks[spec.node]?.delayMs ?? 0 }
  const ofPods = pods
    .filter(({ node, addresses }) => node === spec.node && addresses.length > 0)
    .map(({ uid, networkPath }) => ({ inner: networkPath, outer: own, delayMs: podLinks[uid]?.delayMs ?? 0 }))
  return [ofNode, ...ofPods].filter(({ delayMs }) => delayMs > 0)
}

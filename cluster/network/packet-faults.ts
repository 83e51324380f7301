/**
 * Makes the kernel lose and delay the packets of nodes and pods. docs/reference/fault-effects.md has the
 * effects.
 */
import { namesPods, type WantedNetwork } from '../../lib/faults/active/wanted-state.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths, type NodeNetworkSpec } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { type ToolCommand, runTool, tryTool } from '../host/network-tools.ts'
import { findVirtualHost } from './rootless/virtual-host.ts'
import {
  countsIn,
  egressTable,
  faultRules,
  faultTable,
  type LinkedPod,
  type RulesInput,
} from './fault-rules.ts'
import { bridgeSysctlDirectory } from './host-rules.ts'
import { type DelayedLink, LinkDelays } from './link-delays.ts'
import { ownNamespace } from './table-keeper.ts'

type Host = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>

type PlacedPods = readonly Omit<LinkedPod, 'link'>[]

const listTables = `for family in $(nft list tables | sed -n 's/^table \\(.*\\) ${faultTable}$/\\1/p'); do
    nft list table $family ${faultTable}
  done`

/** Prints the name of the node's end of the veth pair, for each network namespace of a pod. */
const findLinks = String.raw`links=$(ip -o link)
  for pod; do
    index=$(nsenter --net="$pod" ip -o link show eth0 | sed 's/^[^@]*@if\([0-9]*\):.*/\1/')
    echo "$pod $(echo "$links" | sed -n "s/^$index: \([^@]*\)@.*/\1/p")"
  done`

/**
 * Prints the tables with their counters, and replaces them in one transaction. It deletes only existing ones,
 * as a kernel may lack a family.
 */
const replaceTables = String.raw`${listTables}
  {
    nft list tables | sed -n 's/.* ${faultTable}$/delete &/p'
    echo "define links = { $(sed -n 's/^ *\(veth[^:]*\):.*/\1,/p' /proc/net/dev) eth0 }"
    cat
  } | nft -f -`

export class PacketFaults {
  readonly #host: Host
  readonly #found: FoundCluster
  readonly #delays: LinkDelays
  /** The rules that were last written, by node. */
  readonly #rules = new Map<string, string>()
  /** The packets that were counted by rules which have since been replaced, by counter. */
  readonly #pastCounts = new Map<string, number>()
  /** The node's end of each pod's veth pair, by the pod's network namespace. */
  #links = new Map<string, string>()
  #canFilterBridges: boolean | undefined
  #hasEgressHook = true

  /** The commands of `host` must see the nodes' namespaces. `found.cluster` is read at each use. */
  constructor(host: Host, found: FoundCluster) {
    this.#host = host
    this.#found = found
    this.#delays = new LinkDelays(this.#host, `${clusterPaths(found.dir).run}/delayed-links.json`)
  }

  /**
   * Makes `wanted` the only packet faults, replacing even those that another process wrote. Pods come and go,
   * so call this repeatedly while a fault lasts, but not concurrently.
   * @throws FaultRefused if the kernel cannot delay packets, CliError
   */
  async apply(wanted: WantedNetwork, readPods: () => PlacedPods): Promise<void> {
    const { cluster } = this.#found
    const { network } = cluster
    const { files } = this.#host
    const nodes = this.#nodes()
    if (network === undefined || nodes.length === 0) return
    const pods = namesPods(wanted) ? await this.#withLinks(nodes, readPods()) : []
    await this.#delays.apply(nodes.flatMap((node) => delayedLinksOf(node, wanted, pods)))
    const input = { cluster, network, wanted, pods, hasBridgeNetfilter: files.exists(bridgeSysctlDirectory) }
    const results = await Promise.allSettled(nodes.map((node) => this.#writeRules(node, input)))
    for (const result of results) if (result.status === 'rejected') throw result.reason
    if ([...this.#rules.values()].every((rules) => rules === '')) this.#pastCounts.clear()
  }

  /** The packets that the rules with this counter have matched, on all nodes. @throws CliError */
  async count(counter: string): Promise<number> {
    const listings = this.#nodes().map((spec) =>
      runTool(this.#host, [...entering(spec), 'sh', '-c', listTables]),
    )
    const counts = (await Promise.all(listings)).map(({ stdout }) => countsIn(stdout).get(counter) ?? 0)
    return counts.reduce((sum, count) => sum + count, this.countAtLastWrite(counter))
  }

  /** What `count` was when the present rules were written. */
  countAtLastWrite(counter: string): number {
    return this.#pastCounts.get(counter) ?? 0
  }

  /** After a reboot there is no namespace, and so nothing to change. */
  #nodes(): readonly NodeNetworkSpec[] {
    const { cluster, dir } = this.#found
    const root = `/proc/${findVirtualHost(this.#host, dir)?.pid ?? 'self'}/root`
    return cluster.network?.nodes.filter((node) => this.#host.files.exists(root + namespaceOf(node))) ?? []
  }

  async #withLinks(nodes: readonly NodeNetworkSpec[], pods: PlacedPods): Promise<readonly LinkedPod[]> {
    this.#canFilterBridges ??= await this.#tryBridgeTable()
    const paths = pods.map(({ networkPath }) => networkPath)
    this.#links = new Map([...this.#links].filter(([path]) => paths.includes(path)))
    const findOn = async (spec: NodeNetworkSpec): Promise<void> => {
      const unknown = pods
        .filter(
          ({ node, addresses, networkPath }) =>
            node === spec.node && addresses.length > 0 && !this.#links.has(networkPath),
        )
        .map(({ networkPath }) => networkPath)
      if (unknown.length === 0) return
      const { stdout } = await runTool(this.#host, [
        ...entering(spec),
        'sh',
        '-c',
        findLinks,
        'sh',
        ...unknown,
      ])
      for (const [, path = '', link = ''] of stdout.matchAll(/^(.+) (veth\S+)$/gm))
        this.#links.set(path, link)
    }
    if (this.#canFilterBridges) await Promise.all(nodes.map(findOn))
    return pods.map((pod) => ({ ...pod, link: this.#links.get(pod.networkPath) }))
  }

  async #tryBridgeTable(): Promise<boolean> {
    const trial = 'table bridge trial { chain trial { type filter hook forward priority 0; }; }'
    if ((await tryTool(this.#host, ['unshare', '--net', 'nft', trial])) !== undefined) return true
    this.#host.log.warn(
      'without the bridge family of nftables, link-local packets can evade the fault of a pod',
    )
    return false
  }

  async #writeRules(spec: NodeNetworkSpec, input: Omit<RulesInput, 'hasEgressHook'>): Promise<void> {
    const write = async (): Promise<void> => {
      const rules = faultRules({ ...input, hasEgressHook: this.#hasEgressHook }, spec.node)
      if (this.#rules.get(spec.node) === rules) return
      this.#rules.delete(spec.node)
      const { stdout } = await runTool(this.#host, [...entering(spec), 'sh', '-c', replaceTables], {
        input: rules,
      })
      for (const [counter, count] of countsIn(stdout))
        this.#pastCounts.set(counter, this.countAtLastWrite(counter) + count)
      this.#rules.set(spec.node, rules)
    }
    try {
      await write()
    } catch (error) {
      // Either the kernel has no egress hook, or a pod's link was deleted after it had been listed. Test for
      // the hook, and try again.
      const check: ToolCommand = ['unshare', '--net', 'nft', egressTable('{ lo }')]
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

function entering(spec: NodeNetworkSpec): ToolCommand {
  return ['nsenter', `--net=${namespaceOf(spec)}`]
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

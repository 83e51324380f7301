/**
 * Renders resolved policies as an nftables table. Pure.
 *
 *     a pod sends     egress-forward,  ─▶ @egress-pods  ─▶ pods-… ─▶ egress-<policy>  (accept) … else drop
 *                     egress-input
 *     a pod receives  ingress-forward  ─▶ @ingress-pods ─▶ pods-… ─▶ ingress-<policy> (accept) … else drop
 *
 * Each direction has its own base chains, because a packet must be accepted in both directions. The chains
 * run after Service DNAT, so they see pod addresses. Traffic from the node itself enters none of them, so
 * probes always work. Established connections are not checked again.
 *
 * A new pod has its address before the proxy learns of it. Unless the kubelet waits for these rules, ingress
 * to unknown pod addresses is dropped while any policy applies on the node.
 */
import { parseIpAddress, parseIpBlock, type IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { NftChain, NftSet, NftTable } from './nftables.ts'
import type { PolicyDirection, ResolvedPolicy, AllowRule, PolicyPortRange } from './policies.ts'

export interface PolicyNetwork {
  readonly family: IpFamily
  /** The addresses of all local pods, isolated or not. */
  readonly localPods: readonly string[]
  /** The range in which ingress to addresses other than `localPods` is dropped. Undefined drops none. */
  readonly podCidr: string | undefined
}

const neighbourTypes = 'nd-router-solicit, nd-router-advert, nd-neighbor-solicit, nd-neighbor-advert'
const priorities: Readonly<Record<PolicyDirection, number>> = { egress: -10, ingress: -9 }
const nameLengthMax = 110

/** `digest` shortens long names deterministically. */
export function policyTable(
  resolvedPolicies: readonly ResolvedPolicy[],
  network: PolicyNetwork,
  digest: (text: string) => string,
): NftTable {
  return new PolicyTableBuilder(network, digest).build(resolvedPolicies)
}

class PolicyTableBuilder {
  readonly #chains = new Map<string, NftChain>()
  readonly #sets = new Map<string, NftSet>()
  readonly #network: PolicyNetwork
  readonly #digest: (text: string) => string
  readonly #ip: 'ip' | 'ip6'
  readonly #type: string

  constructor(network: PolicyNetwork, digest: (text: string) => string) {
    this.#network = network
    this.#digest = digest
    this.#ip = network.family === 'IPv4' ? 'ip' : 'ip6'
    this.#type = network.family === 'IPv4' ? 'ipv4_addr' : 'ipv6_addr'
  }

  build(resolvedPolicies: readonly ResolvedPolicy[]): NftTable {
    const pods = this.#ofFamily(this.#network.localPods)
    this.#sets.set('pods', { declaration: `type ${this.#type}`, elements: pods })
    // Hairpin traffic is always allowed.
    const hairpins = pods.map((pod) => `${pod} . ${pod}`)
    this.#sets.set('selves', { declaration: `type ${this.#type} . ${this.#type}`, elements: hairpins })
    const type = `${this.#type} : verdict`
    const maps = new Map(
      (['egress', 'ingress'] as const).map((direction) => [
        `${direction}-pods`,
        { type, verdicts: this.#verdicts(direction, resolvedPolicies) },
      ]),
    )
    const hasIngress = resolvedPolicies.some(({ direction }) => direction === 'ingress')
    this.#addBase('egress', 'forward', [`${this.#ip} saddr vmap @egress-pods`])
    this.#addBase('egress', 'input', [`${this.#ip} saddr vmap @egress-pods`])
    this.#addBase('ingress', 'forward', [...this.#guard(hasIngress), `${this.#ip} daddr vmap @ingress-pods`])
    return { chains: this.#chains, sets: this.#sets, maps }
  }

  #addBase(direction: PolicyDirection, hook: 'forward' | 'input', rules: readonly string[]): void {
    this.#chains.set(`${direction}-${hook}`, {
      hook: `type filter hook ${hook} priority ${priorities[direction]}`,
      rules: [
        'ct state established,related accept',
        `${this.#ip} saddr . ${this.#ip} daddr @selves accept`,
        // Neighbor discovery is IP traffic, unlike ARP, so it must be allowed explicitly.
        ...(this.#network.family === 'IPv6' ? [`icmpv6 type { ${neighbourTypes} } accept`] : []),
        ...rules,
      ],
    })
  }

  /** While an ingress policy applies, drops ingress to the pod addresses that the proxy does not know yet. */
  #guard(hasIngress: boolean): readonly string[] {
    const block = parseIpBlock(this.#network.podCidr ?? '')
    if (!hasIngress || block?.family !== this.#network.family) return []
    return [`${this.#ip} daddr ${this.#network.podCidr} ${this.#ip} daddr != @pods drop`]
  }

  /** Maps each isolated pod to the chain of its policies. Pods with the same policies share a chain. */
  #verdicts(
    direction: PolicyDirection,
    resolvedPolicies: readonly ResolvedPolicy[],
  ): ReadonlyMap<string, string> {
    const policiesOf = new Map<string, string[]>()
    for (const resolvedPolicy of resolvedPolicies) {
      if (resolvedPolicy.direction !== direction) continue
      const chain = this.#policyChain(resolvedPolicy)
      for (const pod of this.#ofFamily(resolvedPolicy.pods))
        policiesOf.set(pod, [...(policiesOf.get(pod) ?? []), chain])
    }
    const verdicts = new Map<string, string>()
    for (const [pod, chains] of policiesOf) {
      const name = `pods-${direction}-${this.#digest(chains.join(' '))}`
      this.#chains.set(name, { rules: [...chains.map((chain) => `jump ${chain}`), 'drop'] })
      verdicts.set(pod, `goto ${name}`)
    }
    return verdicts
  }

  #policyChain({ policy, direction, allowRules }: ResolvedPolicy): string {
    const name = `${direction}-${this.#digest(policy)}-${policy}`.slice(0, nameLengthMax)
    const rules = allowRules.flatMap((allowRule, index) =>
      this.#acceptRules(`${name}/${index}`, direction, allowRule),
    )
    this.#chains.set(name, { rules })
    return name
  }

  #acceptRules(name: string, direction: PolicyDirection, { peers, ports }: AllowRule): readonly string[] {
    const side = direction === 'ingress' ? 'saddr' : 'daddr'
    const from = peers === undefined ? [''] : this.#peerMatches(`${name}/peers`, side, peers)
    const to = ports === undefined ? [''] : this.#portMatches(`${name}/ports`, ports)
    return from.flatMap((peer) =>
      to.map((port) => [peer, port, 'accept'].filter((part) => part !== '').join(' ')),
    )
  }

  #peerMatches(name: string, side: string, peers: NonNullable<AllowRule['peers']>): readonly string[] {
    const { family } = this.#network
    const address = `${this.#ip} ${side}`
    const blocks = peers.blocks
      .filter(({ cidr }) => parseIpBlock(cidr)?.family === family)
      .map(({ cidr, except }) => {
        const exceptions = except.filter((hole) => parseIpBlock(hole)?.family === family)
        return [`${address} ${cidr}`, ...exceptions.map((hole) => `${address} != ${hole}`)].join(' ')
      })
    if (peers.addresses.length === 0) return blocks
    this.#sets.set(name, { declaration: `type ${this.#type}`, elements: this.#ofFamily(peers.addresses) })
    return [`${address} @${name}`, ...blocks]
  }

  #portMatches(name: string, { ranges, named }: NonNullable<AllowRule['ports']>): readonly string[] {
    const matches = [...new Set(ranges.map(({ protocol }) => protocol))].map((protocol) => {
      const merged = mergedRanges(ranges.filter((range) => range.protocol === protocol))
      const isAll = merged.some(({ first, last }) => first === 0 && last === 65_535)
      const numbers = merged.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`))
      return isAll
        ? `meta l4proto ${protocol.toLowerCase()}`
        : `${protocol.toLowerCase()} dport { ${numbers.join(', ')} }`
    })
    const isOfFamily = ({ address }: { readonly address: string }) => this.#ofFamily([address]).length > 0
    const elements = named
      .filter(isOfFamily)
      .map(({ address, protocol, port }) => `${address} . ${protocol.toLowerCase()} . ${port}`)
    if (elements.length === 0) return matches
    this.#sets.set(name, {
      declaration: `type ${this.#type} . inet_proto . inet_service`,
      elements: [...new Set(elements)],
    })
    return [...matches, `${this.#ip} daddr . meta l4proto . th dport @${name}`]
  }

  /** Keeps the addresses of this table's family, which also prevents injection into the ruleset. */
  #ofFamily(addresses: readonly string[]): readonly string[] {
    return addresses.filter((address) => parseIpAddress(address)?.family === this.#network.family)
  }
}

/** Merges overlapping and adjacent ranges, because nft rejects overlaps. */
function mergedRanges(ranges: readonly PolicyPortRange[]): readonly PolicyPortRange[] {
  const merged: PolicyPortRange[] = []
  for (const range of ranges.toSorted((a, b) => a.first - b.first)) {
    const before = merged.at(-1)
    if (before === undefined || range.first > before.last + 1) merged.push(range)
    else merged[merged.length - 1] = { ...before, last: Math.max(before.last, range.last) }
  }
  return merged
}

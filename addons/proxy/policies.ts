/**
 * Resolves NetworkPolicies to addresses and ports: which local pods are isolated, and which traffic is
 * allowed. Pure, and independent of the backend.
 *
 * A pod that no policy selects is not isolated. Policies are additive. hostNetwork pods are neither isolated
 * nor matched by selectors, because they have the node's address. Source: networking.k8s.io/v1 NetworkPolicy.
 */
import type { ApiserverEndpoint } from '../../lib/api/discovery/apiserver-aliases.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import { matchesLabels, type Selector, tryLabelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { NetworkPolicy, Pod } from '../../lib/api/persisted.ts'
import type { LabelSelector, NetworkPolicyPeer, NetworkPolicyPort } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

export type PolicyDirection = 'ingress' | 'egress'

/** The fields of a pod that policies use. */
export interface PolicyPod {
  readonly namespace: string
  readonly labels: Readonly<Record<string, string>>
  readonly addresses: readonly string[]
  readonly nodeName: string
  readonly ports: readonly { readonly name: string; readonly protocol: string; readonly port: number }[]
}

export interface PolicyInput {
  readonly policies: readonly NetworkPolicy[]
  readonly pods: readonly PolicyPod[]
  /**
   * Local pods that may still run although their objects are deleted. They stay isolated, but no rule admits
   * them as peers.
   */
  readonly deletedPods?: readonly PolicyPod[]
  /** Labels by namespace. */
  readonly namespaces: ReadonlyMap<string, Readonly<Record<string, string>>>
  readonly nodeName: string
  /** The endpoints of the `kubernetes` Service. */
  readonly apiservers?: readonly ApiserverEndpoint[]
  /** See `api-balancer.ts`. */
  readonly apiBalancerPort?: number | undefined
}

/**
 * A rule that allows this port on an apiserver's host allows that apiserver. Helm charts name this port to
 * reach the API, but apiservers that share an address cannot all listen on it.
 */
const usualApiPort = 6443

export interface PolicyIpBlock {
  readonly cidr: string
  readonly except: readonly string[]
}

/** The sources or destinations of a rule. */
export interface Peers {
  readonly addresses: readonly string[]
  readonly blocks: readonly PolicyIpBlock[]
}

export interface PolicyPortRange {
  readonly protocol: string
  readonly first: number
  /** Inclusive. */
  readonly last: number
}

/** A named port, resolved for one address. */
export interface ResolvedPort {
  readonly address: string
  readonly protocol: string
  readonly port: number
}

/** Allows traffic that matches `peers` and one of the ports. */
export interface AllowRule {
  /** Undefined matches all peers. */
  readonly peers: Peers | undefined
  /** Undefined matches all ports. */
  readonly ports:
    | { readonly ranges: readonly PolicyPortRange[]; readonly named: readonly ResolvedPort[] }
    | undefined
}

/** One direction of one policy. */
export interface ResolvedPolicy {
  /** `namespace/name` */
  readonly policy: string
  readonly direction: PolicyDirection
  /** The addresses of the selected local pods. */
  readonly pods: readonly string[]
  readonly allowRules: readonly AllowRule[]
}

/** Sorted. Policies that select no local pod are omitted. */
export function resolvePolicies(facts: PolicyInput): readonly ResolvedPolicy[] {
  return facts.policies
    .flatMap((policy) =>
      (['ingress', 'egress'] as const).map((direction) => resolvePolicy(facts, policy, direction)),
    )
    .filter((resolvedPolicy) => resolvedPolicy !== undefined)
    .sort((a, b) => (a.policy === b.policy ? 0 : a.policy < b.policy ? -1 : 1))
}

/** Whether a pod's ingress policies admit a host that is not a pod. */
export function admitsHost(
  policies: readonly NetworkPolicy[],
  pod: PolicyPod,
  { host, protocol, port }: { readonly host: string; readonly protocol: string; readonly port: number },
): boolean {
  const facts = { policies, pods: [pod], namespaces: new Map(), nodeName: pod.nodeName }
  const selected = policies.map((policy) => resolvePolicy(facts, policy, 'ingress')).filter(isDefined)
  const isNamed = (named: ResolvedPort): boolean => named.protocol === protocol && named.port === port
  const admits = (rule: AllowRule) =>
    allowsHost(rule, [host]) && (allowsPort(rule, protocol, port) || rule.ports?.named.some(isNamed))
  return selected.length === 0 || selected.some(({ allowRules }) => allowRules.some(admits))
}

/** Undefined for pods that policies ignore. */
export function policyPodOf({ metadata, spec, status }: Pod): PolicyPod | undefined {
  const addresses = (status.podIPs ?? [{ ip: status.podIP ?? '' }])
    .map(({ ip }) => ip)
    .filter((ip) => ip !== '')
  const hasEnded = status.phase === 'Succeeded' || status.phase === 'Failed'
  if (addresses.length === 0 || hasEnded || spec.hostNetwork === true) return undefined
  const containers = [...spec.containers, ...(spec.initContainers ?? [])]
  return {
    namespace: metadata.namespace,
    labels: metadata.labels ?? {},
    addresses,
    nodeName: spec.nodeName ?? '',
    ports: containers
      .flatMap((container) => container.ports ?? [])
      .map(({ name = '', protocol, containerPort }) => ({ name, protocol, port: containerPort }))
      .filter(({ name }) => name !== ''),
  }
}

function resolvePolicy(
  facts: PolicyInput,
  policy: NetworkPolicy,
  direction: PolicyDirection,
): ResolvedPolicy | undefined {
  const { metadata, spec } = policy
  const type = direction === 'ingress' ? 'Ingress' : 'Egress'
  if (!(spec.policyTypes ?? ['Ingress']).includes(type)) return undefined
  const namespace = metadata.namespace
  const isSelected = selecting(spec.podSelector ?? {})
  const selected = facts.pods
    .concat(facts.deletedPods ?? [])
    .filter((pod) => pod.nodeName === facts.nodeName && pod.namespace === namespace && isSelected(pod.labels))
  if (selected.length === 0) return undefined
  const rules =
    direction === 'ingress'
      ? (spec.ingress ?? []).map(({ from, ports }) => ({ peers: from, ports }))
      : (spec.egress ?? []).map(({ to, ports }) => ({ peers: to, ports }))
  const allowRules = rules.map((rule) => allowRuleOf({ facts, namespace, selected, direction, ...rule }))
  return {
    policy: `${namespace}/${metadata.name}`,
    direction,
    pods: addressesOf(selected),
    allowRules: [...allowRules, ...(direction === 'egress' ? apiRulesOf(facts, allowRules) : [])],
  }
}

function allowRuleOf(rule: {
  readonly facts: PolicyInput
  readonly namespace: string
  readonly selected: readonly PolicyPod[]
  readonly direction: PolicyDirection
  readonly peers: readonly NetworkPolicyPeer[] | undefined
  readonly ports: readonly NetworkPolicyPort[] | undefined
}): AllowRule {
  const { facts, namespace, selected, direction, peers = [], ports = [] } = rule
  const matches = peers.map((peer) => podsOf(facts, namespace, peer))
  const pods = facts.pods.filter((pod) => matches.some((isSelected) => isSelected(pod)))
  // A named port refers to the destination pod.
  const destinations = direction === 'ingress' ? selected : peers.length === 0 ? facts.pods : pods
  const ranges = ports.flatMap(rangeOf)
  const named = ports.flatMap((port) => namedPorts(port, destinations))
  return {
    peers:
      peers.length === 0
        ? undefined
        : {
            addresses: addressesOf(pods),
            blocks: peers
              .map(({ ipBlock }) =>
                ipBlock ? { cidr: ipBlock.cidr, except: ipBlock.except ?? [] } : undefined,
              )
              .filter(isDefined),
          },
    ports: ports.length === 0 ? undefined : { ranges, named },
  }
}

/**
 * Policies see a packet after its destination has been translated. So a rule that allows an apiserver, at its
 * own address or its alias, must also allow the destinations that such packets are translated to: the
 * apiserver's own port, and the load balancer on its host.
 */
function apiRulesOf(
  { apiservers = [], apiBalancerPort }: PolicyInput,
  rules: readonly AllowRule[],
): readonly AllowRule[] {
  const isAllowed = ({ published, target }: ApiserverEndpoint): boolean =>
    rules.some(
      (rule) =>
        allowsHost(rule, [published.host, target.host]) &&
        [published.port, target.port, usualApiPort].some((port) => allowsPort(rule, 'TCP', port)),
    )
  const named = apiservers.filter(isAllowed).flatMap(({ target }) =>
    [target.port, apiBalancerPort ?? target.port].map((port) => ({
      address: target.host,
      protocol: 'TCP',
      port,
    })),
  )
  return named.length === 0 ? [] : [{ peers: undefined, ports: { ranges: [], named } }]
}

/**
 * Whether a rule allows the host that has these addresses. An `except` that covers any of the addresses
 * excludes the host, so that an alias cannot bypass the exception.
 */
function allowsHost({ peers }: AllowRule, addresses: readonly string[]): boolean {
  const contains = (cidr: string): boolean => {
    const block = parseIpBlock(cidr)
    return addresses.map(parseIpAddress).some((address) => block && address && isInBlock(block, address))
  }
  return peers?.blocks.some(({ cidr, except }) => contains(cidr) && !except.some(contains)) ?? true
}

function allowsPort({ ports }: AllowRule, protocol: string, port: number): boolean {
  return (
    ports?.ranges.some((one) => one.protocol === protocol && one.first <= port && port <= one.last) ?? true
  )
}

function podsOf(
  { namespaces }: PolicyInput,
  namespace: string,
  { ipBlock, namespaceSelector, podSelector }: NetworkPolicyPeer,
): (pod: PolicyPod) => boolean {
  if (ipBlock) return () => false
  const isPod = selecting(podSelector ?? {})
  if (namespaceSelector === undefined) return (pod) => pod.namespace === namespace && isPod(pod.labels)
  const isNamespace = selecting(namespaceSelector)
  return (pod) => {
    // A namespace that is missing from the cache must not count as a namespace without labels, because a
    // `NotIn` selector would match that.
    const labels = namespaces.get(pod.namespace)
    return labels !== undefined && isNamespace(labels) && isPod(pod.labels)
  }
}

function selecting(labelSelector: LabelSelector): (labels: Readonly<Record<string, string>>) => boolean {
  const selector: Selector | undefined = tryLabelSelectorFrom(labelSelector)
  return (labels) => selector !== undefined && matchesLabels(selector, labels)
}

function rangeOf({ protocol = 'TCP', port, endPort }: NetworkPolicyPort): readonly PolicyPortRange[] {
  if (port === undefined) return [{ protocol, first: 0, last: 65_535 }]
  return typeof port === 'number' ? [{ protocol, first: port, last: endPort ?? port }] : []
}

function namedPorts(
  { protocol = 'TCP', port }: NetworkPolicyPort,
  destinations: readonly PolicyPod[],
): readonly ResolvedPort[] {
  if (typeof port !== 'string') return []
  return destinations.flatMap((pod) =>
    pod.ports
      .filter((own) => own.name === port && own.protocol === protocol)
      .flatMap((own) => pod.addresses.map((address) => ({ address, protocol, port: own.port }))),
  )
}

function addressesOf(pods: readonly PolicyPod[]): readonly string[] {
  return [...new Set(pods.flatMap(({ addresses }) => addresses))].sort()
}

/**
 * From NetworkPolicies to gates: which pods of this node are closed, and who may come in or go out all the
 * same. Pure, and in no kernel's words.
 *
 * A pod that no policy selects is open. One that some select is open for what any of them allows. Pods on the
 * node's own network are neither closed nor found by selectors: their address is the node's.
 * Source: networking.k8s.io/v1 NetworkPolicy, pkg/apis/networking/types.go.
 */
import { matchesLabels, type Selector, tryLabelSelectorFrom } from '../api/meta/selector.ts'
import type { LabelSelector, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, Pod } from '../api/types.ts'

export type Direction = 'ingress' | 'egress'

/** A pod as policies see it. */
export interface PolicyPod {
  readonly namespace: string
  readonly labels: Readonly<Record<string, string>>
  readonly addresses: readonly string[]
  readonly nodeName: string
  readonly ports: readonly { readonly name: string; readonly protocol: string; readonly port: number }[]
}

export interface PolicyFacts {
  readonly policies: readonly NetworkPolicy[]
  readonly pods: readonly PolicyPod[]
  /** Labels by namespace. */
  readonly namespaces: ReadonlyMap<string, Readonly<Record<string, string>>>
  readonly nodeName: string
}

export interface Block {
  readonly cidr: string
  readonly except: readonly string[]
}

/** Half of what a rule says: to or from whom. */
export interface Peers {
  readonly addresses: readonly string[]
  readonly blocks: readonly Block[]
}

export interface PortRange {
  readonly protocol: string
  readonly first: number
  /** Included. */
  readonly last: number
}

/** The port of a name, at an address that has it. */
export interface NamedPort {
  readonly address: string
  readonly protocol: string
  readonly port: number
}

/** What may pass: it must fit `peers` and one of the ports. */
export interface Opening {
  /** Undefined: everyone. */
  readonly peers: Peers | undefined
  /** Undefined: every port. */
  readonly ports: { readonly ranges: readonly PortRange[]; readonly named: readonly NamedPort[] } | undefined
}

/** One direction of one policy. */
export interface Gate {
  /** `namespace/name` */
  readonly policy: string
  readonly direction: Direction
  /** Addresses of this node's pods that it selects. */
  readonly pods: readonly string[]
  readonly openings: readonly Opening[]
}

/** The gates of this node, sorted; those that close no pod are left out. */
export function gatesOf(facts: PolicyFacts): readonly Gate[] {
  return facts.policies
    .flatMap((policy) =>
      (['ingress', 'egress'] as const).map((direction) => gateOf(facts, policy, direction)),
    )
    .filter((gate) => gate !== undefined)
    .sort((a, b) => (a.policy === b.policy ? 0 : a.policy < b.policy ? -1 : 1))
}

/** Undefined for pods that policies do not see. */
export function policyPodOf({ metadata, spec, status }: Pod): PolicyPod | undefined {
  const addresses = (status?.podIPs ?? [{ ip: status?.podIP ?? '' }])
    .map(({ ip }) => ip)
    .filter((ip) => ip !== '')
  const hasEnded = status?.phase === 'Succeeded' || status?.phase === 'Failed'
  if (addresses.length === 0 || hasEnded || spec?.hostNetwork === true) return undefined
  const containers = [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])]
  return {
    namespace: metadata.namespace ?? '',
    labels: metadata.labels ?? {},
    addresses,
    nodeName: spec?.nodeName ?? '',
    ports: containers
      .flatMap((container) => container.ports ?? [])
      .map(({ name = '', protocol = 'TCP', containerPort }) => ({ name, protocol, port: containerPort }))
      .filter(({ name }) => name !== ''),
  }
}

function gateOf(facts: PolicyFacts, policy: NetworkPolicy, direction: Direction): Gate | undefined {
  const { metadata, spec } = policy
  const type = direction === 'ingress' ? 'Ingress' : 'Egress'
  if (!(spec?.policyTypes ?? ['Ingress']).includes(type)) return undefined
  const namespace = metadata.namespace ?? ''
  const isSelected = selecting(spec?.podSelector ?? {})
  const selected = facts.pods.filter(
    (pod) => pod.nodeName === facts.nodeName && pod.namespace === namespace && isSelected(pod.labels),
  )
  if (selected.length === 0) return undefined
  const rules =
    direction === 'ingress'
      ? (spec?.ingress ?? []).map(({ from, ports }) => ({ peers: from, ports }))
      : (spec?.egress ?? []).map(({ to, ports }) => ({ peers: to, ports }))
  return {
    policy: `${namespace}/${metadata.name}`,
    direction,
    pods: addressesOf(selected),
    openings: rules.map((rule) => openingOf({ facts, namespace, selected, direction, ...rule })),
  }
}

function openingOf(rule: {
  readonly facts: PolicyFacts
  readonly namespace: string
  readonly selected: readonly PolicyPod[]
  readonly direction: Direction
  readonly peers: readonly NetworkPolicyPeer[] | undefined
  readonly ports: readonly NetworkPolicyPort[] | undefined
}): Opening {
  const { facts, namespace, selected, direction, peers = [], ports = [] } = rule
  const matches = peers.map((peer) => podsOf(facts, namespace, peer))
  const pods = facts.pods.filter((pod) => matches.some((isMeant) => isMeant(pod)))
  // A port's name means that of whoever is spoken to.
  const receivers = direction === 'ingress' ? selected : peers.length === 0 ? facts.pods : pods
  return {
    peers:
      peers.length === 0
        ? undefined
        : {
            addresses: addressesOf(pods),
            blocks: peers.flatMap(({ ipBlock }) =>
              ipBlock ? [{ cidr: ipBlock.cidr, except: ipBlock.except ?? [] }] : [],
            ),
          },
    ports:
      ports.length === 0
        ? undefined
        : { ranges: ports.flatMap(rangeOf), named: ports.flatMap((port) => namedPorts(port, receivers)) },
  }
}

function podsOf(
  { namespaces }: PolicyFacts,
  namespace: string,
  { ipBlock, namespaceSelector, podSelector }: NetworkPolicyPeer,
): (pod: PolicyPod) => boolean {
  if (ipBlock) return () => false
  const isPod = selecting(podSelector ?? {})
  if (namespaceSelector === undefined) return (pod) => pod.namespace === namespace && isPod(pod.labels)
  const isNamespace = selecting(namespaceSelector)
  return (pod) => isNamespace(namespaces.get(pod.namespace) ?? {}) && isPod(pod.labels)
}

function selecting(labelSelector: LabelSelector): (labels: Readonly<Record<string, string>>) => boolean {
  const selector: Selector | undefined = tryLabelSelectorFrom(labelSelector)
  return (labels) => selector !== undefined && matchesLabels(selector, labels)
}

function rangeOf({ protocol = 'TCP', port, endPort }: NetworkPolicyPort): readonly PortRange[] {
  if (port === undefined) return [{ protocol, first: 0, last: 65_535 }]
  return typeof port === 'number' ? [{ protocol, first: port, last: endPort ?? port }] : []
}

function namedPorts(
  { protocol = 'TCP', port }: NetworkPolicyPort,
  receivers: readonly PolicyPod[],
): readonly NamedPort[] {
  if (typeof port !== 'string') return []
  return receivers.flatMap((pod) =>
    pod.ports
      .filter((own) => own.name === port && own.protocol === protocol)
      .flatMap((own) => pod.addresses.map((address) => ({ address, protocol, port: own.port }))),
  )
}

function addressesOf(pods: readonly PolicyPod[]): readonly string[] {
  return [...new Set(pods.flatMap(({ addresses }) => addresses))].sort()
}

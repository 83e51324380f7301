/**
 * NetworkPolicy (networking.k8s.io/v1): restricts traffic to and from pods.
 *
 * Source: pkg/apis/networking.
 */
import { protocols } from '../core/container-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { type FieldError, forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { isStrictlyInside, parseIpBlock } from '../meta/ip-address.ts'
import { ipBlockProblems, ipBlockWarnings } from '../meta/ip-validation.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { portNameProblems, portNumberProblems } from '../meta/names.ts'
import { formatLabelSelector } from '../meta/selector.ts'
import type {
  IPBlock,
  NetworkPolicy,
  NetworkPolicyPeer,
  NetworkPolicyPort,
  NetworkPolicySpec,
} from '../types.ts'

const policyTypes = ['Egress', 'Ingress']

function withPortDefaults<R extends { readonly ports?: readonly NetworkPolicyPort[] | undefined }>(
  rule: R,
): R {
  const ports = mapList(rule.ports, (port) => withDefaults(port, { protocol: 'TCP' }))
  return ports === rule.ports ? rule : { ...rule, ports }
}

function setDefaults(policy: NetworkPolicy): NetworkPolicy {
  const given: NetworkPolicySpec = policy.spec ?? {}
  const types = (given.egress ?? []).length > 0 ? ['Ingress', 'Egress'] : ['Ingress']
  const spec = withDefaults(given, { podSelector: {}, policyTypes: types })
  return withFields(policy, {
    spec: withFields(spec, {
      ingress: mapList(spec.ingress, withPortDefaults),
      egress: mapList(spec.egress, withPortDefaults),
    }),
  })
}

function validatePorts(ports: readonly NetworkPolicyPort[] | undefined, at: string): FieldError[] {
  return (ports ?? []).flatMap((port, index) => {
    const field = `${at}.ports[${index}]`
    const problems: FieldError[] = []
    if (!protocols.includes(port.protocol ?? ''))
      problems.push(notSupported(`${field}.protocol`, port.protocol, protocols))
    return [...problems, ...portProblems(port, field)]
  })
}

function portProblems({ port, endPort }: NetworkPolicyPort, field: string): readonly FieldError[] {
  const end = (text: string) => invalidValue(`${field}.endPort`, endPort, text)
  if (typeof port === 'number') {
    const problems = portNumberProblems(port).map((text) => invalidValue(`${field}.port`, port, text))
    if (endPort === undefined) return problems
    if (endPort < port) problems.push(end('must be greater than or equal to `port`'))
    return [...problems, ...portNumberProblems(endPort).map(end)]
  }
  const which = port === undefined ? 'not specified' : 'non-numeric'
  const problems = endPort === undefined ? [] : [end(`may not be specified when \`port\` is ${which}`)]
  return port === undefined
    ? problems
    : [...problems, ...portNameProblems(port).map((text) => invalidValue(`${field}.port`, port, text))]
}

function validatePeers(peers: readonly NetworkPolicyPeer[] | undefined, at: string): readonly FieldError[] {
  return (peers ?? []).flatMap((peer, index) => {
    const field = `${at}[${index}]`
    const { ipBlock, namespaceSelector, podSelector } = peer
    const hasSelector = namespaceSelector !== undefined || podSelector !== undefined
    if (ipBlock === undefined && !hasSelector) return [required(field, 'must specify a peer')]
    return [
      ...validateLabelSelector(podSelector, `${field}.podSelector`),
      ...validateLabelSelector(namespaceSelector, `${field}.namespaceSelector`),
      ...(ipBlock === undefined ? [] : blockProblems(ipBlock, `${field}.ipBlock`)),
      ...(ipBlock !== undefined && hasSelector
        ? [forbiddenField(field, 'may not specify both ipBlock and another peer')]
        : []),
    ]
  })
}

function blockProblems({ cidr, except }: IPBlock, field: string): readonly FieldError[] {
  if (!cidr) return [required(`${field}.cidr`)]
  const outer = parseIpBlock(cidr)
  if (outer === undefined) return ipBlockProblems(`${field}.cidr`, cidr)
  return (except ?? []).flatMap((text, index) => {
    const at = `${field}.except[${index}]`
    const inner = parseIpBlock(text)
    if (inner === undefined) return ipBlockProblems(at, text)
    return isStrictlyInside(outer, inner) ? [] : [invalidValue(at, text, 'must be a strict subset of `cidr`')]
  })
}

function validate({ spec }: NetworkPolicy): readonly FieldError[] {
  return [
    ...validateLabelSelector(spec?.podSelector, 'spec.podSelector'),
    ...(spec?.ingress ?? []).flatMap(({ ports, from }, index) => [
      ...validatePorts(ports, `spec.ingress[${index}]`),
      ...validatePeers(from, `spec.ingress[${index}].from`),
    ]),
    ...(spec?.egress ?? []).flatMap(({ ports, to }, index) => [
      ...validatePorts(ports, `spec.egress[${index}]`),
      ...validatePeers(to, `spec.egress[${index}].to`),
    ]),
    ...((spec?.policyTypes?.length ?? 0) > 2
      ? [invalidValue('spec.policyTypes', spec?.policyTypes, 'may not specify more than two policyTypes')]
      : []),
    ...(spec?.policyTypes ?? []).flatMap((type, index) =>
      policyTypes.includes(type) ? [] : [notSupported(`spec.policyTypes[${index}]`, type, policyTypes)],
    ),
  ]
}

function peerWarnings(field: string, peers: readonly NetworkPolicyPeer[] = []): readonly string[] {
  return peers.flatMap(({ ipBlock }, index) => [
    ...ipBlockWarnings(`${field}[${index}].ipBlock.cidr`, ipBlock?.cidr ?? ''),
    ...(ipBlock?.except ?? []).flatMap((cidr, at) =>
      ipBlockWarnings(`${field}[${index}].ipBlock.except[${at}]`, cidr),
    ),
  ])
}

export const networkPolicies = defineKind<NetworkPolicy>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'NetworkPolicy',
  resource: 'networkpolicies',
  namespaced: true,
  definition: 'io.k8s.api.networking.v1.NetworkPolicy',
  shortNames: ['netpol'],
  hasGeneration: true,
  setDefaults,
  validate,
  warnings: ({ spec }) => [
    ...(spec?.ingress ?? []).flatMap(({ from }, index) => peerWarnings(`spec.ingress[${index}].from`, from)),
    ...(spec?.egress ?? []).flatMap(({ to }, index) => peerWarnings(`spec.egress[${index}].to`, to)),
  ],
  columns: [
    nameColumn(),
    column('Pod-Selector', 'The pods that the policy applies to.', ({ spec }) =>
      formatLabelSelector(spec?.podSelector),
    ),
    ageColumn(),
  ],
})

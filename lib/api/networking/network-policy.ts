/**
 * NetworkPolicy (networking.k8s.io/v1): restricts traffic to and from pods.
 *
 * Source: pkg/apis/networking.
 */
import { portProtocols, validatePortReference } from '../core/container-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, checkEnum, checkPort, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { isStrictlyInside, parseIpBlock } from '../meta/ip-address.ts'
import { ipBlockProblems, ipBlockWarnings } from '../meta/ip-validation.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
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

function portProblems(at: string, { protocol = '', port, endPort }: NetworkPolicyPort): FieldErrors {
  const end = (text: string) => endPort !== undefined && invalidValue(`${at}.endPort`, endPort, text)
  return collect(
    checkEnum(`${at}.protocol`, protocol, portProtocols),
    typeof port !== 'number' &&
      end(`may not be specified when \`port\` is ${port === undefined ? 'not specified' : 'non-numeric'}`),
    port !== undefined && validatePortReference(port, `${at}.port`),
    typeof port === 'number' && (endPort ?? port) < port && end('must be greater than or equal to `port`'),
    typeof port === 'number' && checkPort(`${at}.endPort`, endPort),
  )
}

function peerProblems(
  at: string,
  { ipBlock, namespaceSelector, podSelector }: NetworkPolicyPeer,
): FieldErrors {
  const hasSelector = namespaceSelector !== undefined || podSelector !== undefined
  return collect(
    !ipBlock && !hasSelector && required(at, 'must specify a peer'),
    validateLabelSelector(podSelector, `${at}.podSelector`),
    validateLabelSelector(namespaceSelector, `${at}.namespaceSelector`),
    ipBlock && blockProblems(ipBlock, `${at}.ipBlock`),
    ipBlock && hasSelector && forbiddenField(at, 'may not specify both ipBlock and another peer'),
  )
}

function blockProblems({ cidr, except }: IPBlock, field: string): FieldErrors {
  if (!cidr) return [required(`${field}.cidr`)]
  const outer = parseIpBlock(cidr)
  if (outer === undefined) return ipBlockProblems(`${field}.cidr`, cidr)
  return checkEach(`${field}.except`, except, (at, text) => {
    const inner = parseIpBlock(text)
    if (inner === undefined) return ipBlockProblems(at, text)
    return isStrictlyInside(outer, inner) ? [] : [invalidValue(at, text, 'must be a strict subset of `cidr`')]
  })
}

function validate({ spec = {} }: NetworkPolicy): FieldErrors {
  const { policyTypes: types = [] } = spec
  return collect(
    validateLabelSelector(spec.podSelector, 'spec.podSelector'),
    checkEach('spec.ingress', spec.ingress, (at, { ports, from }) =>
      collect(checkEach(`${at}.ports`, ports, portProblems), checkEach(`${at}.from`, from, peerProblems)),
    ),
    checkEach('spec.egress', spec.egress, (at, { ports, to }) =>
      collect(checkEach(`${at}.ports`, ports, portProblems), checkEach(`${at}.to`, to, peerProblems)),
    ),
    types.length > 2 && invalidValue('spec.policyTypes', types, 'may not specify more than two policyTypes'),
    checkEach('spec.policyTypes', types, (at, type) => checkEnum(at, type, policyTypes)),
  )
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

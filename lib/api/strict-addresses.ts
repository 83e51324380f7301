/**
 * Refuses ambiguous addresses in the fields that predate strict validation (KEP-4858). Leading zeros, the
 * third case of that KEP, are refused in every release by `parseIpAddress`.
 */
import { isDefined } from '../platform/narrowing.ts'
import { inKind, inPodSpecs, type KindFields } from './core/pod-paths.ts'
import type { Features } from './features.ts'
import type { KubeObject } from './kind.ts'
import type { FieldErrors } from './meta/field-checks.ts'
import { invalidValue } from './meta/field-error.ts'
import { findFields } from './meta/field-pattern.ts'
import { parseIpAddress, parseIpBlock } from './meta/ip-address.ts'

const addressFields: KindFields = [
  ...inPodSpecs('dnsConfig.nameservers.*', 'hostAliases.*.ip'),
  ...inKind('Endpoints', 'subsets.*.addresses|notReadyAddresses.*.ip'),
  ...inKind('EndpointSlice', 'endpoints.*.addresses.*'),
  ...inKind('Ingress', 'status.loadBalancer.ingress.*.ip'),
  ...inKind(
    'NetworkPolicy',
    'spec.ingress|egress.*.from|to.*.ipBlock.cidr',
    'spec.ingress|egress.*.from|to.*.ipBlock.except.*',
  ),
  ...inKind('Node', 'spec.podCIDRs.*'),
  ...inKind('Pod', 'status.podIPs|hostIPs.*.ip'),
  ...inKind(
    'Service',
    'spec.clusterIPs|externalIPs|loadBalancerSourceRanges.*',
    'status.loadBalancer.ingress.*.ip',
  ),
]

export function strictAddressProblems(object: KubeObject, features: Features): FieldErrors {
  if (!features.gates.StrictIPCIDRValidation) return []
  return addressFields
    .filter(([kind]) => kind === object.kind)
    .flatMap(([, pattern]) => findFields(object, pattern))
    .map(({ field, value }) => {
      const problem = ambiguityOf(String(value).trim())
      return problem ? invalidValue(field, value, problem) : undefined
    })
    .filter(isDefined)
}

function ambiguityOf(text: string): string | undefined {
  const block = parseIpBlock(text)
  const address = parseIpAddress(text.replace(/\/.*/, ''))
  if (address?.family === 'IPv6' && address.value >> 32n === 0xffffn)
    return `must not ${block ? 'have' : 'be'} an IPv4-mapped IPv6 address`
  return block?.hasHostBits ? 'must not have bits set beyond the prefix length' : undefined
}

/**
 * Selects a Service's IP families from its spec, its previous state and the cluster configuration.
 *
 *     SingleStack       the first family
 *     PreferDualStack   both families if the cluster is dual-stack
 *     RequireDualStack  both families, or an error
 *
 * Source: kubernetes pkg/registry/core/service/storage/alloc.go (initIPFamilyFields).
 */
import { type FieldError, invalidValue } from '../../lib/api/meta/field-error.ts'
import { type IpFamily, parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { ServiceSpec } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

export interface Families {
  readonly ipFamilyPolicy: string
  readonly ipFamilies: readonly IpFamily[]
  /** The requested IPs, in family order. Missing entries still need allocation. */
  readonly clusterIPs: readonly string[]
}

/** @param configured the cluster's families, primary first */
export function familiesOf(
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  configured: readonly IpFamily[],
): Families | readonly FieldError[] {
  const requested = requestedFamilies(spec, before)
  const problems = [...reductionProblems(requested, before), ...singleProblems(requested)]
  if (problems.length > 0) return problems
  const isHeadless = requested.clusterIPs[0] === 'None'
  const known = isHeadless
    ? []
    : requested.clusterIPs
        .map((address) => parseIpAddress(address)?.family)
        .filter((family) => family !== undefined)
  const families = [...requested.ipFamilies, ...known.slice(requested.ipFamilies.length)]
  if (isHeadless && Object.keys(spec.selector ?? {}).length === 0)
    return { ...requested, ...selectorlessFamilies(requested.policy, families, configured) }
  const isRequired = requested.policy === 'RequireDualStack'
  if (isRequired && configured.length < 2)
    return [
      invalidValue(
        'spec.ipFamilyPolicy',
        requested.policy,
        'this cluster is not configured for dual-stack services',
      ),
    ]
  const missing = families
    .map((family, index) =>
      configured.includes(family)
        ? undefined
        : invalidValue(`spec.ipFamilies[${index}]`, family, 'not configured on this cluster'),
    )
    .filter(isDefined)
  if (missing.length > 0) return missing
  const policy = requested.policy ?? 'SingleStack'
  const ipFamilies =
    policy === 'SingleStack' ? withFirst(families, configured) : withBoth(families, configured)
  return { ipFamilyPolicy: policy, ipFamilies, clusterIPs: requested.clusterIPs }
}

interface Requested {
  readonly policy: string | undefined
  readonly ipFamilies: readonly IpFamily[]
  readonly clusterIPs: readonly string[]
}

/** Switching to SingleStack without changing the other fields releases the secondary family and IP. */
function requestedFamilies(spec: ServiceSpec, before: ServiceSpec | undefined): Requested {
  const clusterIPs = spec.clusterIPs?.length ? spec.clusterIPs : spec.clusterIP ? [spec.clusterIP] : []
  const ipFamilies = (spec.ipFamilies ?? []).map((family): IpFamily => (family === 'IPv6' ? 'IPv6' : 'IPv4'))
  const isDouble = clusterIPs.length === 2 || ipFamilies.length === 2
  const policy = spec.ipFamilyPolicy ?? (isDouble ? 'RequireDualStack' : undefined)
  if (policy !== 'SingleStack' || before === undefined) return { policy, ipFamilies, clusterIPs }
  return {
    policy,
    ipFamilies: deepEqual(spec.ipFamilies, before.ipFamilies) ? ipFamilies.slice(0, 1) : ipFamilies,
    clusterIPs: deepEqual(spec.clusterIPs, before.clusterIPs) ? clusterIPs.slice(0, 1) : clusterIPs,
  }
}

function reductionProblems(requested: Requested, before: ServiceSpec | undefined): readonly FieldError[] {
  const { policy, ipFamilies, clusterIPs } = requested
  if (before === undefined || before.clusterIP === 'None' || policy === 'SingleStack') return []
  const text = (what: string) => `must be 'SingleStack' to release the secondary ${what}`
  const isReduced = (now: readonly string[], then: readonly string[] | undefined) =>
    now.length === 1 && then?.length === 2
  return [
    ...(isReduced(clusterIPs, before.clusterIPs) ? [text('cluster IP')] : []),
    ...(isReduced(ipFamilies, before.ipFamilies) ? [text('IP family')] : []),
  ].map((found) => invalidValue('spec.ipFamilyPolicy', policy, found))
}

function singleProblems({ policy, ipFamilies, clusterIPs }: Requested): readonly FieldError[] {
  if (policy !== 'SingleStack') return []
  const text = (what: string) =>
    `must be 'RequireDualStack' or 'PreferDualStack' when multiple ${what} are specified`
  return [
    ...(clusterIPs.length === 2 ? [text('cluster IPs')] : []),
    ...(ipFamilies.length === 2 ? [text('IP families')] : []),
  ].map((found) => invalidValue('spec.ipFamilyPolicy', policy, found))
}

/** A headless Service without a selector has user-managed endpoints, which can be of any family. */
function selectorlessFamilies(
  policy: string | undefined,
  families: readonly IpFamily[],
  configured: readonly IpFamily[],
): Pick<Families, 'ipFamilyPolicy' | 'ipFamilies'> {
  const ipFamilyPolicy = policy ?? 'RequireDualStack'
  const first = withFirst(families, configured)
  const ipFamilies = ipFamilyPolicy === 'SingleStack' ? first : withBoth(first, ['IPv4', 'IPv6'])
  return { ipFamilyPolicy, ipFamilies }
}

function withFirst(families: readonly IpFamily[], configured: readonly IpFamily[]): readonly IpFamily[] {
  return families.length > 0 ? families : configured.slice(0, 1)
}

function withBoth(families: readonly IpFamily[], configured: readonly IpFamily[]): readonly IpFamily[] {
  return [...families, ...configured.filter((family) => !families.includes(family))]
}

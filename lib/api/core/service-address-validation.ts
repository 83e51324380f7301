/**
 * Validates a Service's cluster IPs and IP families on create and update.
 *
 * A secondary IP or family can be added or removed. The primary one is immutable once set.
 *
 * Source: kubernetes pkg/apis/core/validation (ValidateServiceClusterIPsRelatedFields,
 * validateUpgradeDowngrade…).
 */
import { isDefined } from '../../platform/narrowing.ts'
import {
  checkEach,
  checkEnum,
  checkUnique,
  collect,
  forbidFields,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue } from '../meta/field-error.ts'
import { parseIpAddress } from '../meta/ip-address.ts'
import { ipAddressProblems, nonSpecialIpProblems } from '../meta/ip-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { Service, ServiceSpec } from '../types.ts'

const families = ['IPv4', 'IPv6']
const familyPolicies = ['PreferDualStack', 'RequireDualStack', 'SingleStack']
const at = 'spec.clusterIPs'

export function addressProblems(spec: ServiceSpec): FieldErrors {
  return collect(
    spec.type === 'ExternalName' ? externalNameProblems(spec) : clusterAddressProblems(spec),
    checkEach('spec.externalIPs', spec.externalIPs, nonSpecialIpProblems),
  )
}

export function addressChangeProblems(next: Service, previous: Service): FieldErrors {
  const after = next.spec ?? {}
  const before = previous.spec ?? {}
  if (after.type === 'ExternalName' || before.type === 'ExternalName') return []
  const isHeadless = (spec: ServiceSpec) => spec.clusterIP === 'None'
  return collect(
    !(isHeadless(after) && isHeadless(before)) &&
      primaryChangeProblems(at, before.clusterIPs, after.clusterIPs),
    // A headless Service without a selector may have any families.
    !isHeadless(after) && primaryChangeProblems('spec.ipFamilies', before.ipFamilies, after.ipFamilies),
  )
}

function primaryChangeProblems(
  field: string,
  before: readonly string[] = [],
  after: readonly string[] = [],
): FieldErrors {
  const text = `primary ${field === at ? 'clusterIP' : 'ipFamily'} can not be unset`
  if (before.length > 0 && after.length === 0) return [invalidValue(`${field}[0]`, after, text)]
  return before
    .map((value, index) =>
      after[index] === undefined || after[index] === value
        ? undefined
        : invalidValue(`${field}[${index}]`, after, 'may not change once set'),
    )
    .filter(isDefined)
}

function externalNameProblems(spec: ServiceSpec): FieldErrors {
  const { clusterIP = '', clusterIPs = [], ipFamilies = [], externalName } = spec
  const text = 'may not be set for ExternalName services'
  return collect(
    (clusterIPs.length > 0 || clusterIP !== '') && forbiddenField(at, text),
    ipFamilies.length > 0 && forbiddenField('spec.ipFamilies', text),
    forbidFields('spec', spec, ['ipFamilyPolicy'], text),
    requireText('spec.externalName', externalName?.replace(/\.$/, ''), dns1123SubdomainProblems),
  )
}

function clusterAddressProblems(spec: ServiceSpec): FieldErrors {
  const own = spec.clusterIP ? [spec.clusterIP] : []
  const addresses = spec.clusterIPs?.length ? spec.clusterIPs : own
  const isHeadless = addresses[0] === 'None' || spec.clusterIP === 'None'
  return collect(
    syncProblems(spec),
    checkEach('spec.ipFamilies', spec.ipFamilies, (field, family) => checkEnum(field, family, families)),
    checkUnique('spec.ipFamilies', spec.ipFamilies),
    checkEnum('spec.ipFamilyPolicy', spec.ipFamilyPolicy, familyPolicies),
    isHeadless &&
      spec.type !== 'ClusterIP' &&
      invalidValue(`${at}[0]`, 'None', `may not be set to 'None' for ${spec.type} services`),
    isHeadless
      ? addresses.length > 1 && invalidValue(at, addresses, "'None' must be the first and only value")
      : familyProblems(addresses, spec),
  )
}

/** `clusterIP` must equal `clusterIPs[0]`. */
function syncProblems({ clusterIP = '', clusterIPs = [] }: ServiceSpec): FieldErrors {
  if (clusterIP === '' && clusterIPs.length > 0)
    return [invalidValue(at, clusterIPs, 'must be empty when `clusterIP` is not specified')]
  if (clusterIPs[0] === undefined || clusterIPs[0] === clusterIP) return []
  return [invalidValue(at, clusterIPs, 'first value must match `clusterIP`')]
}

function familyProblems(addresses: readonly string[], { ipFamilies = [] }: ServiceSpec): FieldErrors {
  const tooMany = addresses.length > 2 && invalidValue(at, addresses, 'may only hold up to 2 values')
  const malformed = checkEach(at, addresses, ipAddressProblems)
  if (malformed.length > 0) return collect(tooMany, malformed)
  const found = addresses.map((address) => parseIpAddress(address)?.family)
  return collect(
    tooMany,
    addresses.length > 1 &&
      found[0] === found[1] &&
      invalidValue(at, addresses, 'may specify no more than one IP for each IP family'),
    addresses
      .map((address, index) => {
        const wanted = ipFamilies[index] ?? ''
        const text = `expected an ${wanted} value as indicated by \`ipFamilies[${index}]\``
        return wanted !== found[index] && families.includes(wanted)
          ? invalidValue(`${at}[${index}]`, address, text)
          : undefined
      })
      .filter(isDefined),
  )
}

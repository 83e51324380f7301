/**
 * Validates a Service's cluster IPs and IP families on create and update.
 *
 * A secondary IP or family can be added or removed. The primary one is immutable once set.
 *
 * Source: kubernetes pkg/apis/core/validation (ValidateServiceClusterIPsRelatedFields,
 * validateUpgradeDowngrade…).
 */
import type { FieldError } from '../meta/field-error.ts'
import { duplicate, forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { parseIpAddress } from '../meta/ip-address.ts'
import { ipAddressProblems, nonSpecialIpProblems } from '../meta/ip-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { Service, ServiceSpec } from '../types.ts'

const families = ['IPv4', 'IPv6']
const familyPolicies = ['PreferDualStack', 'RequireDualStack', 'SingleStack']
const at = 'spec.clusterIPs'

export function addressProblems(spec: ServiceSpec): readonly FieldError[] {
  return [
    ...(spec.type === 'ExternalName' ? externalNameProblems(spec) : clusterAddressProblems(spec)),
    ...(spec.externalIPs ?? []).flatMap((address, index) =>
      nonSpecialIpProblems(`spec.externalIPs[${index}]`, address),
    ),
  ]
}

export function addressChangeProblems(next: Service, previous: Service): readonly FieldError[] {
  const [after, before] = [next.spec ?? {}, previous.spec ?? {}]
  if (after.type === 'ExternalName' || before.type === 'ExternalName') return []
  const isHeadless = (spec: ServiceSpec) => spec.clusterIP === 'None'
  return [
    ...(isHeadless(after) && isHeadless(before)
      ? []
      : primaryChangeProblems(at, before.clusterIPs ?? [], after.clusterIPs ?? [])),
    // A headless Service without a selector may have any families.
    ...(isHeadless(after)
      ? []
      : primaryChangeProblems('spec.ipFamilies', before.ipFamilies ?? [], after.ipFamilies ?? [])),
  ]
}

function primaryChangeProblems(
  field: string,
  before: readonly string[],
  after: readonly string[],
): FieldError[] {
  if (before.length > 0 && after.length === 0) {
    return [
      invalidValue(
        `${field}[0]`,
        after,
        `primary ${field === at ? 'clusterIP' : 'ipFamily'} can not be unset`,
      ),
    ]
  }
  return before.flatMap((value, index) =>
    after[index] === undefined || after[index] === value
      ? []
      : [invalidValue(`${field}[${index}]`, after, 'may not change once set')],
  )
}

function externalNameProblems(spec: ServiceSpec): FieldError[] {
  const text = 'may not be set for ExternalName services'
  const problems: FieldError[] = []
  if ((spec.clusterIPs ?? []).length > 0 || (spec.clusterIP ?? '') !== '')
    problems.push(forbiddenField(at, text))
  if ((spec.ipFamilies ?? []).length > 0) problems.push(forbiddenField('spec.ipFamilies', text))
  if (spec.ipFamilyPolicy !== undefined) problems.push(forbiddenField('spec.ipFamilyPolicy', text))
  const name = (spec.externalName ?? '').replace(/\.$/, '')
  if (name === '') return [...problems, required('spec.externalName')]
  return [
    ...problems,
    ...dns1123SubdomainProblems(name).map((problem) => invalidValue('spec.externalName', name, problem)),
  ]
}

function clusterAddressProblems(spec: ServiceSpec): FieldError[] {
  const own = spec.clusterIP ? [spec.clusterIP] : []
  const addresses = spec.clusterIPs?.length ? spec.clusterIPs : own
  const problems = [...syncProblems(spec), ...familyProblems(spec)]
  const isHeadless = addresses[0] === 'None' || spec.clusterIP === 'None'
  if (isHeadless && spec.type !== 'ClusterIP')
    problems.push(invalidValue(`${at}[0]`, 'None', `may not be set to 'None' for ${spec.type} services`))
  if (isHeadless) {
    if (addresses.length > 1)
      problems.push(invalidValue(at, addresses, "'None' must be the first and only value"))
    return problems
  }
  const invalid = addresses.flatMap((address, index) => ipAddressProblems(`${at}[${index}]`, address))
  if (addresses.length > 2) problems.push(invalidValue(at, addresses, 'may only hold up to 2 values'))
  if (invalid.length > 0) return [...problems, ...invalid]
  const found = addresses.map((address) => parseIpAddress(address)?.family)
  if (addresses.length > 1 && found[0] === found[1])
    problems.push(invalidValue(at, addresses, 'may specify no more than one IP for each IP family'))
  addresses.forEach((address, index) => {
    const wanted = spec.ipFamilies?.[index]
    if (wanted === undefined || wanted === found[index] || !families.includes(wanted)) return
    const text = `expected an ${wanted} value as indicated by \`ipFamilies[${index}]\``
    problems.push(invalidValue(`${at}[${index}]`, address, text))
  })
  return problems
}

/** `clusterIP` must equal `clusterIPs[0]`. */
function syncProblems({ clusterIP = '', clusterIPs = [] }: ServiceSpec): FieldError[] {
  if (clusterIP === '' && clusterIPs.length > 0)
    return [invalidValue(at, clusterIPs, 'must be empty when `clusterIP` is not specified')]
  if (clusterIPs[0] === undefined || clusterIPs[0] === clusterIP) return []
  return [invalidValue(at, clusterIPs, 'first value must match `clusterIP`')]
}

function familyProblems({ ipFamilies = [], ipFamilyPolicy }: ServiceSpec): FieldError[] {
  const problems = ipFamilies.flatMap((family, index) => {
    const field = `spec.ipFamilies[${index}]`
    if (!families.includes(family)) return [notSupported(field, family, families)]
    return ipFamilies.indexOf(family) < index ? [duplicate(field, family)] : []
  })
  return ipFamilyPolicy === undefined || familyPolicies.includes(ipFamilyPolicy)
    ? problems
    : [...problems, notSupported('spec.ipFamilyPolicy', ipFamilyPolicy, familyPolicies)]
}

/**
 * The names of drivers, pools, devices and attributes, and the well-known names of dynamic resource
 * allocation.
 */
import { checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'

/** Keeps an allocated claim until its devices have been released. */
export const claimFinalizer = 'resource.kubernetes.io/delete-protection'
/** On a claim that was created from a template, this annotation holds the claim's name in the pod's spec. */
export const podClaimAnnotation = 'resource.kubernetes.io/pod-claim-name'
/** A namespace with this label may use devices that other claims hold. */
export const adminAccessLabel = 'resource.kubernetes.io/admin-access'

export interface DeviceName {
  readonly driver: string
  readonly pool: string
  readonly device: string
}

/** Unique in the cluster. */
export function deviceIdOf({ driver, pool, device }: DeviceName): string {
  return `${driver}/${pool}/${device}`
}

/** Adds the domain to the name of an attribute or capacity. The default domain is the driver's name. */
export function qualify(driver: string, name: string): string {
  return name.includes('/') ? name : `${driver}/${name}`
}

export function driverProblems(name: string): readonly string[] {
  return name.length > 63
    ? ['must be no more than 63 characters']
    : dns1123SubdomainProblems(name.toLowerCase())
}

export function poolProblems(name: string): readonly string[] {
  return name.length > 253
    ? ['must be no more than 253 characters']
    : name.split('/').flatMap(dns1123SubdomainProblems)
}

export function deviceNameProblems(at: string, { driver, pool, device }: DeviceName): FieldErrors {
  return collect(
    requireText(`${at}.driver`, driver, driverProblems),
    requireText(`${at}.pool`, pool, poolProblems),
    requireText(`${at}.device`, device, dns1123LabelProblems),
  )
}

export function attributeNameProblems(name: string): readonly string[] {
  const parts = name.split('/')
  const id = parts.pop() ?? ''
  return [
    ...(parts.length > 0 ? driverProblems(parts.join('/')) : []),
    ...(/^[A-Za-z_]\w{0,31}$/.test(id) ? [] : ['the name must be a C identifier of at most 32 characters']),
  ]
}

export function qualifiedAttributeProblems(field: string, name: string | undefined): FieldErrors {
  if (name === undefined || name.includes('/')) return checkText(field, name, attributeNameProblems)
  return [
    invalidValue(field, name, 'a fully qualified name must be a domain and a name separated by a slash'),
  ]
}

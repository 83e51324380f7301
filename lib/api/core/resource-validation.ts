/**
 * Validates resource names and quantities.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { checkText, collect, type FieldErrors, type TextRule } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { compareQuantities, tryParseQuantity, zeroQuantity } from '../meta/quantity.ts'
import type { ResourceRequirements } from '../types.ts'

type Amounts = Readonly<Record<string, string | number>>

const containerResources = /^(cpu|memory|ephemeral-storage)$|^hugepages-/
const countedResources =
  /^(pods|resourcequotas|services(\.\w+)?|replicationcontrollers|secrets|configmaps|persistentvolumeclaims)$/
const hugePages = 'hugepages-'
const nanoPerUnit = 1_000_000_000n

export function isExtended(name: string): boolean {
  return name.includes('/') && !name.includes('kubernetes.io/')
}

/** Huge pages and extended resources cannot be overcommitted. */
export function isOvercommitAllowed(name: string): boolean {
  return !isExtended(name) && !name.startsWith(hugePages)
}

/** For the resources of a container or a pod. */
export function resourceNameProblems(name: string): readonly string[] {
  const problems = qualifiedNameProblems(name)
  if (problems.length > 0) return problems
  if (isExtended(name) && name.startsWith('requests.'))
    return ["doesn't follow extended resource name standard"]
  if (name.includes('/') || containerResources.test(name)) return []
  return name === 'storage'
    ? ['must be a standard resource for containers']
    : ['must be a standard resource type or fully qualified']
}

export function amountProblems(field: string, name: string, amount: string | number): FieldErrors {
  return checkText(field, String(amount), (text) => {
    const nano = tryParseQuantity(text)?.nano
    if (nano === undefined) return ['must be a quantity']
    if (nano < 0n) return ['must be greater than or equal to 0']
    return (isExtended(name) || countedResources.test(name)) && nano % nanoPerUnit !== 0n
      ? ['must be an integer']
      : []
  })
}

/** Validates the quantities in a resource list, and its names if `nameRule` is given. */
export function validateAmounts(
  field: string,
  amounts: Amounts | undefined,
  nameRule?: TextRule,
): FieldErrors {
  return Object.entries(amounts ?? {}).flatMap(([name, amount]) =>
    collect(
      nameRule && checkText(`${field}[${name}]`, name, nameRule),
      amountProblems(`${field}[${name}]`, name, amount),
    ),
  )
}

export function validateResources(resources: ResourceRequirements | undefined, field: string): FieldErrors {
  const { limits = {}, requests = {} } = resources ?? {}
  const names = [...Object.keys(limits), ...Object.keys(requests)]
  return collect(
    validateAmounts(`${field}.limits`, limits, resourceNameProblems),
    validateAmounts(`${field}.requests`, requests, resourceNameProblems),
    pageProblems(`${field}.limits`, limits),
    pageProblems(`${field}.requests`, requests),
    Object.entries(requests).flatMap(([name, request]) =>
      requestProblems(field, name, { request, limit: limits[name] }),
    ),
    names.some((name) => name.startsWith(hugePages)) &&
      !names.includes('cpu') &&
      !names.includes('memory') &&
      forbiddenField(field, 'HugePages require cpu or memory'),
  )
}

/** `100m` of memory is a tenth of a byte, and usually a typo for `100M`. */
export function fractionWarnings(amounts: Amounts | undefined, at: string): readonly string[] {
  return ['memory', 'ephemeral-storage', 'storage']
    .filter((name) => (tryParseQuantity(amounts?.[name])?.nano ?? 0n) % nanoPerUnit !== 0n)
    .map(
      (name) => `${at}[${name}]: fractional byte value "${amounts?.[name]}" is invalid, must be an integer`,
    )
}

function pageProblems(field: string, amounts: Amounts): FieldErrors {
  return Object.entries(amounts)
    .map(([name, amount]) => {
      if (!name.startsWith(hugePages)) return undefined
      const page = tryParseQuantity(name.slice(hugePages.length))?.nano ?? 0n
      if (page > 0n && (tryParseQuantity(amount)?.nano ?? 0n) % page === 0n) return undefined
      return invalidValue(
        `${field}[${name}]`,
        amount,
        `${amount} is not positive integer multiple of ${name}`,
      )
    })
    .filter(isDefined)
}

function requestProblems(
  field: string,
  name: string,
  { request, limit }: Record<'request' | 'limit', string | number | undefined>,
): FieldErrors {
  const isExact = !isOvercommitAllowed(name)
  if (limit === undefined)
    return collect(
      isExact && required(`${field}.limits`, 'Limit must be set for non overcommitable resources'),
    )
  const order = compareQuantities(
    tryParseQuantity(request) ?? zeroQuantity,
    tryParseQuantity(limit) ?? zeroQuantity,
  )
  const isWithinLimit = isExact ? order === 0 : order <= 0
  if (isWithinLimit) return []
  return [
    invalidValue(
      `${field}.requests`,
      String(request),
      `must be ${isExact ? '' : 'less than or '}equal to ${name} limit of ${limit}`,
    ),
  ]
}

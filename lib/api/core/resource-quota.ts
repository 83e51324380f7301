/** ResourceQuota (v1): limits total resource usage in a namespace. */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { canonicalQuantity, compareQuantities, parseQuantity } from '../meta/quantity.ts'
import type { ResourceQuota, ResourceQuotaSpec, ScopedResourceSelectorRequirement } from '../types.ts'
import { scopesOf } from './quota/scopes.ts'
import { quotaSubjectOf } from './quota/usage.ts'
import { validateAmounts } from './resource-validation.ts'

const scopeNames = [
  'BestEffort',
  'CrossNamespacePodAffinity',
  'NotBestEffort',
  'NotTerminating',
  'PriorityClass',
  'Terminating',
  'VolumeAttributesClass',
]
const operators = ['DoesNotExist', 'Exists', 'In', 'NotIn']
/** Mutually exclusive scopes. */
const opposites = [
  ['BestEffort', 'NotBestEffort'],
  ['Terminating', 'NotTerminating'],
] as const

function quotaNameProblems(name: string): readonly string[] {
  const problems = qualifiedNameProblems(name)
  return problems.length > 0 || name.includes('/') || quotaSubjectOf(name)
    ? problems
    : ['must be a standard resource for quota']
}

/** Whether a scope can track a resource. For example, BestEffort pods have no compute resources to track. */
function isForScope(name: string, scope: string): boolean {
  if (name.includes('/')) return true
  if (scope === 'VolumeAttributesClass')
    return name === 'persistentvolumeclaims' || name === 'requests.storage'
  return name === 'pods' || (scope !== 'BestEffort' && /^(requests\.|limits\.)?(cpu|memory)$/.test(name))
}

function hasOpposites(scopes: readonly string[]): boolean {
  return opposites.some((pair) => pair.every((scope) => scopes.includes(scope)))
}

function validateScopes(spec: ResourceQuotaSpec | undefined): FieldErrors {
  const scopes = spec?.scopes ?? []
  const expressions = spec?.scopeSelector?.matchExpressions ?? []
  const problems = collect(
    checkEach('spec.scopes', scopes, (at, scope) => checkEnum(at, scope, scopeNames)),
    checkEach('spec.scopeSelector.matchExpressions', expressions, expressionProblems),
    [scopes, expressions.map(({ scopeName }) => scopeName)].some(hasOpposites) &&
      invalidValue('spec.scopes', scopes, 'conflicting scopes'),
  )
  if (problems.length > 0) return problems
  const isSupported = (name: string) => scopesOf(spec).every(({ scopeName }) => isForScope(name, scopeName))
  if (Object.keys(spec?.hard ?? {}).every(isSupported)) return []
  return [invalidValue('spec.scopes', scopes, 'unsupported scope applied to resource')]
}

function expressionProblems(at: string, expression: Partial<ScopedResourceSelectorRequirement>): FieldErrors {
  const { scopeName = '', operator = '', values = [] } = expression
  const missing = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
  const surplus = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
  return collect(
    checkEnum(`${at}.scopeName`, scopeName, scopeNames),
    checkEnum(`${at}.operator`, operator, operators),
    operators.includes(operator) &&
      operator !== 'Exists' &&
      !scopeName.endsWith('Class') &&
      invalidValue(`${at}.operator`, operator, `must be 'Exists' when scope is ${scopeName}`),
    operator === 'In' || operator === 'NotIn'
      ? values.length === 0 && required(`${at}.values`, missing)
      : values.length > 0 && invalidValue(`${at}.values`, values, surplus),
  )
}

function validate({ spec }: ResourceQuota): FieldErrors {
  return [...validateAmounts('spec.hard', spec?.hard, quotaNameProblems), ...validateScopes(spec)]
}

function validateUpdate(next: ResourceQuota, previous: ResourceQuota): FieldErrors {
  const scopes = next.spec?.scopes ?? []
  const before = previous.spec?.scopes ?? []
  if (deepEqual([...new Set(scopes)].sort(), [...new Set(before)].sort())) return []
  return [invalidValue('spec.scopes', scopes, 'field is immutable')]
}

function warnings({ spec }: ResourceQuota, { minor }: Features): readonly string[] {
  const hard = minor >= 35 ? (spec?.hard ?? {}) : {}
  return ['cpu', 'memory', 'storage', 'ephemeral-storage']
    .map((name) => {
      const isShort = hard[`requests.${name}`] === undefined && !name.endsWith('storage')
      const key = isShort ? name : `requests.${name}`
      const request = hard[key]
      const limit = hard[`limits.${name}`]
      return request !== undefined &&
        limit !== undefined &&
        compareQuantities(parseQuantity(request), parseQuantity(limit)) > 0
        ? `ResourceQuota ${key} (${canonicalQuantity(request)}) should be less than limits.${name} (${canonicalQuantity(limit)})`
        : undefined
    })
    .filter(isDefined)
}

function usageText({ status }: ResourceQuota, wantsLimits: boolean): string {
  return Object.keys(status?.hard ?? {})
    .filter((name) => name.startsWith('limits.') === wantsLimits)
    .sort()
    .map(
      (name) =>
        `${name}: ${canonicalQuantity(status?.used?.[name] ?? '0')}/${canonicalQuantity(status?.hard?.[name] ?? '0')}`,
    )
    .join(', ')
}

const columns: readonly TableColumn<ResourceQuota>[] = [
  nameColumn(),
  column('Request', 'Used and hard amounts of requests and object counts.', (quota) =>
    usageText(quota, false),
  ),
  column('Limit', 'Used and hard amounts of limits.', (quota) => usageText(quota, true)),
  ageColumn(),
]

export const resourceQuotas = defineKind<ResourceQuota>({
  group: '',
  version: 'v1',
  kind: 'ResourceQuota',
  resource: 'resourcequotas',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.ResourceQuota',
  deletionReturnsObject: true,
  shortNames: ['quota'],
  hasStatus: true,
  warnings,
  validate,
  validateUpdate,
  validateStatusUpdate: ({ status }) =>
    collect(
      validateAmounts('status.hard', status?.hard, quotaNameProblems),
      validateAmounts('status.used', status?.used, quotaNameProblems),
    ),
  columns,
})

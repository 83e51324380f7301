/** ResourceQuota (v1): limits total resource usage in a namespace. */
import type { Features } from '../features.ts'
import type { Column } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { collect } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { canonicalQuantity, compareQuantities, parseQuantity } from '../meta/quantity.ts'
import type { ResourceQuota, ResourceQuotaSpec } from '../types.ts'
import { scopesOf } from './quota/scopes.ts'
import { subjectOf } from './quota/usage.ts'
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
  return problems.length > 0 || name.includes('/') || subjectOf(name)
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

function validateScopes(spec: ResourceQuotaSpec | undefined): FieldError[] {
  const scopes = spec?.scopes ?? []
  const expressions = spec?.scopeSelector?.matchExpressions ?? []
  const all = scopesOf(spec).map(({ scopeName }) => scopeName)
  const problems = scopes.flatMap((scope, index) =>
    scopeNames.includes(scope) ? [] : [notSupported(`spec.scopes[${index}]`, scope, scopeNames)],
  )
  expressions.forEach(({ scopeName, operator, values = [] }, index) => {
    const at = `spec.scopeSelector.matchExpressions[${index}]`
    if (!scopeNames.includes(scopeName)) problems.push(notSupported(`${at}.scopeName`, scopeName, scopeNames))
    if (!operators.includes(operator)) problems.push(notSupported(`${at}.operator`, operator, operators))
    else if (operator !== 'Exists' && !scopeName?.endsWith('Class'))
      problems.push(invalidValue(`${at}.operator`, operator, `must be 'Exists' when scope is ${scopeName}`))
    const needsValues = operator === 'In' || operator === 'NotIn'
    if (!needsValues && values.length > 0)
      problems.push(
        invalidValue(
          `${at}.values`,
          values,
          "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector",
        ),
      )
    if (needsValues && values.length === 0) {
      problems.push(
        required(
          `${at}.values`,
          "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
        ),
      )
    }
  })
  if ([scopes, expressions.map(({ scopeName }) => scopeName)].some(hasOpposites)) {
    problems.push(invalidValue('spec.scopes', scopes, 'conflicting scopes'))
  }
  const hasUnsupportedScope = Object.keys(spec?.hard ?? {}).some((name) =>
    all.some((scope) => !isForScope(name, scope)),
  )
  if (hasUnsupportedScope && problems.length === 0) {
    problems.push(invalidValue('spec.scopes', scopes, 'unsupported scope applied to resource'))
  }
  return problems
}

function validate({ spec }: ResourceQuota): readonly FieldError[] {
  return [...validateAmounts('spec.hard', spec?.hard, quotaNameProblems), ...validateScopes(spec)]
}

function validateUpdate(next: ResourceQuota, previous: ResourceQuota): readonly FieldError[] {
  const [scopes, before] = [next.spec?.scopes ?? [], previous.spec?.scopes ?? []]
  if (deepEqual([...new Set(scopes)].sort(), [...new Set(before)].sort())) return []
  return [invalidValue('spec.scopes', scopes, 'field is immutable')]
}

function warnings({ spec }: ResourceQuota, { minor }: Features): readonly string[] {
  const hard = minor >= 35 ? (spec?.hard ?? {}) : {}
  return ['cpu', 'memory', 'storage', 'ephemeral-storage'].flatMap((name) => {
    const isShort = hard[`requests.${name}`] === undefined && !name.endsWith('storage')
    const key = isShort ? name : `requests.${name}`
    const [request, limit] = [hard[key], hard[`limits.${name}`]]
    return request !== undefined &&
      limit !== undefined &&
      compareQuantities(parseQuantity(request), parseQuantity(limit)) > 0
      ? [
          `ResourceQuota ${key} (${canonicalQuantity(request)}) should be less than limits.${name} (${canonicalQuantity(limit)})`,
        ]
      : []
  })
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

const columns: readonly Column<ResourceQuota>[] = [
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

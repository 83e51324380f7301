/**
 * Validates the request matching rules of webhooks, policies and bindings.
 *
 * Source: kubernetes pkg/apis/admissionregistration/validation/validation.go.
 */
import {
  checkEach,
  checkEnum,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, notSupported, required } from '../meta/field-error.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { pathSegmentProblems } from '../meta/names.ts'
import type { MatchResources, NamedRuleWithOperations } from '../types.ts'

export const failurePolicies = ['Fail', 'Ignore']
export const matchPolicies = ['Equivalent', 'Exact']
export const reinvocationPolicies = ['IfNeeded', 'Never']
const operations = ['*', 'CONNECT', 'CREATE', 'DELETE', 'UPDATE']

export function validateRule(at: string, rule: NamedRuleWithOperations): FieldErrors {
  return collect(
    listProblems(`${at}.operations`, rule.operations, 'operations'),
    checkEach(`${at}.operations`, rule.operations, (field, operation) =>
      checkEnum(field, operation, operations),
    ),
    listProblems(`${at}.apiGroups`, rule.apiGroups, 'API groups'),
    listProblems(`${at}.apiVersions`, rule.apiVersions, 'API versions'),
    checkEach(`${at}.apiVersions`, rule.apiVersions, requireText),
    resourceProblems(`${at}.resources`, rule.resources ?? []),
    checkEnum(`${at}.scope`, rule.scope, ['*', 'Cluster', 'Namespaced']),
    checkEach(`${at}.resourceNames`, rule.resourceNames, (field, name) =>
      checkText(field, name, pathSegmentProblems),
    ),
    checkUnique(`${at}.resourceNames`, rule.resourceNames),
  )
}

export function validateMatchResources(at: string, match: MatchResources | undefined): FieldErrors {
  return collect(
    checkEnum(`${at}.matchPolicy`, match?.matchPolicy, matchPolicies),
    validateLabelSelector(match?.namespaceSelector, `${at}.namespaceSelector`),
    validateLabelSelector(match?.objectSelector, `${at}.objectSelector`),
    checkEach(`${at}.resourceRules`, match?.resourceRules, validateRule),
    checkEach(`${at}.excludeResourceRules`, match?.excludeResourceRules, validateRule),
  )
}

/** A DELETE request has no object to mutate. */
export function forbidDeletions(at: string, match: MatchResources | undefined): FieldErrors {
  const supported = operations.filter((operation) => operation !== 'DELETE')
  return checkEach(`${at}.resourceRules`, match?.resourceRules, (itemPath, rule) =>
    checkEach(`${itemPath}.operations`, rule.operations, (field, operation) =>
      operation === 'DELETE' ? [notSupported(field, operation, supported)] : [],
    ),
  )
}

function listProblems(field: string, list: readonly string[] | undefined, what: string): FieldErrors {
  if (!list?.length) return [required(field)]
  return collect(
    list.length > 1 &&
      list.includes('*') &&
      invalidValue(field, list, `if '*' is present, must not specify other ${what}`),
  )
}

/** A wildcard must not be listed together with a resource that it covers. */
function resourceProblems(field: string, resources: readonly string[]): FieldErrors {
  const earlier = new Set<string>()
  const lastResource = resources.findLast((name) => !name.includes('/'))
  return collect(
    resources.length === 0 && required(field),
    checkEach(field, resources, (at, name) => {
      const [resource, subresource] = name.split('/')
      const cover =
        subresource && [`${resource}/*`, `*/${subresource}`].find((wildcard) => earlier.has(wildcard))
      earlier.add(name)
      return cover
        ? [invalidValue(at, name, `if '${cover}' is present, must not specify ${name}`)]
        : requireText(at, name)
    }),
    resources.length > 1 &&
      resources.includes('*/*') &&
      invalidValue(field, resources, "if '*/*' is present, must not specify other resources"),
    resources.includes('*') &&
      lastResource !== '*' &&
      invalidValue(
        field,
        resources,
        "if '*' is present, must not specify other resources without subresources",
      ),
  )
}

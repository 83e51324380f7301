/**
 * The ABAC authorizer. The policy file has one JSON object per line and is read at startup. Prefer RBAC,
 * which is managed through the API and prevents privilege escalation.
 *
 *     {"apiVersion": "abac.authorization.kubernetes.io/v1beta1", "kind": "Policy",
 *      "spec": {"user": "joe", "namespace": "dev", "resource": "pods", "apiGroup": "*", "readonly": true}}
 *
 * Source: k8s.io/kubernetes pkg/auth/authorizer/abac, pkg/apis/abac/v1beta1.
 */
import { objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { AccessAttributes, Authorizer } from './authorizer.ts'

/** `*` is a wildcard, and '' means unset. */
export interface AbacPolicy {
  readonly user: string
  readonly group: string
  readonly isReadOnly: boolean
  readonly apiGroup: string
  readonly resource: string
  readonly namespace: string
  readonly nonResourcePath: string
}

const apiVersion = 'abac.authorization.kubernetes.io/v1beta1'
const readingVerbs = new Set(['get', 'list', 'watch'])
const textFields = ['user', 'group', 'apiGroup', 'resource', 'namespace', 'nonResourcePath'] as const

/** @throws Error naming the invalid line */
export function parseAbacPolicies(text: string): readonly AbacPolicy[] {
  return text
    .split(/\r\n?|\n/)
    .map((line, index) => {
      if (line.trim() === '' || line.trim().startsWith('#')) return undefined
      return policyOf(line, `line ${index + 1}`)
    })
    .filter(isDefined)
}

function policyOf(line: string, at: string): AbacPolicy {
  const policy = objectAt(jsonOf(line, at), at, ['apiVersion', 'kind', 'spec'])
  if (policy['apiVersion'] !== apiVersion || policy['kind'] !== 'Policy')
    throw new Error(`${at}: expected a Policy of ${apiVersion}`)
  const spec = objectAt(policy['spec'], `${at}: spec`, [...textFields, 'readonly'])
  const [user = '', group = '', apiGroup = '', resource = '', namespace = '', nonResourcePath = ''] =
    textFields.map((field) => fileTextAt(spec[field] ?? '', `${at}: spec.${field}`, true))
  const isReadOnly = spec['readonly'] ?? false
  if (typeof isReadOnly !== 'boolean') throw new Error(`${at}: spec.readonly: must be true or false`)
  // `*` matches authenticated users only.
  const who = user === '*' || group === '*' ? { user: '', group: 'system:authenticated' } : { user, group }
  return { ...who, isReadOnly, apiGroup, resource, namespace, nonResourcePath }
}

function jsonOf(line: string, at: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    throw new Error(`${at}: is not JSON`)
  }
}

/** Allows a request if any policy matches. */
export function abacAuthorizer(policies: readonly AbacPolicy[]): Authorizer {
  return {
    async authorize(attributes) {
      const allowed = policies.some((policy) => allows(policy, attributes))
      return { allowed, reason: allowed ? '' : 'No policy matched.' }
    },
  }
}

function allows(policy: AbacPolicy, attributes: AccessAttributes): boolean {
  const { user, verb, isResource, group, resource, namespace, path } = attributes
  const isForUser =
    (policy.user !== '' || policy.group !== '') &&
    (policy.user === '' || policy.user === user.name) &&
    (policy.group === '' || user.groups.includes(policy.group))
  if (!isForUser || (policy.isReadOnly && !readingVerbs.has(verb))) return false
  if (!isResource) return fitsPath(policy.nonResourcePath, path)
  return fits(policy.namespace, namespace) && fits(policy.resource, resource) && fits(policy.apiGroup, group)
}

function fits(wanted: string, value: string): boolean {
  return wanted === '*' || wanted === value
}

function fitsPath(wanted: string, path: string): boolean {
  return wanted.endsWith('*') ? path.startsWith(wanted.replace(/\*+$/, '')) : wanted === path
}

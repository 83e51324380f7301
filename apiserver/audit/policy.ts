/**
 * Parses and evaluates audit policies. The first matching rule applies.
 * Source: k8s.io/apiserver/pkg/audit/policy; audit.k8s.io/v1.
 */
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import type { User } from '../authn/user.ts'
import type { RequestInfo } from '../pipeline/request-info.ts'
import { urlMatches } from '../authz/rbac.ts'

/** In order of increasing detail. */
export const auditLevels = ['None', 'Metadata', 'Request', 'RequestResponse'] as const
export type AuditLevel = (typeof auditLevels)[number]

export const auditStages = ['RequestReceived', 'ResponseStarted', 'ResponseComplete', 'Panic'] as const
export type AuditStage = (typeof auditStages)[number]

interface GroupResources {
  readonly group: string
  readonly resources: readonly string[]
  readonly resourceNames: readonly string[]
}

interface Rule {
  readonly level: AuditLevel
  readonly users: readonly string[]
  readonly userGroups: readonly string[]
  readonly verbs: readonly string[]
  readonly resources: readonly GroupResources[]
  readonly namespaces: readonly string[]
  readonly nonResourceURLs: readonly string[]
  readonly omitStages: readonly AuditStage[]
  readonly omitManagedFields: boolean
}

export interface AuditPolicy {
  readonly rules: readonly Rule[]
}

/** The audit settings for one request. */
export interface AuditDecision {
  readonly level: AuditLevel
  readonly omitStages: readonly AuditStage[]
  readonly omitManagedFields: boolean
}

const nestingMax = 100
const notAudited: AuditDecision = { level: 'None', omitStages: [], omitManagedFields: false }

/** @throws Error naming the invalid field */
export function parseAuditPolicy(text: string): AuditPolicy {
  const { value } = parseYaml(text, nestingMax)
  const isPolicy = fieldOf(value, 'kind') === 'Policy'
  if (!isPolicy || !String(fieldOf(value, 'apiVersion')).startsWith('audit.k8s.io/v1'))
    throw new Error('expected apiVersion audit.k8s.io/v1 and kind Policy')
  const rules = fieldOf(value, 'rules')
  if (!isArray(rules) || rules.length === 0) throw new Error('loaded illegal policy with 0 rules')
  const omitStages = memberList(value, 'omitStages', auditStages, '')
  const omitManagedFields = fieldOf(value, 'omitManagedFields') === true
  return {
    rules: rules.map((rule, at) => parseRule(rule, `rules[${at}]`, { omitStages, omitManagedFields })),
  }
}

function parseRule(rule: unknown, at: string, all: Pick<Rule, 'omitStages' | 'omitManagedFields'>): Rule {
  const level = auditLevels.find((known) => known === fieldOf(rule, 'level'))
  if (level === undefined) throw new Error(`${at}.level must be one of ${auditLevels.join(', ')}`)
  const parsed: Rule = {
    level,
    users: texts(rule, 'users'),
    userGroups: texts(rule, 'userGroups'),
    verbs: texts(rule, 'verbs'),
    namespaces: texts(rule, 'namespaces'),
    nonResourceURLs: texts(rule, 'nonResourceURLs'),
    resources: list(rule, 'resources').map((one) => ({
      group: String(fieldOf(one, 'group') ?? ''),
      resources: texts(one, 'resources'),
      resourceNames: texts(one, 'resourceNames'),
    })),
    omitStages: [...memberList(rule, 'omitStages', auditStages, `${at}.`), ...all.omitStages],
    omitManagedFields: (fieldOf(rule, 'omitManagedFields') ?? all.omitManagedFields) === true,
  }
  const isAboutResources = parsed.resources.length + parsed.namespaces.length > 0
  if (isAboutResources && parsed.nonResourceURLs.length > 0)
    throw new Error(`${at}: rules cannot apply to both regular resources and non-resource URLs`)
  return parsed
}

function list(value: unknown, field: string): readonly unknown[] {
  const found = fieldOf(value, field)
  return isArray(found) ? found : []
}

function texts(value: unknown, field: string): readonly string[] {
  return list(value, field).map(String)
}

function memberList<T extends string>(
  value: unknown,
  field: string,
  known: readonly T[],
  at: string,
): readonly T[] {
  return texts(value, field).map((text) => {
    const member = known.find((one) => one === text)
    if (member === undefined) throw new Error(`${at}${field}: ${text} is not one of ${known.join(', ')}`)
    return member
  })
}

/** Returns the audit settings for a request. A request that matches no rule is not audited. */
export function evaluateAuditPolicy(
  { rules }: AuditPolicy,
  info: RequestInfo,
  user: User | undefined,
): AuditDecision {
  return rules.find((rule) => matches(rule, info, user)) ?? notAudited
}

function allows(wanted: readonly string[], value: string | undefined): boolean {
  return wanted.length === 0 || (value !== undefined && wanted.includes(value))
}

function matches(rule: Rule, info: RequestInfo, user: User | undefined): boolean {
  if (!allows(rule.users, user?.name) || !allows(rule.verbs, info.verb)) return false
  if (rule.userGroups.length > 0 && !user?.groups.some((group) => rule.userGroups.includes(group)))
    return false
  if (rule.namespaces.length + rule.resources.length > 0) {
    if (!info.isResource || !allows(rule.namespaces, info.namespace)) return false
    return rule.resources.length === 0 || rule.resources.some((one) => matchesResource(one, info))
  }
  if (rule.nonResourceURLs.length === 0) return true
  return !info.isResource && rule.nonResourceURLs.some((pattern) => urlMatches(pattern, info.path))
}

function matchesResource(
  { group, resources, resourceNames }: GroupResources,
  { group: requestGroup, resource, subresource, name }: RequestInfo,
): boolean {
  if (group !== requestGroup) return false
  if (resources.length === 0) return true
  if (!allows(resourceNames, name)) return false
  const combined = subresource === '' ? resource : `${resource}/${subresource}`
  return resources.some(
    (one) =>
      one === '*' ||
      one === combined ||
      one === `${resource}/*` ||
      (subresource !== '' && one === `*/${subresource}`),
  )
}

/** Strips `metadata.managedFields` from an object or from the items of a list. */
export function withoutManagedFields(value: unknown): unknown {
  if (!isObject(value)) return value
  const { metadata, items } = value
  const { managedFields: _managed, ...rest } = isObject(metadata) ? metadata : {}
  return {
    ...value,
    ...(isObject(metadata) ? { metadata: rest } : {}),
    ...(isArray(items) ? { items: items.map(withoutManagedFields) } : {}),
  }
}

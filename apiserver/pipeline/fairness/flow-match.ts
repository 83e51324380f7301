/**
 * Classifies a request by FlowSchema and flow distinguisher.
 * Source: k8s.io/apiserver/pkg/util/flowcontrol/rule.go.
 */
import type {
  FlowSchema,
  NonResourcePolicyRule,
  PolicyRulesWithSubjects,
  ResourcePolicyRule,
  Subject,
} from '../../../lib/api/types.ts'
import { parseServiceAccountUserName, type User } from '../../authn/user.ts'
import type { RequestInfo } from '../request-info.ts'

const any = '*'

/** The first matching schema. `flows` is sorted by precedence. */
export function matchFlow<S extends { readonly schema: FlowSchema }>(
  flows: readonly S[],
  info: RequestInfo,
  user: User,
): S | undefined {
  return flows.find(({ schema }) => (schema.spec?.rules ?? []).some((rule) => matchesRule(rule, info, user)))
}

/** The flow distinguisher: the user, the namespace or nothing. */
export function distinguisherOf(schema: FlowSchema, info: RequestInfo, user: User): string {
  switch (schema.spec?.distinguisherMethod?.type) {
    case 'ByUser':
      return user.name
    case 'ByNamespace':
      return info.namespace
    default:
      return ''
  }
}

function matchesRule(rule: PolicyRulesWithSubjects, info: RequestInfo, user: User): boolean {
  if (!rule.subjects.some((subject) => matchesSubject(subject, user))) return false
  return info.isResource
    ? (rule.resourceRules ?? []).some((one) => matchesResource(one, info))
    : (rule.nonResourceRules ?? []).some((one) => matchesPath(one, info))
}

function matchesSubject({ kind, user: named, group, serviceAccount }: Subject, user: User): boolean {
  switch (kind) {
    case 'User':
      return named !== undefined && (named.name === any || named.name === user.name)
    case 'Group':
      return group !== undefined && (group.name === any || user.groups.includes(group.name))
    case 'ServiceAccount': {
      const account = parseServiceAccountUserName(user.name)
      if (account === undefined || serviceAccount === undefined) return false
      const isNamed = serviceAccount.name === any || serviceAccount.name === account.name
      return isNamed && serviceAccount.namespace === account.namespace
    }
    default:
      return false
  }
}

function includes(list: readonly string[] | undefined, value: string): boolean {
  return list !== undefined && (list.includes(any) || list.includes(value))
}

function matchesResource(rule: ResourcePolicyRule, info: RequestInfo): boolean {
  const { resource, subresource, namespace } = info
  if (!includes(rule.verbs, info.verb) || !includes(rule.apiGroups, info.group)) return false
  if (!includes(rule.resources, subresource === '' ? resource : `${resource}/${subresource}`)) return false
  return namespace === '' ? rule.clusterScope === true : includes(rule.namespaces, namespace)
}

function matchesPath(
  { verbs, nonResourceURLs }: NonResourcePolicyRule,
  { verb, path }: RequestInfo,
): boolean {
  if (!includes(verbs, verb)) return false
  return nonResourceURLs.some((pattern) => {
    if (pattern === any || pattern === path) return true
    return pattern.endsWith('/*') && path.startsWith(pattern.slice(0, -1))
  })
}

/**
 * Matches requests against the rules of webhooks and policies.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/rules/rules.go,
 * pkg/admission/plugin/policy/matching/matching.go.
 */
import type { Kind } from '../../../lib/api/kind.ts'
import type { NamedRuleWithOperations, RuleWithOperations } from '../../../lib/api/types.ts'
import type { Attributes } from '../plugin.ts'

/** Admission configuration is exempt, so that a broken webhook or policy cannot block its own repair. */
const exemptKinds = new Set([
  'validatingwebhookconfigurations',
  'mutatingwebhookconfigurations',
  'validatingadmissionpolicies',
  'validatingadmissionpolicybindings',
  'mutatingadmissionpolicies',
  'mutatingadmissionpolicybindings',
])

/** Whether the request bypasses all webhooks and policies. */
export function isExempt({ kind }: Pick<Attributes, 'kind'>): boolean {
  return kind.group === 'admissionregistration.k8s.io' && exemptKinds.has(kind.resource)
}

function includes(list: readonly string[] | undefined, value: string): boolean {
  return (list ?? []).some((item) => item === '*' || item === value)
}

function matchesResource(rule: RuleWithOperations, resource: string, subresource: string): boolean {
  return (rule.resources ?? []).some((pattern) => {
    const [wanted, wantedSub = ''] = pattern.split('/', 2)
    const isResource = wanted === '*' || wanted === resource
    return isResource && (wantedSub === '*' || wantedSub === subresource)
  })
}

function matchesScope(rule: RuleWithOperations, { namespaced }: Kind): boolean {
  const scope = rule.scope ?? '*'
  return scope === '*' || (scope === 'Namespaced') === namespaced
}

type RequestOperation = Pick<Attributes, 'operation' | 'subresource'>

export function matchesRule(rule: RuleWithOperations, kind: Kind, request: RequestOperation): boolean {
  return (
    includes(rule.operations, request.operation) &&
    includes(rule.apiGroups, kind.group) &&
    includes(rule.apiVersions, kind.version) &&
    matchesResource(rule, kind.resource, request.subresource) &&
    matchesScope(rule, kind)
  )
}

export interface RuleSet {
  readonly rules?: readonly (RuleWithOperations | NamedRuleWithOperations)[] | undefined
  readonly matchPolicy?: string | undefined
}

/** Other versions and groups in which the same stored objects are served. */
export type EquivalentKinds = (kind: Kind) => readonly Kind[]

/**
 * Returns the kind that a rule matches, or undefined. With `matchPolicy: Equivalent` it can differ from the
 * requested kind: a rule for autoscaling/v2 also matches a write through v1.
 */
export function matchedKind(
  set: RuleSet,
  attributes: Pick<Attributes, 'kind' | 'name'> & RequestOperation,
  equivalents: EquivalentKinds,
): Kind | undefined {
  const rules = (set.rules ?? []).filter((rule) => {
    const names = 'resourceNames' in rule ? (rule.resourceNames ?? []) : []
    return names.length === 0 || names.includes(attributes.name)
  })
  const { kind } = attributes
  const isMatch = (candidate: Kind): boolean => rules.some((rule) => matchesRule(rule, candidate, attributes))
  if (isMatch(kind)) return kind
  return set.matchPolicy === 'Exact' || rules.length === 0 ? undefined : equivalents(kind).find(isMatch)
}

/**
 * Prevents RBAC privilege escalation. Writing a role requires all of its permissions or the `escalate` verb.
 * Binding a role requires all of its permissions or the `bind` verb.
 *
 * Writes that leave the rules unchanged are checked too, because a label can aggregate one role into another.
 * Only updates limited to owner references and finalizers are exempt. Upstream checks this in the RBAC
 * registry.
 * Source: k8s.io/kubernetes pkg/registry/rbac/{role,clusterrole,rolebinding,…}/policybased/storage.go.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import { forbidden, notFound } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { clusterRoleBindings } from '../../lib/api/rbac/cluster-role-binding.ts'
import { clusterRoles } from '../../lib/api/rbac/cluster-role.ts'
import { roleBindings } from '../../lib/api/rbac/role-binding.ts'
import { roles } from '../../lib/api/rbac/role.ts'
import type { ClusterRole, PolicyRule, RoleBinding } from '../../lib/api/types.ts'
import { defined } from '../../lib/platform/assert.ts'
import { mastersGroup } from '../authn/user.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import type { RbacAuthorizer } from '../authz/rbac.ts'
import { uncovered } from '../authz/cover.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isRequestFor } from './plugin.ts'

const rbacGroup = 'rbac.authorization.k8s.io'
/** An aggregation rule can collect any permission, so it requires all of them. */
const everything: readonly PolicyRule[] = [
  { verbs: ['*'], apiGroups: ['*'], resources: ['*'] },
  { verbs: ['*'], nonResourceURLs: ['*'] },
]

export interface EscalationParts extends Lookup {
  readonly rbac: Pick<RbacAuthorizer, 'rulesFor'>
  /** Authorizes the `escalate` and `bind` verbs. */
  readonly authorizer: Authorizer
}

export function rbacEscalation(parts: EscalationParts): AdmissionPlugin {
  return {
    name: 'RbacEscalation',
    async validate(attributes) {
      const { kind, object, oldObject, operation } = attributes
      if (kind.group !== rbacGroup || !object || operation === 'DELETE') return
      if (attributes.user.groups.includes(mastersGroup)) return
      if (oldObject && changesOnlyGcFields(object, oldObject)) return
      if (isRequestFor<ClusterRole>(attributes, roles, clusterRoles)) await checkRole(parts, attributes)
      else if (isRequestFor<RoleBinding>(attributes, roleBindings, clusterRoleBindings))
        await checkBinding(parts, attributes)
    },
  }
}

/** Whether an update changes only owner references and finalizers. */
export function changesOnlyGcFields(object: KubeObject, oldObject: KubeObject): boolean {
  const rest = ({ metadata, ...fields }: KubeObject) => {
    const {
      finalizers: _f,
      ownerReferences: _o,
      managedFields: _m,
      resourceVersion: _v,
      ...others
    } = metadata
    return { ...fields, metadata: others }
  }
  return deepEqual(rest(object), rest(oldObject))
}

async function checkRole(parts: EscalationParts, attributes: Attributes<ClusterRole>): Promise<void> {
  const { object, oldObject } = attributes
  // `resourceNames` does not apply to creates.
  const name = attributes.operation === 'CREATE' ? '' : attributes.name
  if (await isAuthorized(parts, attributes, 'escalate', attributes.kind.resource, name)) return
  await confirmNoEscalation(parts, attributes, object?.rules ?? [])
  if (!hasAggregationRule(object) && !hasAggregationRule(oldObject)) return
  await confirmNoEscalation(
    parts,
    attributes,
    everything,
    'must have cluster-admin privileges to use the aggregationRule',
  )
}

function hasAggregationRule(role: ClusterRole | undefined): boolean {
  return (role?.aggregationRule?.clusterRoleSelectors ?? []).length > 0
}

/** @throws ApiError 404 if the role does not exist, since its permissions cannot be checked */
async function checkBinding(parts: EscalationParts, attributes: Attributes<RoleBinding>): Promise<void> {
  const { kind, name } = defined(attributes.object, 'the binding').roleRef
  const isNamespaced = kind === 'Role'
  if (await isAuthorized(parts, attributes, 'bind', isNamespaced ? 'roles' : 'clusterroles', name)) return
  const target = isNamespaced ? roles : clusterRoles
  const role = await lookUpObject(parts, target, attributes.namespace, name)
  if (!role) throw notFound(target, name)
  await confirmNoEscalation(parts, attributes, role.rules ?? [])
}

async function isAuthorized(
  parts: EscalationParts,
  attributes: Attributes<unknown>,
  verb: string,
  resource: string,
  name: string,
): Promise<boolean> {
  const decision = await parts.authorizer.authorize({
    user: attributes.user,
    verb,
    isResource: true,
    group: rbacGroup,
    version: '*',
    resource,
    subresource: '',
    namespace: attributes.namespace,
    name,
    path: '',
  })
  return decision.allowed
}

async function confirmNoEscalation(
  parts: EscalationParts,
  attributes: Attributes<unknown>,
  wanted: readonly PolicyRule[],
  summary?: string,
): Promise<void> {
  const { user, kind, namespace, name } = attributes
  const held = (await parts.rbac.rulesFor(user, namespace)).map((granted) => granted.rule)
  const missing = uncovered(held, wanted)
  if (missing.length === 0) return
  const who = `user ${JSON.stringify(user.name)} (groups=${JSON.stringify(user.groups)})`
  const list = missing.map((rule) => JSON.stringify(rule)).join('\n')
  const reason = `${who} is attempting to grant RBAC permissions not currently held:\n${list}`
  throw forbidden(kind, name, summary ?? reason)
}

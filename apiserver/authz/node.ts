/**
 * The Node authorizer grants a kubelet (`system:node:<name>` in `system:nodes`) the rules of the
 * `system:node` role. Access to the resources in `checks` is limited to objects related to its node. Request
 * bodies are checked by the NodeRestriction admission plugin.
 * Source: k8s.io/kubernetes plugin/pkg/auth/authorizer/node, with AuthorizeNodeWithSelectors (enabled since
 * 1.32).
 */
import type { PolicyRule } from '../../lib/api/types.ts'
import { defaultRulesOf } from '../bootstrap/rbac-objects.ts'
import type { User } from '../authn/user.ts'
import type { AccessAttributes, Authorizer, AuthorizationDecision } from './authorizer.ts'
import type { NodeRelations } from './node-relations.ts'
import { ruleAllows } from './rbac.ts'

const nodesGroup = 'system:nodes'
const nodeUserPrefix = 'system:node:'
const leaseNamespace = 'kube-node-lease'

/** Returns a kubelet's node name, which may be empty, or undefined if the user is not a kubelet. */
export function kubeletNodeNameOf(user: User): string | undefined {
  if (!user.groups.includes(nodesGroup) || !user.name.startsWith(nodeUserPrefix)) return undefined
  return user.name.slice(nodeUserPrefix.length)
}

export class NodeAuthorizer implements Authorizer {
  readonly #relations: Pick<NodeRelations, 'has'>

  constructor(relations: Pick<NodeRelations, 'has'>) {
    this.#relations = relations
  }

  async authorize(attributes: AccessAttributes): Promise<AuthorizationDecision> {
    const node = kubeletNodeNameOf(attributes.user)
    if (node === undefined) return no('')
    if (node === '') return no(`unknown node for user ${JSON.stringify(attributes.user.name)}`)
    const verdict = nodeAccessVerdictOf(node, attributes)
    if (verdict !== 'related') return verdict
    if (attributes.name === '') return no('No Object name found')
    if (await this.#relations.has(node, attributes)) return yes
    return no(`no relationship found between node '${node}' and this object`)
  }
}

/** `related` means allowed only if the object is related to the node. */
export type NodeAccessVerdict = AuthorizationDecision | 'related'

const yes: AuthorizationDecision = { allowed: true, reason: '' }

function no(reason: string): AuthorizationDecision {
  return { allowed: false, reason }
}

/** Keyed by `resource.group`. */
const checks: Readonly<Record<string, (node: string, attributes: AccessAttributes) => NodeAccessVerdict>> = {
  configmaps: readOfRelated,
  'csinodes.storage.k8s.io': requireOwnName,
  'leases.coordination.k8s.io': (node, attributes) =>
    attributes.namespace === leaseNamespace
      ? requireOwnName(node, attributes)
      : no(`can only access leases in the ${JSON.stringify(leaseNamespace)} system namespace`),
  nodes: ownNode,
  persistentvolumeclaims: (_node, attributes) =>
    attributes.subresource === 'status' ? statusOfRelated(attributes) : getOfRelated(attributes),
  persistentvolumes: (_node, attributes) => getOfRelated(attributes),
  pods: ownPods,
  'resourceclaims.resource.k8s.io': (_node, attributes) => getOfRelated(attributes),
  'resourceslices.resource.k8s.io': ownSlices,
  secrets: readOfRelated,
  serviceaccounts: (_node, { verb, subresource }) =>
    (verb === 'create' && subresource === 'token') || (verb === 'get' && subresource === '')
      ? 'related'
      : no('can only create tokens for individual service accounts'),
  'volumeattachments.storage.k8s.io': (_node, attributes) => getOfRelated(attributes),
}

/** The rules of the `system:node` role, computed on first use. */
let nodeRules: readonly PolicyRule[] | undefined

/** Authorizes from the request attributes alone, without reading objects. */
export function nodeAccessVerdictOf(node: string, attributes: AccessAttributes): NodeAccessVerdict {
  const { group, resource, isResource } = attributes
  const key = group === '' ? resource : `${resource}.${group}`
  const verdict = isResource && Object.hasOwn(checks, key) ? checks[key] : undefined
  if (verdict) return verdict(node, attributes)
  nodeRules ??= defaultRulesOf('system:node')
  return nodeRules.some((rule) => ruleAllows(rule, attributes)) ? yes : no('')
}

function readOfRelated(_node: string, { verb, subresource, namespace }: AccessAttributes): NodeAccessVerdict {
  if (!['get', 'list', 'watch'].includes(verb)) return no('can only read resources of this type')
  if (subresource !== '') return no('cannot read subresource')
  return namespace === '' ? no('can only read namespaced object of this type') : 'related'
}

function getOfRelated({ verb, subresource }: AccessAttributes): NodeAccessVerdict {
  if (verb !== 'get') return no('can only get individual resources of this type')
  return subresource === '' ? 'related' : no('cannot get subresource')
}

function statusOfRelated({ verb }: AccessAttributes): NodeAccessVerdict {
  return verb === 'update' || verb === 'patch' ? 'related' : no('can only get/update/patch this type')
}

/** The object must have the node's name. On create the name is in the body, so admission checks it. */
function requireOwnName(
  node: string,
  { verb, subresource, name, resource }: AccessAttributes,
): NodeAccessVerdict {
  const what = resource === 'leases' ? 'node lease' : 'CSINode'
  if (!['get', 'create', 'update', 'patch', 'delete'].includes(verb) || subresource !== '')
    return no(`can only get, create, update, patch, or delete a ${what}`)
  if (verb === 'create' || name === node) return yes
  return no(`can only access ${what} with the same name as the requesting node`)
}

function ownNode(node: string, { verb, subresource, name }: AccessAttributes): NodeAccessVerdict {
  if (subresource === 'status') return verb === 'update' || verb === 'patch' ? yes : no('')
  if (subresource !== '') return no('')
  // NodeRestriction checks which Node is written, and gives a more specific error.
  if (['create', 'update', 'patch'].includes(verb)) return yes
  if (!['get', 'list', 'watch'].includes(verb)) return no('')
  if (name === node) return yes
  return name === ''
    ? no(`node '${node}' cannot read all nodes, only its own Node object`)
    : no(`node '${node}' cannot read '${name}', only its own Node object`)
}

/** Pod writes that are allowed here and restricted by NodeRestriction. */
const podWrites = new Set([
  'create pods',
  'delete pods',
  'update pods/status',
  'patch pods/status',
  'create pods/eviction',
])

function ownPods(node: string, attributes: AccessAttributes): NodeAccessVerdict {
  const { verb, subresource, name } = attributes
  const path = subresource === '' ? 'pods' : `pods/${subresource}`
  if (podWrites.has(`${verb} ${path}`)) return yes
  if (subresource !== '') return no('')
  if (verb === 'get') return 'related'
  if (verb !== 'list' && verb !== 'watch') return no('')
  if (selectsNode(node, attributes)) return yes
  return name === '' ? no('can only list/watch pods with spec.nodeName field selector') : 'related'
}

function selectsNode(node: string, { fieldSelector = [] }: AccessAttributes): boolean {
  return fieldSelector.some(
    ({ field, operator, value }) => field === 'spec.nodeName' && operator === '=' && value === node,
  )
}

/** NodeRestriction checks the node of a new slice. */
function ownSlices(node: string, attributes: AccessAttributes): NodeAccessVerdict {
  const { verb, subresource } = attributes
  if (subresource !== '') return no('cannot authorize ResourceSlice subresources')
  if (['get', 'update', 'patch', 'delete'].includes(verb)) return 'related'
  if (verb === 'create' || selectsNode(node, attributes)) return yes
  return no('can only list/watch/deletecollection resourceslices with nodeName field selector')
}

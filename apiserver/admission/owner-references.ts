/**
 * OwnerReferencesPermissionEnforcement (disabled by default) protects what the garbage collector does with
 * `ownerReferences`. Changing them can delete the object, and `blockOwnerDeletion` acts like a finalizer of
 * the owner, so each needs the matching permission.
 * Source: k8s.io/kubernetes plugin/pkg/admission/gc/gc_admission.go.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { GroupVersionKind } from '../../lib/api/meta/schema.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { AccessAttributes, Authorizer } from '../authz/authorizer.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

export interface OwnerParts {
  readonly authorizer: Authorizer
  /** Finds the resource of a kind, including custom and aggregated kinds. */
  readonly findResource: (kind: GroupVersionKind) => Promise<Resource | undefined>
}

type Access = Omit<AccessAttributes, 'user' | 'isResource' | 'path'>

const finalizing = { verb: 'update', subresource: 'finalizers' }
const finalizingAnything: Access = {
  ...finalizing,
  group: '*',
  version: '*',
  resource: '*',
  namespace: '',
  name: '*',
}

export function ownerReferencesPermissionEnforcement(parts: OwnerParts): AdmissionPlugin {
  return {
    name: 'OwnerReferencesPermissionEnforcement',
    validate: (attributes) => validate(parts, attributes),
  }
}

async function validate({ authorizer, findResource }: OwnerParts, attributes: Attributes): Promise<void> {
  // The object of an exec, a proxy or a call of a storage driver holds options, and has no metadata.
  if (attributes.operation === 'CONNECT') return
  const { kind, subresource, namespace, name, user, object, oldObject } = attributes
  const owners = object?.metadata.ownerReferences ?? []
  const before = oldObject?.metadata.ownerReferences ?? []
  // A pod's status update cannot change its owners.
  if (!object || deepEqual(owners, before) || (isCore(attributes, 'pods') && subresource === 'status')) return
  const authorize = (access: Access) => authorizer.authorize({ ...access, user, isResource: true, path: '' })
  const demand = async (access: Access, refusal: string): Promise<void> => {
    const { allowed, reason } = await authorize(access)
    if (!allowed) throw forbidden(kind, name, `${refusal}: ${reason}, <nil>`)
  }
  const { group, version, resource } = kind
  if (oldObject)
    await demand(
      { verb: 'delete', group, version, resource, subresource, namespace, name },
      "cannot set an ownerRef on a resource you can't delete",
    )
  const blocking = owners.filter(
    ({ uid, blockOwnerDeletion }) =>
      blockOwnerDeletion && !before.some((old) => old.uid === uid && old.blockOwnerDeletion),
  )
  if (blocking.length === 0 || (await authorize(finalizingAnything)).allowed) return
  for (const owner of blocking) {
    const api = parseApiVersion(owner.apiVersion)
    const found = await findResource({ ...api, kind: owner.kind })
    if (!found) {
      const cause = `no matches for kind "${owner.kind}" in version "${owner.apiVersion}"`
      const text = `cannot find RESTMapping for APIVersion ${owner.apiVersion} Kind ${owner.kind}: ${cause}`
      throw forbidden(kind, name, `cannot set blockOwnerDeletion in this case because ${text}`)
    }
    await demand(
      {
        ...finalizing,
        ...api,
        resource: found.resource,
        namespace: found.namespaced ? namespace : '',
        name: owner.name,
      },
      "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on",
    )
  }
}

/** Reads Roles, ClusterRoles and their bindings from the watch caches. */
import { clusterRoleBindings } from '../../lib/api/rbac/cluster-role-binding.ts'
import { clusterRoles } from '../../lib/api/rbac/cluster-role.ts'
import { roleBindings } from '../../lib/api/rbac/role-binding.ts'
import { roles } from '../../lib/api/rbac/role.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import type { StoredKind } from '../storage/keys.ts'
import type { RbacObjects, RbacTypes } from './rbac.ts'

const loadWaitMs = 10_000

export function cachedRbacObjects(cachers: CacherSet): RbacObjects {
  const kinds: { readonly [R in keyof RbacTypes]: StoredKind<RbacTypes[R]> } = {
    roles,
    rolebindings: roleBindings,
    clusterroles: clusterRoles,
    clusterrolebindings: clusterRoleBindings,
  }
  const all = Object.values(kinds)
  return {
    async ready() {
      for (const kind of all) {
        const cacher = cachers.for(kind)
        if (!cacher.isReady) await cacher.waitFor(0, loadWaitMs)
      }
    },
    changes: () => all.reduce((sum, kind) => sum + cachers.for(kind).changes, 0),
    list: (resource) => cachers.objectsOf(kinds[resource]),
  }
}

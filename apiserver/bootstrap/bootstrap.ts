/**
 * Ensures the system objects at startup: namespaces, default RBAC, priority classes, flow control objects,
 * the `kubernetes` Service and a default StorageClass. Every step is idempotent and uses compare-and-swap, so
 * replicas can bootstrap concurrently. Nothing is written if the objects are up to date.
 */
import { configMaps } from '../../api/core/config-map.ts'
import { namespaces } from '../../api/core/namespace.ts'
import { services } from '../../api/core/service.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import { canonicalJson, isArray } from '../../api/meta/json.ts'
import { defaultServiceCidrName, serviceCIDRs } from '../../api/networking/service-cidr.ts'
import type { Named } from '../../api/persisted.ts'
import { clusterRoleBindings } from '../../api/rbac/cluster-role-binding.ts'
import { clusterRoles } from '../../api/rbac/cluster-role.ts'
import { roleBindings } from '../../api/rbac/role-binding.ts'
import { roles } from '../../api/rbac/role.ts'
import { priorityClasses } from '../../api/scheduling/priority-class.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import type { Parts } from '../parts.ts'
import { firstAddress, parseIpRanges } from '../registry/ip-range.ts'
import { objectKey } from '../storage/keys.ts'
import { ensureDefaultStorageClass } from './default-storage-class.ts'
import { extensionAuthentication } from './extension-authentication.ts'
import { rbacObjects } from './rbac-objects.ts'
import { ensureFlowObjects } from './flow-control.ts'
import { namespaceObjects, priorityClassObjects } from './system-objects.ts'
import { createIfMissing, ensureObject } from './writer.ts'

/** Concurrent writes are batched by the store's group commit. */
const parallelMax = 32

/** The list field that defaults are merged into. */
type MergedField = 'rules' | 'subjects'

/** @throws StoreError or ApiError, after which the caller should retry */
export async function bootstrap(parts: Parts): Promise<void> {
  await ensureAll(parts, anyKind(namespaces), namespaceObjects())
  const rbac = rbacObjects()
  const ensureRbac = (kind: Kind, mergedField: MergedField) =>
    ensureAll(
      parts,
      kind,
      rbac.filter((object) => object.kind === kind.kind),
      mergedField,
    )
  await Promise.all([
    ensureRbac(anyKind(clusterRoles), 'rules'),
    ensureRbac(anyKind(clusterRoleBindings), 'subjects'),
    ensureRbac(anyKind(roles), 'rules'),
    ensureRbac(anyKind(roleBindings), 'subjects'),
    ensureAll(parts, anyKind(priorityClasses), priorityClassObjects()),
    ensureFlowObjects(parts),
    ensureAll(parts, anyKind(services), [kubernetesService(parts)]),
    ensureAll(parts, anyKind(serviceCIDRs), [serviceCidr(parts)]),
    ensureAll(parts, anyKind(configMaps), [extensionAuthentication(parts)]),
    ensureDefaultStorageClass(parts),
  ])
}

/** Recreates what a user can delete and every node or pod needs. @throws StoreError, ApiError */
export async function restoreSystemObjects(parts: Parts): Promise<void> {
  const deletable = namespaceObjects().filter(({ metadata }) => metadata.name === 'kube-node-lease')
  const restore = async (kind: Kind, objects: readonly Named<KubeObject>[]): Promise<void> => {
    const isCached = ({ metadata }: Named<KubeObject>) =>
      parts.cachers.peek(kind, objectKey(kind, metadata.namespace, metadata.name))
    // A read of the store would wake all of its members.
    if (!objects.every(isCached)) await ensureAll(parts, kind, objects)
  }
  await restore(anyKind(namespaces), deletable)
  await restore(anyKind(services), [kubernetesService(parts)])
}

async function ensureAll(
  parts: Parts,
  kind: Kind,
  objects: readonly Named<KubeObject>[],
  mergedField?: MergedField,
): Promise<void> {
  const keyOf = ({ metadata }: Named<KubeObject>): string =>
    objectKey(kind, metadata.namespace, metadata.name)
  // Listing the whole kind would make startup depend on how many ConfigMaps or Services users have stored.
  const { objects: stored } = await parts.storage.list({ prefix: objects.map(keyOf).reduce(commonPrefix) })
  const present = new Map(stored.map((found) => [found.key, found.object()]))
  const pending = objects.filter((object) => {
    const found = present.get(keyOf(object))
    return !found || (mergedField !== undefined && withDefaults(found, object, mergedField) !== found)
  })
  for (let at = 0; at < pending.length; at += parallelMax)
    await Promise.all(
      pending.slice(at, at + parallelMax).map((object) => ensureOne(parts, kind, object, mergedField)),
    )
}

function commonPrefix(one: string, other: string): string {
  let length = 0
  while (length < one.length && one[length] === other[length]) length += 1
  return one.slice(0, length)
}

async function ensureOne(
  parts: Parts,
  kind: Kind,
  object: Named<KubeObject>,
  mergedField: MergedField | undefined,
): Promise<void> {
  const wasCreated = await createIfMissing(parts, kind, object)
  if (wasCreated || mergedField === undefined) return
  await ensureObject(parts, kind, object, (current) => withDefaults(current, object, mergedField))
}

/** Adds missing defaults. Returns `current` itself if it is complete or has opted out of auto-update. */
export function withDefaults(current: KubeObject, wanted: KubeObject, mergedField: MergedField): KubeObject {
  if (current.metadata.annotations?.['rbac.authorization.kubernetes.io/autoupdate'] === 'false')
    return current
  const present = listOf(current[mergedField])
  const known = new Set(present.map((item) => canonicalJson(item)))
  const missing = listOf(wanted[mergedField]).filter((item) => !known.has(canonicalJson(item)))
  if (missing.length === 0) return current
  return { ...current, [mergedField]: [...present, ...missing] }
}

function listOf(value: unknown): readonly unknown[] {
  return isArray(value) ? value : []
}

/** The `kubernetes` ServiceCIDR, which publishes the configured Service IP range. */
function serviceCidr(parts: Parts): Named<KubeObject> {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'ServiceCIDR',
    metadata: { name: defaultServiceCidrName },
    spec: { cidrs: parts.config.serviceCidr.split(',') },
  }
}

/** The `default/kubernetes` Service, on port 443 of the first IP in the range. */
function kubernetesService(parts: Parts): Named<KubeObject> {
  const [range] = parseIpRanges(parts.config.serviceCidr)
  if (range === undefined) throw new Error('no Service IP range is configured')
  const clusterIP = firstAddress(range)
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      name: 'kubernetes',
      namespace: 'default',
      labels: { component: 'apiserver', provider: 'kubernetes' },
    },
    spec: {
      type: 'ClusterIP',
      clusterIP,
      clusterIPs: [clusterIP],
      ipFamilies: [range.family],
      ipFamilyPolicy: 'SingleStack',
      sessionAffinity: 'None',
      ports: [
        {
          name: 'https',
          protocol: 'TCP',
          port: 443,
          targetPort: (parts.config.advertiseAlias ?? parts.config.advertiseAddress).port,
        },
      ],
    },
  }
}

/**
 * Ensures the system objects at startup: namespaces, default RBAC, priority classes, flow control objects,
 * the `kubernetes` Service and a default StorageClass. Every step is idempotent and uses compare-and-swap, so
 * replicas can bootstrap concurrently. Nothing is written if the objects are up to date.
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { services } from '../../lib/api/core/service.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { canonicalJson, isArray } from '../../lib/api/meta/json.ts'
import { defaultServiceCidrName, serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import type { Named } from '../../lib/api/persisted.ts'
import { clusterRoleBindings } from '../../lib/api/rbac/cluster-role-binding.ts'
import { clusterRoles } from '../../lib/api/rbac/cluster-role.ts'
import { roleBindings } from '../../lib/api/rbac/role-binding.ts'
import { roles } from '../../lib/api/rbac/role.ts'
import { priorityClasses } from '../../lib/api/scheduling/priority-class.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import type { Parts } from '../parts.ts'
import { firstAddress, parseIpRanges } from '../registry/ip-range.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { ensureDefaultStorageClass } from './default-storage-class.ts'
import { extensionAuthentication } from './extension-authentication.ts'
import { rbacObjects } from './rbac-objects.ts'
import { ensureFlowObjects } from './flow-control.ts'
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

/**
 * Recreates the system objects that a user can delete but that every node or pod needs. @throws StoreError,
 * ApiError
 */
export async function restoreSystemObjects(parts: Parts): Promise<void> {
  const deletable = namespaceObjects().filter(({ metadata }) => metadata.name === 'kube-node-lease')
  const restore = async (kind: Kind, objects: readonly Named<KubeObject>[]): Promise<void> => {
    const isCached = ({ metadata }: Named<KubeObject>) =>
      parts.cachers.peek(kind, storageKeyOf(kind, metadata.namespace, metadata.name))
    // Check the cache first, because a read of the store would wake all of its members.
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
    storageKeyOf(kind, metadata.namespace, metadata.name)
  const readStored = async () => {
    // Listing the whole kind would make startup depend on how many ConfigMaps or Services users have stored.
    const listed = await parts.storage.list({ prefix: objects.map(keyOf).reduce(commonPrefix) })
    return new Map(listed.objects.map((found) => [found.key, found]))
  }
  let stored = await readStored()
  for (let at = 0; at < objects.length; at += parallelMax) {
    const batch = objects.slice(at, at + parallelMax)
    const missing = batch.filter((object) => !stored.has(keyOf(object)))
    const wereCreated = await Promise.all(missing.map((object) => createIfMissing(parts, kind, object)))
    if (mergedField === undefined) continue
    // A create found its object, so another replica is bootstrapping too. List the objects again, which costs
    // far less than a write of each.
    if (wereCreated.includes(false)) stored = await readStored()
    await Promise.all(
      batch.map(async (object) => {
        const merge = (current: KubeObject) => withBootstrapDefaults(current, object, mergedField)
        const found = stored.get(keyOf(object))?.object()
        if (found && merge(found) !== found) await ensureObject(parts, kind, object, merge)
      }),
    )
  }
}

function commonPrefix(one: string, other: string): string {
  let length = 0
  while (length < one.length && one[length] === other[length]) length += 1
  return one.slice(0, length)
}

/** Adds missing defaults. Returns `current` itself if it is complete or has opted out of auto-update. */
export function withBootstrapDefaults(
  current: KubeObject,
  wanted: KubeObject,
  mergedField: MergedField,
): KubeObject {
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

const systemNamespaces: readonly string[] = ['default', 'kube-node-lease', 'kube-public', 'kube-system']

function namespaceObjects(): readonly Named<KubeObject>[] {
  return systemNamespaces.map((name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }))
}

function priorityClassObjects(): readonly Named<KubeObject>[] {
  const classes = [
    {
      name: 'system-cluster-critical',
      value: 2_000_000_000,
      description:
        'Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.',
    },
    {
      name: 'system-node-critical',
      value: 2_000_001_000,
      description: 'Used for system critical pods that must not be moved from their current node.',
    },
  ]
  return classes.map(({ name, value, description }) => ({
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name },
    value,
    description,
    preemptionPolicy: 'PreemptLowerPriority',
  }))
}

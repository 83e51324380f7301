/**
 * Small actions of a user, each of which needs a controller. The layer measures their time and their cost.
 */
import { customResourceDefinitions } from '../../../../lib/api/apiextensions/custom-resource-definition.ts'
import { replicaSets } from '../../../../lib/api/apps/replica-set.ts'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { namespaces } from '../../../../lib/api/core/namespace.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../../../lib/api/core/resource-quota.ts'
import type { Resource } from '../../../../lib/api/kind.ts'
import { ownerReferenceFor } from '../../../../lib/api/meta/owner.ts'
import type { ComponentClient, DeleteCallOptions } from '../../../../lib/client/index.ts'
import { sampleTemplateOf } from '../../../workloads/manifests.ts'

/** Resolves to whether the controllers have done their part. */
export type IsDone = () => Promise<boolean>

/**
 * Begins the action in an empty namespace. The action can call `settle` to wait until the controllers have
 * seen its earlier steps.
 */
type Errand = (api: ComponentClient, namespace: string, settle: () => Promise<void>) => Promise<IsDone>

export const errandNames = ['background', 'foreground', 'orphan', 'scale-up', 'scale-down', 'refund'] as const
export type ErrandName = (typeof errandNames)[number]

export const boatCount = 'count/boats.example.com'

export const errands: Readonly<Record<ErrandName, Errand>> = {
  background: deletion('Background', 0),
  foreground: deletion('Foreground', 0),
  orphan: deletion('Orphan', 1),
  'scale-up': async (api, namespace) => {
    await createReplicaSet(api, namespace, 'web')
    return async () => (await api.resource(pods, namespace).list()).items.length === 1
  },
  'scale-down': async (api, namespace, settle) => {
    await createReplicaSet(api, namespace, 'web')
    await settle()
    await api.resource(replicaSets, namespace).patch('web', { spec: { replicas: 0 } }, { type: 'merge' })
    return async () => (await api.resource(pods, namespace).list()).items.length === 0
  },
  refund: async (api, namespace, settle) => {
    await createMap(api, namespace, 'counted')
    await createQuota(api, namespace, { configmaps: '5', [boatCount]: '5' })
    await settle()
    await api.resource(configMaps, namespace).delete('counted')
    return async () => (await reportedUsageOf(api, namespace, 'configmaps')) === 0
  },
}

function deletion(policy: DeleteCallOptions['propagationPolicy'], leftCount: number): Errand {
  return async (api, namespace, settle) => {
    const maps = api.resource(configMaps, namespace)
    await createFamily(api, namespace, 1)
    await settle()
    await maps.delete('owner', { propagationPolicy: policy })
    return async () => (await maps.list()).items.length === leftCount
  }
}

/** Creates a ConfigMap named `owner`, and its dependents. */
export async function createFamily(api: ComponentClient, namespace: string, count: number): Promise<void> {
  const maps = api.resource(configMaps, namespace)
  const owner = await maps.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'owner' } })
  const ownerReferences = [ownerReferenceFor(owner, configMaps)]
  for (let index = 0; index < count; index += 1)
    await maps.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: `dependent-${index}`, ownerReferences },
    })
}

export async function createNamespace(api: ComponentClient, name: string): Promise<void> {
  await api.resource(namespaces).create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } })
}

export async function createMap(api: ComponentClient, namespace: string, name: string): Promise<void> {
  await api
    .resource(configMaps, namespace)
    .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
}

export async function createQuota(
  api: ComponentClient,
  namespace: string,
  hard: Readonly<Record<string, string>>,
): Promise<void> {
  await api
    .resource(resourceQuotas, namespace)
    .create({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'quota' }, spec: { hard } })
}

/** The usage of the resource `name` in the status of the namespace's quota. NaN while the status has none. */
export async function reportedUsageOf(
  api: ComponentClient,
  namespace: string,
  name: string,
): Promise<number> {
  const { status } = await api.resource(resourceQuotas, namespace).get('quota')
  return Number(status.used?.[name])
}

export async function createReplicaSet(api: ComponentClient, namespace: string, name: string): Promise<void> {
  const template = sampleTemplateOf(name, 1)
  const spec = { replicas: 1, selector: { matchLabels: template.metadata?.labels }, template }
  await api
    .resource(replicaSets, namespace)
    .create({ apiVersion: 'apps/v1', kind: 'ReplicaSet', metadata: { name }, spec })
}

/** Creates or replaces a CRD. It serves only the last of `versions`. */
export async function installCustomKind(
  api: ComponentClient,
  kind: string,
  versions: readonly string[],
): Promise<Resource> {
  const group = 'example.com'
  const plural = `${kind.toLowerCase()}s`
  const name = `${plural}.${group}`
  const version = String(versions.at(-1))
  const schema = { openAPIV3Schema: { type: 'object' } }
  const spec = {
    group,
    scope: 'Namespaced',
    names: { plural, kind },
    versions: versions.map((each) => ({
      name: each,
      served: each === version,
      storage: each === version,
      schema,
    })),
  }
  const body = {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name },
    spec,
  }
  await api.resource(customResourceDefinitions).patch(name, body, { type: 'apply', fieldManager: 'user' })
  return { group, version, kind, resource: plural, namespaced: true }
}

/** The reads that prove an absence to the garbage collector: of an owner, or of further dependents. */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { commonKinds, findKind } from '../../lib/api/catalog.ts'
import type { Kind, KubeObject, Resource } from '../../lib/api/kind.ts'
import { ApiError, isNotFound, serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { listAll } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ReadClient } from '../framework/clients.ts'
import { discoverStoredResources } from '../framework/discovered-resources.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { inBatches } from '../framework/slow-start.ts'
import { type Identity, identityOf } from './graph.ts'

/** Reads the live object; undefined if it was deleted or recreated with another uid. */
export async function readLive(
  client: ReadClient,
  kind: Resource,
  identity: Identity,
): Promise<Persisted<KubeObject> | undefined> {
  const namespace = kind.namespaced ? identity.namespace : undefined
  try {
    const live = await client.resource(kind, namespace).get(identity.name)
    sometimes('garbage collector: a name belongs to a successor', live.metadata.uid !== identity.uid)
    return live.metadata.uid === identity.uid ? live : undefined
  } catch (error) {
    if (!isNotFound(error)) throw error
    if (isObjectNotFound(error) || (await isKindRemoved(client, kind))) return undefined
    throw error
  }
}

/** A 404 that names no object says only that the path is not served, as after a CRD has dropped a version. */
export function isObjectNotFound(error: unknown): boolean {
  return error instanceof ApiError && isNotFound(error) && Boolean(error.status.details?.name)
}

async function isKindRemoved(client: ReadClient, { group, version, resource }: Resource): Promise<boolean> {
  if (findKind(group, version, resource)) return false
  if (await ignoreNotFound(client.resource(customResourceDefinitions).get(`${resource}.${group}`)))
    return false
  const { items } = await listAll(client.resource(apiServices))
  return !items.some(({ spec }) => spec.service && spec.group === group)
}

export interface Dependent {
  readonly kind: Resource
  readonly identity: Identity
}

export interface Dependents {
  /** By their owner's uid. */
  readonly byOwner: ReadonlyMap<string, readonly Dependent[]>
  /** The discovered kinds and APIs that could not be listed, and may have further dependents. */
  readonly unreadable: readonly string[]
}

/**
 * Lists `common` and every discovered kind in a namespace, or else in the cluster.
 * @throws ApiError or NetworkError if discovery or the list of a common kind fails
 */
export async function listDependents(
  client: ReadClient,
  namespace: string | undefined,
  common: readonly Resource[] = collectedKinds(commonKinds),
): Promise<Dependents> {
  const { resources, unknown } = await discoverStoredResources(client)
  const kinds: readonly Resource[] = [...common, ...resources.filter(isCollectable)].filter(
    ({ namespaced }) => namespaced || namespace === undefined,
  )
  const byOwner = new Map<string, Dependent[]>()
  const unreadable = [...unknown]
  const errors = await inBatches(kinds, async (kind) => {
    const { items } = await listAll(client.resource(kind, namespace), { isMetadataOnly: true }).catch(
      (error: unknown) => {
        const name = [kind.resource, kind.group].filter(Boolean).join('.')
        if (common.includes(kind)) throw serviceUnavailable(`cannot list ${name}: ${messageOf(error)}`)
        unreadable.push(name)
        return { items: [] }
      },
    )
    for (const item of items)
      for (const { uid } of item.metadata.ownerReferences ?? []) {
        const dependents = byOwner.get(uid) ?? []
        dependents.push({ kind, identity: identityOf(item) })
        byOwner.set(uid, dependents)
      }
  })
  if (errors.length > 0) throw errors[0]
  return { byOwner, unreadable }
}

export function isCommon({ group, resource }: Resource): boolean {
  return commonKinds.some((kind) => kind.group === group && kind.resource === resource)
}

/** The collectable kinds, except Events and alternate versions of the same storage. */
export function collectedKinds(kinds: readonly Kind[]): readonly Kind[] {
  const seen = new Set<string>(['events'])
  return kinds.filter((kind) => {
    if (!isCollectable(kind) || seen.has(kind.storagePath)) return false
    seen.add(kind.storagePath)
    return true
  })
}

export function isCollectable({ verbs }: { readonly verbs: readonly string[] }): boolean {
  return ['list', 'watch', 'delete'].every((verb) => verbs.includes(verb))
}

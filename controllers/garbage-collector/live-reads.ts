/** The kinds that the garbage collector follows, and the read that proves the absence of an object. */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { commonKinds, findKind } from '../../lib/api/catalog.ts'
import type { Kind, KubeObject, Resource } from '../../lib/api/kind.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { listAll } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ReadClient } from '../framework/read-client.ts'
import { isCollectable } from '../framework/discovered-resources.ts'
import { ignoreNotFound, isObjectNotFound } from '../framework/errors.ts'
import { type ObjectIdentity } from './graph.ts'

/** Reads the live object; undefined if it was deleted or recreated with another uid. */
export async function readLive(
  client: ReadClient,
  kind: Resource,
  identity: ObjectIdentity,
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

async function isKindRemoved(client: ReadClient, { group, version, resource }: Resource): Promise<boolean> {
  if (findKind(group, version, resource)) return false
  if (await ignoreNotFound(client.resource(customResourceDefinitions).get(`${resource}.${group}`)))
    return false
  const { items } = await listAll(client.resource(apiServices))
  return !items.some(({ spec }) => spec.service && spec.group === group)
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

/**
 * Write helpers for bootstrap. They go through the registry as the API server's own user, and tolerate races
 * with other replicas.
 */
import { isAlreadyExists, isNotFound } from '../../lib/api/meta/status.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type { Parts } from '../parts.ts'
import { createObject } from '../registry/create.ts'
import { deleteObject } from '../registry/deletion.ts'
import { ownScope } from '../registry/scope.ts'
import { updateObject } from '../registry/update.ts'

/** @returns false if the object already exists */
export async function createIfMissing(parts: Parts, kind: Kind, object: KubeObject): Promise<boolean> {
  try {
    await createObject(parts.registry, ownScope(kind, { namespace: object.metadata.namespace ?? '' }), object)
    return true
  } catch (error) {
    if (isAlreadyExists(error)) return false
    throw error
  }
}

/** Applies `change` to the object, or creates `initial` if there is none. A no-op update writes nothing. */
export async function ensureObject(
  parts: Parts,
  kind: Kind,
  initial: Named<KubeObject>,
  change: (current: KubeObject) => KubeObject,
): Promise<void> {
  const { name, namespace = '' } = initial.metadata
  const scope = ownScope(kind, { namespace })
  try {
    await updateObject(parts.registry, scope, name, { apply: change, createIfMissing: () => initial })
  } catch (error) {
    if (!isAlreadyExists(error)) throw error
    await updateObject(parts.registry, scope, name, { apply: change })
  }
}

export async function deleteIfPresent(
  parts: Parts,
  kind: Kind,
  namespace: string,
  name: string,
): Promise<void> {
  try {
    await deleteObject(parts.registry, ownScope(kind, { namespace }), name, {
      gracePeriodSeconds: undefined,
      propagationPolicy: undefined,
      preconditions: {},
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}

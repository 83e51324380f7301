/**
 * Changes the owners and finalizers of any kind. Each patch fails with a conflict if the object has changed.
 */
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ConfirmedContext } from '../framework/controller.ts'
import { isObjectNotFound } from './live-reads.ts'

export interface Target {
  readonly kind: Resource
  readonly live: Persisted<KubeObject>
}

/** The new version, or undefined if the object is gone. */
type Patched = Promise<Persisted<KubeObject> | undefined>

export function removeOwners(context: ConfirmedContext, target: Target, uids: readonly string[]): Patched {
  const left = (target.live.metadata.ownerReferences ?? []).filter(({ uid }) => !uids.includes(uid))
  return patchMetadata(context, target, { ownerReferences: left.length > 0 ? left : null })
}

export function unblockOwners(context: ConfirmedContext, target: Target): Patched {
  const { ownerReferences = [] } = target.live.metadata
  return patchMetadata(context, target, {
    ownerReferences: ownerReferences.map((owner) => ({ ...owner, blockOwnerDeletion: false })),
  })
}

export function removeFinalizer(context: ConfirmedContext, target: Target, finalizer: string): Patched {
  const left = (target.live.metadata.finalizers ?? []).filter((name) => name !== finalizer)
  return patchMetadata(context, target, { finalizers: left.length > 0 ? left : null })
}

async function patchMetadata(
  { client }: ConfirmedContext,
  { kind, live }: Target,
  metadata: object,
): Patched {
  const { uid, resourceVersion, namespace, name } = live.metadata
  const patch = { metadata: { uid, resourceVersion, ...metadata } }
  try {
    return await client.resource(kind, namespace).patch(name, patch, { type: 'merge' })
  } catch (error) {
    if (isObjectNotFound(error)) return undefined
    throw error
  }
}

/** Changes the owners and finalizers of any kind. */
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { Writes } from '../framework/writes.ts'

export interface LiveObject {
  readonly kind: Resource
  readonly live: Persisted<KubeObject>
}

/** The new version, or undefined if the object is gone. */
type Patched = Promise<Persisted<KubeObject> | undefined>

export function removeOwners(writes: Writes, { kind, live }: LiveObject, uids: readonly string[]): Patched {
  const left = (live.metadata.ownerReferences ?? []).filter(({ uid }) => !uids.includes(uid))
  return writes.setFields(kind, live, { metadata: { ownerReferences: left } })
}

export function unblockOwners(writes: Writes, { kind, live }: LiveObject): Patched {
  const ownerReferences = live.metadata.ownerReferences?.map((owner) => ({
    ...owner,
    blockOwnerDeletion: false,
  }))
  return writes.setFields(kind, live, { metadata: { ownerReferences } })
}

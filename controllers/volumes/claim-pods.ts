/** An index of pods by PVC. */
import { claimNamesOf } from '../../lib/api/core/volume-claims.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { type Informer, objectKey } from '../../lib/client/index.ts'

const claimIndex = 'claims'

/** Keys of the claims that a pod uses. */
export function claimKeysOf(pod: Pod): readonly string[] {
  return claimNamesOf(pod).map((name) => objectKey(pod.metadata.namespace, name))
}

/** Adds the index that `podsUsing` needs. */
export function addClaimIndex(pods: Informer<Pod>): void {
  pods.addIndex(claimIndex, claimKeysOf)
}

/** Returns the pods that refer to the PVC with this key. */
export function podsUsing(pods: Informer<Pod>, claimKey: string): readonly Pod[] {
  return pods.byIndex(claimIndex, claimKey)
}

/** An index of pods by PVC. */
import { pods } from '../../lib/api/core/pod.ts'
import { volumeClaimNamesOf } from '../../lib/api/core/volume-claims.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { objectKey } from '../../lib/client/index.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'

const claimIndex = 'claims'

/** Declares the cache and the index that `podsUsing` reads. */
export function watchPodsByClaim(setup: ControllerSetup): void {
  setup
    .watch(pods)
    .addIndex(claimIndex, (pod) =>
      volumeClaimNamesOf(pod).map((name) => objectKey(pod.metadata.namespace, name)),
    )
}

/** Returns the pods that refer to the PVC with this key, and that match `where`. */
export function podsUsing(
  context: ReconcileContext,
  claimKey: string,
  where?: (pod: Pod) => boolean,
): readonly Pod[] {
  return context.read(pods).byIndex(claimIndex, claimKey, where)
}

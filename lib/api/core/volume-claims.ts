/**
 * Finds the claims that a pod uses, including those created for its ephemeral volumes.
 *
 * Source: k8s.io/component-helpers/storage/ephemeral.
 */
import { isControlledBy } from '../meta/owner.ts'
import type { Named } from '../persisted.ts'
import type { PersistentVolumeClaim, Pod, Volume } from '../types.ts'

type NamedPod = Named<Pick<Pod, 'spec'>>

/** The name of the claim that backs a pod volume, if any. */
export function volumeClaimNameOf(pod: NamedPod, volume: Volume): string | undefined {
  if (volume.persistentVolumeClaim !== undefined) return volume.persistentVolumeClaim.claimName
  return volume.ephemeral === undefined ? undefined : ephemeralClaimName(pod, volume)
}

export function ephemeralClaimName(pod: NamedPod, volume: Volume): string {
  return `${pod.metadata.name}-${volume.name}`
}

/** The names of all claims that `pod` uses, in the order of its volumes. */
export function volumeClaimNamesOf(pod: NamedPod): readonly string[] {
  const names = (pod.spec?.volumes ?? []).map((volume) => volumeClaimNameOf(pod, volume))
  return [...new Set(names.filter((name) => name !== undefined))]
}

/** Returns an error message if the pod does not own its ephemeral volume's claim. */
export function foreignClaimProblem(pod: NamedPod, claim: PersistentVolumeClaim): string | undefined {
  const { namespace, name } = claim.metadata
  if (isControlledBy(claim, pod)) return undefined
  return `PVC ${namespace}/${name} was not created for pod ${pod.metadata.namespace}/${pod.metadata.name} (pod is not owner)`
}

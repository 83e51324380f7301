/** Finds the ResourceClaims that a pod uses. */
import type { Pod, PodResourceClaim } from '../types.ts'

type ClaimingPod = Pick<Pod, 'spec' | 'status'>

/** Undefined while the claim has not been made from its template, and null if the pod needs none. */
export function resourceClaimNameOf(
  { status }: ClaimingPod,
  entry: PodResourceClaim,
): string | null | undefined {
  if (entry.resourceClaimName !== undefined) return entry.resourceClaimName
  const made = status?.resourceClaimStatuses?.find(({ name }) => name === entry.name)
  return made && (made.resourceClaimName ?? null)
}

/** The names of the claims that are known so far, including the one for extended resources. */
export function resourceClaimNamesOf(pod: ClaimingPod): readonly string[] {
  const names = (pod.spec?.resourceClaims ?? []).map((entry) => resourceClaimNameOf(pod, entry))
  return [...new Set([...names, pod.status?.extendedResourceClaimStatus?.resourceClaimName])].filter(
    (name) => typeof name === 'string',
  )
}

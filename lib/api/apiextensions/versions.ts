/**
 * API version priority: `v2`, `v1`, `v1beta1`, `v1alpha1`, then all other names alphabetically.
 *
 * Source: k8s.io/apimachinery pkg/version/helpers.go.
 */
const pattern = /^v(\d+)(?:(alpha|beta)(\d+))?$/

function weightsOf(version: string): readonly number[] | undefined {
  const match = pattern.exec(version)
  if (match === null) return undefined
  const stability = match[2] === undefined ? 2 : match[2] === 'beta' ? 1 : 0
  return [stability, Number(match[1]), Number(match[3] ?? 0)]
}

/** Negative if `a` has the higher priority. */
export function compareVersions(a: string, b: string): number {
  const ofA = weightsOf(a)
  const ofB = weightsOf(b)
  if (ofA === undefined || ofB === undefined) {
    if (ofA !== ofB) return ofA === undefined ? 1 : -1
    return a === b ? 0 : a < b ? -1 : 1
  }
  for (const [index, weight] of ofA.entries()) {
    const difference = (ofB[index] ?? 0) - weight
    if (difference !== 0) return difference
  }
  return 0
}

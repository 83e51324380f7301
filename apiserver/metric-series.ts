/** Keeps the number of metric series bounded while CRDs come and go. */
import type { Kind } from '../lib/api/kind.ts'
import type { Metrics } from '../lib/platform/metrics.ts'

/** Removes the series of resources that are no longer served, so that deleted CRDs use no memory. */
export function pruneSeries(metrics: Metrics, served: readonly Kind[]): void {
  const names = new Set(served.map(qualifiedName))
  const groups = new Set(served.map(({ group }) => group))
  // Only custom resources are pruned, and only their qualified names contain a dot. The store's metrics carry
  // a custom resource's group in the label `type`.
  metrics.prune(({ group = '', resource = '', type = '' }) => {
    const name = qualifiedName({ group, resource })
    return (
      (resource !== '' && name.includes('.') && !names.has(name)) || (type.includes('.') && !groups.has(type))
    )
  })
}

export function qualifiedName({ group, resource }: Pick<Kind, 'group' | 'resource'>): string {
  return group === '' ? resource : `${resource}.${group}`
}

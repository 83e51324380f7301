/**
 * Which NetworkPolicies select a pod. The kubelet and the proxy compare their answers before the pod starts.
 */
import { matchesLabels, tryLabelSelectorFrom } from '../meta/selector.ts'
import type { NetworkPolicy, ObjectMeta } from '../types.ts'

/**
 * Returns a sorted text with the name and spec version of each NetworkPolicy that selects the pod. The text
 * is empty if there is none.
 */
export function selectingPolicies(
  policies: readonly NetworkPolicy[],
  { namespace, labels = {} }: Pick<ObjectMeta, 'namespace' | 'labels'>,
): string {
  const selects = ({ metadata, spec }: NetworkPolicy): boolean => {
    const selector =
      metadata.namespace === namespace ? tryLabelSelectorFrom(spec?.podSelector ?? {}) : undefined
    return selector !== undefined && matchesLabels(selector, labels)
  }
  return policies
    .filter(selects)
    .map(({ metadata }) => `${metadata.name} ${metadata.uid} ${metadata.generation}\n`)
    .sort()
    .join('')
}

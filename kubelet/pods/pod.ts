/**
 * A pod on this node. It has its defaults and is valid, but a static pod has no resourceVersion or status.
 */
import type * as persisted from '../../lib/api/persisted.ts'
import type { ObjectMeta, PodStatus } from '../../lib/api/types.ts'

export interface KubeletPod extends Omit<persisted.Pod, 'metadata' | 'status'> {
  readonly metadata: ObjectMeta & Pick<persisted.NamespacedMeta, 'name' | 'namespace' | 'uid'>
  readonly status?: PodStatus | undefined
}

/** The requests to the API that node operations make. Each is safe to repeat. */
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import type { Pod } from '../../../lib/api/types.ts'
import type { ApiClient } from '../../../lib/client/index.ts'
import { namesOfReadyNodes } from '../../supervisor/readiness.ts'

/**
 * Cordons the node and evicts its pods, within their PodDisruptionBudgets. @throws Error while any remains
 */
export async function drainNode(api: ApiClient, name: string): Promise<void> {
  await api
    .resource(nodes)
    .patch(name, { spec: { unschedulable: true } }, { type: 'merge' })
    .catch(ignoreNotFound)
  const { items } = await api.resource(pods).list({ fieldSelector: `spec.nodeName=${name}` })
  const remaining = items.filter(isEvictable).map(({ metadata }) => metadata)
  await Promise.all(
    remaining
      .filter((pod) => pod.deletionTimestamp === undefined)
      .map((pod) => {
        const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: pod.name } }
        return api.resource(pods, pod.namespace).createSubresource(pod.name, 'eviction', eviction)
      }),
  )
  if (remaining[0]) throw new Error(`${remaining.length} pods remain, such as ${remaining[0].name}`)
}

/** @throws Error */
export async function requireReadyNode(api: ApiClient, name: string): Promise<void> {
  if (!namesOfReadyNodes(await api.resource(nodes).list()).includes(name)) throw new Error('it is not Ready')
}

export async function deleteNode(api: ApiClient, name: string): Promise<void> {
  await api.resource(nodes).delete(name).catch(ignoreNotFound)
}

function isEvictable({ metadata }: Pod): boolean {
  const isMirror = metadata.annotations?.['kubernetes.io/config.mirror'] !== undefined
  return !isMirror && !metadata.ownerReferences?.some(({ kind }) => kind === 'DaemonSet')
}

function ignoreNotFound(error: unknown): void {
  if (!isNotFound(error)) throw error
}

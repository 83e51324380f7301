/** Labels the Nodes of control-plane machines, as kubeadm does. A kubelet may not give itself a role. */
import type { Node } from '../../lib/api/types.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { machinesOf } from '../definition/machines.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'
import type { AdminRequest } from './admin-requests.ts'

const roleLabel = 'node-role.kubernetes.io/control-plane'

/** Concerns only this host's nodes. It logs a failure, and is called again later. */
export async function ensureNodeRoles(request: AdminRequest, cluster: ClusterFile, log: Log): Promise<void> {
  const nodes = machinesOf(cluster)
    .filter(
      ({ name, role }) => role === 'control-plane' && cluster.processes.some((one) => one.name === name),
    )
    .map(({ name }) => nodeNameOfId(cluster, name))
  for (const node of nodes) {
    const path = `/api/v1/nodes/${node}`
    // An unavailable API, or a node that has not registered, has its own problem in `status`.
    const found = await request('GET', path).catch(() => undefined)
    if (found === undefined) return
    if (found.status !== 200) continue
    try {
      const { metadata }: Node = JSON.parse(found.text)
      if (metadata?.labels?.[roleLabel] !== undefined) continue
      const { status, text } = await request('PATCH', path, { metadata: { labels: { [roleLabel]: '' } } })
      if (status !== 200) throw new Error(text)
    } catch (error) {
      log.warn("cannot set a node's role", { node, error })
    }
  }
}

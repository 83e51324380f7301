/** Labels the Nodes of control-plane machines, as kubeadm does. A kubelet may not give itself a role. */
import type { Node } from '../../api/types.ts'
import { fetchText } from '../../platform/http-text.ts'
import type { Platform } from '../../platform/platform.ts'
import { endpointOf } from '../definition/configuration.ts'
import { machinesOf } from '../definition/machines.ts'
import { nodeNameOf } from '../definition/node-identity.ts'
import type { FoundCluster } from '../directory/location.ts'
import { clusterIdentity } from '../pki/identities.ts'

const roleLabel = 'node-role.kubernetes.io/control-plane'
const timeoutMs = 10_000

/** Concerns only this host's nodes. It logs a failure, and is called again later. */
export async function ensureNodeRoles(
  platform: Pick<Platform, 'clock' | 'files' | 'log' | 'network'>,
  { cluster, dir }: FoundCluster,
  signal: AbortSignal,
): Promise<void> {
  const nodes = machinesOf(cluster)
    .filter(
      ({ name, role }) => role === 'control-plane' && cluster.processes.some((one) => one.name === name),
    )
    .map(({ name }) => nodeNameOf(cluster, name))
  if (nodes.length === 0) return
  const tls = clusterIdentity(platform.files, dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: timeoutMs })
  const label = async (node: string): Promise<void> => {
    const request = { url: `${endpointOf(cluster)}/api/v1/nodes/${node}`, timeoutMs, signal }
    // An unavailable API, or a node that has not registered, has its own problem in `status`.
    const found = await fetchText(platform, client, request).catch(() => undefined)
    if (found?.status !== 200) return
    const { metadata }: Node = JSON.parse(found.text)
    if (metadata?.labels?.[roleLabel] !== undefined) return
    const { status, text } = await fetchText(platform, client, {
      ...request,
      method: 'PATCH',
      headers: { 'content-type': 'application/merge-patch+json' },
      body: JSON.stringify({ metadata: { labels: { [roleLabel]: '' } } }),
    })
    if (status !== 200) throw new Error(text)
  }
  await Promise.all(
    nodes.map((node) =>
      label(node).catch((error: unknown) => platform.log.warn("cannot set a node's role", { node, error })),
    ),
  )
  client.close()
}

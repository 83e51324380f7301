/** Adds and removes nodes on this machine while the cluster runs. */
import { nodes } from '../../api/core/node.ts'
import { pods } from '../../api/core/pod.ts'
import { isNotFound } from '../../api/meta/status.ts'
import type { Pod } from '../../api/types.ts'
import { CliError } from '../messages/cli-error.ts'
import { numberOf, numbersOfKind } from '../definition/cluster-file.ts'
import { firstUnused, nodesMax, replan } from '../definition/cluster-plan.ts'
import { removeNodes } from '../network/node-cleanup.ts'
import { ensureNodeNetwork } from '../network/node-network.ts'
import { insideVirtualHost } from '../rootless/virtual-host.ts'
import { namesOfReadyNodes } from '../supervisor/readiness.ts'
import { withApi } from './admin-clients.ts'
import { ManagedCluster } from './managed-cluster.ts'

const drainTimeoutMs = 120_000

export async function addNode(managed: ManagedCluster): Promise<string> {
  const { platform, cluster } = managed
  const numbers = numbersOfKind(cluster, 'proxy')
  if (numbers.length >= nodesMax)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'cannot add a node',
      found: `one machine runs at most ${nodesMax}`,
    })
  const number = firstUnused(numbers)
  const name = `n${number}`
  await managed.apply(replan(cluster, { nodeNumbers: [...numbers, number] }))
  const { network } = managed.cluster
  if (network)
    await ensureNodeNetwork(
      cluster.runtime.rootless ? insideVirtualHost(platform, managed.dir) : platform,
      network,
    )
  await Promise.all([managed.start(name), managed.start(`p${number}`)])
  await withApi(platform, managed, (api) =>
    managed.waitFor(`node ${name} to become Ready`, async () =>
      namesOfReadyNodes(await api.resource(nodes).list()).includes(name),
    ),
  )
  // f1 forwards NodePorts only if the cluster had a node when it started.
  if (numbers.length === 0) await managed.restart('f1')
  return `added node ${name}`
}

/** The node's directory stays, because it can hold the data of volumes. */
export async function removeNode(managed: ManagedCluster, name: string, isForced: boolean): Promise<string> {
  const { platform, cluster, dir } = managed
  const own = cluster.processes.filter(({ node }) => node === name)
  if (own.length === 0)
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `this machine has no node "${name}"`,
      fixes: [{ command: 'skedia status' }],
    })
  // Without cgroups of its own, a rootless node's containers cannot be killed separately.
  if (cluster.runtime.rootless)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'a rootless cluster cannot remove a node while it runs',
      fixes: [
        { command: 'skedia down' },
        { command: `skedia up --nodes ${cluster.shape.nodes - 1}`, why: 'drop the last node' },
      ],
    })
  if (!isForced) await drainNode(managed, name)
  await Promise.all(own.map((spec) => managed.supervisor.stopProcess(spec.name)))
  await deleteNode(managed, name)
  await removeNodes(platform, { cluster, dir, node: name })
  const [first, ...others] = numbersOfKind(cluster, 'proxy')
  await managed.apply(
    replan(cluster, {
      nodeNumbers: numbersOfKind(cluster, 'proxy').filter((number) => number !== numberOf(name)),
    }),
  )
  // f1 uses the credentials of the first proxy.
  if (first === numberOf(name) && others.length > 0) await managed.restart('f1')
  return `removed node ${name}; its volume data stays in ${managed.paths.nodes}/${name}`
}

/** Cordons the node and evicts its pods, within their PodDisruptionBudgets. @throws CliError */
export async function drainNode(managed: ManagedCluster, name: string): Promise<void> {
  await withApi(managed.platform, managed, (api) =>
    managed.waitFor(
      `node ${name} to drain (it stays cordoned; --force skips the drain)`,
      async () => {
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
        return remaining.length === 0
      },
      drainTimeoutMs,
    ),
  )
}

export async function deleteNode(managed: ManagedCluster, name: string): Promise<void> {
  await withApi(managed.platform, managed, (api) => api.resource(nodes).delete(name).catch(ignoreNotFound))
}

function isEvictable({ metadata }: Pod): boolean {
  const isMirror = metadata.annotations?.['kubernetes.io/config.mirror'] !== undefined
  return !isMirror && !metadata.ownerReferences?.some(({ kind }) => kind === 'DaemonSet')
}

function ignoreNotFound(error: unknown): void {
  if (!isNotFound(error)) throw error
}

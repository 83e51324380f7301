/** `skedia up --restore`: creates a cluster from a backup, or resets a stopped one to it. */
import { processKindOf } from '../../../lib/faults/active/fault-target.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { defined, messageOf } from '../../../lib/platform/assert.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { Backup } from '../../state/backup/backup-file.ts'
import {
  type ClusterFile,
  clusterPaths,
  type ClusterSettings,
  type EtcdEngine,
  isWorker,
  processNumberOf,
  numbersOfKind,
  readClusterFile,
  toClusterFile,
} from '../../definition/cluster-file.ts'
import { planNodeNetwork, replan } from '../../definition/cluster-plan.ts'
import { nodeIdOf } from '../../definition/node-identity.ts'
import { machineConflictOf } from '../../options/shape.ts'
import type { UpOptions } from '../../options/up-options.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { registryAfterReset, withRevocationsOf } from '../../definition/machine-list.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { openEtcdEngine } from '../../state/store/etcd-engine.ts'
import { newAsidePath } from '../../state/store/member-data.ts'
import { registryPrefix } from '../../../apiserver/startup/store-connection.ts'
import { foundedMembership } from '../../state/store/store-members.ts'
import { newToken } from '../../state/directory/control-file.ts'
import { withApi } from '../../state/store/admin-clients.ts'
import type { Rebuild } from '../../state/directory/intent.ts'
import { newEntry } from '../../state/directory/journal.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import { runOperation } from '../runner.ts'
import { rebuildOperation } from './rebuild.ts'
import type { Shell } from '../../host/shell.ts'

type Resolve = (
  requested: UpOptions,
  existing: ClusterFile | undefined,
  settings: ClusterSettings,
) => Promise<ClusterFile>

interface RestoreOptions {
  readonly platform: ClusterPlatform
  readonly shell: Shell
  readonly dir: string
  readonly requested: UpOptions
  readonly onNote: (note: string) => void
  readonly signal: AbortSignal
}

/** Installs the backup's data and keys, and returns the cluster to start. @throws CliError */
export async function restoreCluster(
  options: RestoreOptions,
  backup: Backup,
  existing: ClusterFile | undefined,
  resolve: Resolve,
): Promise<ClusterFile> {
  const { platform, dir } = options
  if (existing && isWorker(existing))
    throw new CliError({ code: 'E_BACKUP', message: 'cannot restore a backup on a worker machine' })
  const resolved = await define(options, backup.cluster, existing, resolve)
  if (resolved.etcd) await requireRestoredEtcd(platform, resolved.etcd)
  const cluster = replan(resolved, {
    membership: foundedMembership(resolved),
    registry: withRevocationsOf(resolved, backup.cluster),
  })
  const intent: Rebuild = { kind: 'rebuild', cause: 'restore', aside: newAsidePath(options), running: [] }
  const files = new Map([...backup.files, [clusterPaths('.').restoredNodes.slice(2), new Uint8Array()]])
  const formerRevision = Math.max(
    ...[existing, backup.cluster].map((one) => one?.membership?.firstRevision ?? 0),
  )
  const source = { snapshot: backup.snapshot }
  const material = { cluster, files, source, formerRevision }
  if ((existing?.registry?.machines.length ?? 0) > (cluster.registry?.machines.length ?? 0))
    options.onNote(
      'other control-plane machines must join again with a new token; what they write until they reach this one is discarded',
    )
  const isOtherKey = ([name, bytes]: readonly [string, Uint8Array]) =>
    /^pki\/.*\.key$/.test(name) &&
    !(
      platform.files.exists(`${dir}/${name}`) &&
      Buffer.compare(bytes, platform.files.readBytes(`${dir}/${name}`)) === 0
    )
  if ([...backup.files].some(isOtherKey))
    options.onNote(
      `the restore brings back the keys of the backup; if they have leaked, run ${options.shell.program} rotate${existing?.machine ? '. Stop all other machines, and join them again' : ''}`,
    )
  await runOperation(
    { platform, dir, signal: options.signal },
    newEntry(intent),
    rebuildOperation(options, intent, { material, onNote: options.onNote }),
  )
  const previous = platform.disk.exists(intent.aside) ? `. The previous data is in ${intent.aside}` : ''
  options.onNote(
    `restored the backup of ${backup.createdAt}; ${backup.volumes?.size ? 'skedia reset FILE installs its volumes' : 'it contains no volume data or images'}${previous}`,
  )
  return defined(readClusterFile(platform.files, dir), 'the restored cluster.json')
}

function define(
  { platform, requested }: RestoreOptions,
  saved: ClusterFile,
  existing: ClusterFile | undefined,
  resolve: Resolve,
): Promise<ClusterFile> {
  const spansMachines = (requested.advertiseAddress ?? existing?.machine) !== undefined
  const isSingle = spansMachines || requested.minimal
  const members = requested.etcd
    ? 0
    : (requested.machines ?? requested.members ?? (isSingle ? 1 : (existing ?? saved).shape.members || 3))
  // If the options ask for components that local machines cannot provide, the restored cluster has no local
  // machines.
  const keepsMachines = machineConflictOf(members, requested) === undefined
  const hasMachines =
    ((requested.machines ?? (existing ?? saved).shape.hasMachines) && keepsMachines) || undefined
  if (existing === undefined)
    return resolve({ ...withShapeOf(saved, { ...requested, hasMachines }), members }, undefined, saved)
  const reset = toClusterFile({
    ...existing,
    // A new token means a new cluster id, which locks out members of the old store.
    token: newToken(platform),
    membership: undefined,
    registry: registryAfterReset(existing, platform.clock.wallMs()),
    isRemoved: undefined,
    etcd: requested.etcd,
    shape: { ...existing.shape, members, hasMachines },
  })
  // The objects return to the backup's release, so a restore also reverts an upgrade.
  const { kubernetesVersion, isVersionNamed, featureGates, ranges } = saved
  return resolve(requested, reset, { ...existing, kubernetesVersion, isVersionNamed, featureGates, ranges })
}

/**
 * Recreates Node objects whose pod range has changed, because the field is immutable. This must precede the
 * controllers, which would route the old range, possibly another cluster's, to the new nodes.
 */
export async function readdressNodes(managed: ManagedCluster): Promise<void> {
  const { platform, cluster, supervisor } = managed
  const { network } = cluster
  if (network === undefined) return
  await supervisor.start(({ kind }) => kind === 'store' || kind === 'apiserver')
  await withApi(platform, managed, async (api) => {
    const { items } = await managed.waitFor('the restored API', () => api.resource(nodes).list())
    for (const { metadata, spec } of items.filter(
      (node) => processKindOf(nodeIdOf(cluster, node.metadata.name)) === 'kubelet',
    )) {
      const { name, labels, annotations } = metadata
      const { podCidr, ipv6 } = planNodeNetwork(
        cluster,
        network.index,
        network.ipv6 !== undefined,
        processNumberOf(nodeIdOf(cluster, name)),
      )
      if (spec.podCIDR === podCidr) continue
      await api.resource(nodes).delete(name)
      await api.resource(nodes).create({
        apiVersion: 'v1',
        kind: 'Node',
        metadata: { name, labels, annotations },
        spec: {
          ...spec,
          providerID: '',
          podCIDR: podCidr,
          podCIDRs: [podCidr, ...(ipv6 ? [ipv6.podCidr] : [])],
        },
      })
    }
  })
}

function withShapeOf(cluster: ClusterFile, requested: UpOptions): UpOptions {
  const shape = requested.hasMachines ? { fakeNodes: cluster.shape.fakeNodes } : cluster.shape
  // The members' numbers come first, so that the same machines remain control-plane machines.
  const members = cluster.shape.hasMachines ? numbersOfKind(cluster, 'store') : []
  const nodeNumbers = [...new Set([...members, ...numbersOfKind(cluster, 'proxy')])]
  return {
    ...(requested.advertiseAddress || requested.minimal ? {} : shape),
    nodeNumbers: requested.nodes === undefined ? nodeNumbers : undefined,
    ipFamily: cluster.network?.ipv6 ? 'dual' : 'ipv4',
    ...requested,
  }
}

/** Skedia does not manage an external etcd's files, so the user restores the snapshot there. */
async function requireRestoredEtcd(platform: Platform, etcd: EtcdEngine): Promise<void> {
  const store = openEtcdEngine(platform, etcd)
  const key = new TextEncoder().encode(`${registryPrefix}/namespaces/default`)
  const found = await store
    .range({ key })
    .then(
      ({ count }) => (count > 0 ? undefined : 'it contains no cluster; load the snapshot into it first'),
      messageOf,
    )
  await store.close()
  if (found !== undefined)
    throw new CliError({
      code: 'E_BACKUP',
      message: 'cannot restore onto the external etcd',
      found,
      fixes: [
        {
          command: 'tar -xf FILE store.db && etcdutl snapshot restore store.db',
          why: 'see docs/guides/operations.md',
        },
      ],
    })
}

/** `skedia up --restore`: creates a cluster from a backup, or resets a stopped one to it. */
import { nodes } from '../../api/core/node.ts'
import { messageOf } from '../../platform/assert.ts'
import type { Platform } from '../../platform/platform.ts'
import { CliError } from '../messages/cli-error.ts'
import {
  type ClusterFile,
  type EtcdEngine,
  isWorker,
  numberOf,
  numbersOfKind,
} from '../definition/cluster-file.ts'
import { planNodeNetwork } from '../definition/cluster-plan.ts'
import { openEtcdEngine } from '../store/etcd-engine.ts'
import { registryAfterReset } from '../machines/registry.ts'
import { withApi } from '../operations/admin-clients.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { installSnapshot, makeAsideDirectory } from '../operations/member-data.ts'
import { registryPrefix } from '../store/store-connection.ts'
import { foundedMembership } from '../store/store-members.ts'
import { newToken } from '../supervisor/control-file.ts'
import type { UpOptions } from '../definition/up-options.ts'
import type { Backup } from './backup-file.ts'

type Resolve = (requested: UpOptions, existing: ClusterFile | undefined) => Promise<ClusterFile>

interface RestoreOptions {
  readonly platform: Platform
  readonly dir: string
  readonly requested: UpOptions
  readonly onNote: (note: string) => void
}

/** Installs the backup's data and keys, and returns the cluster to start. @throws CliError */
export async function restoreCluster(
  options: RestoreOptions,
  backup: Backup,
  existing: ClusterFile | undefined,
  resolve: Resolve,
): Promise<ClusterFile> {
  const { platform, requested } = options
  if (existing && isWorker(existing))
    throw new CliError({ code: 'E_BACKUP', message: 'cannot restore a backup on a worker machine' })
  const spansMachines = (requested.advertiseAddress ?? existing?.machine) !== undefined
  const members = requested.etcd
    ? 0
    : (requested.members ?? (spansMachines ? 1 : (existing ?? backup.cluster).shape.members || 3))
  // A new token means a new cluster id, which locks out members of the old store.
  const cluster = await (existing
    ? resolve(requested, {
        ...existing,
        token: newToken(platform),
        membership: undefined,
        registry: registryAfterReset(existing),
        etcd: requested.etcd,
        shape: { ...existing.shape, members },
      })
    : resolve({ ...withSettingsOf(backup.cluster, requested), members }, undefined))
  if (cluster.etcd) await requireRestoredEtcd(platform, cluster.etcd)
  const aside = installFiles(options, backup, await installSnapshot(options, cluster, backup.snapshot))
  options.onNote(
    `restored the backup of ${backup.createdAt}; it contains no volume data or images${aside ? `. The previous data is in ${aside}` : ''}`,
  )
  return { ...cluster, membership: cluster.etcd ? undefined : foundedMembership(cluster) }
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
    for (const { metadata, spec } of items.filter((node) => /^n\d+$/.test(node.metadata.name))) {
      const { name, labels, annotations } = metadata
      const { podCidr, ipv6 } = planNodeNetwork(
        cluster.id,
        network.index,
        network.ipv6 !== undefined,
        numberOf(name),
      )
      if (spec?.podCIDR === podCidr) continue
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

function withSettingsOf(cluster: ClusterFile, requested: UpOptions): UpOptions {
  return {
    ...cluster.nodeSettings,
    ...(requested.advertiseAddress ? {} : cluster.shape),
    tlsSan: cluster.tlsSans,
    nodeNumbers: requested.nodes === undefined ? numbersOfKind(cluster, 'proxy') : undefined,
    ipFamily: cluster.network?.ipv6 ? 'dual' : 'ipv4',
    ...requested,
    dnsUpstreams: requested.dnsUpstreams ?? cluster.dnsUpstreams,
    featureGates: requested.featureGates ?? cluster.featureGates,
    schedulerConfig: requested.schedulerConfig ?? cluster.schedulerConfig,
  }
}

/** Files that differ are copied aside first. Returns the directory of everything that was set aside. */
function installFiles(
  options: RestoreOptions,
  backup: Backup,
  asideDirectory: string | undefined,
): string | undefined {
  const { files } = options.platform
  const write = (path: string, bytes: Uint8Array) => {
    files.makeDirectory(path.slice(0, path.lastIndexOf('/')), { mode: 0o700 })
    files.write(path, bytes, { mode: /\.(crt|pub)$/.test(path) ? 0o644 : 0o600, isDurable: true })
  }
  let aside = asideDirectory
  for (const [name, bytes] of backup.files) {
    const path = `${options.dir}/${name}`
    if (files.exists(path) && Buffer.compare(files.readBytes(path), bytes) !== 0) {
      aside ??= makeAsideDirectory(options)
      write(`${aside}/${name}`, files.readBytes(path))
    }
    write(path, bytes)
  }
  return aside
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
          why: 'see docs/operations.md',
        },
      ],
    })
}

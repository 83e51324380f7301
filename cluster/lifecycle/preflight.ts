/** Decides which cluster `skedia up` starts, from its flags, the directory and perhaps a backup. */
import { FilesError } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Backup } from '../state/backup/backup-file.ts'
import {
  type ClusterFile,
  type ClusterSettings,
  clusterPaths,
  newestBackup,
  processesOfKind,
  readClusterFile,
  toClusterFile,
} from '../definition/cluster-file.ts'
import { memoryNotes } from '../host/memory-estimate.ts'
import { ephemeralPortNotes } from '../host/ports.ts'
import { resolveCluster, type UpOptions } from '../options/up-options.ts'
import { allClusters, type FoundCluster, rememberCluster } from '../state/directory/location.ts'
import type { ClusterPlatform } from '../host/cluster-platform.ts'
import { chooseRuntime, findMissingFeatures, requireOpenFiles } from '../host/prerequisites.ts'
import type { Shell } from '../host/shell.ts'
import { defineAddress } from '../machines/address-change.ts'
import { removedError } from '../definition/machine-list.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { fullDiskFixes } from '../../lib/component/disk-fixes.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { clusterFlag, withClusterFlag } from '../host/messages/hints.ts'
import { removeNodes, tryRemoveNodes } from '../network/node-cleanup.ts'
import { Journal } from '../state/directory/journal.ts'
import { hasMemberData } from '../state/store/member-data.ts'
import { killOrphans } from '../host/orphans.ts'
import { claimNodes, releaseNodes } from '../host/ownership.ts'
import { pendingNodeCommands } from '../definition/node-identity.ts'

export interface PreflightOptions {
  readonly platform: ClusterPlatform
  readonly shell: Shell
  readonly dir: string
  readonly requested: UpOptions
  /** A verified backup to restore. */
  readonly backup?: Backup | undefined
  /** `auto`, `runc` or `fake`. Default: the runtime that the cluster already has. */
  readonly runtime: string | undefined
  readonly onNote: (note: string) => void
  readonly signal: AbortSignal
}

/** The store refuses writes below this reserve. */
const reserveMiB = 64
/** A new member preallocates two segments of its WAL. */
const memberMiB = 16

/** Writes `cluster.json`. The caller has locked the directory. @throws CliError */
export async function defineCluster(
  options: PreflightOptions,
): Promise<{ readonly cluster: ClusterFile; readonly existing: ClusterFile | undefined }> {
  const { platform, shell, dir, backup } = options
  const orphans = await killOrphans(platform, dir)
  if (orphans.length > 0) options.onNote(`killed processes left by an earlier run: ${orphans.join(' ')}`)
  const journal = new Journal(platform, dir)
  if (journal.entries().length > 0)
    await (await import('../operations/rebuild/rebuild.ts')).settleRebuild(options, options)
  const existing = readExisting(options)
  if (existing?.isRemoved && backup === undefined) throw removedError(existing)
  if (existing === undefined) requireOpenFiles(platform.files, options.requested.fakeNodes)
  const runtime = await chooseRuntime(shell, platform, {
    dir,
    existing,
    requested: options.runtime ?? (existing ? undefined : backup?.cluster.runtime.kind),
  })
  if (existing !== undefined) claimNodes(platform, { cluster: existing, dir })
  const resolve = async (
    requested: UpOptions,
    before: ClusterFile | undefined,
    settings?: ClusterSettings,
  ) => {
    const { cluster, conflict } = await resolveCluster(platform, shell, {
      requested,
      dir,
      existing: before,
      runtime,
      settings,
    })
    if (existing === undefined) requireSpace(platform, { cluster, dir })
    if (conflict)
      options.onNote(
        `port ${conflict.port} for ${conflict.name} is held by ${conflict.holder}; using ports from ${cluster.basePort}`,
      )
    const nodeCommands = before ? pendingNodeCommands(before, cluster) : []
    for (const command of nodeCommands)
      options.onNote(`a registered node cannot make this change itself; run: ${command}`)
    // Do this before cluster.json is rewritten, because that file is the only record of the old network.
    if (existing?.network && JSON.stringify(existing.network) !== JSON.stringify(cluster.network))
      await removeOldNetwork(options, existing, cluster)
    return cluster
  }
  const cluster = backup
    ? await (await import('../operations/rebuild/restore.ts')).restoreCluster(
        options,
        backup,
        existing,
        resolve,
      )
    : await resolve(options.requested, existing && continued(options, existing, journal))
  for (const note of ephemeralPortNotes(platform.files, cluster.basePort)) options.onNote(note)
  for (const note of memoryNotes(cluster, platform.availableMemoryBytes())) options.onNote(note)
  defineAddress(platform, { cluster, dir }, backup ? undefined : existing)
  claimNodes(platform, { cluster, dir })
  journal.drop(({ kind }) => kind === 'upgrade')
  try {
    rememberCluster(shell, platform.files, { dir, cluster })
  } catch (error) {
    // A user whose home directory is read-only must still be able to start a cluster with `--dir`.
    if (!(error instanceof FilesError)) throw error
    options.onNote(`other commands need --dir to find this cluster: ${error.message}`)
  }
  if (existing?.runtime.kind !== 'runc' && runtime.kind === 'runc')
    for (const { reason, fix } of findMissingFeatures(shell, platform.files))
      options.onNote(fix === undefined ? reason : `${reason} · ${fix}`)
  return { cluster, existing }
}

/**
 * Checks the free space for a new store, which would otherwise start and then refuse every write.
 * @throws CliError E_DISK_FULL
 */
function requireSpace({ spaceAt }: ClusterPlatform, { cluster, dir }: FoundCluster): void {
  const members = processesOfKind(cluster, 'store').length
  const neededMiB = reserveMiB + members * memberMiB
  const freeMiB = Math.floor((spaceAt(clusterPaths(dir).data)?.freeBytes ?? Infinity) / 2 ** 20)
  if (members === 0 || freeMiB > neededMiB) return
  throw new CliError({
    code: 'E_DISK_FULL',
    message: `not enough disk space in ${dir}`,
    found: `${freeMiB} MiB are free, and the store needs more than ${neededMiB} MiB`,
    fixes: [
      { command: 'skedia up --dir /path/with/space', why: 'use another directory' },
      ...fullDiskFixes(dir),
    ],
  })
}

/**
 * A user whose node network is broken switches to simulated pods. That switch must succeed, so in that case a
 * part of the old network that cannot be removed is only reported.
 */
async function removeOldNetwork(
  { platform, dir, onNote }: PreflightOptions,
  old: ClusterFile,
  next: ClusterFile,
): Promise<void> {
  if (next.network) return removeNodes(platform, { cluster: old, dir })
  releaseNodes(platform.files, old)
  for (const { text, fixes } of await tryRemoveNodes(platform, { cluster: old, dir }))
    onNote([`could not remove ${text}`, ...fixes.map(({ command }) => command)].join(' · '))
}

/**
 * Returns the definition of an existing cluster, including the settings of an upgrade that was committed and
 * then interrupted. It also checks that the cluster's data exists.
 */
function continued(
  { platform, dir }: PreflightOptions,
  existing: ClusterFile,
  journal: Journal,
): ClusterFile {
  const [settings] = journal
    .entries()
    .map(({ intent, isCommitted }) =>
      intent.kind === 'upgrade' && isCommitted ? intent.settings : undefined,
    )
    .filter(isDefined)
  const cluster = toClusterFile({ ...existing, ...settings })
  requireStore(platform, { cluster, dir })
  requireNodes(platform, { cluster, dir })
  return cluster
}

/**
 * A disk that is not mounted looks like a deleted store. Starting an empty store would make the kubelets
 * remove every pod, and backups of the empty store would displace the good ones. A cluster of several
 * machines needs no check, because a member without data joins the other members and never starts a new
 * store.
 * @throws CliError E_DATA
 */
function requireStore(platform: ClusterPlatform, { cluster, dir }: FoundCluster): void {
  // Release 0.1.0 recorded no membership.
  const hasHadStore = cluster.membership !== undefined || (cluster.skediaVersion === '0.1.0' && !cluster.etcd)
  const hasData = processesOfKind(cluster, 'store').some(({ name }) => hasMemberData(platform, dir, name))
  if (!hasHadStore || hasData || cluster.machine) return
  const { data } = clusterPaths(dir)
  const fixes = [
    { command: `mount ${quoted(data)}`, why: 'if it is a disk of its own; then start the cluster again' },
    { command: `skedia up --restore ${newestBackup(platform.files, dir)}`, why: 'or return to a backup' },
    {
      command: 'skedia down --purge',
      why: 'or delete the cluster with its volumes and backups, and start afresh',
    },
  ]
  throw new CliError({
    code: 'E_DATA',
    message: `the store of cluster ${cluster.name} is missing`,
    found: `${data} has the data of no member; nothing has changed`,
    fixes: withClusterFlag(fixes, clusterFlag({ name: cluster.name, dir })),
  })
}

/**
 * If the disk of the nodes is not mounted, new volumes would be created in its mount point, and be hidden
 * when the disk returns. @throws CliError E_DATA
 */
function requireNodes({ files }: ClusterPlatform, { cluster, dir }: FoundCluster): void {
  const { nodes, manifests, restoredNodes } = clusterPaths(dir)
  const names = cluster.network?.nodes.map(({ node }) => node) ?? []
  const hasRun =
    (cluster.membership ?? cluster.machine) && names.some((name) => files.exists(`${manifests}/${name}`))
  if (!hasRun || files.exists(restoredNodes) || names.some((name) => files.exists(`${nodes}/${name}`))) return
  throw new CliError({
    code: 'E_DATA',
    message: `the nodes and volumes of cluster ${cluster.name} are missing`,
    found: `${nodes} has the directory of no node; nothing has changed`,
    fixes: [
      { command: `mount ${quoted(nodes)}`, why: 'if it is a disk of its own; then start the cluster again' },
      { command: `mkdir ${quoted(`${nodes}/${names[0]}`)}`, why: 'or go on without the volumes' },
    ],
  })
}

/**
 * Reads the existing `cluster.json`, which may be damaged if this is a restore. If the backup is of this same
 * cluster, the backup's copy of the file says which bridge, namespaces and ports belong to this directory.
 */
function readExisting({
  platform: { files },
  shell,
  dir,
  backup,
}: PreflightOptions): ClusterFile | undefined {
  try {
    return readClusterFile(files, dir)
  } catch (error) {
    if (backup === undefined || !(error instanceof CliError)) throw error
    const key = `${clusterPaths(dir).pki}/ca.key`
    const saved = backup.files.get('pki/ca.key')
    const hasSameCa =
      saved !== undefined && files.exists(key) && Buffer.compare(files.readBytes(key), saved) === 0
    const isElsewhere = allClusters(shell, files).some(({ cluster }) => cluster.id === backup.cluster.id)
    return hasSameCa && !isElsewhere && backup.cluster.machine === undefined ? backup.cluster : undefined
  }
}

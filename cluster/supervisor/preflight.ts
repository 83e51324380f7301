/** Decides which cluster `skedia up` starts, from its flags, the directory and perhaps a backup. */
import type { Backup } from '../backup/backup-file.ts'
import {
  type ClusterFile,
  type ClusterSettings,
  clusterPaths,
  readClusterFile,
  toClusterFile,
} from '../definition/cluster-file.ts'
import { replan } from '../definition/cluster-plan.ts'
import { resolveCluster, type UpOptions } from '../definition/up-options.ts'
import { allClusters, rememberCluster } from '../directory/location.ts'
import type { ClusterPlatform } from '../host/cluster-platform.ts'
import { chooseRuntime } from '../host/prerequisites.ts'
import type { Shell } from '../host/shell.ts'
import { defineAddress } from '../machines/address-change.ts'
import { removedError } from '../machines/machine-list.ts'
import { CliError } from '../messages/cli-error.ts'
import { removeNodes } from '../network/node-cleanup.ts'
import { Journal } from '../operations/journal.ts'
import { killOrphans } from './orphans.ts'
import { pendingNodeCommands } from '../definition/node-identity.ts'

export interface PreflightOptions {
  readonly platform: ClusterPlatform
  readonly shell: Shell
  readonly dir: string
  readonly requested: UpOptions
  /** A verified backup to restore. */
  readonly backup?: Backup | undefined
  /** `auto`, `runc` or `fake`. Default: as before. */
  readonly runtime: string | undefined
  readonly onNote: (note: string) => void
  readonly signal: AbortSignal
}

/** Writes `cluster.json`. The caller has locked the directory. @throws CliError */
export async function defineCluster(
  options: PreflightOptions,
): Promise<{ readonly cluster: ClusterFile; readonly existing: ClusterFile | undefined }> {
  const { platform, shell, dir, backup } = options
  const orphans = await killOrphans(platform, clusterPaths(dir).children)
  if (orphans.length > 0) options.onNote(`killed processes left by an earlier run: ${orphans.join(' ')}`)
  const journal = new Journal(platform, dir)
  if (journal.entries().length > 0)
    await (await import('../operations/rebuild/rebuild.ts')).settleRebuild(options, options)
  const existing = readExisting(options)
  if (existing?.isRemoved && backup === undefined) throw removedError(existing)
  const runtime = await chooseRuntime(shell, platform, {
    dir,
    existing,
    requested: options.runtime ?? (existing ? undefined : backup?.cluster.runtime.kind),
  })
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
    if (conflict)
      options.onNote(
        `port ${conflict.port} for ${conflict.name} is held by ${conflict.holder}; using ports from ${cluster.basePort}`,
      )
    for (const command of before ? pendingNodeCommands(before, cluster) : [])
      options.onNote(`a registered node cannot make this change itself; run: ${command}`)
    // Before the file changes, because nothing else records the old network.
    if (existing?.network && JSON.stringify(existing.network) !== JSON.stringify(cluster.network))
      await removeNodes(platform, { cluster: existing, dir })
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
  defineAddress(platform, { cluster, dir }, backup ? undefined : existing)
  journal.drop(({ kind }) => kind === 'upgrade')
  rememberCluster(shell, platform.files, { dir, cluster })
  return { cluster, existing }
}

/** The definition to go on from, after what happened while no supervisor ran. */
function continued(
  { platform, dir, onNote }: PreflightOptions,
  existing: ClusterFile,
  journal: Journal,
): ClusterFile {
  const [settings] = journal
    .entries()
    .flatMap(({ intent, isCommitted }) => (intent.kind === 'upgrade' && isCommitted ? intent.settings : []))
  const cluster = toClusterFile({ ...existing, ...settings })
  if (!cluster.membership || cluster.machine || platform.files.list(clusterPaths(dir).data).length > 0)
    return cluster
  onNote('the data directory is empty, so the cluster starts with an empty store')
  return replan(cluster, { membership: undefined })
}

/**
 * A restore can replace a damaged `cluster.json`. If the backup is of this very cluster, its copy of the file
 * says which bridge, namespaces and ports are this directory's.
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
    const [key, saved] = [`${clusterPaths(dir).pki}/ca.key`, backup.files.get('pki/ca.key')]
    const hasSameCa =
      saved !== undefined && files.exists(key) && Buffer.compare(files.readBytes(key), saved) === 0
    const isElsewhere = allClusters(shell, files).some(({ cluster }) => cluster.id === backup.cluster.id)
    return hasSameCa && !isElsewhere && backup.cluster.machine === undefined ? backup.cluster : undefined
  }
}

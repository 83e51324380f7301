/**
 * Performs the steps of `reset-plan.ts`.
 *
 *     data/reset.tar             a copy of the backup, because the user may remove the file
 *     backups/before-reset-….tar the state that the reset replaces
 *     nodes/n1/volumes.next      the backup's volumes
 *     nodes/n1/volumes.old       the replaced ones, which terminating pods may still use
 */
import { unmountVolumeDisks } from '../../../kubelet/volumes/volume-disks.ts'
import { unreachable } from '../../../lib/platform/assert.ts'
import { processesUnder } from '../../../lib/faults/active/active-fault.ts'
import { completeInTurns } from '../../../lib/platform/async/slices.ts'
import { type RandomAccessFile, readSnapshotKeys } from '../../../store/index.ts'
import { chunksOf, readBackup } from '../../state/backup/backup-file.ts'
import { takeBackup } from '../../state/backup/backup.ts'
import { withoutClaimUsers } from '../../state/backup/rewind-plan.ts'
import { readObjects, rewind } from '../../state/backup/rewind.ts'
import { extractVolumes, removeVolumes, volumeDirectories } from '../../state/backup/volumes.ts'
import { openStoreOf } from '../../state/store/open-store.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { createPrivateFile, fileSource, fileTimestamp } from '../../state/store/member-data.ts'
import type { Reset } from '../../state/directory/intent.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import { asCliError, type ClusterOperation } from '../runner.ts'
import { planReset, type ResetFacts, type ResetStep } from './reset-plan.ts'
import { foreignOriginOf, requireSuitable } from './suitability.ts'

/**
 * The number of undo backups to keep. There is a limit because a test suite may reset a cluster thousands of
 * times.
 */
const undoBackupsMax = 5

/** @throws CliError E_BACKUP if the file is damaged or does not suit the cluster */
export async function admitReset(managed: ManagedCluster, path: string): Promise<Reset> {
  const { platform, paths } = managed
  const pathAt = (wallMs: number): string => {
    const candidate = `${paths.backups}/before-reset-${fileTimestamp(wallMs)}.tar`
    return platform.files.exists(candidate) ? pathAt(wallMs + 1000) : candidate
  }
  try {
    const backup = await readBackup(platform, path)
    await requireSuitable(managed, backup, path)
    return {
      kind: 'reset',
      path,
      undoPath: pathAt(platform.clock.wallMs()),
      origin: foreignOriginOf(managed, backup),
    }
  } catch (cause) {
    const { code, message, found, fixes } = asCliError(cause, managed.dir)
    throw new CliError({
      code,
      message,
      found: `${found ? `${found}; ` : ''}nothing has changed`,
      fixes,
      cause,
    })
  }
}

export function resetOperation(
  managed: ManagedCluster,
  intent: Reset,
): ClusterOperation<ResetFacts, ResetStep> {
  const { supervisor, dir } = managed
  const observe = async (): Promise<ResetFacts> => {
    const all = await supervisor.observe(['controller-manager', 'scheduler'])
    const { faults } = supervisor
    // A process that a fault holds down has no cache to discard, so it stays down.
    return {
      processes: all.filter(({ view }) => view.phase !== 'down'),
      faulty: faults.list().flatMap((one) => processesUnder(faults.layout, one)),
    }
  }
  const perform = async (step: ResetStep): Promise<void> => {
    switch (step.kind) {
      case 'stage':
        return stage(managed, intent).catch((error: unknown) => Promise.reject(asCliError(error, dir)))
      case 'stop':
        await Promise.all((await observe()).processes.map(({ view }) => supervisor.stopProcess(view.name)))
        return
      case 'replace':
        return replace(managed)
      case 'start':
      case 'restart':
        return supervisor.start(({ name }) => name === step.process)
      case 'clean-up':
        pruneUndoBackups(managed, intent)
        return cleanUp(managed)
      default:
        return unreachable(step)
    }
  }
  return { observe, plan: planReset, perform, undo: () => cleanUp(managed).then(() => 'nothing has changed') }
}

async function stage(managed: ManagedCluster, { path, undoPath }: Reset): Promise<void> {
  const { platform } = managed
  await cleanUp(managed)
  await copy(managed, fileSource(platform, path), stagedPath(managed))
  const { volumes } = await readBackup(platform, stagedPath(managed))
  for (const [node, directory] of volumeDirectories(managed)) {
    const source = volumes?.get(node)
    const archive = `${directory}.tar`
    if (source === undefined) continue
    await copy(managed, source, archive)
    await extractVolumes(platform, managed, { archive, directory: `${directory}.next` })
    platform.files.remove(archive)
  }
  if (undoPath === undefined) return
  platform.files.makeDirectory(managed.paths.backups, { mode: 0o700 })
  await takeBackup(platform, managed, undoPath, {
    isRunning: true,
    hasVolumes: Boolean(volumes?.size),
    mayBeTorn: true,
  })
}

/** Removes old undo backups, and the temporary files of a backup that was interrupted. */
function pruneUndoBackups({ platform: { files }, paths }: ManagedCluster, { path, undoPath }: Reset): void {
  if (!files.exists(paths.backups)) return
  const own = files
    .list(paths.backups)
    .filter((name) => /^before-reset-\d{8}T\d{6}Z\.tar($|\.\d+\.part)/.test(name))
    .map((name) => `${paths.backups}/${name}`)
  const kept = [path, undoPath, ...own.filter((one) => one.endsWith('Z.tar')).slice(-undoBackupsMax)]
  for (const one of own) if (!kept.includes(one)) files.remove(one)
}

/** A container keeps the directory that it has mounted, so each pod with a claim must start again. */
async function replace(managed: ManagedCluster): Promise<void> {
  const { platform } = managed
  const { files, disk, clock } = platform
  const { snapshot, volumes } = await readBackup(platform, stagedPath(managed))
  const store = openStoreOf(platform, managed)
  try {
    if (volumes?.size)
      await rewind(platform, store, await completeInTurns(clock, withoutClaimUsers(await readObjects(store))))
    for (const [node, directory] of volumeDirectories(managed)) {
      if (!files.exists(`${directory}.next`)) continue
      await unmountVolumeDisks(platform, `${managed.paths.nodes}/${node}`)
      if (files.exists(directory) && !files.exists(`${directory}.old`))
        disk.rename(directory, `${directory}.old`)
      await removeVolumes(platform, managed, directory)
      disk.rename(`${directory}.next`, directory)
      disk.syncDirectory(directory.slice(0, directory.lastIndexOf('/')))
    }
    await rewind(platform, store, await completeInTurns(clock, readSnapshotKeys(snapshot)))
  } finally {
    await store.close()
  }
}

async function cleanUp(managed: ManagedCluster): Promise<void> {
  for (const directory of volumeDirectories(managed).values())
    for (const suffix of ['.next', '.old', '.tar'])
      await removeVolumes(managed.platform, managed, directory + suffix)
  managed.platform.files.remove(stagedPath(managed))
}

async function copy({ platform }: ManagedCluster, source: RandomAccessFile, path: string): Promise<void> {
  const file = createPrivateFile(platform, path)
  try {
    for await (const chunk of chunksOf(platform.clock, source)) file.write(chunk, file.sizeBytes())
    await new Promise<void>((resolve, reject) => file.sync((error) => (error ? reject(error) : resolve())))
    platform.disk.syncDirectory(path.slice(0, path.lastIndexOf('/')))
  } finally {
    file.close()
  }
}

function stagedPath({ paths }: ManagedCluster): string {
  return `${paths.data}/reset.tar`
}

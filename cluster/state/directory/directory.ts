/** Creates, validates and locks a cluster's directory. */
import type { Disk } from '../../../lib/platform/disk.ts'
import { type Files, FilesError } from '../../../lib/platform/files.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { fullDiskFixes, readOnlyDiskFix } from '../../../lib/component/disk-fixes.ts'
import { clusterPaths, readClusterFile } from '../../definition/cluster-file.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import { findRunningOriginal, recordHome, runsElsewhere } from '../../host/ownership.ts'
import type { Shell } from '../../host/shell.ts'
import { readControlFile } from './control-file.ts'
import { requireAccess } from './location.ts'

const markerText = 'Skedia created this directory, and `skedia down --purge` deletes it.\n'

/** Creates the layout. @throws CliError E_DIR_UNWRITABLE, E_DIR_FOREIGN */
export function prepareDirectory(files: Files, dir: string): void {
  const paths = clusterPaths(dir)
  try {
    files.makeDirectory(dir, { mode: 0o700 })
    if (!files.exists(paths.marker)) {
      // Releases up to 0.3.0 wrote no marker, and a damaged cluster.json does not prove that the directory is
      // Skedia's.
      if (!files.exists(`${paths.pki}/issued.json`) && readClusterFile(files, dir) === undefined)
        refuseForeign(files, dir)
      files.write(paths.marker, markerText, { isDurable: true })
    }
    for (const path of [paths.logs, paths.data, paths.nodes, paths.images]) files.makeDirectory(path)
    files.makeDirectory(paths.run, { mode: 0o700 })
    const canary = `${paths.run}/writable`
    files.write(canary, 'yes\n')
    files.remove(canary)
  } catch (error) {
    if (!(error instanceof FilesError)) throw error
    throw unwritable(dir, error, nameAt(files, dir) === undefined)
  }
}

/**
 * Deletes the directory if it was left by an `up` that was refused before it defined a cluster. Returns false
 * for any other directory.
 */
export function removeUnusedDirectory(
  platform: Parameters<typeof lockClusterDirectory>[0],
  shell: Shell,
  dir: string,
): boolean {
  const { files } = platform
  const { marker, logs, run } = clusterPaths(dir)
  const isUnused = (path: string): boolean =>
    [marker, logs, run].includes(path) || isEmptyDirectory(files, path)
  if (!files.exists(marker) || !files.list(dir).every((name) => isUnused(`${dir}/${name}`))) return false
  requireAccess(shell, files, dir)
  // This throws if a running `up` has the lock, and is about to define a cluster here.
  if (files.exists(run)) lockClusterDirectory(platform, { dir, name: dir }).release()
  files.removeTree(dir)
  return true
}

function isEmptyDirectory(files: Files, path: string): boolean {
  return files.stat(path)?.type === 'directory' && files.list(path).length === 0
}

/** For messages. Undefined if `dir` has no readable cluster. */
export function nameAt(files: Files, dir: string): string | undefined {
  try {
    return readClusterFile(files, dir)?.name
  } catch {
    return undefined // the supervisor reports it, unless a restore replaces the file
  }
}

/**
 * Ensures that a cluster has one supervisor. From then on, the processes that the directory records are its
 * own. @throws CliError E_ALREADY_RUNNING
 */
export function lockClusterDirectory(
  platform: { readonly disk: Disk; readonly files: Files; readonly processes: Processes },
  { dir, name }: { readonly dir: string; readonly name: string },
): { release(): void } {
  const running = readControlFile(platform, dir)
  if (running !== undefined) throw alreadyRunning(name, `its supervisor is process ${running.pid}`)
  const original = findRunningOriginal(platform, dir)
  if (original !== undefined) throw runsElsewhere(platform.files, dir, original)
  let lock: { release(): void } | undefined
  try {
    lock = platform.disk.lock(clusterPaths(dir).run)
    recordHome(platform.files, dir)
    return lock
  } catch (error) {
    lock?.release()
    if (!(error instanceof FilesError) || error.code !== 'ELOCKED') throw error
    throw alreadyRunning(name, error.message)
  }
}

function alreadyRunning(name: string, found: string): CliError {
  return new CliError({
    code: 'E_ALREADY_RUNNING',
    message: `cluster ${name} is already running`,
    found,
    fixes: [
      { command: 'skedia status', why: 'show its state' },
      { command: 'skedia down', why: 'stop it' },
      { command: 'skedia up --name other', why: 'create a separate cluster' },
    ],
  })
}

/**
 * `down --purge` deletes the whole directory, so the directory of a new cluster may contain nothing but empty
 * mount points.
 */
function refuseForeign(files: Files, dir: string): void {
  const { marker, ...paths } = clusterPaths(dir)
  // A crash can leave the marker's temporary file.
  const isOwn = (path: string): boolean =>
    path.startsWith(`${marker}.`) || (Object.values(paths).includes(path) && isEmptyDirectory(files, path))
  const foreign = files.list(dir).filter((name) => !isOwn(`${dir}/${name}`))
  if (foreign.length === 0) return
  throw new CliError({
    code: 'E_DIR_FOREIGN',
    message: `cannot create a cluster in ${dir}`,
    found: `it contains ${foreign.slice(0, 3).join(', ')}${foreign.length > 3 ? ', …' : ''} and no cluster.json`,
    fixes: [{ command: `skedia up --dir ${quoted(`${dir}/skedia`)}`, why: 'use a new directory' }],
  })
}

function unwritable(dir: string, error: FilesError, isNew: boolean): CliError {
  const isFull = error.code === 'ENOSPC' || error.code === 'EDQUOT'
  const checkOwner = { command: `ls -ld ${quoted(dir)}`, why: 'check its owner and mode' }
  return new CliError({
    code: isFull ? 'E_DISK_FULL' : 'E_DIR_UNWRITABLE',
    message: `cannot write to the cluster's directory ${dir}`,
    found: error.message,
    fixes: [
      // Suggest another directory only for a new cluster. It would not have the data of an existing one.
      ...(isNew ? [{ command: 'skedia up --dir /path/with/space', why: 'use another directory' }] : []),
      ...(isFull ? fullDiskFixes(dir) : [error.code === 'EROFS' ? readOnlyDiskFix : checkOwner]),
    ],
    cause: error,
  })
}

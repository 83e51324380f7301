/** Locates the clusters on this machine, and selects the one that a command refers to. */
import { canonicalPath } from '../../../lib/platform/host/canonical-path.ts'
import { codeOf } from '../../../lib/platform/assert.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { mountPointsUnder } from '../../../lib/platform/host/mounts.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { type ClusterFile, clusterPaths, readClusterFile } from '../../definition/cluster-file.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import { readClusterId } from '../../host/ownership.ts'
import type { Shell } from '../../host/shell.ts'
import {
  requireTrustedDirectory,
  sudoCommand,
  sudoUserOf,
  untrustedAncestorOf,
} from '../../host/sudo-user.ts'

export const defaultName = 'skedia'

/** A cluster's directory and its `cluster.json`. */
export interface FoundCluster {
  readonly dir: string
  readonly cluster: ClusterFile
}

/** The commands that work with a client copy (`kubeconfig/client-copy.ts`). */
const clientCommands = new Set(
  'check cut dashboard down heal kill kubeconfig pause profile resume start status top why'.split(' '),
)

/**
 * `$XDG_STATE_HOME/skedia`, or `~/.local/state/skedia`. If sudo preserved the user's values, root uses its
 * own home instead, unless an earlier release already created a cluster there as root.
 */
export function stateHome(shell: Shell, files: Files): string {
  const rootHome = shell.platform.startsWith('darwin') ? '/var/root' : '/root'
  const state = shell.env['XDG_STATE_HOME'] || `${shell.env['HOME'] || rootHome}/.local/state`
  const home = absolute(shell, `${state}/skedia`)
  if (sudoUserOf(shell) === undefined || untrustedAncestorOf(files, canonicalPath(files, home)) === undefined)
    return home
  const isRoots = (name: string): boolean => files.stat(`${home}/${name}`)?.uid === 0
  return files.exists(home) && files.list(home).some(isRoots) ? home : `${rootHome}/.local/state/skedia`
}

/** If `dir` is a client copy, the directory of root's cluster. */
export function originOf(files: Files, dir: string): string | undefined {
  const { origin } = clusterPaths(dir)
  return files.exists(origin) ? files.readText(origin) : undefined
}

/** @throws CliError E_PERMISSION if this user must not run the current command on the cluster in `dir` */
export function requireAccess(shell: Shell, files: Files, dir: string): void {
  requireTrustedDirectory(shell, files, dir)
  const origin = originOf(files, dir)
  const [command = ''] = shell.args
  if (origin === undefined || (clientCommands.has(command) && !shell.args.includes('--purge'))) return
  const isSelector = (arg: string, index: number): boolean =>
    /^--(name|dir|all)(=|$)/.test(arg) || /^--(name|dir)$/.test(shell.args[index - 1] ?? '')
  const args = shell.args.filter((arg, index) => !isSelector(arg, index))
  throw new CliError({
    code: 'E_PERMISSION',
    message: `skedia ${args.join(' ')} needs sudo, because the cluster was created with sudo`,
    found: `${dir} holds only your credentials for ${origin}`,
    fixes: [
      { command: sudoCommand(shell, [...args, '--dir', origin]) },
      ...(command === 'up'
        ? [{ command: 'skedia up --name other', why: 'create a cluster of your own' }]
        : []),
    ],
  })
}

/**
 * The index of clusters created with `--dir`. The file `<id>` contains the directory, and `<id>.mount` the
 * mount point of its disk. Copies of a cluster have the files `<id>-2` and so on.
 */
function indexDirectory(shell: Shell, files: Files): string {
  return `${stateHome(shell, files)}/elsewhere`
}

/** The files of the index, each with the directory that it names. */
export function readIndex(
  shell: Shell,
  files: Files,
): readonly { readonly record: string; readonly dir: string }[] {
  const index = indexDirectory(shell, files)
  const names = files.exists(index) ? files.list(index).filter((name) => !name.endsWith('.mount')) : []
  return names
    .map((name) => {
      try {
        return { record: `${index}/${name}`, dir: files.readText(`${index}/${name}`) }
      } catch (error) {
        if (codeOf(error) === 'ENOENT') return undefined // another cluster has just been created or deleted
        throw error
      }
    })
    .filter(isDefined)
}

/** Lets commands find a cluster outside the state directory by name. */
export function rememberCluster(shell: Shell, files: Files, found: FoundCluster): void {
  const { dir, cluster } = found
  if (dir === canonicalPath(files, `${stateHome(shell, files)}/${cluster.name}`)) return
  const index = indexDirectory(shell, files)
  files.makeDirectory(index)
  const [own] = indexRecordsOf(shell, files, found)
  let record = own ?? `${index}/${cluster.id}`
  for (let count = 2; own === undefined && files.exists(record); count += 1)
    record = `${index}/${cluster.id}-${count}`
  files.write(record, dir)
  const mounts = mountPointsUnder(files, '/').filter((path) => `${dir}/`.startsWith(`${path}/`))
  const [mount] = mounts.toSorted((one, other) => other.length - one.length)
  if (mount === undefined) files.remove(`${record}.mount`)
  else files.write(`${record}.mount`, mount)
}

/**
 * The index files with the cluster's id that name its directory, or a directory from which the cluster has
 * been moved.
 */
function indexRecordsOf(shell: Shell, files: Files, found: FoundCluster): readonly string[] {
  const { id } = found.cluster
  const entries = readIndex(shell, files).filter(({ record }) =>
    record.startsWith(`${indexDirectory(shell, files)}/${id}`),
  )
  const own = entries.filter(({ dir }) => dir === found.dir)
  const stale = entries.filter(
    ({ record, dir }) => readClusterId(files, dir) !== id && missingMountOf(files, record) === undefined,
  )
  return [...own, ...stale].map(({ record }) => record)
}

/** The mount point of the record's disk, if that disk is not mounted. */
function missingMountOf(files: Files, record: string): string | undefined {
  if (!files.exists(`${record}.mount`)) return undefined
  const mount = files.readText(`${record}.mount`)
  return mount === '' || mountPointsUnder(files, '/').includes(mount) ? undefined : mount
}

/**
 * Checks that the cluster's disk is mounted. Otherwise a new cluster would be created in the mount point, and
 * be hidden when the disk returns.
 * @throws CliError
 */
export function requireMountedDisk(shell: Shell, files: Files, dir: string): void {
  if (files.exists(clusterPaths(dir).clusterFile)) return
  for (const { record } of readIndex(shell, files).filter((entry) => entry.dir === dir)) {
    const mount = missingMountOf(files, record)
    if (mount === undefined) continue
    throw new CliError({
      code: 'E_DATA',
      message: `the cluster in ${dir} is missing`,
      found: `it was on a disk that is not mounted at ${mount} now; nothing has changed`,
      fixes: [
        { command: `mount ${quoted(mount)}`, why: 'then start the cluster again' },
        { command: `skedia up --restore FILE --dir ${quoted(dir)}`, why: 'or return to a backup' },
        { command: `rm ${quoted(`${record}.mount`)}`, why: 'or forget that cluster, and start afresh' },
      ],
    })
  }
}

/** Reverts `rememberCluster`. */
export function forgetCluster(shell: Shell, files: Files, found: FoundCluster): void {
  for (const record of indexRecordsOf(shell, files, found))
    for (const path of [`${record}.mount`, record]) files.remove(path)
}

/**
 * The directory for `up`: that of the only cluster with this name, or a new one.
 * @throws CliError
 */
export function dirForUp(
  shell: Shell,
  files: Files,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): string {
  const dir = canonicalPath(files, clusterDir(shell, files, flags))
  if (flags.dir !== undefined || files.exists(clusterPaths(dir).clusterFile)) return dir
  const [only, second] = named(allClusters(shell, files), flags.name ?? defaultName)
  return only && !second ? only.dir : dir
}

function named(clusters: readonly FoundCluster[], name: string): readonly FoundCluster[] {
  return clusters.filter(({ cluster }) => cluster.name === name)
}

/**
 * The directory of the cluster that the flags name, whether it exists or not.
 * @throws CliError on a bad name
 */
function clusterDir(
  shell: Shell,
  files: Files,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): string {
  if (flags.dir !== undefined) return absolute(shell, flags.dir)
  const name = flags.name ?? defaultName
  if (!/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/.test(name)) {
    throw new CliError({
      code: 'E_USAGE',
      message: `invalid cluster name "${name}"`,
      found: 'a name has up to 40 of a-z, 0-9 and "-", and begins and ends with a letter or digit',
      fixes: [{ command: 'skedia up --name blue' }],
    })
  }
  return `${stateHome(shell, files)}/${name}`
}

/**
 * The cluster that the flags select. Without flags: the one named skedia, or else the only one.
 * @throws CliError E_NO_CLUSTER if there is none or the name is ambiguous
 */
export function findCluster(
  shell: Shell,
  files: Files,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): FoundCluster {
  const dir = canonicalPath(files, clusterDir(shell, files, flags))
  const cluster = readClusterFile(files, dir)
  if (cluster !== undefined) {
    requireAccess(shell, files, dir)
    return { dir, cluster }
  }
  const all = flags.dir === undefined ? allClusters(shell, files) : []
  const only = flags.name === undefined && all.length === 1 ? all[0] : undefined
  const matches = named(all, flags.name ?? defaultName)
  if (matches.length > 1) {
    throw new CliError({
      code: 'E_NO_CLUSTER',
      message: 'the cluster name is ambiguous',
      found: `${matches.length} clusters are called ${flags.name ?? defaultName}`,
      fixes: matches.map((one) => ({ command: `… --dir ${quoted(one.dir)}` })),
    })
  }
  const found = matches[0] ?? only
  if (found !== undefined) return findCluster(shell, files, { dir: found.dir })
  const others = all.map((other) => other.cluster.name)
  throw new CliError({
    code: 'E_NO_CLUSTER',
    message: `there is no cluster ${flags.name ?? defaultName}`,
    found: `${clusterPaths(dir).clusterFile} does not exist`,
    fixes: [
      {
        command: 'skedia up',
        why: 'create and start one',
      },
      ...(others.length > 0
        ? [{ command: `… --name ${others[0]}`, why: `existing clusters: ${others.join(', ')}` }]
        : []),
    ],
  })
}

/** All clusters of this user. Unreadable directories are skipped. */
export function allClusters(shell: Shell, files: Files): readonly FoundCluster[] {
  const home = stateHome(shell, files)
  if (!files.exists(home)) return []
  const own = files.list(home).map((name) => `${home}/${name}`)
  const others = readIndex(shell, files).map(({ dir }) => dir)
  const dirs = new Set([...own, ...others].map((dir) => canonicalPath(files, dir)))
  return [...dirs]
    .map((dir) => {
      try {
        const cluster = readClusterFile(files, dir)
        return cluster === undefined ? undefined : { dir, cluster }
      } catch {
        return undefined // not a cluster, or another format version; `up` reports which
      }
    })
    .filter(isDefined)
}

/** Resolves a path against the working directory. */
export function absolute(shell: Shell, path: string): string {
  const joined = path.startsWith('/') ? path : `${shell.cwd}/${path}`
  return joined.length > 1 ? joined.replace(/\/+$/, '') : joined
}

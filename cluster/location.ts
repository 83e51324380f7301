/** Where clusters lie on this machine, and which of them a verb means. */
import { canonicalPath } from '../platform/canonical-path.ts'
import type { Files } from '../platform/files.ts'
import { CliError } from './cli-error.ts'
import { type ClusterFile, clusterPaths, readClusterFile } from './cluster-file.ts'
import { quoted } from './hints.ts'
import type { Shell } from './shell.ts'

export const defaultName = 'skedia'

/** A cluster's directory together with what it says. */
export interface FoundCluster {
  readonly dir: string
  readonly cluster: ClusterFile
}

/** `$XDG_STATE_HOME/skedia`, or `~/.local/state/skedia`. */
export function stateHome(shell: Shell): string {
  const home = shell.env['XDG_STATE_HOME'] || `${shell.env['HOME'] || '/root'}/.local/state`
  return absolute(shell, `${home}/skedia`)
}

/** Clusters that were made with `--dir`: a file each, by id, whose text is the directory. */
function elsewhere(shell: Shell): string {
  return `${stateHome(shell)}/elsewhere`
}

/** Lets a cluster outside of the state directory be found by its name. */
export function rememberCluster(shell: Shell, files: Files, { dir, cluster }: FoundCluster): void {
  if (dir === canonicalPath(files, `${stateHome(shell)}/${cluster.name}`)) return
  files.makeDirectory(elsewhere(shell))
  files.write(`${elsewhere(shell)}/${cluster.id}`, dir)
}

/** Takes back what `rememberCluster` did. */
export function forgetCluster(shell: Shell, files: Files, { cluster }: FoundCluster): void {
  files.remove(`${elsewhere(shell)}/${cluster.id}`)
}

/**
 * The directory for `up`: that of the one cluster of this name, wherever it lies, or a new one.
 * @throws CliError
 */
export function dirForUp(
  shell: Shell,
  files: Files,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): string {
  const dir = canonicalPath(files, clusterDir(shell, flags))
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
export function clusterDir(
  shell: Shell,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): string {
  if (flags.dir !== undefined) return absolute(shell, flags.dir)
  const name = flags.name ?? defaultName
  if (!/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/.test(name)) {
    throw new CliError({
      code: 'E_USAGE',
      message: `"${name}" cannot be the name of a cluster`,
      found: 'a name has up to 40 of a-z, 0-9 and "-", and begins and ends with a letter or digit',
      fixes: [{ command: 'skedia up --name blue' }],
    })
  }
  return `${stateHome(shell)}/${name}`
}

/**
 * The cluster that the flags name; without flags the one called skedia, or the only one that there is.
 * @throws CliError E_NO_CLUSTER when there is none, or several have the name
 */
export function findCluster(
  shell: Shell,
  files: Files,
  flags: { readonly name?: string | undefined; readonly dir?: string | undefined },
): FoundCluster {
  const dir = canonicalPath(files, clusterDir(shell, flags))
  const cluster = readClusterFile(files, dir)
  if (cluster !== undefined) return { dir, cluster }
  const all = flags.dir === undefined ? allClusters(shell, files) : []
  const only = flags.name === undefined && all.length === 1 ? all[0] : undefined
  const namesakes = named(all, flags.name ?? defaultName)
  if (namesakes.length > 1) {
    throw new CliError({
      code: 'E_NO_CLUSTER',
      message: 'cannot tell which cluster is meant',
      found: `${namesakes.length} clusters are called ${flags.name ?? defaultName}`,
      fixes: namesakes.map((one) => ({ command: `… --dir ${quoted(one.dir)}` })),
    })
  }
  const found = namesakes[0] ?? only
  if (found !== undefined) return found
  const others = all.map((other) => other.cluster.name)
  throw new CliError({
    code: 'E_NO_CLUSTER',
    message: `there is no cluster ${flags.name ?? defaultName}`,
    found: `nothing in ${clusterPaths(dir).clusterFile}`,
    fixes: [
      {
        command: 'skedia up',
        why: 'makes and starts one',
      },
      ...(others.length > 0
        ? [{ command: `… --name ${others[0]}`, why: `there is ${others.join(', ')}` }]
        : []),
    ],
  })
}

/** Every cluster of this user, by name; a directory that cannot be read as one is left out. */
export function allClusters(shell: Shell, files: Files): readonly FoundCluster[] {
  const home = stateHome(shell)
  if (!files.exists(home)) return []
  const others = files.exists(elsewhere(shell)) ? files.list(elsewhere(shell)) : []
  const dirs = new Set(
    [
      ...files.list(home).map((name) => `${home}/${name}`),
      ...others.map((id) => files.readText(`${elsewhere(shell)}/${id}`)),
    ].map((dir) => canonicalPath(files, dir)),
  )
  return [...dirs].flatMap((dir) => {
    try {
      const cluster = readClusterFile(files, dir)
      return cluster === undefined ? [] : [{ dir, cluster }]
    } catch {
      return [] // not ours, or of another version: `up` on it says which
    }
  })
}

/** A path as the user typed it, made absolute. */
export function absolute(shell: Shell, path: string): string {
  const joined = path.startsWith('/') ? path : `${shell.cwd}/${path}`
  return joined.length > 1 ? joined.replace(/\/+$/, '') : joined
}

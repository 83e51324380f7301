/**
 * Decides which processes and kernel objects belong to a cluster. Every command asks here before it signals a
 * process or removes something.
 *
 * A cluster is identified by its directory. Its name and id are not enough, because a copy, an unpacked
 * archive or a clone of the disk has the same name and id, and also has the original's records of pids. The
 * rules are:
 *
 * - The recorded processes belong to the *home*: the directory that was last locked with these records.
 *   `run/home.json` has its path, device and inode, so a link or a renamed directory is still the home.
 * - A child of the supervisor also belongs to the directory that its label names.
 * - The cgroups, links, namespaces and rules of real nodes are named after the id. They belong to the
 *   directory that last started the nodes, which `/run/skedia-<id>.json` names. A reboot erases both that
 *   file and the nodes.
 *
 * Starting a copy makes it the home, or the owner of the nodes, but never while the former owner runs.
 * Temporary directories have their own rule, in `lib/platform/node/owned-directories.ts`.
 */
import { readStoredPods } from '../../kubelet/state/stored-pods.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { Files } from '../../lib/platform/files.ts'
import { canonicalPath } from '../../lib/platform/host/canonical-path.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { type ClusterFile, clusterPaths, readClusterFile } from '../definition/cluster-file.ts'

type OwnershipPlatform = Pick<Platform, 'files' | 'processes'>

/** `device` and `inode` are absent in simulations, and in the records of releases up to 0.9.0. */
interface DirectoryIdentity {
  readonly path: string
  readonly device?: number | undefined
  readonly inode?: number | undefined
}

interface Home extends DirectoryIdentity {
  /** Distinguishes a copy from its original in names that contain the cluster id. */
  readonly copyId?: string | undefined
}

interface RecordedProcess {
  readonly pid: number
  readonly startTicks: number
}

/** An entry of `run/processes.json`. */
export interface RecordedChild extends RecordedProcess {
  readonly name: string
}

/** Another directory that owns processes or nodes which this directory's files refer to. */
export interface OtherOwner {
  readonly dir: string
  /** The other directory's running processes, as far as they are known. */
  readonly pids: readonly number[]
}

interface ClusterDirectory {
  readonly dir: string
  readonly cluster: ClusterFile
}

/**
 * Whether the pids that are recorded in `dir` belong to this directory, and not to the original of a copy.
 */
export function ownsRecordedProcesses(files: Files, dir: string): boolean {
  return originalOf(files, dir) === undefined
}

/** Returns the original if `dir` is a copy of a cluster whose recorded processes still run. */
export function findRunningOriginal(platform: OwnershipPlatform, dir: string): OtherOwner | undefined {
  const original = originalOf(platform.files, dir)
  if (original === undefined) return undefined
  const pids = recordedPids(platform, dir)
  return pids.length > 0 ? { dir: original.path, pids } : undefined
}

/**
 * Makes `dir` the home. The caller must hold the directory's lock, and must have checked that no original is
 * running.
 */
export function recordHome(files: Files, dir: string): void {
  const own = identify(files, dir)
  const original = originalOf(files, dir)
  const isCopy = original !== undefined && holdsSameCluster(files, original.path, dir)
  const copyId = isCopy ? `${own.device}.${own.inode}` : copyIdOf(files, dir)
  writeJson(files, homePath(dir), { ...own, copyId })
}

/** The id that distinguishes a copy from its original. Undefined unless the cluster was started as a copy. */
export function copyIdOf(files: Files, dir: string): string | undefined {
  return readJson<Home>(files, homePath(dir))?.copyId
}

/** Whether `other` is a second directory with the cluster of `dir`, so that one of them is a copy. */
export function isOtherCopy(files: Files, other: string, dir: string): boolean {
  return holdsSameCluster(files, other, dir) && !isAt(files, identify(files, other), dir)
}

/**
 * Returns the other directory that owns the pods, cgroups and network which the cluster's files name.
 * Undefined if they belong to this directory, or to none.
 */
export function findNodesOwner(platform: OwnershipPlatform, found: ClusterDirectory): OtherOwner | undefined {
  const { files } = platform
  const { cluster, dir } = found
  const running = findRunningOriginal(platform, dir)
  if (running !== undefined || !hasNodesOnHost(cluster)) return running
  const others = labelledChildren(platform, dir).filter(({ isOwn }) => !isOwn)
  if (others[0] !== undefined) return { dir: others[0].dir, pids: others.map(({ pid }) => pid) }
  // Releases up to 0.9.0 did not record the owner.
  const owner = readJson<DirectoryIdentity>(files, nodesOwnerPath(cluster)) ?? originalOf(files, dir)
  if (owner === undefined || isAt(files, owner, dir) || !holdsSameCluster(files, owner.path, dir))
    return undefined
  return { dir: owner.path, pids: recordedPids(platform, owner.path) }
}

/** Makes this directory the owner of the cluster's nodes. @throws CliError if another directory runs them */
export function claimNodes(platform: OwnershipPlatform, found: ClusterDirectory): void {
  const { files } = platform
  if (!hasNodesOnHost(found.cluster)) return
  const owner = findNodesOwner(platform, found)
  if (owner !== undefined && owner.pids.length > 0) throw runsElsewhere(files, found.dir, owner)
  files.makeDirectory('/run')
  writeJson(files, nodesOwnerPath(found.cluster), identify(files, found.dir))
}

/** The owner calls this when it has removed the nodes. */
export function releaseNodes(files: Files, cluster: ClusterFile): void {
  if (hasNodesOnHost(cluster)) files.remove(nodesOwnerPath(cluster))
}

export function runsElsewhere(files: Files, dir: string, owner: OtherOwner): CliError {
  const canStop = holdsSameCluster(files, owner.dir, dir)
  return new CliError({
    code: 'E_ALREADY_RUNNING',
    message: `${dir} is a copy of ${owner.dir}, which is running`,
    found: `the two would share processes ${owner.pids.join(' ')}; nothing has changed`,
    fixes: [
      canStop
        ? { command: `skedia down --dir ${quoted(owner.dir)}`, why: 'then repeat this command' }
        : { command: `kill ${owner.pids.join(' ')}`, why: 'their directory is no longer there' },
    ],
  })
}

/**
 * The label that each child carries. It identifies a child that could not be recorded because the disk was
 * full or read-only.
 */
export function childLabel(clusterId: string, dir: string, name: string): string {
  return `${clusterId}:${name}:${dir}`
}

/** The running processes whose label says that they are children of the cluster in `dir`. */
export function findLabelledChildren(platform: OwnershipPlatform, dir: string): readonly RecordedChild[] {
  return labelledChildren(platform, dir).filter(({ isOwn }) => isOwn)
}

/** The processes in `run/processes.json` that still run. If `dir` is a copy, they belong to the original. */
export function readRunningChildren(platform: OwnershipPlatform, dir: string): readonly RecordedChild[] {
  // If a crash has truncated the file, the members' own locks still protect their data.
  const children = readJson<readonly RecordedChild[]>(platform.files, clusterPaths(dir).children)
  return Array.isArray(children) ? children.filter((child) => isRunning(platform, child)) : []
}

/** The process that has locked `dir`: a supervisor from its start to its exit, or a backup. */
export function findLockHolder(platform: OwnershipPlatform, dir: string): RecordedProcess | undefined {
  const text = readOptional(platform.files, `${clusterPaths(dir).run}/LOCK.pid`)
  const [pid, startTicks] = text?.split(' ').map(Number) ?? []
  if (pid === undefined || startTicks === undefined || !isRunning(platform, { pid, startTicks }))
    return undefined
  return ownsRecordedProcesses(platform.files, dir) ? { pid, startTicks } : undefined
}

/** The home of the records in `dir`, if that is another directory. */
function originalOf(files: Files, dir: string): DirectoryIdentity | undefined {
  const home = readJson<Home>(files, homePath(dir))
  if (home !== undefined) return isAt(files, home, dir) ? undefined : home
  // Only the path is known here. `dir` is a copy if the same cluster still exists at that path, and was
  // renamed if not.
  const path = lastStartPath(files, dir)
  if (path === undefined || !holdsSameCluster(files, path, dir)) return undefined
  const original = identify(files, path)
  return isAt(files, original, dir) ? undefined : original
}

/** The directory from which the cluster last started. Every release writes it into these kubeconfigs. */
export function lastStartPath(files: Files, dir: string): string | undefined {
  const { pki } = clusterPaths(dir)
  const text = readOptional(files, `${pki}/scheduler.kubeconfig`) ?? readWorkerKubeconfig(files, pki)
  const literal = /"certificate-authority": *("[^\n]*?)\/pki\/ca\.crt"/.exec(text ?? '')?.[1]
  return literal === undefined ? undefined : trusted<string>(JSON.parse(`${literal}"`))
}

function readWorkerKubeconfig(files: Files, pki: string): string | undefined {
  try {
    const name = files.list(pki).find((one) => one.endsWith('.kubeconfig'))
    return name && files.readText(`${pki}/${name}`)
  } catch {
    return undefined // the cluster has never started
  }
}

/** The running processes with the cluster's id in their label, including those of copies. */
function labelledChildren(
  { files, processes }: OwnershipPlatform,
  dir: string,
): readonly (RecordedChild & { readonly dir: string; readonly isOwn: boolean })[] {
  const ownId = readClusterId(files, dir)
  if (ownId === undefined) return []
  const home = readJson<Home>(files, homePath(dir))
  const isFormerPath = (path: string): boolean =>
    home?.path === path && isAt(files, home, dir) && !holdsSameCluster(files, path, dir)
  const children = []
  for (const { pid, label } of processes.listLabelled?.() ?? []) {
    const [id, name = '', ...parts] = label.split(':')
    const found = id === ownId ? processes.find(pid) : undefined
    if (found === undefined) continue
    const path = parts.join(':')
    const isOwn = isAt(files, identify(files, path), dir) || isFormerPath(path)
    children.push({ name, pid, startTicks: found.startTicks, dir: path, isOwn })
  }
  return children
}

/** The supervisor, its children, the holder of a rootless cluster's namespaces, and the containers. */
function recordedPids(platform: OwnershipPlatform, dir: string): readonly number[] {
  const { files } = platform
  const { control, virtualHost, nodes } = clusterPaths(dir)
  const holders = [control, virtualHost]
    .map((path) => readJson<RecordedProcess>(files, path))
    .filter((one) => isRunning(platform, one))
  const containers = (files.exists(nodes) ? files.list(nodes) : [])
    .flatMap((node) => readStoredPods(platform, `${nodes}/${node}`))
    .flatMap((pod) => pod.containers)
  return [...holders, ...readRunningChildren(platform, dir), ...containers].map(({ pid }) => pid)
}

function isRunning<T extends RecordedProcess>(
  { processes }: OwnershipPlatform,
  one: T | undefined,
): one is T {
  if (typeof one?.pid !== 'number' || typeof one.startTicks !== 'number') return false
  return processes.find(one.pid)?.startTicks === one.startTicks
}

/**
 * Whether `identity` refers to `dir`. An equal path is enough, because processes reach their files by path,
 * and some file systems renumber their inodes. An equal inode is not enough without an equal device, because
 * a clone of a disk keeps the inode numbers.
 */
function isAt(files: Files, identity: DirectoryIdentity, dir: string): boolean {
  if (identity.path === dir) return true
  const { path, device, inode } = identify(files, dir)
  if (identity.path === path) return true
  return device !== undefined && identity.device === device && identity.inode === inode
}

function identify(files: Files, dir: string): DirectoryIdentity {
  try {
    const path = canonicalPath(files, dir)
    const stat = files.stat(path)
    return { path, device: stat?.device, inode: stat?.inode }
  } catch {
    return { path: dir } // another user's directory
  }
}

/**
 * Whether the cluster's nodes are in the host's namespaces. Those of a rootless cluster are in private
 * namespaces, which can be reached only through its recorded processes.
 */
function hasNodesOnHost(cluster: ClusterFile): boolean {
  return cluster.network !== undefined && !cluster.runtime.rootless
}

function holdsSameCluster(files: Files, one: string, other: string): boolean {
  const id = readClusterId(files, one)
  return id !== undefined && id === readClusterId(files, other)
}

export function readClusterId(files: Files, dir: string): string | undefined {
  try {
    return readClusterFile(files, dir)?.id
  } catch {
    return undefined // a restore replaces a damaged file, and every other command reports it
  }
}

function homePath(dir: string): string {
  return `${clusterPaths(dir).run}/home.json`
}

function nodesOwnerPath({ id }: ClusterFile): string {
  return `/run/skedia-${id}.json`
}

function readJson<T>(files: Files, path: string): T | undefined {
  try {
    return trusted<T | null>(JSON.parse(files.readText(path))) ?? undefined
  } catch {
    return undefined // missing, or truncated by a crash
  }
}

/** Skips the write if the record is unchanged, so that it also succeeds on a full disk. */
function writeJson(files: Files, path: string, home: Home): void {
  const text = `${JSON.stringify(home)}\n`
  if (readOptional(files, path) !== text) files.write(path, text)
}

function readOptional(files: Files, path: string): string | undefined {
  try {
    return files.readText(path)
  } catch {
    return undefined
  }
}

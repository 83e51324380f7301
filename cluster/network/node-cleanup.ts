/**
 * What nodes with real pods leave in the kernel, and how it goes away. Everything is found by names that
 * only this cluster has: control groups below `/skedia/<id>`, mounts below the cluster's directory, network
 * namespaces `sk-<id>-…`, runc's state by the ids in the nodes' records, and the names of containers' logs in
 * /var/log by where they lead. Each function is idempotent.
 */
import { canonicalPath } from '../../platform/canonical-path.ts'
import { sleep } from '../../platform/clock.ts'
import { unmountUnder } from '../../platform/mounts.ts'
import type { Powers } from '../../platform/powers.ts'
import type { ClusterFile } from '../cluster-file.ts'
import { clusterPaths } from '../cluster-file.ts'
import { removeNodeNetwork } from './node-network.ts'

type CleanupPowers = Pick<Powers, 'clock' | 'files' | 'log' | 'processes'>

export interface CleanupTarget {
  readonly cluster: ClusterFile
  readonly dir: string
}

const cgroupMount = '/sys/fs/cgroup'
const endTimeoutMs = 10_000
const pollMs = 10

/** Control group above all of a cluster's pods, without the mount point. */
export function cgroupOf(cluster: ClusterFile): string {
  return `/skedia/${cluster.id}`
}

/** Where runc keeps its state: its own default, so that `runc list` shows the cluster's containers. */
const runtimeRoot = '/run/runc'

/** Where nodes show their containers' logs to collectors. */
const logDir = '/var/log'

/** Lets every pod end within its grace. Sandboxes stay, for the next start. */
export async function stopPods(powers: CleanupPowers, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  const inUse = nodeDirectories(powers, target).filter(
    (rootDir) => listOr(powers, `${rootDir}/containers`).length > 0,
  )
  if (inUse.length > 0) {
    const { askContainersToEnd } = await import('../../kubelet/index.ts')
    await Promise.all(inUse.map((rootDir) => askContainersToEnd(powers, rootDir)))
  }
  await endPods(powers, target)
}

/** Kills every process of every pod and waits until they are gone. Sandboxes stay, for the next start. */
export async function endPods(powers: CleanupPowers, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  const groups = () => cgroupDirectories(powers, target.cluster)
  const deadlineMs = powers.clock.monotonicMs() + endTimeoutMs
  for (;;) {
    const pids = new Set(groups().flatMap((directory) => processesIn(powers, directory)))
    if (pids.size === 0) return
    for (const pid of pids) powers.processes.kill(pid, 'SIGKILL')
    if (powers.clock.monotonicMs() > deadlineMs)
      throw new Error(`pods' processes ${[...pids].join(' ')} do not end`)
    await sleep(powers.clock, pollMs)
  }
}

/**
 * Takes away everything of the nodes but their files: shims, mounts, namespaces, rules, routes, control
 * groups.
 */
export async function removeNodes(powers: CleanupPowers, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  await endPods(powers, target)
  await endShims(powers, target)
  await endPods(powers, target) // a shim may have been creating a container
  for (const rootDir of nodeDirectories(powers, target)) await unmountUnder(powers, rootDir)
  await removeNetworkOf(powers, target)
  await removeCgroups(powers, target.cluster)
  forgetContainers(powers, target)
  removeLogNames(powers, target)
}

/** Takes the links to the cluster's logs out of the machine's log directory. */
function removeLogNames(powers: CleanupPowers, target: CleanupTarget): void {
  const { nodes } = clusterPaths(target.dir)
  const linksIn = (directory: string) =>
    listOr(powers, directory)
      .map((name) => `${directory}/${name}`)
      .filter((path) => statType(powers, path) === 'symlink')
  const pods = linksIn(`${logDir}/pods`).filter((path) =>
    canonicalPath(powers.files, path).startsWith(`${canonicalPath(powers.files, nodes)}/`),
  )
  const containers = linksIn(`${logDir}/containers`).filter((path) => {
    const log = powers.files.readLink(path)
    return pods.some((pod) => log.startsWith(`${pod}/`))
  })
  for (const path of [...containers, ...pods]) powers.files.remove(path)
}

/**
 * Removes runc's state of the cluster's containers; their processes have ended and their control groups are
 * gone.
 */
function forgetContainers(powers: CleanupPowers, target: CleanupTarget): void {
  const { nodes } = clusterPaths(target.dir)
  // Runtimes beside the usual one have `/run/skedia-<handler>`.
  const others = listOr(powers, '/run').filter((name) => name.startsWith('skedia-'))
  const roots = [runtimeRoot, ...others.map((name) => `/run/${name}`)]
  for (const node of listOr(powers, nodes)) {
    for (const id of listOr(powers, `${nodes}/${node}/containers`))
      if (powers.files.exists(`${nodes}/${node}/containers/${id}/record.json`))
        for (const root of roots) powers.files.remove(`${root}/${id}`)
  }
}

/** Removes the cluster's bridge, namespaces, routes and table. */
async function removeNetworkOf(powers: CleanupPowers, target: CleanupTarget): Promise<void> {
  const { network } = target.cluster
  if (network === undefined) return
  const markerPath = `${clusterPaths(target.dir).run}/ip-forward`
  await removeNodeNetwork(powers, network, markerPath)
}

function nodeDirectories(powers: CleanupPowers, target: CleanupTarget): readonly string[] {
  const { nodes } = clusterPaths(target.dir)
  return listOr(powers, nodes).map((node) => `${nodes}/${node}`)
}

/** Shims run outside the pods' cgroups, so they are found by the pids in their containers' directories. */
async function endShims(powers: CleanupPowers, target: CleanupTarget): Promise<void> {
  const bundles = nodeDirectories(powers, target).flatMap((rootDir) =>
    listOr(powers, `${rootDir}/containers`).map((id) => `${rootDir}/containers/${id}`),
  )
  if (bundles.length === 0) return
  const { killShim } = await import('../../kubelet/index.ts')
  await Promise.all(bundles.map((bundle) => killShim(powers, bundle)))
}

async function removeCgroups(powers: CleanupPowers, cluster: ClusterFile): Promise<void> {
  const groups = cgroupDirectories(powers, cluster)
  if (groups.length === 0) return
  // rmdir, deepest first: files in a control group cannot be removed, only the group itself.
  await powers.processes.run({
    command: 'rmdir',
    args: ['--ignore-fail-on-non-empty', ...[...groups].sort((one, other) => other.length - one.length)],
    timeoutMs: 10_000,
    allowFailure: true,
  })
  const parents = cgroupRoots(powers).map((root) => `${root}/skedia`)
  await powers.processes.run({
    command: 'rmdir',
    args: ['--ignore-fail-on-non-empty', ...parents.filter((path) => powers.files.exists(path))],
    timeoutMs: 10_000,
    allowFailure: true, // other clusters may be below it
  })
}

/** The hierarchies' mount points: one with version 2, one per controller with version 1. */
function cgroupRoots(powers: CleanupPowers): readonly string[] {
  if (powers.files.exists(`${cgroupMount}/cgroup.controllers`)) return [cgroupMount]
  if (!powers.files.exists(cgroupMount)) return []
  return powers.files
    .list(cgroupMount)
    .map((name) => `${cgroupMount}/${name}`)
    .filter((path) => powers.files.stat(path)?.type === 'directory')
}

/** The cluster's groups in every hierarchy, with all below them. */
function cgroupDirectories(powers: CleanupPowers, cluster: ClusterFile): readonly string[] {
  const walk = (directory: string): readonly string[] => [
    directory,
    ...listOr(powers, directory)
      .map((name) => `${directory}/${name}`)
      .filter((path) => statType(powers, path) === 'directory')
      .flatMap(walk),
  ]
  return cgroupRoots(powers)
    .map((root) => `${root}${cgroupOf(cluster)}`)
    .filter((path) => powers.files.exists(path))
    .flatMap(walk)
}

function processesIn(powers: CleanupPowers, directory: string): readonly number[] {
  return readOr(powers, `${directory}/cgroup.procs`)
    .split('\n')
    .filter((line) => line !== '')
    .map(Number)
}

function readOr(powers: CleanupPowers, path: string): string {
  try {
    return powers.files.readText(path)
  } catch {
    return '' // it ended meanwhile
  }
}

function listOr(powers: CleanupPowers, path: string): readonly string[] {
  try {
    return powers.files.list(path)
  } catch {
    return []
  }
}

function statType(powers: CleanupPowers, path: string): string | undefined {
  try {
    return powers.files.stat(path)?.type
  } catch {
    return undefined
  }
}

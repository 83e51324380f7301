/**
 * Stops pods and removes what nodes leave in the kernel. Everything is found by names unique to the cluster:
 * cgroups under `/skedia/<id>`, mounts under its directory, namespaces `sk-<id>-…`, runc state by recorded
 * container id, and links in /var/log by their target. Each function is idempotent.
 */
import { readStoredPods, signalPods } from '../../kubelet/state/stored-pods.ts'
import { unmountVolumeDisks } from '../../kubelet/volumes/volume-disks.ts'
import { codeOf, messageOf } from '../../lib/platform/assert.ts'
import { canonicalPath } from '../../lib/platform/host/canonical-path.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { unmountUnder } from '../../lib/platform/host/mounts.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { CliError, type Fix } from '../../lib/component/cli-error.ts'
import { findVirtualHost, insideVirtualHost, removeVirtualHost } from './rootless/virtual-host.ts'
import { hasLink, removeHostRules } from './host-rules.ts'
import { KernelFaults } from './kernel-faults.ts'
import { hostTablesOf, removalLines } from './network-plan.ts'
import { removeNodeNetwork } from './node-network.ts'

type CleanupPlatform = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>

export interface CleanupTarget {
  readonly cluster: ClusterFile
  readonly dir: string
  /** Limits the cleanup to one node. Not for rootless clusters. */
  readonly node?: string
}

const cgroupMount = '/sys/fs/cgroup'
const endTimeoutMs = 10_000
const pollMs = 10

/** The parent cgroup of a cluster's pods, without the mount point. */
export function cgroupOf(cluster: ClusterFile): string {
  return `/skedia/${cluster.id}`
}

/** Where runc keeps its state: its own default, so that `runc list` shows the cluster's containers. */
const runtimeRoot = '/run/runc'

/** Where log collectors find links to container logs. */
const logDir = '/var/log'

/** Stops every pod within its grace period and removes the host rules. Sandboxes stay for the next start. */
export async function stopPods(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  await givePodsGrace(platform, target)
  await endPodsAndRules(platform, target)
}

/** Gives every pod its grace period to stop. The kubelets must have stopped. */
export async function givePodsGrace(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  await new KernelFaults(platform, target)
    .clear()
    .catch((error: unknown) => platform.log.warn('cannot undo the injected faults', { error }))
  const inUse = nodeDirectories(platform, target).filter(
    (rootDir) => listOr(platform, `${rootDir}/containers`).length > 0,
  )
  if (inUse.length > 0) {
    const { stopContainersGracefully } = await import('../../kubelet/index.ts')
    const host = findVirtualHost(platform, target.dir) ? insideVirtualHost(platform, target.dir) : platform
    await stopContainersGracefully(host, inUse)
  }
}

/**
 * Kills the pods that a stopping supervisor waits for. A rootless cluster's virtual host stays, because that
 * supervisor still has processes in it.
 */
export async function endGracePeriods(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  if (!target.cluster.runtime.rootless) return endPods(platform, target)
  const pods = nodeDirectories(platform, target).flatMap((rootDir) => readStoredPods(platform, rootDir))
  await signalPods(platform, pods, 'SIGKILL')
}

/** Kills the pods and removes the host rules. Any process that would restore them must have stopped. */
export async function endPodsAndRules(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  await endPods(platform, target)
  if (target.cluster.runtime.rootless) return
  await removeHostRules(platform, target.cluster.network, clusterPaths(target.dir).run)
  // Unmount the disk images so that they are complete, because a stopped cluster's directory may be copied.
  for (const rootDir of nodeDirectories(platform, target)) await unmountVolumeDisks(platform, rootDir)
}

/** Kills every process of every pod and waits until they are gone. Sandboxes stay, for the next start. */
export async function endPods(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  if (target.cluster.network === undefined) return
  if (target.cluster.runtime.rootless) return removeVirtualHost(platform, target.dir)
  const groups = () => cgroupDirectories(platform, target)
  const deadlineMs = platform.clock.monotonicMs() + endTimeoutMs
  for (;;) {
    const pids = new Set(groups().flatMap((directory) => processesIn(platform, directory)))
    if (pids.size === 0) return
    for (const pid of pids) platform.processes.kill(pid, 'SIGKILL')
    if (platform.clock.monotonicMs() > deadlineMs)
      throw new CliError({
        code: 'E_TIMEOUT',
        message: `pod processes ${[...pids].join(' ')} did not exit after SIGKILL`,
      })
    await sleep(platform.clock, pollMs)
  }
}

/** Something that a cleanup could not remove. */
export interface Leftover {
  /** Says what is left, and why. */
  readonly text: string
  readonly fixes: readonly Fix[]
}

export function leftoverError(message: string, leftovers: readonly Leftover[]): CliError {
  return new CliError({
    code: 'E_NETWORK_SETUP',
    message,
    found: `could not remove ${leftovers.map(({ text }) => text).join('; ')}`,
    fixes: leftovers.flatMap(({ fixes }) => fixes),
  })
}

/** As `tryRemoveNodes`. @throws CliError if anything is left */
export async function removeNodes(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  const leftovers = await tryRemoveNodes(platform, target)
  if (leftovers.length > 0)
    throw leftoverError(`cannot clean up after ${target.node ?? 'the nodes'}`, leftovers)
}

/**
 * Removes the nodes' shims, mounts, namespaces, rules, routes and cgroups, but not their files. It goes on
 * after a step that fails, and returns what is left.
 * @throws if a process or a mount remains, because the nodes' files must then not be deleted
 */
export async function tryRemoveNodes(
  platform: CleanupPlatform,
  target: CleanupTarget,
): Promise<readonly Leftover[]> {
  const { cluster, dir, node } = target
  const { network } = cluster
  if (network === undefined) return []
  await endPods(platform, target)
  if (cluster.runtime.rootless) return []
  await endShims(platform, target)
  await endPods(platform, target) // a shim may have been creating a container
  for (const rootDir of nodeDirectories(platform, target)) await unmountUnder(platform, rootDir)

  const leftovers: Leftover[] = []
  /**
   * `remaining` returns the commands with which the user can finish a failed step. If it returns none,
   * nothing was left behind.
   */
  const attempt = async (
    what: string,
    step: () => unknown,
    remaining?: () => readonly string[],
  ): Promise<void> => {
    try {
      await step()
    } catch (error) {
      const fixes = remaining?.().map((command) => ({ command }))
      const reason = (error instanceof CliError && error.found) || messageOf(error)
      if (fixes?.length !== 0)
        leftovers.push({ text: `${what} (${reason.split(/\n|; /)[0]})`, fixes: fixes ?? [] })
    }
  }
  const deletions = hostTablesOf(network).map((table) => `add table ip ${table}; delete table ip ${table}`)
  if (node === undefined)
    await attempt(
      `the firewall rules for ${network.bridge}`,
      () => removeHostRules(platform, network, clusterPaths(dir).run),
      () => [
        `nft '${deletions.join('; ')}'`,
        `iptables -S | sed -n '/${network.bridge}/s/^-A/iptables -D/p' | sh`,
      ],
    )
  await attempt(
    'the network of the nodes',
    () => removeNodeNetwork(platform, network, node),
    () =>
      removalLines(network, node)
        .map((line) => {
          const [kind, , name = ''] = line.split(' ')
          const exists =
            kind === 'link' ? hasLink(platform, name) : platform.files.exists(`/run/netns/${name}`)
          return exists ? `ip ${line}` : undefined
        })
        .filter(isDefined),
  )
  await attempt(
    `the cgroup ${cgroupOf(cluster)}`,
    () => removeCgroups(platform, target),
    () =>
      cgroupDirectories(platform, target)
        .filter((path) => path.endsWith(`/${node ?? cluster.id}`))
        .map((path) => `find ${path} -type d -delete`),
  )
  await attempt(`the state in ${runtimeRoot}`, () => removeRuntimeState(platform, target))
  await attempt(`the links in ${logDir}`, () => removeLogLinks(platform, target))
  return leftovers
}

/** Removes the links to the cluster's logs from the machine's log directory. */
function removeLogLinks(platform: CleanupPlatform, target: CleanupTarget): void {
  const { nodes } = clusterPaths(target.dir)
  const linksIn = (directory: string) =>
    listOr(platform, directory)
      .map((name) => `${directory}/${name}`)
      .filter((path) => statType(platform, path) === 'symlink')
  const pods = linksIn(`${logDir}/pods`).filter((path) =>
    canonicalPath(platform.files, path).startsWith(
      `${canonicalPath(platform.files, target.node ? `${nodes}/${target.node}` : nodes)}/`,
    ),
  )
  const containers = linksIn(`${logDir}/containers`).filter((path) => {
    const log = platform.files.readLink(path)
    return pods.some((pod) => log.startsWith(`${pod}/`))
  })
  for (const path of [...containers, ...pods]) platform.files.remove(path)
}

/** Removes the runtimes' state of the cluster's containers, which must have exited. */
function removeRuntimeState(platform: CleanupPlatform, target: CleanupTarget): void {
  const { nodes } = clusterPaths(target.dir)
  // Additional runtimes use the directory `/run/skedia-<handler>`. The PID files of system services have that
  // prefix too, so take only directories.
  const others = listOr(platform, '/run').filter(
    (name) => name.startsWith('skedia-') && statType(platform, `/run/${name}`) === 'directory',
  )
  const roots = [runtimeRoot, ...others.map((name) => `/run/${name}`)]
  for (const node of nodeNames(platform, target)) {
    for (const id of listOr(platform, `${nodes}/${node}/containers`))
      if (platform.files.exists(`${nodes}/${node}/containers/${id}/record.json`))
        for (const root of roots) platform.files.removeTree(root, id)
  }
}

function nodeNames(platform: CleanupPlatform, { dir, node }: CleanupTarget): readonly string[] {
  return node ? [node] : listOr(platform, clusterPaths(dir).nodes)
}

function nodeDirectories(platform: CleanupPlatform, target: CleanupTarget): readonly string[] {
  const { nodes } = clusterPaths(target.dir)
  return nodeNames(platform, target).map((node) => `${nodes}/${node}`)
}

/** Shims run outside the pods' cgroups, so they are found by the pids in their containers' directories. */
async function endShims(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  const bundles = nodeDirectories(platform, target).flatMap((rootDir) =>
    listOr(platform, `${rootDir}/containers`).map((id) => `${rootDir}/containers/${id}`),
  )
  if (bundles.length === 0) return
  const { killShim } = await import('../../kubelet/index.ts')
  await Promise.all(bundles.map((bundle) => killShim(platform, bundle)))
}

/** The kernel refuses to remove a cgroup until it has released the processes that exited in it. */
async function removeCgroups(platform: CleanupPlatform, target: CleanupTarget): Promise<void> {
  const { clock, files } = platform
  const removeUnlessBusy = (path: string): void => {
    try {
      files.remove(path)
    } catch (error) {
      if (!['EBUSY', 'ENOTEMPTY'].includes(codeOf(error) ?? '')) throw error
    }
  }
  const groups = () => cgroupDirectories(platform, target).toReversed()
  if (groups().length === 0) return
  for (const deadlineMs = clock.monotonicMs() + endTimeoutMs; ; await sleep(clock, pollMs)) {
    for (const path of groups()) removeUnlessBusy(path)
    const [busy] = groups()
    if (busy === undefined) break
    if (clock.monotonicMs() > deadlineMs) throw new Error(`${busy} is in use`)
  }
  // The common parent stays if other clusters have cgroups below it.
  for (const root of cgroupRoots(platform)) removeUnlessBusy(`${root}/skedia`)
}

/** The hierarchies' mount points: one with version 2, one per controller with version 1. */
function cgroupRoots(platform: CleanupPlatform): readonly string[] {
  if (platform.files.exists(`${cgroupMount}/cgroup.controllers`)) return [cgroupMount]
  if (!platform.files.exists(cgroupMount)) return []
  return platform.files
    .list(cgroupMount)
    .map((name) => `${cgroupMount}/${name}`)
    .filter((path) => platform.files.stat(path)?.type === 'directory')
}

/** The cluster's cgroups in every hierarchy, with their descendants. */
function cgroupDirectories(platform: CleanupPlatform, { cluster, node }: CleanupTarget): readonly string[] {
  const walk = (directory: string): readonly string[] => [
    directory,
    ...listOr(platform, directory)
      .map((name) => `${directory}/${name}`)
      .filter((path) => statType(platform, path) === 'directory')
      .flatMap(walk),
  ]
  return cgroupRoots(platform)
    .map((root) => `${root}${cgroupOf(cluster)}${node ? `/${node}` : ''}`)
    .filter((path) => platform.files.exists(path))
    .flatMap(walk)
}

function processesIn(platform: CleanupPlatform, directory: string): readonly number[] {
  return readOr(platform, `${directory}/cgroup.procs`)
    .split('\n')
    .filter((line) => line !== '')
    .map(Number)
}

function readOr(platform: CleanupPlatform, path: string): string {
  try {
    return platform.files.readText(path)
  } catch {
    return '' // the cgroup was removed concurrently
  }
}

function listOr(platform: CleanupPlatform, path: string): readonly string[] {
  try {
    return platform.files.list(path)
  } catch {
    return []
  }
}

function statType(platform: CleanupPlatform, path: string): string | undefined {
  try {
    return platform.files.stat(path)?.type
  } catch {
    return undefined
  }
}

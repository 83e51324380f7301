/** Stops and deletes a cluster from outside its supervisor. */
import { sleep } from '../../lib/platform/clock.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { removalCommand, unmountUnder } from '../../lib/platform/host/mounts.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { type FoundCluster, forgetCluster, originOf } from '../state/directory/location.ts'
import {
  endGracePeriods,
  endPods,
  type Leftover,
  leftoverError,
  stopPods,
  tryRemoveNodes,
} from '../network/node-cleanup.ts'
import { runInUserNamespace } from '../host/user-namespace.ts'
import type { Shell } from '../host/shell.ts'
import { findClientCopy } from '../state/kubeconfig/client-copy.ts'
import { connectControl } from '../supervisor/control-client.ts'
import { readControlFile } from '../state/directory/control-file.ts'
import { killOrphans } from '../host/orphans.ts'
import { findLockHolder, findNodesOwner, releaseNodes } from '../host/ownership.ts'

/**
 * How long the kubelets, and then the pods and the other processes, may take to stop before the supervisor is
 * killed.
 */
const processesTimeoutMs = 30_000
const podsTimeoutMs = 150_000
const pollMs = 20

/**
 * Also cleans up after a supervisor that was killed. With `isPurge`, pods get no grace period. It does not
 * touch what belongs to another directory with the same cluster id; see `ownership.ts`.
 */
export async function stopCluster(platform: Platform, found: FoundCluster, isPurge: boolean): Promise<void> {
  const { dir } = found
  const isClientCopy = originOf(platform.files, dir) !== undefined
  const supervisorPid = await requestStop(platform, found)
  if (supervisorPid !== undefined) {
    const supervisor = watchProcess(platform, supervisorPid)
    const hasControlFile = () => readControlFile(platform, dir)?.pid === supervisorPid
    // The supervisor removes its control file, then stops the pods and what they depend on.
    if (!isClientCopy) await supervisor.waitWhile(hasControlFile, processesTimeoutMs)
    if (isPurge && findNodesOwner(platform, found) === undefined) await endGracePeriods(platform, found)
    await supervisor.waitWhile(() => true, podsTimeoutMs)
  }
  if (isClientCopy) return
  await awaitLockHolder(platform, found, isPurge)
  // A control file means that there is a new supervisor to stop: one that has just finished its start, or a
  // watchdog that has replaced a killed one.
  if (readControlFile(platform, dir)) return stopCluster(platform, found, isPurge)
  await killOrphans(platform, dir)
  if (findNodesOwner(platform, found) === undefined) await (isPurge ? endPods : stopPods)(platform, found)
}

/** Returns the pid of the supervisor, if there is one. */
async function requestStop(platform: Platform, found: FoundCluster): Promise<number | undefined> {
  const control = connectControl(platform, found)
  if (control === undefined) return undefined
  const pid = control.supervisorPid
  thaw(platform, pid)
  try {
    await control.stop()
  } catch (error) {
    // A signal also works where the control port is unreachable, as from another network namespace.
    if (control.isAlive() && !platform.processes.kill(pid, 'SIGTERM') && control.isAlive()) throw error
  } finally {
    control.close()
  }
  return pid
}

/**
 * Waits for a supervisor that holds the lock but has no control file. A supervisor is in that state while it
 * starts, and while it waits for its pods to stop. Meanwhile, neither the supervisor nor its children may be
 * killed as orphans. A supervisor that used to be the watchdog still has a child's label.
 */
async function awaitLockHolder(platform: Platform, found: FoundCluster, isPurge: boolean): Promise<void> {
  const hasNoControlFile = () => !platform.files.exists(clusterPaths(found.dir).control)
  const holder = findLockHolder(platform, found.dir)
  if (holder === undefined || !hasNoControlFile()) return
  thaw(platform, holder.pid)
  if (isPurge && findNodesOwner(platform, found) === undefined) await endGracePeriods(platform, found)
  await watchProcess(platform, holder.pid).waitWhile(hasNoControlFile, podsTimeoutMs)
}

/** A frozen supervisor could not stop the cluster, and its watchdog would replace it. */
function thaw({ processes }: Platform, pid: number): void {
  if (processes.find(pid)?.state === 'T') processes.kill(pid, 'SIGCONT')
}

/** `waitWhile` also returns when the process exits, and kills it after the timeout. */
function watchProcess({ clock, processes }: Platform, pid: number) {
  const startTicks = processes.find(pid)?.startTicks
  const isRunning = () => startTicks !== undefined && processes.find(pid)?.startTicks === startTicks
  const waitWhile = async (isWaiting: () => boolean, timeoutMs: number): Promise<void> => {
    const deadlineMs = clock.monotonicMs() + timeoutMs
    while (isRunning() && isWaiting()) {
      if (clock.monotonicMs() > deadlineMs && !processes.kill(pid, 'SIGKILL') && isRunning())
        throw new CliError({
          code: 'E_PERMISSION',
          message: `the supervisor did not stop, and only root can kill it`,
          fixes: [{ command: `sudo kill -KILL ${pid}` }],
        })
      await sleep(clock, pollMs)
    }
  }
  return { waitWhile }
}

/**
 * Describes what `stopCluster` and `purge` do not touch because it belongs to another directory, if there is
 * any such thing.
 */
export function describeOtherOwner(platform: Platform, found: FoundCluster): string | undefined {
  const owner = findNodesOwner(platform, found)
  if (owner === undefined) return undefined
  return owner.pids.length > 0
    ? `processes ${owner.pids.join(' ')} were started from ${owner.dir}, and were left running`
    : `the nodes' network and cgroups belong to ${owner.dir}, and were left in place`
}

/** Deletes a cluster whose processes have exited. @throws CliError at the end, if it left anything */
export async function purge(platform: Platform, shell: Shell, found: FoundCluster): Promise<void> {
  const { files } = platform
  const leftovers = await removeOwnNodes(platform, found)
  await removeMergedContext(shell, files, found)
  const copy = findClientCopy(files, found.dir)
  if (copy !== undefined) {
    await removeMergedContext(shell, copy.files, { cluster: found.cluster, dir: copy.dir })
    copy.files.removeTree(copy.dir)
  }
  const { nodes, images } = clusterPaths(found.dir)
  for (const path of [nodes, images]) await removeContainerFiles(platform, shell, path)
  files.removeTree(found.dir)
  forgetCluster(shell, files, found)
  if (leftovers.length > 0)
    throw leftoverError(
      `deleted cluster ${found.cluster.name}, but some of its changes to the host may remain until a reboot`,
      leftovers,
    )
}

async function removeOwnNodes(platform: Platform, found: FoundCluster): Promise<readonly Leftover[]> {
  const { files } = platform
  if (findNodesOwner(platform, found) === undefined) {
    const leftovers = await tryRemoveNodes(platform, found)
    releaseNodes(files, found.cluster)
    return leftovers
  }
  // Mounts below the nodes' directories belong to this cluster, so unmount them. Do not follow a symbolic
  // link, which may lead to another cluster.
  const { nodes } = clusterPaths(found.dir)
  if (files.stat(nodes)?.type === 'directory')
    for (const path of files.list(nodes).map((node) => `${nodes}/${node}`))
      if (files.stat(path)?.type === 'directory') await unmountUnder(platform, path)
  return []
}

/** The files of rootless containers can belong to the user's subordinate ids. */
async function removeContainerFiles(platform: Platform, shell: Shell, path: string): Promise<void> {
  try {
    platform.files.removeTree(path)
  } catch (error) {
    // Any code but EBUSY means that `removeTree` found no mount point in the tree.
    const mayBeOwnership = error instanceof FilesError && error.code !== 'EBUSY'
    if (!mayBeOwnership || shell.uid === 0 || !shell.platform.startsWith('linux')) throw error
    const { code } = await runInUserNamespace(platform, removalCommand(platform.files, path))
    if (code !== 0) throw error
  }
}

async function removeMergedContext(shell: Shell, files: Files, found: FoundCluster): Promise<void> {
  const { mergedInto } = clusterPaths(found.dir)
  if (!files.exists(mergedInto)) return
  const { removeContext } = await import('../state/kubeconfig/user-kubeconfig.ts')
  const problem = removeContext(files, found, files.readText(mergedInto))
  if (problem !== undefined) shell.stderr.write(` ! ${problem}\n`)
}

/** Stops and deletes a cluster from outside its supervisor. */
import { sleep } from '../../lib/platform/clock.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { removalCommand } from '../../lib/platform/host/mounts.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { type FoundCluster, forgetCluster, originOf } from '../state/directory/location.ts'
import { endGracePeriods, endPods, leftoverError, stopPods, tryRemoveNodes } from '../network/node-cleanup.ts'
import { runInUserNamespace } from '../host/user-namespace.ts'
import type { Shell } from '../host/shell.ts'
import { findClientCopy } from '../state/kubeconfig/client-copy.ts'
import { connectControl } from '../supervisor/control-client.ts'
import { readControlFile } from '../state/directory/control-file.ts'
import { killOrphans } from '../host/orphans.ts'

/**
 * How long the kubelets, and then the pods and the other processes, may take to stop before the supervisor is
 * killed.
 */
const processesTimeoutMs = 30_000
const podsTimeoutMs = 150_000
const pollMs = 20

/** Also cleans up after a supervisor that was killed. With `isPurge`, pods get no grace period. */
export async function stopCluster(platform: Platform, found: FoundCluster, isPurge: boolean): Promise<void> {
  const { clock, files, processes } = platform
  const isClientCopy = originOf(files, found.dir) !== undefined
  const control = connectControl(platform, found)
  if (control !== undefined) {
    const pid = control.supervisorPid
    const startTicks = processes.find(pid)?.startTicks
    const waitWhile = async (isRunning: () => boolean, timeoutMs: number): Promise<void> => {
      const deadlineMs = clock.monotonicMs() + timeoutMs
      while (isRunning()) {
        if (clock.monotonicMs() > deadlineMs && !processes.kill(pid, 'SIGKILL') && isRunning())
          throw new CliError({
            code: 'E_PERMISSION',
            message: `the supervisor did not stop, and only root can kill it`,
            fixes: [{ command: `sudo kill -KILL ${pid}` }],
          })
        await sleep(clock, pollMs)
      }
    }
    // A frozen supervisor could not stop the cluster, and its watchdog would replace it.
    if (processes.find(pid)?.state === 'T') processes.kill(pid, 'SIGCONT')
    // A signal also works where the control port is unreachable, as from another network namespace.
    await control.stop().catch((error: unknown) => {
      if (!processes.kill(pid, 'SIGTERM') && control.isAlive()) throw error
    })
    // The supervisor removes its control file, then stops the pods and what they depend on.
    if (!isClientCopy) await waitWhile(control.isAlive, processesTimeoutMs)
    if (isPurge) await endGracePeriods(platform, found)
    await waitWhile(
      () => startTicks !== undefined && processes.find(pid)?.startTicks === startTicks,
      podsTimeoutMs,
    )
    control.close()
  }
  if (isClientCopy) return
  // The watchdog has replaced a supervisor that had to be killed.
  if (control && readControlFile(platform, clusterPaths(found.dir).control))
    return stopCluster(platform, found, isPurge)
  await killOrphans(platform, found.dir)
  await (isPurge ? endPods : stopPods)(platform, found)
}

/** Deletes a cluster whose processes have exited. @throws CliError at the end, if it left anything */
export async function purge(platform: Platform, shell: Shell, found: FoundCluster): Promise<void> {
  const { files } = platform
  const leftovers = await tryRemoveNodes(platform, found)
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

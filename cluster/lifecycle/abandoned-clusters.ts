/**
 * Removes what `startCluster()` left in test runs that were killed together with their supervisor. Every step
 * can be repeated, so several processes may do this at once, and each may be killed.
 */
import { describeError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { unmountUnder } from '../../lib/platform/host/mounts.ts'
import { abandonmentOf, listOwnedDirectories } from '../../lib/platform/node/owned-directories.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths, readClusterFile } from '../definition/cluster-file.ts'
import { lastStartPath } from '../host/ownership.ts'
import type { Shell } from '../host/shell.ts'
import { readControlFile } from '../state/directory/control-file.ts'
import { readIndex } from '../state/directory/location.ts'
import { purge, stopCluster } from './teardown.ts'

/**
 * A failure is reported and not thrown, because a new cluster avoids the ports and addresses of a cluster
 * that remains.
 */
export async function removeAbandonedClusters(platform: Platform, shell: Shell): Promise<void> {
  const { files } = platform
  const temporary = listOwnedDirectories()
  // The index also has the clusters of runs that used another temporary directory.
  const indexed = readIndex(shell, files)
  for (const dir of new Set([...temporary, ...indexed.map((entry) => entry.dir)])) {
    try {
      const abandonment = abandonmentOf(dir)
      if (abandonment === 'kept') continue
      if (abandonment === 'unproven' && !(temporary.includes(dir) && isUntouched(platform, dir))) {
        const removal = files.exists(clusterPaths(dir).clusterFile)
          ? `${shell.program} down --purge --dir`
          : 'rm -r'
        shell.stderr.write(` ! left ${dir}, which may be in use or a copy · ${removal} ${quoted(dir)}\n`)
        continue
      }
      await remove(platform, shell, dir)
      for (const { record } of indexed.filter((entry) => entry.dir === dir))
        for (const path of [`${record}.mount`, record]) files.remove(path)
    } catch (error) {
      shell.stderr.write(` ! cannot remove ${dir}, which a killed test has left: ${describeError(error)}\n`)
    }
  }
}

/**
 * Whether a cluster of release 0.9.0 or older is still in the directory where it last ran, and has no running
 * supervisor.
 */
function isUntouched(platform: Platform, dir: string): boolean {
  return lastStartPath(platform.files, dir) === dir && readControlFile(platform, dir) === undefined
}

async function remove(platform: Platform, shell: Shell, dir: string): Promise<void> {
  const cluster = readClusterFile(platform.files, dir)
  if (cluster !== undefined) {
    await stopCluster(platform, { dir, cluster }, true)
    await purge(platform, shell, { dir, cluster })
  }
  await unmountUnder(platform, dir)
  platform.files.removeTree(dir)
}

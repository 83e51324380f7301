/**
 * Removes what `startCluster()` left in test runs that were killed together with their supervisor. Every step
 * can be repeated, so several processes may do this at once, and each may be killed.
 */
import { describeError } from '../../lib/component/cli-error.ts'
import { unmountUnder } from '../../lib/platform/host/mounts.ts'
import { findAbandoned, isAbandoned } from '../../lib/platform/node/owned-directories.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { readClusterFile } from '../definition/cluster-file.ts'
import type { Shell } from '../host/shell.ts'
import { readIndex } from '../state/directory/location.ts'
import { purge, stopCluster } from './teardown.ts'

/** A failure is only reported, because a new cluster avoids the ports and addresses of one that remains. */
export async function removeAbandonedClusters(platform: Platform, shell: Shell): Promise<void> {
  const { files } = platform
  // The index also has the clusters of runs that used another temporary directory.
  const indexed = readIndex(shell, files).filter(({ dir }) => isAbandoned(dir))
  for (const dir of new Set([...findAbandoned(), ...indexed.map((entry) => entry.dir)])) {
    try {
      const cluster = readClusterFile(files, dir)
      if (cluster !== undefined) {
        await stopCluster(platform, { dir, cluster }, true)
        await purge(platform, shell, { dir, cluster })
      }
      await unmountUnder(platform, dir)
      files.removeTree(dir)
      for (const { record } of indexed.filter((entry) => entry.dir === dir))
        for (const path of [`${record}.mount`, record]) files.remove(path)
    } catch (error) {
      shell.stderr.write(` ! cannot remove ${dir}, which a killed test has left: ${describeError(error)}\n`)
    }
  }
}

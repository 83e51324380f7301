/** `skedia up --ephemeral`: a cluster for one test, deleted even if the test crashes. */
import { CliError } from '../../lib/component/cli-error.ts'
import { readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { lockClusterDirectory } from '../../cluster/state/directory/directory.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { removeAbandonedClusters } from '../../cluster/lifecycle/abandoned-clusters.ts'
import { purge } from '../../cluster/lifecycle/teardown.ts'

/** @throws CliError if `dir` already contains a cluster */
export async function runEphemeral(shell: Shell, dir: string, run: () => Promise<number>): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const existing = readClusterFile(platform.files, dir)
  if (existing !== undefined) {
    throw new CliError({
      code: 'E_USAGE',
      message: `--ephemeral would remove cluster ${existing.name}`,
      found: `it has data in ${dir}`,
      fixes: [{ command: 'skedia up --ephemeral --name other', why: 'create a new cluster' }],
    })
  }
  await removeAbandonedClusters(platform, shell)
  try {
    return await run()
  } finally {
    const cluster = readClusterFile(platform.files, dir)
    if (cluster !== undefined) {
      // Throws if a concurrent `up` locked the directory first and therefore owns the cluster.
      lockClusterDirectory(platform, { dir, name: cluster.name }).release()
      await purge(platform, shell, { dir, cluster })
    }
  }
}

/**
 * `skedia down`: stops a cluster as Ctrl-C does. `--purge` also removes its namespaces, mounts, cgroups,
 * routes and files.
 */

import { CliError, describeError, exitCodes } from '../../lib/component/cli-error.ts'
import { removeUnusedDirectory } from '../../cluster/state/directory/directory.ts'
import {
  allClusters,
  dirForUp,
  type FoundCluster,
  requireAccess,
  stateHome,
} from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { describeOtherOwner, purge, stopCluster } from '../../cluster/lifecycle/teardown.ts'
import { nameFlag, withClusterFlag } from '../../cluster/host/messages/hints.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface DownFlags extends ClusterFlags {
  readonly purge?: boolean
  readonly all?: boolean
  readonly json?: boolean
}

export const down: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .option('--purge', 'also delete the cluster and all its data')
      .option('--all', 'apply to all of your clusters')
      .option('--json', 'print one JSON object per cluster')
      .action(() => choose((shell) => runDown(shell, command.opts<DownFlags>())))
  },
}

async function runDown(shell: Shell, flags: DownFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const { clock, files } = platform
  const stop = async (found: FoundCluster): Promise<void> => {
    const startMs = clock.monotonicMs()
    requireAccess(shell, files, found.dir)
    await stopCluster(platform, found, flags.purge === true)
    const left = describeOtherOwner(platform, found)
    if (left !== undefined) shell.stderr.write(` ! ${left}\n`)
    if (flags.purge) await purge(platform, shell, found)
    shell.stdout.write(resultOf(found.cluster.name, found.dir, flags, clock.monotonicMs() - startMs))
  }
  const hadUnused = flags.purge === true && removeUnused(platform, shell, flags)
  if (flags.all) {
    const targets = allClusters(shell, files)
    if (targets.length === 0 && !hadUnused && !flags.json) shell.stdout.write('no clusters\n')
    await stopEach(targets, stop)
  } else if (!hadUnused) {
    await stop(openSelectedCluster(shell, flags).found)
  }
  return exitCodes.ok
}

/**
 * Removes the selected directories that a refused `skedia up` has left behind. Returns true if there were
 * any.
 */
function removeUnused(platform: Platform, shell: Shell, flags: DownFlags): boolean {
  const { files } = platform
  const home = stateHome(shell, files)
  const dirs = flags.all
    ? (files.exists(home) ? files.list(home) : []).map((name) => `${home}/${name}`)
    : [dirForUp(shell, files, flags)]
  const removed = dirs.filter((dir) => removeUnusedDirectory(platform, shell, dir))
  for (const dir of removed) shell.stdout.write(resultOf(dir.replace(/.*\//, ''), dir, flags, 0))
  return removed.length > 0
}

/** Stops each cluster, even after a failure. @throws CliError that lists the failures, with the first code */
async function stopEach(
  targets: readonly FoundCluster[],
  stop: (found: FoundCluster) => Promise<void>,
): Promise<void> {
  const failures: { readonly found: FoundCluster; readonly error: unknown }[] = []
  for (const found of targets) await stop(found).catch((error: unknown) => failures.push({ found, error }))
  const [first] = failures
  if (first === undefined) return
  throw new CliError({
    code: first.error instanceof CliError ? first.error.code : 'E_BUG',
    message: `skedia down failed for ${failures.length} of ${targets.length} clusters`,
    found: failures.map(({ found, error }) => `${found.cluster.name}: ${describeError(error)}`).join('; '),
    fixes: failures.flatMap(({ found, error }) =>
      error instanceof CliError ? withClusterFlag(error.fixes, nameFlag(found)) : [],
    ),
  })
}

function resultOf(name: string, dir: string, flags: DownFlags, elapsedMs: number): string {
  const ms = Math.round(elapsedMs)
  if (flags.json) return `${JSON.stringify({ v: 1, type: 'down', name, purged: flags.purge === true, ms })}\n`
  return flags.purge
    ? ` ${name} removed in ${ms} ms · nothing left\n`
    : ` ${name} stopped in ${ms} ms · all data kept in ${dir}\n`
}

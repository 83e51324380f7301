/** `skedia upgrade`: takes a backup, then starts a supervisor of this release that takes over the cluster. */
import { takeBackup } from '../../cluster/backup/backup.ts'
import { fileTimestamp } from '../../cluster/backup/schedule.ts'
import { CliError } from '../../cluster/messages/cli-error.ts'
import { clusterPaths, isWorker } from '../../cluster/definition/cluster-file.ts'
import { checkUpgrade } from '../../cluster/operations/takeover.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { systemctlOf, unitNameOf } from '../../cluster/host/systemd-unit.ts'
import { version } from '../../cluster/version.ts'
import { outputForm, renderNote } from '../output/steps.ts'
import type { Subcommand } from '../subcommand.ts'
import { openCluster } from './cluster-flags.ts'
import { addOperationFlags, type OperationFlags, withControl } from './operation.ts'
import { spawnSupervisor } from './up-detach.ts'

export const upgrade: Subcommand = {
  define: (command, choose) => {
    addOperationFlags(command).action(() =>
      choose((shell) => runUpgrade(shell, command.opts<OperationFlags>())),
    )
  },
}

async function runUpgrade(shell: Shell, flags: OperationFlags): Promise<number> {
  const { platform, found } = openCluster(shell, flags)
  const { cluster, dir } = found
  const form = outputForm(shell, flags)
  checkUpgrade(await withControl(shell, flags, (control) => control.status()), cluster)
  // The new supervisor must start inside the service, or systemd would treat the old one's exit as a crash.
  if (platform.files.exists(clusterPaths(dir).pidFile) && !shell.env['SKEDIA_SERVICE'])
    throw new CliError({
      code: 'E_UPGRADE',
      message: 'systemd runs this cluster',
      fixes: [
        {
          command: `${systemctlOf(shell)} reload ${unitNameOf(cluster)}`,
          why: 'runs the upgrade inside the service',
        },
      ],
    })
  if (!isWorker(cluster)) {
    const { backups } = clusterPaths(dir)
    const path = `${backups}/before-${version}-${fileTimestamp(platform.clock.wallMs())}.tar`
    platform.files.makeDirectory(backups, { mode: 0o700 })
    await takeBackup(platform, found, path)
    shell.stdout.write(renderNote(form, `saved a backup of release ${cluster.skediaVersion} as ${path}`))
  }
  return spawnSupervisor(shell, platform, { dir, form, name: cluster.name, isQuiet: false }, [
    'up',
    '--take-over',
    '--dir',
    dir,
  ])
}

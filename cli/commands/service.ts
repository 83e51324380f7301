/** `skedia service install`: writes a systemd unit that starts the cluster at boot. */
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { systemctlOf, systemdUnit, unitNameOf } from '../../cluster/lifecycle/systemd-unit.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface InstallFlags extends ClusterFlags {
  readonly unitDir?: string
}

export const service: Subcommand = {
  define: (command, choose) => {
    const install = addClusterFlags(
      command.command('install').description('write a systemd unit for an existing cluster'),
    )
    install
      .option('--unit-dir <path>', 'default: /etc/systemd/system, or ~/.config/systemd/user without root')
      .action(() => choose(async (shell) => runInstall(shell, install.opts<InstallFlags>())))
  },
}

function runInstall(shell: Shell, flags: InstallFlags): number {
  const {
    platform: { files },
    found,
  } = openSelectedCluster(shell, flags)
  const config = shell.env['XDG_CONFIG_HOME'] || `${shell.env['HOME']}/.config`
  const directory = absolute(
    shell,
    flags.unitDir ?? (shell.uid === 0 ? '/etc/systemd/system' : `${config}/systemd/user`),
  )
  const unit = unitNameOf(found.cluster)
  const path = `${directory}/${unit}`
  try {
    if (flags.unitDir === undefined && !files.exists('/run/systemd/system'))
      throw new Error('this machine does not run systemd')
    if (files.exists(path) && !files.readText(path).includes(`id ${found.cluster.id}`))
      throw new Error('it exists and does not belong to this cluster')
    files.makeDirectory(directory)
    files.write(path, systemdUnit(shell, found))
  } catch (cause) {
    throw new CliError({
      code: 'E_DIR_UNWRITABLE',
      message: `cannot write ${path}`,
      found: messageOf(cause),
      fixes: [{ command: 'skedia service install --unit-dir PATH' }],
      cause,
    })
  }
  const steps = [
    `${shell.program} down${nameFlag(found)}`,
    `${systemctlOf(shell)} enable --now ${unit}`,
    ...(shell.uid === 0 ? [] : ['loginctl enable-linger']),
  ]
  shell.stdout.write(
    ` ✓ wrote ${path}. To hand the cluster over to systemd:\n\n${steps.map((step) => `   ${step}\n`).join('')}`,
  )
  return exitCodes.ok
}

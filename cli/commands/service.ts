/** `skedia service install`: writes a systemd unit that starts the cluster at boot. */
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { isOtherCopy } from '../../cluster/host/ownership.ts'
import {
  directoryOfUnit,
  systemctlOf,
  systemdUnit,
  unitNameOf,
} from '../../cluster/lifecycle/systemd-unit.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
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
    const existing = files.exists(path) ? files.readText(path) : undefined
    if (existing !== undefined && !existing.includes(`id ${found.cluster.id}`))
      throw new Error('it exists and does not belong to this cluster')
    const owner = directoryOfUnit(existing ?? '')
    if (owner !== undefined && isOtherCopy(files, owner, found.dir)) throw belongsToCopy(shell, path, owner)
    files.makeDirectory(directory)
    files.write(path, systemdUnit(shell, found))
  } catch (cause) {
    if (cause instanceof CliError) throw cause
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

/** A copy has the name and id of its original, so only one of the two can have a unit. */
function belongsToCopy(shell: Shell, path: string, owner: string): CliError {
  const unit = path.slice(path.lastIndexOf('/') + 1)
  return new CliError({
    code: 'E_DIR_UNWRITABLE',
    message: `cannot write ${path}`,
    found: `it starts ${owner}, another copy of this cluster, and was left as it is`,
    fixes: [
      {
        command: `${systemctlOf(shell)} disable --now ${unit} && rm ${quoted(path)}`,
        why: 'then repeat this command, if this copy should take its place',
      },
    ],
  })
}

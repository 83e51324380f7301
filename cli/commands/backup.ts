/** `skedia backup FILE`: saves a running or stopped cluster for `skedia up --restore` or `skedia reset`. */
import { takeBackup } from '../../cluster/state/backup/backup.ts'
import { exitCodes } from '../../lib/component/cli-error.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import { connectControl } from '../../cluster/supervisor/control-client.ts'
import type { Subcommand } from '../subcommand.ts'
import { openSelectedCluster } from './cluster-flags.ts'
import { addOperationFlags, type OperationFlags } from './operation.ts'

export const backup: Subcommand = {
  define: (command, choose) => {
    addOperationFlags(command)
      .argument('<file>', 'the tar archive to create')
      .option('--volumes', "include the data of this machine's local claims, for skedia reset")
      .action((file: string) =>
        choose(async (shell) => {
          const flags = command.opts<OperationFlags & { readonly volumes?: boolean }>()
          const { platform, found } = openSelectedCluster(shell, flags)
          const control = connectControl(platform, found)
          control?.close()
          const path = absolute(shell, file)
          const caveat = await takeBackup(platform, found, path, {
            isRunning: control !== undefined,
            hasVolumes: flags.volumes,
          })
          const sizeBytes = platform.files.stat(path)?.sizeBytes ?? 0
          shell.stdout.write(
            flags.json
              ? `${JSON.stringify({ v: 1, type: 'backup', path, sizeBytes, caveat })}\n`
              : ` ✓ ${path} · ${Math.ceil(sizeBytes / 1024)} KiB\n` +
                  '   It contains all API objects, including Secrets, and the CA keys. Keep it private.\n' +
                  `   ${flags.volumes ? 'Container' : 'Volume data and container'} images are not included.\n` +
                  (caveat ? ` ! The cluster is stopped: ${caveat}.\n` : ''),
          )
          return exitCodes.ok
        }),
      )
  },
}

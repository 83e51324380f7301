/** `skedia reset FILE`: returns the running cluster to a backup. */
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Subcommand } from '../subcommand.ts'
import { addWaitingFlags, operate, type OperationFlags } from './operation.ts'

export const reset: Subcommand = {
  define: (command, choose) => {
    addWaitingFlags(command)
      .argument('<file>', 'an archive from skedia backup; the state that it replaces is saved first')
      .action((file: string) =>
        choose((shell) =>
          operate(shell, command.opts<OperationFlags>(), {
            operation: 'reset',
            target: absolute(shell, file),
          }),
        ),
      )
  },
}

/** `skedia node add|remove`: changes the nodes of a running cluster. */
import type { Subcommand } from '../subcommand.ts'
import { defineOperation } from './operation.ts'

export const node: Subcommand = {
  define: (command, choose) => {
    defineOperation(command.command('add').description('add a node on this machine'), 'node add', choose)
    const remove = command
      .command('remove')
      .description('drain a node and remove it')
      .argument('<node>', 'for example n2')
      .option('--force', 'kill its pods instead of evicting them')
    defineOperation(remove, 'node remove', choose)
  },
}

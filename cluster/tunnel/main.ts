/** `skedia tunnel`: lets the control plane of a rootless cluster connect to its nodes and pods. */
import { serveTunnel } from '../../platform/node/network/tunnel.ts'
import type { Subcommand } from '../../cli/subcommand.ts'
import { addComponentFlags, type ComponentFlags } from '../../component/component-flags.ts'
import { runComponent } from '../../component/run-component.ts'

export const tunnel: Subcommand = {
  define: (command, choose) => {
    command.requiredOption('--socket <path>', 'the Unix socket to listen on')
    addComponentFlags(command).action(() =>
      choose((shell) => {
        const flags = command.opts<ComponentFlags & { readonly socket: string }>()
        return runComponent({ shell, name: 'tunnel', flags, start: () => serveTunnel(flags.socket) })
      }),
    )
  },
}

/** `skedia tunnel`: lets the control plane of a rootless cluster connect to its nodes and pods. */
import { serveTunnel } from '../../../lib/platform/node/network/tunnel.ts'
import { addComponentFlags, type ComponentFlags } from '../../../lib/component/component-flags.ts'
import { runComponent } from '../../../lib/component/run-component.ts'
import { type ComponentPlatform, parseFlags } from '../../../lib/component/entry-point.ts'
import type { Command } from 'commander'

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const flags = parseFlags(defineFlags, argv).opts<ComponentFlags & { readonly socket: string }>()
  return runComponent(platform, { name: 'tunnel', flags, start: () => serveTunnel(flags.socket) })
}

export function defineFlags(command: Command): Command {
  command.requiredOption('--socket <path>', 'the Unix socket to listen on')
  return addComponentFlags(command)
}

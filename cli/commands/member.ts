/**
 * `skedia member replace`: what etcdctl's `member` has no word for. The rest (list, add, remove, …) is
 * etcdctl's.
 */

import { CliError, exitCodes } from '../../cluster/cli-error.ts'
import type { Shell } from '../../cluster/shell.ts'
import { messageOf } from '../../platform/assert.ts'
import { GrpcError } from '../../platform/grpc.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { replaceMember } from '../../store/index.ts'
import { parseUrls, type StoreUrl } from '../components/store/flags.ts'
import type { Subcommand } from '../subcommand.ts'
import { addEndpointFlags, type EndpointFlags, openChannel } from './member-endpoint.ts'

interface ReplaceFlags extends EndpointFlags {
  readonly peerUrls: readonly StoreUrl[]
}

/** The verb. */
export const member: Subcommand = {
  define: (command, choose) => {
    const replace = command
      .command('replace')
      .description(
        'put a new member in the place of another: it learns first, then the two are swapped in one step',
      )
      .argument('<id>', 'the member that goes, as `etcdctl member list` shows it')
      .argument('<name>', 'what the new one will be called')
      .requiredOption('--peer-urls <urls>', 'where the others will find the new one', parseUrls)
    addEndpointFlags(replace).action((id: string, name: string) =>
      choose((shell) => runReplace(shell, replace.opts<ReplaceFlags>(), { id, name })),
    )
  },
}

async function runReplace(
  shell: Shell,
  flags: ReplaceFlags,
  { id, name }: { readonly id: string; readonly name: string },
): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const peerUrls = flags.peerUrls.map(({ address, isSecure }) => {
    return `${isSecure ? 'https' : 'http'}://${address.host}:${address.port}`
  })
  const channel = openChannel(platform, flags)
  try {
    const { added, members } = await replaceMember(channel, { user: flags.user, remove: id, peerUrls })
    const others = members.filter((each) => each.id !== added && each.name !== '')
    const cluster = [...others.map((each) => `${each.name}=${each.peerUrls[0]}`), `${name}=${peerUrls[0]}`]
    shell.stdout.write(
      `Member ${added} learns and then takes the place of ${id}. Start it now:\n\n` +
        `  skedia store --name ${name} --initial-cluster ${cluster.join(',')} --initial-cluster-state existing …\n`,
    )
    return exitCodes.ok
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error
    throw new CliError({
      code: 'E_COMPONENT',
      message: `cannot replace member ${id}`,
      found: messageOf(error),
      fixes: [{ command: 'etcdctl member list', why: 'who the members are' }],
      cause: error,
    })
  } finally {
    channel.close()
  }
}

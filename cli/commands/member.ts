/** `skedia member list|add|remove|replace`: the store members of a running cluster. */

import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { GrpcError } from '../../lib/platform/grpc.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { replaceMember } from '../../store/index.ts'
import { parseUrlsFlag, type StoreUrl } from '../../store/startup/flags.ts'
import { membersTable } from '../output/status-text.ts'
import type { Subcommand } from '../subcommand.ts'
import { addEndpointFlags, type EndpointFlags, openChannel } from './member-endpoint.ts'
import {
  addOperationFlags,
  addWaitingFlags,
  defineOperation,
  operate,
  type OperationFlags,
  withControl,
} from './operation.ts'

interface ReplaceFlags extends EndpointFlags {
  readonly peerUrls: readonly StoreUrl[]
}

export const member: Subcommand = {
  define: (command, choose) => {
    const list = addOperationFlags(command.command('list').description('list the members and their state'))
    list.action(() => choose((shell) => runList(shell, list.opts<OperationFlags>())))
    defineOperation(
      command.command('add').description('add a member; it votes once it has caught up'),
      'member add',
      choose,
    )
    defineOperation(
      command
        .command('remove')
        .description('remove a member and move its data aside')
        .argument('<member>', 'for example m3'),
      'member remove',
      choose,
    )
    const replace = command
      .command('replace')
      .description('rebuild a member from the others')
      .argument('<member>', 'for example m3; for a standalone store, its id from `etcdctl member list`')
      .argument('[name]', "for a standalone store: the new member's name")
      .option('--peer-urls <urls>', "for a standalone store: the new member's peer URLs", parseUrlsFlag)
    addEndpointFlags(addWaitingFlags(replace)).action((id: string, name: string | undefined) =>
      choose((shell) => {
        const { peerUrls, ...flags } = replace.opts<EndpointFlags & OperationFlags & Partial<ReplaceFlags>>()
        if (name && peerUrls) return runReplace(shell, { ...flags, peerUrls }, { id, name })
        if (name || peerUrls || replace.getOptionValueSource('endpoints') !== 'default')
          throw new CliError({
            code: 'E_USAGE',
            message: 'replacing a member of a standalone store requires a new name and --peer-urls',
            fixes: [{ command: 'skedia member replace --help' }],
          })
        return operate(shell, flags, { operation: 'member replace', target: id })
      }),
    )
  },
}

async function runList(shell: Shell, flags: OperationFlags): Promise<number> {
  const { members, toleratesLosing } = await withControl(shell, flags, (control) => control.status())
  shell.stdout.write(
    flags.json ? `${JSON.stringify({ v: 1, members, toleratesLosing })}\n` : membersTable(members),
  )
  return exitCodes.ok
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
    const { addedId, members } = await replaceMember(channel, { user: flags.user, replacedId: id, peerUrls })
    const others = members.filter((each) => each.id !== addedId && each.name !== '')
    const cluster = [...others.map((each) => `${each.name}=${each.peerUrls[0]}`), `${name}=${peerUrls[0]}`]
    shell.stdout.write(
      `Member ${addedId} was added as a learner and will replace ${id}. Start it now:\n\n` +
        `  ${shell.program} store --name ${name} --initial-cluster ${cluster.join(',')} --initial-cluster-state existing …\n`,
    )
    return exitCodes.ok
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error
    throw new CliError({
      code: 'E_COMPONENT',
      message: `cannot replace member ${id}`,
      found: messageOf(error),
      fixes: [{ command: 'etcdctl member list', why: 'list the members' }],
      cause: error,
    })
  } finally {
    channel.close()
  }
}

/**
 * `skedia token`: prints a `skedia join` command with a new token. Its subcommands list and revoke tokens.
 */
import { type Command, Option } from 'commander'
import type { MachineRole } from '../../cluster/definition/cluster-file.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { defaultTokenTtlMs } from '../../cluster/machines/join-token.ts'
import { issueToken, listTokens, revokeToken } from '../../cluster/machines/token-list.ts'
import { exitCodes } from '../../lib/component/cli-error.ts'
import { connectControl } from '../../cluster/supervisor/control-client.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface TokenFlags extends ClusterFlags {
  readonly role: MachineRole
  readonly ttl: number
  readonly json?: boolean
}

export const token: Subcommand = {
  define: (command, choose) => {
    const flagsOf = (child: Command) => child.optsWithGlobals<TokenFlags>()
    addClusterFlags(command)
      .addOption(
        new Option('--role <role>', 'role of the new machine')
          .choices(['worker', 'control-plane'])
          .default('worker'),
      )
      .addOption(
        new Option('--ttl <duration>', 'how long the token is valid')
          .argParser(parseDurationFlag)
          .default(defaultTokenTtlMs, '24h'),
      )
      .action(() => choose((shell) => runCreate(shell, flagsOf(command))))
    const list = command
      .command('list')
      .description('list the tokens that have not expired')
      .option('--json', 'print them as JSON')
    list.action(() => choose((shell) => runList(shell, flagsOf(list))))
    const revoke = command
      .command('revoke')
      .description('refuse further joins with a token')
      .argument('<token>', 'the token, or its id')
    revoke.action((target: string) =>
      choose(async (shell) => {
        const { platform, found } = openSelectedCluster(shell, flagsOf(revoke))
        shell.stdout.write(
          ` ✓ revoked the token ${await revokeToken(platform, found, target)}; machines that have joined stay\n`,
        )
        return exitCodes.ok
      }),
    )
  },
}

async function runCreate(shell: Shell, flags: TokenFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const control = connectControl(platform, found)
  control?.close()
  const { command, isListed } = await issueToken(platform, found, {
    role: flags.role,
    ttlMs: flags.ttl,
    isRunning: control !== undefined,
  })
  shell.stdout.write(`${command}\n`)
  if (!isListed)
    shell.stderr.write(' ! the store is unavailable, so skedia token list will not show this token\n')
  return exitCodes.ok
}

async function runList(shell: Shell, flags: TokenFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const tokens = (await listTokens(platform, found)).map(({ id, role, expiresMs, isRevoked = false }) => ({
    id,
    role,
    expires: formatTime(expiresMs),
    revoked: isRevoked,
  }))
  const rows = tokens.map(({ id, role, expires, revoked }) => [
    id,
    role,
    expires,
    revoked ? 'revoked' : 'valid',
  ])
  shell.stdout.write(
    flags.json
      ? `${JSON.stringify({ v: 1, tokens })}\n`
      : renderTable([['id', 'role', 'expires', 'state'], ...rows], '   '),
  )
  return exitCodes.ok
}

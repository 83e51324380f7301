/** `skedia rotate`: lists what new keys affect, and replaces the keys. */
import { Argument } from 'commander'
import { type RotationSubject, rotationSubjects } from '../../cluster/definition/rotation-goal.ts'
import { isWorker } from '../../cluster/definition/cluster-file.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { findKeyUsers, type KeyUsers } from '../../cluster/operations/rotation/key-users.ts'
import { withApi } from '../../cluster/state/store/admin-clients.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { readTerminalLine } from '../../lib/platform/node/prompt.ts'
import type { Subcommand } from '../subcommand.ts'
import { openSelectedCluster } from './cluster-flags.ts'
import { addWaitingFlags, operate, type OperationFlags } from './operation.ts'

interface RotateFlags extends OperationFlags {
  readonly yes?: boolean
}

type Target = RotationSubject | 'all'

const consequences: readonly (readonly [keyof KeyUsers, readonly Target[], string])[] = [
  [
    'pods',
    ['all', 'ca', 'service-account'],
    'These pods get new files. Restart those that read ca.crt or their token only once:',
  ],
  [
    'tokenSecrets',
    ['all', 'service-account'],
    'These Secrets get new tokens, unless they are immutable. Copies of the old tokens stop working:',
  ],
  [
    'signingRequests',
    ['all', 'ca'],
    'Certificates from the CSR API stop working. These requests are still on record:',
  ],
]

const encryptionHelp = `
Backups hold the keys. To encrypt them:
  skedia up --backup-every 6h --backup-hook 'gpg -e -r ops -o "/vault/\${1##*/}.gpg" "$1"'`

export const rotateSubcommand: Subcommand = {
  define: (command, choose) => {
    addWaitingFlags(command)
      .addArgument(new Argument('[key]', 'replace only this one').choices(rotationSubjects))
      .option('-y, --yes', 'do not ask for confirmation in a terminal')
      .addHelpText('after', encryptionHelp)
      .action((key: RotationSubject | undefined) =>
        choose((shell) => runRotate(shell, key ?? 'all', command.opts<RotateFlags>())),
      )
  },
}

async function runRotate(shell: Shell, target: Target, flags: RotateFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  requireControl(platform, found).close()
  // A worker cannot rotate keys. Send the request anyway, so that its supervisor explains the refusal.
  if (isWorker(found.cluster)) return operate(shell, flags, { operation: 'rotate', target })
  const users = await withApi(platform, found, findKeyUsers).catch((cause: unknown) => {
    const fixes = [{ command: 'skedia status' }]
    throw new CliError({
      code: 'E_OPERATION',
      message: 'cannot list the affected objects',
      found: messageOf(cause),
      fixes,
      cause,
    })
  })
  const affected = consequences.filter(
    ([kind, targets]) => targets.includes(target) && users[kind].length > 0,
  )
  shell.stdout.write(
    flags.json
      ? `${JSON.stringify({ v: 1, type: 'plan', ...Object.fromEntries(affected.map(([kind]) => [kind, users[kind]])) })}\n`
      : affected.map(([kind, , text]) => `   ${[text, ...users[kind]].join('\n     ')}\n`).join(''),
  )
  if (affected.length > 0 && shell.stdout.isTty && !flags.yes) {
    shell.stderr.write('Type "yes" to continue:\n')
    if ((await readTerminalLine())?.trim() !== 'yes')
      throw new CliError({
        code: 'E_OPERATION',
        message: 'the rotation was not confirmed; nothing has changed',
      })
  }
  return operate(shell, flags, { operation: 'rotate', target })
}

/**
 * `skedia doctor`: what this machine lacks, and the command that mends it. Exit code 1 when no cluster can
 * start.
 */

import { exitCodes } from '../../cluster/cli-error.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { checkMachine, renderFindings } from '../diagnosis/machine-checks.ts'
import type { Subcommand } from '../subcommand.ts'

/** The verb. */
export const doctor: Subcommand = {
  define: (command, choose) => {
    command.option('--json', 'the findings as one JSON object').action(({ json }: { json?: boolean }) =>
      choose(async (shell) => {
        const findings = await checkMachine(
          shell,
          createNodePlatform({ component: 'cli', logLevel: 'silent' }),
        )
        shell.stdout.write(json ? `${JSON.stringify({ v: 1, findings })}\n` : renderFindings(findings))
        return findings.some(({ result }) => result === 'broken') ? exitCodes.failed : exitCodes.ok
      }),
    )
  },
}

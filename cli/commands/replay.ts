/** `skedia replay`: replays a saved run step by step. See `docs/guides/checking.md`. */

import { CliError } from '../../component/cli-error.ts'
import { absolute } from '../../cluster/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import {
  changeOfVerdict,
  RunDirectoryError,
  readRun,
  replayRun,
  stepsText,
} from '../../harness/report/index.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import { installFatalHandlers } from '../../platform/node/platform.ts'
import { concludeRun } from '../faults/run-outcome.ts'
import type { Subcommand } from '../subcommand.ts'

interface ReplayFlags {
  readonly operations?: boolean
  readonly json?: boolean
}

export const replay: Subcommand = {
  define: (command, choose) => {
    command
      .argument('[directory]', 'a run saved by skedia check or the simulation', 'runs/latest')
      .option('--operations', 'show every operation, not only those that conflict')
      .option('--json', 'print the result as JSON')
      .action((directory: string) =>
        choose((shell) => runReplay(shell, absolute(shell, directory), command.opts<ReplayFlags>())),
      )
  },
}

async function runReplay(shell: Shell, directory: string, flags: ReplayFlags): Promise<number> {
  const files = createNodeFiles()
  try {
    const kept = readRun(files, directory)
    const { run, note } = await replayRun(kept, { onStart: installFatalHandlers })
    if (!flags.json)
      shell.stdout.write(
        `   ${run.title}\n${stepsText(run, flags.operations ? 'all' : 'conflicting')}   ${note}\n`,
      )
    const exitCode = concludeRun(shell, run, { json: flags.json, keep: () => directory })
    const change = changeOfVerdict(kept, run)
    if (change) shell.stderr.write(` ! ${change}; the report shows the saved run\n`)
    return exitCode
  } catch (cause) {
    if (!(cause instanceof RunDirectoryError)) throw cause
    const fixes = [{ command: 'skedia check', why: 'run a check and save it' }]
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot replay ${directory}`,
      found: cause.message,
      fixes,
      cause,
    })
  }
}

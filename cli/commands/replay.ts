/**
 * `skedia replay`: replays a saved run step by step, or checks a history file. See `docs/guides/checking.md`.
 */

import { CliError } from '../../lib/component/cli-error.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { RunDirectoryError, readRun, stepsText } from '../../harness/report/index.ts'
import { changeOfVerdict, replayRun } from '../../harness/sim/run/replay.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { installFatalHandlers } from '../../lib/platform/node/platform.ts'
import { codeOf } from '../../lib/platform/assert.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { checkHistoryFile, modelNames } from '../faults/history-check.ts'
import { concludeRun } from '../faults/run-outcome.ts'
import type { Subcommand } from '../subcommand.ts'

interface ReplayFlags {
  readonly model?: string
  readonly runs: string
  readonly operations?: boolean
  readonly json?: boolean
}

export const replay: Subcommand = {
  define: (command, choose) => {
    command
      .argument('[path]', 'a saved run, or a history file in EDN or JSON lines', 'runs/latest')
      .option('--model <name>', `for a history file: the path of a module, or one of ${modelNames}`)
      .option('--runs <path>', 'directory for the report of a history file', 'runs')
      .option('--operations', 'show every operation, not only those that conflict')
      .option('--json', 'print the result as JSON')
      .action((path: string) =>
        choose((shell) => runReplay(shell, absolute(shell, path), command.opts<ReplayFlags>())),
      )
  },
}

async function runReplay(shell: Shell, path: string, flags: ReplayFlags): Promise<number> {
  const files = createNodeFiles()
  const { model } = flags
  if (model !== undefined) return checkHistoryFile(shell, path, { ...flags, model })
  try {
    const kept = readRun(files, path)
    const { run, note } = await replayRun(kept, { onStart: installFatalHandlers })
    if (!flags.json)
      shell.stdout.write(
        `   ${run.title}\n${stepsText(run, flags.operations ? 'all' : 'conflicting')}   ${note}\n`,
      )
    const exitCode = concludeRun(shell, run, { json: flags.json, keep: () => path })
    const change = changeOfVerdict(kept, run)
    if (change) shell.stderr.write(` ! ${change}; the report shows the saved run\n`)
    return exitCode
  } catch (cause) {
    if (!(cause instanceof RunDirectoryError)) throw cause
    const isFile = codeOf(cause.cause) === 'ENOTDIR' && files.exists(path)
    const fixes = isFile
      ? [
          {
            command: `skedia replay ${quoted(path)} --model register`,
            why: 'check it as a history of registers',
          },
        ]
      : [{ command: 'skedia check', why: 'run a check and save it' }]
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot replay ${path}`,
      found: isFile ? `a history file needs --model: a module, or one of ${modelNames}` : cause.message,
      fixes,
      cause,
    })
  }
}

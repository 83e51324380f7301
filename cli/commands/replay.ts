/**
 * `skedia replay`: replays a saved run step by step, or checks a history file. See `docs/guides/checking.md`.
 */

import { Option } from 'commander'
import { CliError } from '../../lib/component/cli-error.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import {
  historyPathOf,
  keySources,
  RunDirectoryError,
  readRun,
  stepsText,
} from '../../harness/report/index.ts'
import { changeOfVerdict, replayRun } from '../../harness/sim/run/replay.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { installFatalHandlers } from '../../lib/platform/node/platform.ts'
import { codeOf } from '../../lib/platform/assert.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { checkHistoryFile, type HistoryFlags } from '../faults/history-check.ts'
import { modelNames } from '../faults/history-models.ts'
import { isPlaygroundRun, replayPlaygroundRun } from '../faults/playground-replay.ts'
import { concludeRun } from '../faults/run-outcome.ts'
import type { Subcommand } from '../subcommand.ts'

interface ReplayFlags extends Omit<HistoryFlags, 'model'> {
  readonly model?: string
  readonly operations?: boolean
}

export const replaySubcommand: Subcommand = {
  define: (command, choose) => {
    command
      .argument(
        '[path]',
        'a saved run, a run of the playground, a history file, or the directory of a Jepsen run',
        'runs/latest',
      )
      .option('--model <name>', `for a history file: the path of a module, or one of ${modelNames}`)
      .option('--initial <value>', 'the initial value of the registers or counters, in EDN or JSON')
      .addOption(
        new Option('--keys <source>', 'where a history file has its keys, if that is ambiguous').choices(
          keySources,
        ),
      )
      .option('--ignore <fields>', 'fields of a history file that do not matter, separated by commas')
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
  if ((flags.initial ?? flags.keys ?? flags.ignore) !== undefined)
    throw new CliError({ code: 'E_USAGE', message: '--initial, --keys and --ignore need --model' })
  if (isPlaygroundRun(files, path)) return replayPlaygroundRun(shell, files, path, flags)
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
    const history = historyPathOf(files, path)
    // Skedia's own runs have a history.edn too, so only one without operations.jsonl is another program's.
    const isForeignRun = history !== path && !files.exists(history.replace(/[^/]*$/, 'operations.jsonl'))
    const isFile = isForeignRun || (codeOf(cause.cause) === 'ENOTDIR' && files.exists(path))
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

/** `skedia replay FILE --model NAME`: checks a history that another program has saved. */
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type AnyModel,
  models,
  readHistoryFile,
  runOfHistory,
  withTerminalProgress,
  writeRun,
} from '../../harness/report/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { fileUrl } from '../output/file-url.ts'
import { concludeRun } from './run-outcome.ts'

export interface HistoryFlags {
  readonly model: string
  readonly runs: string
  readonly json?: boolean
}

const catalog = new Map<string, () => AnyModel>(
  Object.entries(models).map(([name, create]) => [name.replace(/[A-Z]/g, '-$&').toLowerCase(), create]),
)

export const modelNames = [...catalog.keys()].join(', ')

export async function checkHistoryFile(shell: Shell, path: string, flags: HistoryFlags): Promise<number> {
  const { files, clock, processes } = createNodePlatform({ component: 'replay', logLevel: 'silent' })
  try {
    const history = readHistoryFile(files, path)
    // A run saves even single reads and writes as transactions.
    const hasTransactions = Object(history[0]?.input).type === 'txn'
    const name = flags.model === 'register' && hasTransactions ? 'multi-register' : flags.model
    const options = await loadModel(shell, name)
    const title = `${path}, by the model ${name}`
    if (!flags.json) shell.stdout.write(`   ${title}\n`)
    const run = {
      ...withTerminalProgress((onProgress) => runOfHistory(history, { ...options, onProgress })),
      title,
      command: `skedia replay ${quoted(path)} --model ${quoted(name)}`,
    }
    if (run.verdict.result === 'unknown' && history.length > 0)
      shell.stderr.write(
        ' ! to raise a limit, pass --model a module that also exports limits = { stepsMax, memoryBytes }\n',
      )
    const directory = `history-${formatTime(clock.wallMs()).replace(/[-:]/g, '')}-${processes.pid}`
    return concludeRun(shell, run, {
      json: flags.json,
      keep: () => writeRun(files, absolute(shell, flags.runs), directory, run),
    })
  } catch (cause) {
    if (!(cause instanceof RangeError || cause instanceof FilesError)) throw cause
    throw new CliError({ code: 'E_USAGE', message: `cannot check ${path}`, found: cause.message, cause })
  }
}

/** A module exports its model as `default` or `model`, or as `init` and `step`, and may export `limits`. */
async function loadModel(shell: Shell, name: string): Promise<{ readonly model: AnyModel }> {
  const create = catalog.get(name)
  if (create) return { model: create() }
  if (!/[./]/.test(name))
    throw new RangeError(`there is no model "${name}"; name a module, or one of ${modelNames}`)
  try {
    const exported = await import(fileUrl(absolute(shell, name)))
    return { ...exported.limits, model: exported.model ?? exported.default ?? exported }
  } catch (cause) {
    throw new RangeError(`cannot load the model ${name}: ${messageOf(cause)}`, { cause })
  }
}

/** `skedia replay FILE --model NAME`: checks a history that another program has saved. */
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { CliError, type Fix } from '../../lib/component/cli-error.ts'
import {
  adviceOnWorkload,
  type AnyModel,
  type JepsenFields,
  HistoryExceedsHeap,
  type HistoryFile,
  historyPathOf,
  isFromCatalog,
  isNamedLock,
  type JepsenKeySource,
  loadHistory,
  notesOnFile,
  runOfFile,
  runOfUnreadFile,
  withTerminalProgress,
  withUnusedValues,
  writeRun,
} from '../../harness/report/index.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { isDefined, propertiesOf } from '../../lib/platform/narrowing.ts'
import { collectGarbage } from '../../lib/platform/node/collect-garbage.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { loadModel, modelsFor } from './history-models.ts'
import { concludeRun } from './run-outcome.ts'

export interface HistoryFlags {
  readonly model: string
  readonly initial?: string | undefined
  readonly keys?: JepsenKeySource | undefined
  readonly ignore?: string | undefined
  readonly runs: string
  readonly json?: boolean
}

/** This many records from the start of a file are enough to recognize its workload. */
const sampleMax = 1000
/** From this many operations on, the file's text is worth freeing before the check. */
const largeHistoryMin = 200_000

export async function checkHistoryFile(shell: Shell, given: string, flags: HistoryFlags): Promise<number> {
  const path = historyPathOf(createNodeFiles(), given)
  const sample: JepsenFields[] = []
  const onRecord = (record: JepsenFields): void => {
    if (sample.length < sampleMax && record['process'] !== 'nemesis') sample.push(record)
  }
  let file: HistoryFile | undefined
  try {
    file = loadHistory(path, { keys: flags.keys, onRecord })
    if (file.operations.length > largeHistoryMin) collectGarbage()
    return await checkFile(shell, path, file, flags)
  } catch (cause) {
    if (cause instanceof HistoryExceedsHeap) {
      const run = { ...runOfUnreadFile(cause.message), command: commandOf(path, flags) }
      return concludeRun(shell, run, { json: flags.json, keep: () => undefined })
    }
    if (!(cause instanceof RangeError || cause instanceof FilesError || cause instanceof CliError))
      throw cause
    const advice = adviceOnWorkload(sample)
    if (cause instanceof CliError && !advice) throw cause
    const others = advice || !file ? [] : modelsFor(file)
    const fixes = (others.includes(flags.model) ? [] : others).map((model) => ({
      command: commandOf(path, { ...flags, model, initial: undefined }),
      why: 'this model has these operations',
    }))
    const found = cause instanceof CliError ? cause.found : cause.message
    throw refusal(path, advice ? `${advice}\n  ${found}` : found, fixes, cause)
  }
}

async function checkFile(
  shell: Shell,
  path: string,
  read: HistoryFile,
  flags: HistoryFlags,
): Promise<number> {
  const { files, clock, processes } = createNodePlatform({ component: 'replay', logLevel: 'silent' })
  // A run saves even single reads and writes as transactions.
  const hasTransactions = propertiesOf(read.operations[0]?.input).type === 'txn'
  const name = flags.model === 'register' && hasTransactions ? 'multi-register' : flags.model
  const options = await loadModel(shell, name, flags.initial)
  const file = isFromCatalog(options.model) ? withUnusedValues(read, options.model.inputFields) : read
  refuseAmbiguousHistory(path, file, flags, options.model)
  const title = `${path}, by the model ${name}`
  const notes = notesOnFile(file, name, options.model)
  if (!flags.json) shell.stdout.write([title, ...notes].map((line) => `   ${line}\n`).join(''))
  if (file.ambiguity) shell.stderr.write(` ! ${file.ambiguity}; the model gets the values as they are\n`)
  const checked = withTerminalProgress((onProgress) => runOfFile(file, { ...options, onProgress }))
  const run = {
    ...checked.run,
    title,
    command: commandOf(path, { ...flags, model: name }),
    guarantee: name === 'list-append' ? 'strictly serializable' : undefined,
    notes,
  }
  if (run.verdict.doubts.some((reason) => reason.includes('raise that limit')))
    shell.stderr.write(
      ' ! to raise a limit, pass --model a module that also exports limits = { stepsMax, memoryBytes }\n',
    )
  const directory = `history-${formatTime(clock.wallMs()).replace(/[-:]/g, '')}-${processes.pid}`
  return concludeRun(shell, flags.json ? { ...run, verdict: checked.verdict } : { ...run, notes: [] }, {
    json: flags.json,
    keep: () => writeRun(files, absolute(shell, flags.runs), directory, run),
  })
}

/**
 * Refuses a history that a built-in model would misread. A user's own model is exempt, because it may
 * understand such a history.
 * @throws CliError
 */
function refuseAmbiguousHistory(path: string, file: HistoryFile, flags: HistoryFlags, model: AnyModel): void {
  if (!isFromCatalog(model)) return
  const fix = (change: Partial<HistoryFlags>, why: string): Fix => ({
    command: commandOf(path, { ...flags, ...change }),
    why,
  })
  if (file.ambiguity)
    throw refusal(path, file.ambiguity, [
      fix({ keys: 'pairs' }, 'each value begins with its key'),
      file.keySource === 'field'
        ? fix({ keys: 'field' }, 'the operations without the field key share one object')
        : fix({ keys: 'none' }, 'all operations act on one object'),
    ])
  const ignored = flags.ignore?.split(',') ?? []
  const suspicious = [...file.unusedFields].filter(
    ([name, { suspicion }]) => suspicion && !ignored.includes(name),
  )
  if (suspicious.length === 0) return
  const found = suspicious.map(
    ([name, { line, suspicion }]) =>
      `line ${line}: the field "${name}" may hold ${suspicion}, but the model does not use it`,
  )
  const ignore = [...ignored, ...suspicious.map(([name]) => name)].join()
  const hasNamedLocks =
    file.format.startsWith('Jepsen') && file.keySource === 'none' && file.operations.every(isNamedLock)
  throw refusal(path, found.join('; '), [
    ...(hasNamedLocks ? [fix({ keys: 'pairs' }, 'if each value names a lock')] : []),
    fix({ ignore }, 'if that does not change the meaning of an operation'),
  ])
}

function commandOf(path: string, { model, initial, keys, ignore }: HistoryFlags): string {
  const options = Object.entries({ model, initial, keys, ignore })
    .map(([name, value]) => (value === undefined ? undefined : `--${name} ${quoted(value)}`))
    .filter(isDefined)
  return `skedia replay ${quoted(path)} ${options.join(' ')}`
}

function refusal(path: string, found: string | undefined, fixes: readonly Fix[], cause?: unknown): CliError {
  return new CliError({ code: 'E_USAGE', message: `cannot check ${path}`, found, fixes, cause })
}

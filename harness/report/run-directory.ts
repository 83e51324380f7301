/**
 * A run on disk. `runs/latest` links to the newest.
 *
 *     run.json           everything that is not in the files below
 *     operations.jsonl   one operation a line
 *     watches.jsonl      one watch a line
 *     trace.json         what only the player shows; absent before release 0.7.0
 *     history.edn        the operations in Jepsen's format
 *     report.html
 */
import { quoted } from '../../platform/shell-words.ts'
import { messageOf } from '../../platform/assert.ts'
import type { Files } from '../../platform/files.ts'
import type { Run } from '../history/run.ts'
import { jepsenHistory } from './jepsen-history.ts'
import { reportPage } from './report-page.ts'

const format = 1

/** The directory contains no run that this release can read. */
export class RunDirectoryError extends Error {
  readonly code = 'E_RUN_FOLDER'
  override readonly name = 'RunDirectoryError'
}

/** @returns the directory `name` in `runsDir`. @throws FilesError */
export function writeRun(files: Files, runsDir: string, name: string, whole: Run): string {
  const { record, calls, linearization, ...run } = whole
  const directory = `${runsDir}/${name}`
  const { operations, watches, ...history } = run.history
  const lines = (items: readonly unknown[]): string =>
    items.map((item) => `${JSON.stringify(item)}\n`).join('')
  const counts = { operations: operations.length, watches: watches.length }
  files.makeDirectory(directory)
  files.write(`${directory}/operations.jsonl`, lines(operations))
  files.write(`${directory}/watches.jsonl`, lines(watches))
  files.write(`${directory}/trace.json`, JSON.stringify({ record, calls, linearization }))
  files.write(`${directory}/history.edn`, jepsenHistory(operations))
  files.write(
    `${directory}/run.json`,
    `${JSON.stringify({ format, counts, ...run, history }, undefined, 1)}\n`,
  )
  files.write(`${directory}/report.html`, reportPage(whole, `skedia replay ${quoted(directory)}`))
  files.symlink(name, `${runsDir}/latest`)
  return directory
}

/**
 * Detects missing or truncated files and unknown formats, but does not validate fields.
 * @throws RunDirectoryError
 */
export function readRun(files: Files, directory: string): Run {
  const within = <T>(name: string, parse: (text: string) => T): T => {
    try {
      return parse(files.readText(`${directory}/${name}`))
    } catch (cause) {
      throw new RunDirectoryError(`${name}: ${messageOf(cause)}`, { cause })
    }
  }
  const { format: found, counts, ...run } = within('run.json', (text) => ({ ...JSON.parse(text) }))
  if (found !== format)
    throw new RunDirectoryError(`run.json has format ${found}, and this release reads format ${format}`)
  const list = (name: 'operations' | 'watches'): readonly unknown[] =>
    within(`${name}.jsonl`, (text) => {
      const lines = text.split('\n').filter((line) => line !== '')
      if (lines.length !== counts?.[name])
        throw new Error(`${lines.length} lines, where run.json counts ${counts?.[name]}`)
      return lines.map((line) => JSON.parse(line))
    })
  const shown = files.exists(`${directory}/trace.json`) ? within('trace.json', JSON.parse) : {}
  return {
    ...run,
    ...shown,
    history: { ...run.history, operations: list('operations'), watches: list('watches') },
  }
}

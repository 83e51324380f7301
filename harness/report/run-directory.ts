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
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { judgedOperations } from '../checkers/serializable-reads.ts'
import type { Run } from '../checkers/run.ts'
import { jepsenHistory } from './jepsen-history.ts'
import { runReportPage } from './report-page.ts'
import { operationShape, runShape, type Shape, traceShape, watchShape } from './run-shape.ts'
import { verdictText } from './run-text.ts'
import { stepsText } from './run-trace.ts'
import type { Violation } from '../checkers/verdict.ts'

const format = 1
/** Node cannot hold a much longer string, so no release has written a larger file. */
const fileMiBMax = 512

/** The directory contains no run that this release can read. */
export class RunDirectoryError extends Error {
  readonly code = 'E_RUN_FOLDER'
  override readonly name = 'RunDirectoryError'
}

/** @returns the directory `name` in `runsDir`. @throws FilesError */
export function writeRun(files: Files, runsDir: string, name: string, whole: Run): string {
  const { record, calls, nemesis, linearization, ...run } = whole
  const directory = `${runsDir}/${name}`
  const { operations, watches, ...history } = run.history
  const lines = (items: readonly unknown[]): string =>
    items.map((item) => `${JSON.stringify(item)}\n`).join('')
  const counts = { operations: operations.length, watches: watches.length }
  files.makeDirectory(directory)
  files.write(`${directory}/operations.jsonl`, lines(operations))
  files.write(`${directory}/watches.jsonl`, lines(watches))
  files.write(`${directory}/trace.json`, JSON.stringify({ record, calls, nemesis, linearization }))
  files.write(
    `${directory}/history.edn`,
    jepsenHistory(judgedOperations(run.history, run.checkOptions.reads)),
  )
  files.write(
    `${directory}/run.json`,
    `${JSON.stringify({ format, hasDetails: true, counts, ...run, history }, undefined, 1)}\n`,
  )
  files.write(`${directory}/report.html`, runReportPage(whole, `skedia replay ${quoted(directory)}`))
  files.symlink(name, `${runsDir}/latest`)
  return directory
}

/** @throws RunDirectoryError that names the damaged file, and its line or field where possible */
export function readRun(files: Files, directory: string): Run {
  const read = (name: string): string =>
    blaming(name, () => {
      const path = `${directory}/${name}`
      if ((files.stat(path)?.sizeBytes ?? 0) > fileMiBMax * 2 ** 20)
        throw new Error(`it is larger than ${fileMiBMax} MiB`)
      return files.readText(path).replace(/^\uFEFF/, '')
    })
  const parse = (place: string, text: string, shape: Shape) =>
    blaming(place, () => {
      const value = JSON.parse(text)
      const problem = shape(value)
      if (problem) throw new Error(problem.startsWith('.') ? problem.slice(1) : `it${problem}`)
      return value
    })
  const {
    format: found,
    hasDetails,
    counts,
    ...run
  } = {
    ...parse('run.json', read('run.json'), (value) =>
      propertiesOf(value).format === format ? runShape(value) : undefined,
    ),
  }
  if (found !== format)
    throw new RunDirectoryError(
      `run.json has format ${JSON.stringify(found)}, and this release reads format ${format}`,
    )
  const list = (name: 'operations' | 'watches', shape: Shape) => {
    const items = read(`${name}.jsonl`)
      .split('\n')
      .map((line, index) => ({ line, place: `${name}.jsonl: line ${index + 1}` }))
      .filter(({ line }) => line.trim() !== '')
      .map(({ line, place }) => parse(place, line, shape))
    if (items.length === counts?.[name]) return items
    throw new RunDirectoryError(
      `${name}.jsonl: ${items.length} lines, where run.json counts ${JSON.stringify(counts?.[name])}`,
    )
  }
  const operations = list('operations', operationShape)
  const watches = list('watches', watchShape)
  const misplaced = operations.findIndex(({ id }, index) => id !== index)
  if (misplaced >= 0)
    throw new RunDirectoryError(`operations.jsonl: line ${misplaced + 1}: id must be ${misplaced}`)
  const shown = files.exists(`${directory}/trace.json`)
    ? parse('trace.json', read('trace.json'), traceShape)
    : {}
  const verdict = hasDetails
    ? run.verdict
    : { ...run.verdict, violations: run.verdict.violations.map(withDetails) }
  const whole: Run = { ...shown, ...run, verdict, history: { ...run.history, operations, watches } }
  // The other fields are only displayed, so it is enough to check that they can be printed.
  blaming('run.json or trace.json is damaged', () => [verdictText(whole), stepsText(whole, 'conflicting')])
  return whole
}

/** Up to release 0.8.0, a saved violation has its details only in its message. */
function withDetails(violation: Violation): Violation {
  const { message } = violation
  const entries = message.match(/(?<=\b(entry|index) )\d+|\d+(?= was committed)/g)?.map(Number)
  const revision = Number(/^at revision (\d+)/.exec(message)?.[1])
  const component = / for convergence: ([\w-]+): /.exec(message)?.[1]
  return {
    ...violation,
    ...(entries && { entries }),
    ...(revision > 0 && { revision }),
    ...(component && { component }),
  }
}

/** Reports any error of `work` as damage at `place`. */
export function blaming<T>(place: string, work: () => T): T {
  try {
    return work()
  } catch (cause) {
    throw new RunDirectoryError(`${place}: ${messageOf(cause)}`, { cause })
  }
}

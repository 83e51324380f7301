/** Reports the result of `skedia check` and `skedia replay`. */

import { exitCodes } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { countOutcomes, type Run, verdictText } from '../../harness/report/index.ts'
import { FilesError } from '../../lib/platform/files.ts'

/**
 * Prints the verdict and returns its exit code. `keep` may write a report and return its directory. A failure
 * to write the report does not affect the verdict.
 */
export function concludeRun(
  shell: Shell,
  run: Run,
  options: { readonly json?: boolean; readonly keep: () => string | undefined },
): number {
  let directory: string | undefined
  try {
    directory = options.keep()
  } catch (error) {
    if (!(error instanceof FilesError)) throw error
    shell.stderr.write(` ! the report was not written: ${error.message}\n`)
  }
  const { verdict, strikes, command } = run
  if (options.json) {
    const fields = {
      v: 1,
      type: 'check',
      ...verdict,
      operations: run.requests ?? countOutcomes(run),
      faults: strikes,
      warnings: run.misses?.map(({ message }) => message) ?? [],
      untested: run.untested ?? [],
      notes: run.notes,
      command,
      folder: directory ?? null,
    }
    shell.stdout.write(`${JSON.stringify(fields)}\n`)
  } else {
    shell.stdout.write(verdictText(run))
    if (directory !== undefined)
      shell.stdout.write(
        `   report  file://${encodeURI(directory)}/report.html\n   replay  ${shell.program} replay ${quoted(directory)}\n`,
      )
  }
  return { held: exitCodes.ok, violated: exitCodes.failed, unknown: exitCodes.unknown }[verdict.result]
}

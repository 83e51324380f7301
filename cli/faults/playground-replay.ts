/** `skedia replay` for a run that the playground has saved. */
import { toneSigns } from '../../cluster/dashboard/phrases.ts'
import type { StoryLine } from '../../cluster/dashboard/protocol.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { version } from '../../cluster/version.ts'
import { parseSavedRun, savedBytesMax, type SavedRun } from '../../harness/playground/script.ts'
import { timedLine } from '../../harness/report/run-text.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { counted } from '../../lib/trace/wording.ts'

const results = { good: 'held', bad: 'violated', warn: 'unknown', plain: 'unknown' } as const

export function isPlaygroundRun(files: Files, path: string): boolean {
  try {
    return /^\s*\{\s*"playground"\s*:/.test(
      decodeTextFile(files.readBytes(path, { position: 0, length: 256 })),
    )
  } catch (error) {
    if (error instanceof FilesError) return false
    throw error
  }
}

/** @returns the exit code @throws CliError */
export async function replayPlaygroundRun(
  shell: Shell,
  files: Files,
  path: string,
  { json }: { readonly json?: boolean },
): Promise<number> {
  const run = readSavedRun(files, path)
  // Loaded on demand, because it contains the whole control plane.
  const { replaySavedRun } = await import('../../harness/playground/replay.ts')
  const history: StoryLine[] = []
  if (!json)
    shell.stdout.write(
      `   the playground with ${run.machines} machines, seed ${run.seed} and ${counted(run.actions.length, 'action')}\n`,
    )
  const { traceHash, verdict } = await replaySavedRun(run, (line) => {
    if (json) history.push(line)
    else shell.stdout.write(timedLine(line.atMs, `${toneSigns[line.tone]} ${printable(line.text)}`))
  })
  const isSame = traceHash === run.traceHash
  const result = results[verdict.tone]
  if (json) {
    const lines = history.map(({ atMs, text }) => ({ atMs, text }))
    const fields = {
      v: 1,
      type: 'playground',
      result,
      message: verdict.text,
      traceHash,
      isSame,
      history: lines,
    }
    shell.stdout.write(`${JSON.stringify(fields)}\n`)
  } else {
    const comparison = isSame ? 'the same events' : 'other events than the page'
    shell.stdout.write(
      `   the simulation ran again and gave ${comparison}, with the trace hash ${traceHash}\n`,
    )
    shell.stdout.write(` ${toneSigns[verdict.tone]} ${printable(verdict.text)}\n`)
  }
  if (run.release !== version)
    shell.stderr.write(` ! the run was saved by Skedia ${printable(run.release)}, and this is ${version}\n`)
  return { held: exitCodes.ok, violated: exitCodes.failed, unknown: exitCodes.unknown }[result]
}

function readSavedRun(files: Files, path: string): SavedRun {
  try {
    return parseSavedRun(decodeTextFile(files.readBytes(path, { position: 0, length: savedBytesMax + 1 })))
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    const fixes = [{ command: 'skedia playground', why: 'save the run again' }]
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot replay ${path}`,
      found: cause.message,
      fixes,
      cause,
    })
  }
}

/** An error can quote a manifest, whose control characters must not reach the terminal. */
function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, ' ')
}

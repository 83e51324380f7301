/** The command line of an OCI runtime: runc, or a compatible one such as crun. */
import { messageOf } from '../../../platform/assert.ts'
import type { Platform } from '../../../platform/platform.ts'
import type { ProcessResult } from '../../../platform/processes.ts'
import { type ExecResult, execOutputMax, RuntimeError } from '../oci-runtime.ts'
import { rootMountNameOf } from './bundle.ts'

/** An OCI runtime and its state directory (`/run/runc`). */
export interface RuntimeProgram {
  readonly program: string
  readonly root: string
}

/** Runtimes by RuntimeClass handler. `''` is the default. */
export type RuntimePrograms = Readonly<Record<string, RuntimeProgram>> & { readonly '': RuntimeProgram }

interface RuncOptions extends Pick<Platform, 'files' | 'processes'> {
  readonly runtimes: RuntimePrograms
}

interface ExecRequest {
  readonly id: string
  readonly command: readonly string[]
  readonly pidFile: string
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

export const runtimeTimeoutMs = 120_000

/** Falls back to the default runtime if the handler is no longer configured. */
export function programOf(runtimes: RuntimePrograms, handler: string | undefined): RuntimeProgram {
  return runtimes[handler ?? ''] ?? runtimes['']
}

/** Runs a subcommand. The caller checks the exit code. */
export function runc(
  { processes, runtimes }: RuncOptions,
  handler: string | undefined,
  args: readonly string[],
  options: {
    readonly input?: string
    readonly timeoutMs?: number
    readonly signal?: AbortSignal | undefined
  } = {},
): Promise<ProcessResult> {
  const { program, root } = programOf(runtimes, handler)
  return processes.run({
    command: program,
    args: ['--root', root, ...args],
    timeoutMs: runtimeTimeoutMs,
    allowFailure: true,
    ...options,
  })
}

/**
 * Runs a command in a container and collects its output.
 * @throws RuntimeError on timeout or abort
 */
export async function runcExec(
  options: RuncOptions,
  handler: string | undefined,
  request: ExecRequest,
): Promise<ExecResult> {
  const { id, command, pidFile, timeoutMs, signal } = request
  try {
    const result = await runc(options, handler, ['exec', '--pid-file', pidFile, id, ...command], {
      timeoutMs,
      signal,
    })
    return {
      exitCode: result.code ?? 137,
      output: `${result.stdout}${result.stderr}`.slice(0, execOutputMax),
    }
  } catch (error) {
    killCommand(options, request)
    const cause = signal?.aborted ? 'was cancelled' : `timed out after ${timeoutMs} ms`
    throw new RuntimeError(
      'E_RUNTIME_EXEC',
      `command ${JSON.stringify(command)} ${cause}: ${messageOf(error)}`,
    )
  } finally {
    options.files.remove(pidFile)
  }
}

/** Killing runc leaves the command running. Its pid may have been reused, so its root mount is checked. */
function killCommand({ files, processes }: RuncOptions, { id, pidFile }: ExecRequest): void {
  try {
    const pid = Number(files.readText(pidFile))
    const root = files
      .readText(`/proc/${pid}/mounts`)
      .split('\n')
      .map((line) => line.split(' '))
      .findLast(([, path]) => path === '/')
    if (root?.[0] === rootMountNameOf(id)) processes.kill(pid, 'SIGKILL')
  } catch {
    // The command has exited, or never started.
  }
}

/** The command line of an OCI runtime: runc, or a compatible one such as crun. */
import type { Platform } from '../../../lib/platform/platform.ts'
import type { ProcessResult } from '../../../lib/platform/processes.ts'

/** An OCI runtime and its state directory (`/run/runc`). */
export interface RuntimeProgram {
  readonly program: string
  readonly root: string
}

/** Runtimes by RuntimeClass handler. `''` is the default. */
export type RuntimePrograms = Readonly<Record<string, RuntimeProgram>> & { readonly '': RuntimeProgram }

interface RuncOptions extends Pick<Platform, 'processes'> {
  readonly runtimes: RuntimePrograms
}

export const runtimeTimeoutMs = 120_000

/** Falls back to the default runtime if the handler is no longer configured. */
export function runtimeProgramOf(runtimes: RuntimePrograms, handler: string | undefined): RuntimeProgram {
  return runtimes[handler ?? ''] ?? runtimes['']
}

/** Runs a subcommand. The caller checks the exit code. */
export function runc(
  { processes, runtimes }: RuncOptions,
  handler: string | undefined,
  args: readonly string[],
  options: {
    readonly timeoutMs?: number
    readonly signal?: AbortSignal | undefined
  } = {},
): Promise<ProcessResult> {
  const { program, root } = runtimeProgramOf(runtimes, handler)
  return processes.run({
    command: program,
    args: ['--root', root, ...args],
    timeoutMs: runtimeTimeoutMs,
    allowFailure: true,
    ...options,
  })
}

/** What each component's `main.ts` exports, and what it gets from the real or simulated process around it. */
import { Command } from 'commander'
import type { LogLevel } from '../platform/node/log.ts'
import type { Platform } from '../platform/platform.ts'

export interface EntryPoint {
  /** Also the source of `--help`, of completion and of the check of `extraArgs`. */
  readonly defineFlags: (command: Command) => Command
  /** `argv` has only the flags. Resolves after a requested shutdown. @throws CliError, CommanderError */
  readonly run: (platform: ComponentPlatform, argv: readonly string[]) => Promise<void>
}

export interface ComponentPlatform extends Platform {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd: string
  /** The directory of the installed package. */
  readonly root: string
  /**
   * Opens the log with the name and level from the flags. Anything that is logged before this call may be
   * discarded.
   */
  readonly openLog: (name: string, level: LogLevel) => void
  readonly setUmask: (mask: number) => void
  /**
   * Resolves when the process is asked to stop. After this call, such a request no longer ends the process by
   * itself.
   */
  readonly untilStopRequested: () => Promise<undefined>
}

/** Prints nothing. @throws CommanderError */
export function parseFlags(defineFlags: EntryPoint['defineFlags'], argv: readonly string[]): Command {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} })
  // Register an empty action, because Commander runs the hooks that validate combinations of flags only
  // before an action.
  return defineFlags(command)
    .action(() => {})
    .parse(argv, { from: 'user' })
}

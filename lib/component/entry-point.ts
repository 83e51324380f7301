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
  /** The flags choose the name and the level, so `log` may discard everything before this call. */
  readonly openLog: (name: string, level: LogLevel) => void
  readonly setUmask: (mask: number) => void
  /** After this call, a request to stop resolves the promise, and no longer ends the process. */
  readonly untilStopRequested: () => Promise<undefined>
}

/** Prints nothing. @throws CommanderError */
export function parseFlags(defineFlags: EntryPoint['defineFlags'], argv: readonly string[]): Command {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} })
  // Commander calls the hooks that check several flags together only before an action.
  return defineFlags(command)
    .action(() => {})
    .parse(argv, { from: 'user' })
}

/**
 * What a verb of the `skedia` command is: its flags, and what it does with them. One file in `verbs/` or
 * `components/` each.
 */
import type { Command } from 'commander'
import type { Shell } from '../cluster/shell.ts'

/** Runs the parsed command; the number is the exit code. @throws CliError */
export type Run = (shell: Shell) => Promise<number>

export interface Subcommand {
  /** Adds arguments and flags to `command` and, as its action, hands over what to run. */
  define(command: Command, choose: (run: Run) => void): void
}

/** A line of `catalog.ts`. */
export interface SubcommandEntry {
  readonly name: string
  readonly summary: string
  readonly group: 'Cluster' | 'Operate' | 'Look' | 'Break and mend' | 'Single components'
  readonly load: () => Promise<Subcommand>
}

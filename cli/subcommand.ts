/** The interface of a `skedia` command. Each has one file in `commands/`, or is a component. */
import type { Command } from 'commander'
import type { Shell } from '../cluster/host/shell.ts'

/** Runs the parsed command and returns its exit code. @throws CliError */
export type RunSubcommand = (shell: Shell) => Promise<number>

export interface Subcommand {
  /** Adds arguments and flags to `command`. Its action passes the function to run to `choose`. */
  define(command: Command, choose: (run: RunSubcommand) => void): void
}

/** An entry in `catalog.ts`. */
export interface SubcommandEntry {
  readonly name: string
  readonly summary: string
  readonly group:
    | 'Cluster'
    | 'Operate'
    | 'Inspect'
    | 'Fault injection'
    | 'Test your code'
    | 'Single components'
  readonly load: () => Promise<Subcommand>
}

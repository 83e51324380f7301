/**
 * A command's environment: arguments, variables, output and signals. `bin/skedia.js` provides the real one
 * and tests a fake, so no command reads `process`.
 */

export interface Output {
  readonly isTty: boolean
  columns(): number
  /** The terminal's height. */
  rows?(): number | undefined
  write(text: string): void
}

/** `EPIPE` means that the reader of the output has gone. */
export type ShellSignal = 'SIGINT' | 'SIGTERM' | 'SIGHUP' | 'EPIPE'

/** The process as `cli/` sees it. */
export interface Shell {
  /** Arguments after the program's name. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd: string
  /** 0 for root; -1 where the system has no user ids. */
  readonly uid: number
  readonly nodePath: string
  readonly nodeVersion: string
  readonly platform: string
  /** Absolute path of `bin/skedia.js`, to start more processes. */
  readonly entry: string
  /** What the user types to run Skedia, such as `npx skedia`. Every suggested command begins with it. */
  readonly program: string
  /** Absolute path of the clone or package. */
  readonly root: string
  readonly stdout: Output
  readonly stderr: Output
  /** Replaces the signal's default action with `handler`. Returns a function that removes it. */
  onSignal(signal: ShellSignal, handler: () => void): () => void
  /** Exits immediately, without cleanup. */
  exit(code: number): never
}

/** The interface for child processes: supervised components, runc, nft, CNI plugins and apt-get. */

/** Searched after the inherited PATH, which lacks them for ordinary users on Debian. */
export const systemDirectories = ['/usr/local/sbin', '/usr/sbin', '/sbin'] as const

export interface ProcessExit {
  /** Exit code, or undefined when a signal ended it. */
  readonly code: number | undefined
  readonly signal: string | undefined
}

export interface ChildProcess {
  readonly pid: number
  /** Settles once, when the process has ended. */
  readonly exited: Promise<ProcessExit>
  /** Sends a signal (`SIGTERM`, `SIGKILL`, `SIGSTOP`, `SIGCONT`…); false when it has already ended. */
  kill(signal: string): boolean
  /** Writes to its standard input, unless it has stopped reading. Absent if there is no pipe. */
  send?(text: string): void
  /** Receives each line of standard output and standard error, in arrival order. */
  onLine: (line: string, stream: 'stdout' | 'stderr') => void
}

export interface ProcessResult extends ProcessExit {
  readonly stdout: string
  readonly stderr: string
}

/** A command could not be started, or failed. */
export class ProcessError extends Error {
  /** ENOENT when the program is missing, ETIMEDOUT when it ran for too long; else EXIT. */
  readonly code: string
  readonly result: ProcessResult | undefined
  constructor(options: { command: string; code: string; result?: ProcessResult; cause?: unknown }) {
    const { command, code, result } = options
    const found = result
      ? `${code === 'ETIMEDOUT' ? 'timed out' : `exit ${result.code ?? result.signal}`}: ${(result.stderr || result.stdout).trim().slice(-2000)}`
      : code
    super(`${command}: ${found}`, { cause: options.cause })
    this.name = 'ProcessError'
    this.code = code
    this.result = result
  }
}

export interface SpawnOptions {
  readonly command: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** Ends the child when this process ends, even by SIGKILL (a pipe that closes). Default true. */
  readonly dieWithParent?: boolean
  /** Where its output goes; default `lines` (see `onLine`). A path appends to that file. */
  readonly output?: 'lines' | { readonly file: string } | 'inherit'
  /**
   * File descriptors that the child inherits as 3, 4 and so on. A shared listener stays open while either
   * process runs, and either may accept from it.
   */
  readonly descriptors?: readonly number[]
  /** Lets any process of this user find the child; see `listLabelled`. Its own children do not inherit it. */
  readonly label?: string | undefined
}

export interface LabelledProcess {
  readonly pid: number
  readonly label: string
}

export interface FoundProcess {
  readonly startTicks: number
  /** As in ps(1): `R` if it runs or waits for a CPU, `T` if it is stopped. Absent in simulations. */
  readonly state?: string
}

/**
 * Whether the process is running, or is waiting for a CPU or a disk. A wait for a disk is `D` on Linux and
 * `U` on macOS.
 */
export function isProcessBusy(found: FoundProcess | undefined): boolean {
  return ['R', 'D', 'U'].includes(found?.state ?? '')
}

export interface Processes {
  readonly pid: number
  /** @throws ProcessError ENOENT, EACCES */
  spawn(options: SpawnOptions): Promise<ChildProcess>
  /**
   * Runs a command to completion and returns its output, up to 16 MiB. It runs in the C locale, so that the
   * output can be parsed.
   * @throws ProcessError if it cannot start, is killed by a signal, exceeds `timeoutMs`, or exits with a
   * non-zero code without `allowFailure`
   */
  run(options: {
    readonly command: string
    readonly args: readonly string[]
    readonly input?: string | Uint8Array
    readonly env?: Readonly<Record<string, string>>
    /** Adds `env` to this process's environment, which it otherwise replaces. */
    readonly inheritsEnv?: boolean
    readonly cwd?: string
    readonly timeoutMs: number
    readonly allowFailure?: boolean
    readonly signal?: AbortSignal | undefined
  }): Promise<ProcessResult>
  /** A running process's start time, which detects pid reuse. Undefined if there is no such process. */
  find(pid: number): FoundProcess | undefined
  /** The processes that were spawned with a label. Absent if there is no process table. */
  listLabelled?(): readonly LabelledProcess[]
  /** Signals a process that is not a child, or the process group `-pid`. False if it does not exist. */
  kill(pid: number, signal: string): boolean
  /**
   * Passes this process's sockets to an idle child, so that the kernel does not close them or notify any peer
   * when this process is killed. The child has a connection to `owner`, and exits when that connection ends.
   * Only real processes can do this.
   */
  bequeathSockets?(owner: { readonly host: string; readonly port: number }): Promise<void>
}

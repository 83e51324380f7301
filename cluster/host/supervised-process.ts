/**
 * One process under the supervisor.
 *
 *               spawn                  unexpected exit
 *     stopped ────────▶ running ─────────────────────────▶ waiting ──┐ backoff
 *        ▲                │  ▲                                 │      │
 *        │ stop           │  └─────────────────────────────────┘◀─────┘
 *        │                │ kill
 *        └──── down ◀─────┘        (a killed process stays down until `start`)
 *
 * The backoff starts at 100 ms and doubles up to 10 s.
 */
import type { ProcessStatusEvent } from '../../lib/trace/events.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import type { ChildProcess, Processes, ProcessExit } from '../../lib/platform/processes.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'

export type ProcessPhase = 'stopped' | 'running' | 'waiting' | 'down'

export const backoffFirstMs = 100
export const backoffMaxMs = 10_000
/** A run of this length resets the backoff. */
export const healthyRunMs = 10_000

/** Consecutive exits after which a process is no longer waited for. */
export const failuresMax = 6

/** A snapshot of a process's state. */
export interface ProcessView {
  readonly name: string
  readonly kind: string
  readonly phase: ProcessPhase
  readonly pid: number | undefined
  readonly isPaused: boolean
  /** The number of restarts after unexpected exits. */
  readonly restarts: number
  /** The number of starts for any reason, including the first start. */
  readonly starts?: number
  /** The signal or code of the last unexpected exit. */
  readonly lastExit: string | undefined
  /** The start of the current run, on the monotonic clock. */
  readonly startedMs: number | undefined
  /** Consecutive exits, each after a run shorter than `healthyRunMs`. */
  readonly failuresInRow: number
  /** The arguments of the latest start. */
  readonly args?: readonly string[] | undefined
}

export interface CommandLine {
  readonly command: string
  readonly args: readonly string[]
}

export interface SupervisedOptions {
  readonly name: string
  readonly kind: string
  /** Evaluated at each start, because the cluster may have changed. */
  readonly commandLine: () => CommandLine
  readonly env: Readonly<Record<string, string>>
  readonly logFile: string
  readonly label?: string
  readonly clock: Clock
  readonly processes: Processes
  /** Called after every change of pid or phase. */
  readonly onChange: () => void
  /**
   * Called when the signal is sent, so that the record of elections shows a kill or pause before its effects.
   */
  readonly onStatus?: (status: ProcessStatusEvent['status']) => void
  readonly onUnexpectedExit: (reason: string, restartMs: number) => void
}

export class SupervisedProcess {
  readonly name: string
  readonly #options: SupervisedOptions
  #child: ChildProcess | undefined
  #phase: ProcessPhase = 'stopped'
  #isPaused = false
  #args: readonly string[] | undefined
  #restarts = 0
  #starts = 0
  #failuresInRow = 0
  #lastExit: string | undefined
  #startedMs: number | undefined
  /**
   * The wall times of the latest start, and of the start of the first run in the current series of failures.
   */
  #wallStartsMs = { latest: 0, firstFailed: 0 }
  #timer: Timer | undefined
  #starting: Promise<void> | undefined

  constructor(options: SupervisedOptions) {
    this.name = options.name
    this.#options = options
  }

  view(): ProcessView {
    return {
      name: this.name,
      kind: this.#options.kind,
      phase: this.#phase,
      pid: this.#child?.pid,
      isPaused: this.#isPaused,
      restarts: this.#restarts,
      starts: this.#starts,
      lastExit: this.#lastExit,
      startedMs: this.#startedMs,
      failuresInRow: this.#failuresInRow,
      args: this.#args,
    }
  }

  /**
   * Log lines from this time on explain the process's state: those of its latest run, or of its crash loop.
   */
  get troubleSinceMs(): number {
    const ranMs = this.#startedMs === undefined ? 0 : this.#options.clock.monotonicMs() - this.#startedMs
    const { latest, firstFailed } = this.#wallStartsMs
    return this.#failuresInRow > 0 && ranMs < healthyRunMs ? firstFailed : latest
  }

  /** Starts the process immediately, skipping any backoff. Does nothing if it is running. */
  async start(): Promise<void> {
    if (this.#starting !== undefined) return this.#starting
    if (this.#child !== undefined) return
    this.#timer?.cancel()
    this.#phase = 'running'
    this.#starting = this.#spawn().finally(() => {
      this.#starting = undefined
    })
    return this.#starting
  }

  /** Continues from the view of an earlier supervisor. `child` is set if the process still runs. */
  async adopt(view: ProcessView, child: ChildProcess | undefined): Promise<void> {
    this.#phase = view.phase
    this.#restarts = view.restarts
    this.#starts = view.starts ?? view.restarts + 1
    this.#args = view.args
    if (child === undefined)
      return view.phase === 'running' || view.phase === 'waiting' ? this.start() : undefined
    this.#child = child
    this.#isPaused = view.isPaused
    this.#startedMs = view.startedMs
    this.#wallStartsMs.latest = this.#options.clock.wallMs()
    void child.exited.then((exit) => this.#onExit(child, exit))
  }

  /** Writes to the standard input of the process, if it runs. */
  send(text: string): void {
    this.#child?.send?.(text)
  }

  /** SIGKILL, and down until `start`. Resolves when the process has ended. */
  async kill(): Promise<void> {
    await this.#end('down', 'SIGKILL')
  }

  /** SIGTERM, then SIGKILL after `graceMs`, which may be 0. Resolves when the process has ended. */
  async stop(graceMs: number): Promise<void> {
    if (graceMs === 0) return this.#end('stopped', 'SIGKILL')
    if (this.#isPaused) this.#child?.kill('SIGCONT')
    const timer = stretched(this.#options.clock).setTimer(graceMs, () => this.#child?.kill('SIGKILL'))
    await this.#end('stopped', 'SIGTERM')
    timer.cancel()
  }

  /** Sends SIGSTOP. Returns false if it is not running. */
  pause(): boolean {
    if (this.#child === undefined || !this.#child.kill('SIGSTOP')) return false
    this.#isPaused = true
    this.#options.onStatus?.('paused')
    return true
  }

  /** Sends SIGCONT. Returns false if it is not running. */
  resume(): boolean {
    if (this.#isPaused) this.#options.onStatus?.('resumed')
    if (this.#child === undefined || !this.#child.kill('SIGCONT')) return false
    this.#isPaused = false
    return true
  }

  async #spawn(): Promise<void> {
    const { clock, processes, commandLine, env, logFile, label } = this.#options
    try {
      const { command, args } = commandLine()
      this.#args = args
      this.#starts += 1
      this.#wallStartsMs.latest = clock.wallMs()
      const child = await processes.spawn({ command, args, env, label, output: { file: logFile } })
      this.#options.onStatus?.('started')
      this.#child = child
      this.#startedMs = clock.monotonicMs()
      void child.exited.then((exit) => this.#onExit(child, exit))
      if (this.#phase !== 'running') child.kill('SIGKILL') // stopped while it was spawning
      this.#options.onChange()
    } catch (error) {
      this.#startedMs = undefined
      this.#scheduleRestart(messageOf(error), 0)
    }
  }

  #onExit(child: ChildProcess, exit: ProcessExit): void {
    if (this.#child !== child) return
    if (this.#phase !== 'down') this.#options.onStatus?.('exited')
    const ranMs = this.#options.clock.monotonicMs() - (this.#startedMs ?? 0)
    this.#child = undefined
    this.#isPaused = false
    this.#startedMs = undefined
    if (this.#phase !== 'running') {
      this.#options.onChange()
      return
    }
    this.#scheduleRestart(exit.signal ?? `exit ${exit.code ?? 'code unknown'}`, ranMs)
  }

  #scheduleRestart(reason: string, ranMs: number): void {
    if (this.#phase !== 'running') return
    this.#failuresInRow = ranMs >= healthyRunMs ? 1 : this.#failuresInRow + 1
    if (this.#failuresInRow === 1) this.#wallStartsMs.firstFailed = this.#wallStartsMs.latest
    this.#lastExit = reason
    this.#phase = 'waiting'
    const delayMs = backoffMs({ baseMs: backoffFirstMs, maxMs: backoffMaxMs }, this.#failuresInRow - 1)
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      if (this.#phase !== 'waiting') return
      this.#restarts += 1
      void this.start()
    })
    this.#options.onUnexpectedExit(reason, delayMs)
    this.#options.onChange()
  }

  async #end(phase: 'down' | 'stopped', signal: string): Promise<void> {
    this.#timer?.cancel()
    this.#phase = phase
    this.#failuresInRow = 0
    await this.#starting
    const child = this.#child
    if (child && phase === 'down') this.#options.onStatus?.('killed')
    child?.kill(signal)
    await child?.exited
    this.#options.onChange()
  }
}

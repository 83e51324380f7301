/**
 * A simulated world: machines with disks, processes, a network, virtual time and one seed. Production code
 * runs in it unchanged, because it uses only its `Platform`.
 *
 *     const world = new SimWorld(7n)
 *     const process = world.startProcess({ name: 'm1' })
 *     void startStoreMember(process.platform, …)
 *     await world.run(20_000)
 */
import type { Log } from '../log.ts'
import { silentMetrics } from '../metrics.ts'
import type { Platform } from '../platform.ts'
import { ProcessError, type Processes } from '../processes.ts'
import { type Random, seededRandom } from '../random.ts'
import type { ElectionRecorder } from '../recorder.ts'
import { SimClock } from './clock.ts'
import { SimCpu } from './cpu.ts'
import { createSimCrypto } from './crypto.ts'
import { SimDisk } from './disk.ts'
import { EventLoop, type EventOwner } from './event-loop.ts'
import { SimFiles } from './files.ts'
import { SimNetwork } from './network/index.ts'

/** The default start of the wall clock: 2026-01-01T00:00:00Z. */
const epochMs = 1_767_225_600_000
/** Log lines kept for a report. */
const logLinesMax = 5000

export interface SimMachine {
  /** The name, which is also the host name on the simulated network. */
  readonly name: string
  readonly clock: SimClock
  readonly disk: SimDisk
  readonly files: SimFiles
  /** The number of busy loops with which each of its processes shares a CPU. */
  busyLoops: number
}

export interface SimProcess extends EventOwner {
  readonly machine: SimMachine
  readonly platform: Platform
}

/** A violated invariant. */
export interface SimViolation {
  readonly atMs: number
  readonly message: string
}

const noProcesses: Processes = {
  pid: 1,
  spawn: (options) => Promise.reject(new ProcessError({ command: options.command, code: 'ENOENT' })),
  run: (options) => Promise.reject(new ProcessError({ command: options.command, code: 'ENOENT' })),
  find: () => undefined,
  kill: () => false,
}

export class SimWorld {
  readonly random: Random
  readonly loop: EventLoop
  readonly network: SimNetwork
  readonly violations: SimViolation[] = []
  readonly logLines: string[] = []
  /** Receives what processes record, and their starts and stops. Set it before the first one starts. */
  recorder: Omit<ElectionRecorder, 'nowMs'> | undefined
  readonly #machines = new Map<string, SimMachine>()
  readonly #processes = new Set<SimProcess>()
  readonly #crashHandlers = new WeakMap<EventOwner, (error: unknown) => void>()
  #starts = 0

  readonly #startMs: number

  /** `startMs`: what the wall clock shows at the beginning. */
  constructor(seed: bigint, { startMs = epochMs }: { readonly startMs?: number } = {}) {
    this.#startMs = startMs
    this.random = seededRandom(seed)
    this.loop = new EventLoop((error, owner, label) => {
      const onCrash = owner && this.#crashHandlers.get(owner)
      if (onCrash) onCrash(error)
      else this.violate(`${owner?.name ?? 'world'}: uncaught in "${label}": ${describe(error)}`)
    })
    this.network = new SimNetwork({
      loop: this.loop,
      random: this.random.fork('network'),
      onError: (error, owner) => this.violate(`${owner.name}: a request handler failed: ${describe(error)}`),
    })
  }

  /** Milliseconds of virtual time since the world began. */
  get nowMs(): number {
    return this.loop.nowUs / 1000
  }

  /** Records a violation and ends the run. */
  violate(message: string): void {
    this.violations.push({ atMs: this.nowMs, message })
    this.log('world', 'violation', message)
    this.loop.stop()
  }

  machine(name: string): SimMachine {
    const known = this.#machines.get(name)
    if (known) return known
    const disk = new SimDisk(this.loop, this.random.fork(`disk ${name}`))
    const machine: SimMachine = {
      name,
      clock: new SimClock(this.loop, this.#startMs),
      disk,
      files: new SimFiles(this.loop, disk),
      busyLoops: 0,
    }
    this.#machines.set(name, machine)
    return machine
  }

  /** Starts a process on a machine. Its timers and connections end when it dies. */
  startProcess(options: {
    readonly name: string
    /** Default: the machine of the same name. */
    readonly machine?: SimMachine
    /** Receives fatal and uncaught errors. Without it, they are violations. */
    readonly onCrash?: (error: unknown) => void
  }): SimProcess {
    const { name, machine = this.machine(name), onCrash } = options
    this.#starts += 1
    this.loop.noteDisturbance()
    this.network.setHostUp(machine.name, true)
    const random = this.random.fork(`process ${name} ${this.#starts}`)
    const cpu = new SimCpu(() => machine.busyLoops, random.fork('cpu'))
    const owner: EventOwner = { name, isAlive: true, isPaused: false, cpu }
    const clock = machine.clock.view(owner)
    const platform: Platform = {
      clock,
      random,
      crypto: createSimCrypto({ clock, random: random.fork('crypto') }),
      disk: machine.disk.view(owner),
      files: machine.files.view(owner),
      network: this.network.view(owner, machine.name, () => clock.slowdown()),
      processes: noProcesses,
      log: this.#logOf(owner, {}),
      metrics: silentMetrics,
      recorder: this.#recorderOf(name),
      fatal: (error) => {
        if (!owner.isAlive) return
        if (onCrash) onCrash(error)
        else this.violate(`${name}: fatal: ${describe(error)}`)
      },
    }
    const process: SimProcess = Object.assign(owner, { machine, platform })
    this.#processes.add(process)
    this.#noteStatus(process, 'started')
    if (onCrash) this.#crashHandlers.set(process, onCrash)
    return process
  }

  /** SIGKILL: the process stops, but the machine and its page cache survive. */
  kill(process: SimProcess): void {
    if (!process.isAlive) return
    process.isAlive = false
    this.#processes.delete(process)
    this.network.ownerDied(process)
    this.loop.forget(process)
    this.#noteStatus(process, 'killed')
    this.#noteFault(`kill ${process.name}`)
  }

  /** A power loss: all processes stop without notifying peers, and unsynced writes are lost. */
  cutPower(machine: SimMachine): void {
    for (const process of this.#processes) {
      if (process.machine !== machine) continue
      process.isAlive = false
      this.#processes.delete(process)
      this.network.ownerVanished(process)
      this.loop.forget(process)
      this.#noteStatus(process, 'killed')
    }
    machine.disk.crash()
    this.network.setHostUp(machine.name, false)
    this.#noteFault(`power cut on ${machine.name}`)
  }

  /** SIGSTOP. */
  pause(process: SimProcess): void {
    process.isPaused = true
    if (process.isAlive) this.#noteStatus(process, 'paused')
    this.#noteFault(`pause ${process.name}`)
  }

  /** SIGCONT: deferred events run now. */
  resume(process: SimProcess): void {
    process.isPaused = false
    this.loop.release(process)
    if (process.isAlive) this.#noteStatus(process, 'resumed')
    this.#noteFault(`resume ${process.name}`)
  }

  /** Runs for `durationMs` of virtual time, or until a violation. */
  run(durationMs: number): Promise<void> {
    return this.loop.runUntil(this.loop.nowUs + Math.round(durationMs * 1000))
  }

  /**
   * Like `run`, but leaves out the heartbeats and polls of idle periods. The loop must be told of the writes
   * of a cluster (`cluster/library/simulated/changes.ts`), and of faults other than those of processes and
   * cut links.
   * @param isDone ends the run early; it is asked after each event
   */
  skip(durationMs: number, isDone = (): boolean => false): Promise<void> {
    return this.loop.skipUntil(this.loop.nowUs + Math.round(durationMs * 1000), isDone)
  }

  /**
   * Runs until `condition` holds, looking every `stepMs` of virtual time.
   * @returns false when it did not within `timeoutMs`, or a violation ended the run
   */
  async runUntil(condition: () => boolean, timeoutMs: number, stepMs = 10): Promise<boolean> {
    const deadlineMs = this.nowMs + timeoutMs
    while (!condition()) {
      if (this.violations.length > 0 || this.nowMs >= deadlineMs) return false
      await this.run(Math.min(stepMs, deadlineMs - this.nowMs))
    }
    return true
  }

  /**
   * Like `runUntil`.
   * @throws Error with the last log lines, in the cases in which `runUntil` returns false
   */
  async until(condition: () => boolean, what: string, timeoutMs = 60_000, stepMs?: number): Promise<void> {
    if (await this.runUntil(condition, timeoutMs, stepMs)) return
    const log = this.logLines.slice(-20).join('\n')
    throw new Error(`${what}: not within ${timeoutMs} ms\n${JSON.stringify(this.violations)}\n${log}`)
  }

  /** Awaits a promise while virtual time runs. @throws like `until` */
  async settle<T>(promise: Promise<T>, timeoutMs?: number, stepMs?: number): Promise<T> {
    let isSettled = false
    const end = (): void => {
      isSettled = true
    }
    promise.then(end, end)
    await this.until(() => isSettled, 'a promise', timeoutMs, stepMs)
    return promise
  }

  log(name: string, level: string, message: string, fields?: Readonly<Record<string, unknown>>): void {
    if (this.logLines.length >= logLinesMax) this.logLines.splice(0, logLinesMax / 2)
    const facts = fields === undefined ? '' : ` ${JSON.stringify(fields, replaceError)}`
    this.logLines.push(`${(this.nowMs / 1000).toFixed(6)} ${name} ${level} ${message}${facts}`)
  }

  #recorderOf(process: string): ElectionRecorder | undefined {
    const { recorder } = this
    return (
      recorder && {
        get isComplete() {
          return recorder.isComplete
        },
        nowMs: () => this.nowMs,
        record: (event) => recorder.record({ process, ...event }),
      }
    )
  }

  #noteStatus({ platform }: SimProcess, status: string): void {
    platform.recorder?.record({ type: 'status', atMs: this.nowMs, status })
  }

  #noteFault(message: string): void {
    this.log('world', 'fault', message)
    this.loop.noteDisturbance()
  }

  #logOf(owner: EventOwner, base: Readonly<Record<string, unknown>>): Log {
    const write = (level: string) => (message: string, fields?: Readonly<Record<string, unknown>>) => {
      if (owner.isAlive) this.log(owner.name, level, message, { ...base, ...fields })
    }
    return {
      child: (fields) => this.#logOf(owner, { ...base, ...fields }),
      debug: write('debug'),
      info: write('info'),
      warn: write('warn'),
      error: write('error'),
    }
  }
}

function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}

function replaceError(_key: string, value: unknown): unknown {
  if (value instanceof Error) return value.message
  return typeof value === 'bigint' ? value.toString() : value
}

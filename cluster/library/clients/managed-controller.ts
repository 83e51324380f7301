/** Keeps a user's controller running as the kubelet would: it restarts after a crash until it is stopped. */
import { EventEmitter } from 'node:events'
import type { ClientPlatform } from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Timer } from '../../../lib/platform/clock.ts'
import type { OpenConnection } from './connection.ts'
import { type Launch, type RunningProgram, startCommand, startFunction } from './program.ts'
import type { ControllerProgram } from './types.ts'

const outputLinesMax = 2000
const restartDelayMs = { afterKill: 20, afterExit: 200 }

/** Decides how a command is started. */
export type Launcher = (command: readonly string[]) => Launch

export class ManagedController extends EventEmitter<{
  output: [line: string]
  start: []
  /** The controller has exited by itself. */
  exit: [reason: string]
}> {
  readonly output: string[] = []
  /** How long the controller stays down after an injected crash. By default it restarts at once. */
  downtimeMs: number | undefined
  readonly #platform: ClientPlatform
  readonly #connection: OpenConnection
  readonly #program: ControllerProgram
  readonly #launchOf: Launcher
  /** The latest launch. Each launch waits for the previous program to exit. */
  #launched: Promise<RunningProgram | undefined> = Promise.resolve(undefined)
  #running: RunningProgram | undefined
  #restartTimer: Timer | undefined
  /** Incremented by every kill. A launch that was requested in an earlier epoch is cancelled. */
  #epoch = 0

  constructor(
    platform: ClientPlatform,
    connection: OpenConnection,
    program: ControllerProgram,
    launchOf: Launcher = (command) => ({ command, kubeconfigPath: connection.kubeconfigPath() }),
  ) {
    super()
    if (typeof program !== 'function' && !(Array.isArray(program) && program.length > 0))
      throw new TypeError("a controller must be a function or a command line such as ['./bin/manager']")
    this.#platform = platform
    this.#connection = connection
    this.#program = program
    this.#launchOf = launchOf
    connection.proxy.on('crash', () => this.restart(this.downtimeMs))
  }

  get isRunning(): boolean {
    return this.#running !== undefined
  }

  isBusy(): boolean {
    return this.#running?.isBusy() ?? true
  }

  async start(): Promise<void> {
    const epoch = this.#epoch
    const previous = this.#launched
    const launch = previous.then(async (program) => {
      if (this.#running) return program
      await program?.exited
      return epoch === this.#epoch ? this.#launch(epoch) : program
    })
    this.#launched = launch.catch(() => previous)
    await launch
  }

  restart(delayMs: number = restartDelayMs.afterKill): void {
    this.#kill()
    const epoch = this.#epoch
    const report = (error: unknown): void => this.log(`while restarting: ${messageOf(error)}`)
    this.#restartTimer = this.#platform.clock.setTimer(delayMs, () => {
      const released = this.#connection.proxy.releaseLeases().catch(report)
      released.then(() => (epoch === this.#epoch ? this.start() : undefined)).catch(report)
    })
  }

  async stop(): Promise<void> {
    this.#kill()
    await (await this.#launched)?.exited
  }

  #kill(): void {
    this.#epoch += 1
    this.#restartTimer?.cancel()
    this.#running?.kill()
    this.#running = undefined
    this.#connection.proxy.watches.disconnect()
  }

  async #launch(epoch: number): Promise<RunningProgram> {
    const { send } = this.#connection
    const log = (line: string): void => this.log(line)
    this.emit('start')
    const running =
      typeof this.#program === 'function'
        ? startFunction(this.#program, { platform: this.#platform, send, log })
        : await startCommand(this.#launchOf(this.#program), log)
    if (epoch === this.#epoch) this.#running = running
    else running.kill()
    void running.exited.then((reason = 'exited with code 0') => {
      if (this.#running !== running) return
      log(`[the controller ${reason}]`)
      this.restart(restartDelayMs.afterExit)
      this.emit('exit', reason)
    })
    return running
  }

  /** Adds a line to the controller's output. */
  log(line: string): void {
    if (this.output.push(line) > outputLinesMax) this.output.splice(0, outputLinesMax / 2)
    this.emit('output', line)
  }
}

/**
 * One supervised process of a simulated cluster. It restarts after every exit unless a fault keeps it down.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Component } from '../../../lib/platform/platform.ts'
import type { SimMachine, SimProcess, SimWorld } from '../../../lib/platform/sim/index.ts'

const restartDelayMs = 300

interface SlotOptions {
  readonly name: string
  readonly start: (process: SimProcess) => Promise<Component>
  /** Whether exiting with this error is expected. Any other error is a violation. */
  readonly isExpected: (error: unknown, phase: 'start' | 'run') => boolean
  /** Called after the process exits, to simulate the effect on its hardware. */
  readonly onDeath?: (cause: 'kill' | 'power-cut') => void
}

interface Incarnation {
  readonly process: SimProcess
  /** Undefined until the process has started. */
  component: Component | undefined
  pauses: number
}

export class Slot {
  readonly name: string
  readonly machine: SimMachine
  readonly #world: SimWorld
  readonly #options: SlotOptions
  #incarnation: Incarnation | undefined
  /** The number of faults that keep the process down. */
  #holds = 0
  #resumedMs = Number.NEGATIVE_INFINITY
  readonly #startsMs: number[] = []

  constructor(world: SimWorld, options: SlotOptions) {
    this.#world = world
    this.#options = options
    this.name = options.name
    this.machine = world.machine(options.name)
  }

  get isAlive(): boolean {
    return this.#incarnation !== undefined
  }

  /** The time since its last pause ended; 0 while it is paused. */
  get awakeMs(): number {
    return this.#incarnation?.process.isPaused ? 0 : this.#world.nowMs - this.#resumedMs
  }

  /** The time since its last restart, or infinity if it has started only once. */
  get sinceRestartMs(): number {
    return this.#world.nowMs - Math.max(...this.#startsMs.slice(1))
  }

  start(): void {
    if (this.#incarnation || this.#holds > 0) return
    this.#startsMs.push(this.#world.nowMs)
    const { name, machine } = this
    const process = this.#world.startProcess({
      name,
      machine,
      onCrash: (error) => this.#fail(incarnation, error, 'run'),
    })
    const incarnation: Incarnation = { process, component: undefined, pauses: 0 }
    this.#incarnation = incarnation
    this.#options.start(process).then(
      (component) => {
        incarnation.component = component
      },
      (error: unknown) => this.#fail(incarnation, error, 'start'),
    )
  }

  /** Stops the process until the returned function is called. */
  takeDown(how: 'kill' | 'stop' | 'power-cut'): () => void {
    this.#holds += 1
    if (how === 'stop' && this.#incarnation?.component)
      this.#stop(this.#incarnation, this.#incarnation.component)
    else this.#end(how === 'power-cut' ? how : 'kill')
    return () => {
      this.#holds -= 1
      this.start()
    }
  }

  /** Pauses the process until the returned function is called. Undefined if it is not running. */
  pause(): (() => void) | undefined {
    const incarnation = this.#incarnation
    if (!incarnation) return undefined
    incarnation.pauses += 1
    this.#world.pause(incarnation.process)
    return () => {
      incarnation.pauses -= 1
      if (incarnation.pauses > 0) return
      this.#resumedMs = this.#world.nowMs
      this.#world.resume(incarnation.process)
    }
  }

  /** Sends SIGTERM. The signal is an event of the process, so a paused process handles it when it resumes. */
  #stop(incarnation: Incarnation, component: Component): void {
    const exit = (): void => {
      if (this.#incarnation !== incarnation) return
      this.#end('kill')
      this.#startAfter(0)
    }
    incarnation.process.platform.clock.setTimer(0, () => {
      component.close().then(exit, (error: unknown) => this.#fail(incarnation, error, 'run'))
    })
  }

  #end(cause: 'kill' | 'power-cut'): void {
    if (cause === 'power-cut') this.#world.cutPower(this.machine)
    else if (this.#incarnation) this.#world.kill(this.#incarnation.process)
    this.#incarnation = undefined
    this.#options.onDeath?.(cause)
  }

  #fail(incarnation: Incarnation, error: unknown, phase: 'start' | 'run'): void {
    if (this.#incarnation !== incarnation) return
    const what = `${this.name} ${phase === 'start' ? 'cannot start' : 'ended'}: ${messageOf(error)}`
    if (this.#options.isExpected(error, phase)) {
      this.#world.log(this.name, 'warn', what)
    } else {
      if (error instanceof Error) this.#world.log(this.name, 'error', error.stack ?? '')
      this.#world.violate(what)
    }
    this.#end('kill')
    this.#startAfter(restartDelayMs)
  }

  #startAfter(delayMs: number): void {
    this.#world.loop.schedule({ delayUs: delayMs * 1000, label: 'restart', run: () => this.start() })
  }
}

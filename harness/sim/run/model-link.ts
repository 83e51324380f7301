/**
 * Carries calls and watch events between a process and a model of its server, without encoding them. It obeys
 * the network faults of the schedule, and injects the faults of single requests.
 */
import { sleep } from '../../../lib/platform/clock.ts'
import { pick } from '../../../lib/platform/random.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import type { SimProcess } from '../../../lib/platform/sim/index.ts'
import type { RequestFaults } from '../faults/request-faults.ts'
import type { Simulation } from './simulation.ts'

const holdsMs = [3, 3, 20, 20, 150, 1200, 11_000]
const lagsMs = [5, 5, 50, 400, 2000]
const stallPollMs = 100

export interface ModelCall<T> {
  /** Runs on the server, at one instant. */
  readonly serve: () => T
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** The error when no response arrives. */
  readonly lost: () => Error
}

export class ModelLink {
  readonly process: SimProcess
  readonly faults: RequestFaults
  readonly #simulation: Simulation
  readonly #server: string

  /** `server` is the host name by which network faults know the model. */
  constructor(simulation: Simulation, faults: RequestFaults, process: SimProcess, server: string) {
    this.process = process
    this.faults = faults
    this.#simulation = simulation
    this.#server = server
  }

  /** Sends a request to the model. The request can take effect even after its caller has given up or died. */
  call<T>({ serve, timeoutMs, signal, lost }: ModelCall<T>): Promise<T> {
    const { process, faults } = this
    const { loop } = this.#simulation.world
    if (signal?.aborted) return Promise.reject(signal.reason)
    const response = new Promise<T>((resolve, reject) => {
      if (!process.isAlive) return
      const timer = process.platform.clock.setTimer(timeoutMs, () => reject(lost()))
      const send = (from: string, to: string, isResponse: boolean, run: () => void): void => {
        const delayUs = this.#transitUs(from, to)
        if (delayUs !== undefined)
          loop.schedule({ delayUs, label: 'call', owner: isResponse ? process : undefined, run })
        // Most losses are broken connections, which the caller notices at once.
        else if (faults.random.int(4) > 0)
          process.platform.clock.setTimer(faults.noteDelay(5), () => reject(lost()))
        else faults.noteDelay(timeoutMs)
      }
      send(process.name, this.#server, false, () => {
        const outcome = new Promise<T>((succeed) => succeed(serve()))
        outcome.catch(() => {})
        send(this.#server, process.name, true, () => {
          timer.cancel()
          resolve(outcome)
        })
      })
    })
    return untilAborted(response, signal)
  }

  /**
   * Waits for the time that watch events take to reach the process, and then for as long as the link is cut
   * or `isStalled()` is true.
   */
  async deliver(isStalled: () => boolean): Promise<void> {
    const { faults, process } = this
    const link = this.#simulation.world.network.links.faults(this.#server, process.name)
    const lagMs = faults.occurs('lag') ? faults.noteDelay(pick(faults.random, lagsMs)) : 0
    await sleep(process.platform.clock, lagMs + this.#between(link.delayUs) / 1000)
    while (link.isCut || isStalled()) await sleep(process.platform.clock, stallPollMs)
  }

  /** How long a message takes. Undefined if it is lost. */
  #transitUs(from: string, to: string): number | undefined {
    const { faults } = this
    const link = this.#simulation.world.network.links.faults(from, to)
    const isDropped = link.lossProbability > 0 && faults.random.float() < link.lossProbability
    if (link.isCut || isDropped || faults.occurs('lose')) return undefined
    const heldMs = faults.occurs('hold') ? faults.noteDelay(pick(faults.random, holdsMs)) : 0
    return heldMs * 1000 + this.#between(link.delayUs)
  }

  #between([min, max]: readonly [number, number]): number {
    return min + this.faults.random.int(Math.max(1, max - min))
  }
}

/** Lets one reader wait until there may be something to read. */
export class Notifier {
  #wake: (() => void) | undefined

  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  notify(): void {
    this.#wake?.()
    this.#wake = undefined
  }
}

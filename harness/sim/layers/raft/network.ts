/**
 * Carries message objects between Raft cores. Besides applying the scheduled link faults, the network replays
 * old messages, which Raft must tolerate at any time. A replay reaches in one step a state that would
 * otherwise need a message to be delayed across several elections.
 */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import type { StreamEnd } from '../../../../lib/platform/sim/network/links.ts'
import type { Message } from '../../../../raft/message.ts'
import type { Simulation } from '../../run/simulation.ts'
import { type FrameFaults, latenessesMs } from '../store/peer-tap.ts'

/** Background faults, as percentages of all messages. They apply in addition to the scheduled faults. */
export interface Noise extends FrameFaults {
  readonly replay: number
}

export const noNoise: Noise = { drop: 0, duplicate: 0, reorder: 0, replay: 0 }

interface Receiver {
  readonly process: SimProcess
  readonly receive: (message: Message) => void
  /** By sender. */
  readonly streams: Map<string, StreamEnd>
}

/** The number of old messages that are kept for replay, per receiver and type of message. */
const archivedMax = 12

export class CoreNetwork {
  noise: Noise
  readonly #simulation: Simulation
  readonly #random: Random
  readonly #faults = new Map<string, Map<string, FrameFaults>>()
  readonly #receivers = new Map<string, Receiver>()
  /** By receiver, then by type, so that heartbeats do not displace rare messages. */
  readonly #archives = new Map<string, Map<string, Message[]>>()

  constructor(simulation: Simulation, noise: Noise) {
    this.#simulation = simulation
    this.#random = simulation.world.random.fork('core network')
    this.noise = noise
  }

  faults(from: string, to: string): FrameFaults {
    return entryOf(entryOf(this.#faults, from, newMap), to, () => ({ drop: 0, duplicate: 0, reorder: 0 }))
  }

  listen(process: SimProcess, receive: Receiver['receive']): void {
    this.#receivers.set(process.name, { process, receive, streams: new Map() })
  }

  /** Returns false if the message is known to be lost. */
  send(message: Message): boolean {
    const { noise } = this
    const faults = this.faults(message.from, message.to)
    if (noise.replay > 0) this.#archive(message)
    if (this.#occurs(noise.replay)) this.replayTo(message.to)
    if (this.#occurs(faults.drop + noise.drop)) return false
    const isLate = this.#occurs(faults.reorder + noise.reorder)
    if (isLate || this.#occurs(faults.duplicate + noise.duplicate)) {
      const delayMs = this.#random.float() * pick(this.#random, latenessesMs)
      this.#simulation.outside.clock.setTimer(delayMs, () => this.#transmit(message, faults))
    }
    return isLate || this.#transmit(message, faults)
  }

  /** Delivers one earlier message to `name`, whether or not it arrived the first time. */
  replayTo(name: string): void {
    const archive = this.#archives.get(name)
    if (!archive || this.noise.replay === 0) return
    const message = pick(this.#random, pick(this.#random, [...archive.values()]))
    this.#transmit(message, this.faults(message.from, name))
  }

  #transmit(message: Message, faults: FrameFaults): boolean {
    const { from, to } = message
    const receiver = this.#receivers.get(to)
    if (!receiver?.process.isAlive) return false
    const stream = entryOf(receiver.streams, from, () => ({
      owner: receiver.process,
      host: to,
      lastArrivalUs: 0,
    }))
    // A partition also drops the messages in flight, including the message whose sending triggered the
    // partition.
    const run = (): void => (faults.drop < 100 ? receiver.receive(message) : undefined)
    this.#simulation.world.network.links.send({ from, to: stream, label: message.type, run })
    return true
  }

  #archive(message: Message): void {
    const kept = entryOf(entryOf(this.#archives, message.to, newMap), message.type, (): Message[] => [])
    if (kept.length < archivedMax) kept.push(message)
    else if (this.#random.int(4) === 0) kept[this.#random.int(archivedMax)] = message
  }

  #occurs(percent: number): boolean {
    return percent > 0 && this.#random.int(100) < percent
  }
}

function newMap<V>(): Map<string, V> {
  return new Map()
}

function entryOf<V>(map: Map<string, V>, key: string, create: () => NoInfer<V>): V {
  const known = map.get(key)
  if (known !== undefined) return known
  const created = create()
  map.set(key, created)
  return created
}

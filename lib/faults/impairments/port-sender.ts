/**
 * Sends each process its *share* of the wanted state, the impairments that it must apply itself, through its
 * fault port. A share that is not empty is resent regularly, because the process loses it when it restarts.
 * Any share is resent until it is acknowledged, because the process may be paused.
 */
import { deepEqual } from '../../api/meta/json.ts'
import type { Clock, Timer } from '../../platform/clock.ts'
import type { FaultPortRequest } from './fault-port.ts'
import { type ActiveImpairment, actorsOf, shareOf } from './impairment.ts'

export type Share = Omit<FaultPortRequest, 'peers'>

interface Port {
  share: Share
  isAcknowledged?: boolean
  /** Requests are serialized, so that an old share cannot overtake a new one. */
  lastRequest: Promise<void>
  repeat?: Timer
  /** By the id of an impairment. */
  readonly hits: Map<number, number>
}

/** Resolves with the response body, or undefined on failure. Never rejects. */
type Send = (process: string, share: Share) => Promise<string | undefined>

const repeatMs = 200
const empty: Share = { impairments: [] }

export class PortSender {
  readonly #clock: Clock
  readonly #send: Send
  readonly #ports = new Map<string, Port>()
  #isClosed = false

  constructor(clock: Clock, send: Send) {
    this.#clock = clock
    this.#send = send
  }

  /** Resolves when each of the `processes` has its share of `all`, or cannot be reached. */
  async set(
    processes: readonly string[],
    all: readonly ActiveImpairment[],
    moreOf?: (process: string) => Partial<Share>,
  ): Promise<void> {
    // A later process of the same name must not get the share of one that was removed.
    for (const [process, port] of this.#ports) if (!processes.includes(process)) port.share = empty
    const sending = processes.map(async (process) => {
      const own = all.filter((one) => actorsOf(one).includes(process))
      const share = { impairments: own.map((one) => shareOf(one, process)), ...moreOf?.(process) }
      const port = this.#ports.get(process) ?? {
        share: empty,
        lastRequest: Promise.resolve(),
        hits: new Map(),
      }
      const isChanged = !deepEqual(port.share, share)
      this.#ports.set(process, Object.assign(port, { share }))
      if (isChanged) await this.#enqueue(process, port)
    })
    await Promise.all(sending)
  }

  /** Sends the share unless the process has acknowledged it. @returns whether it is now acknowledged */
  async confirm(process: string): Promise<boolean> {
    const port = this.#ports.get(process)
    if (port && !port.isAcknowledged) await this.#enqueue(process, port)
    return port?.isAcknowledged === true
  }

  takeHits(id: number): number {
    const ports = [...this.#ports.values()]
    const total = ports.reduce((sum, { hits }) => sum + (hits.get(id) ?? 0), 0)
    for (const { hits } of ports) hits.delete(id)
    return total
  }

  /** Stops resending. */
  close(): void {
    this.#isClosed = true
    for (const { repeat } of this.#ports.values()) repeat?.cancel()
  }

  #enqueue(process: string, port: Port): Promise<void> {
    port.lastRequest = port.lastRequest.then(async () => {
      port.repeat?.cancel()
      const response = await this.#send(process, port.share)
      port.isAcknowledged = response !== undefined
      for (const [id, count] of Object.entries(JSON.parse(response ?? '{}')))
        port.hits.set(Number(id), Math.max(port.hits.get(Number(id)) ?? 0, Number(count)))
      if (!this.#isClosed && !(port.isAcknowledged && deepEqual(port.share, empty)))
        port.repeat = this.#clock.setTimer(repeatMs, () => {
          void this.#enqueue(process, port)
        })
    })
    return port.lastRequest
  }
}

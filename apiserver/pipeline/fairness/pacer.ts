/**
 * Shares the event loop between requests. Priority and Fairness limits concurrency, but on one thread even
 * the admitted requests can make an iteration of the event loop last for seconds, and an accept, a TLS
 * handshake and a Lease renewal each need several iterations. The pacer therefore starts a bounded amount of
 * work per iteration:
 *
 *     request ─▶ seats (flow-control.ts) ─▶ lane of its FlowSchema ─▶ queue of its client ─▶ handler
 *
 * Lanes take turns by weight, and the clients of a lane take equal turns. Exempt requests are paced too,
 * because they run on the same thread. Work is estimated (`work-estimate.ts`), so a simulation behaves like a
 * real server. See docs/guides/overload.md.
 */
import type { Clock, Timer } from '../../../lib/platform/clock.ts'

/** A unit of cost is one small request, about a millisecond. */
export const costPerIteration = 16
/** libuv accepts one connection per iteration, so iterations must be short while connections arrive. */
const costPerIterationWhileAccepting = 2
/** Iterations stay short this long after an accept: the handshake and first request need five or six more. */
const handshakeMs = 500
/**
 * The maximum total cost of a lane's executing requests. It bounds the work that resumes at once when the
 * store responds, and the number of store requests that can be ahead of a Lease renewal.
 */
const executingCostPerLane = 128
/**
 * A request that has run this long is waiting for something else, such as a webhook. It then no longer counts
 * towards its lane's executing cost.
 */
const executingMsMax = 500
/** Divided between the clients that wait in a lane. A client's first request is always queued. */
const queuedCostPerLane = 2_000
const clientsPerLaneMax = 4_000
/**
 * As in CoDel (RFC 8289), overload is a standing queue: a backlog has lasted for `backlogMs`, and a request
 * has waited for `delayMs`. The server then counts as overloaded for `holdMs`.
 */
const overload = { backlogMs: 2_000, delayMs: 100, holdMs: 3_000 } as const

/**
 * Each 429 is delayed, and they are spaced out. Otherwise thousands of clients that retry at once would keep
 * the server occupied with rejections.
 */
const rejection = { delayMsMin: 1_000, delayMsMax: 10_000, intervalMs: 8 } as const

export interface PacedRequest {
  readonly lane: string
  /** How many requests the lane starts in its turn. */
  readonly weight: number
  readonly client: string
  readonly cost: number
  readonly waitMsMax: number
  readonly signal: AbortSignal
}

/** A function to call when the request has ended, or the reason why it was not started. */
export type PacerResult = (() => void) | 'queue-full' | 'time-out' | 'cancelled'

interface Waiter {
  readonly request: PacedRequest
  readonly arrivedMs: number
  readonly timer: Timer
  readonly resolve: (result: PacerResult) => void
}

interface ClientQueue {
  readonly name: string
  readonly waiters: Waiter[]
  cost: number
}

interface Lane {
  weight: number
  executingCost: number
  /** In order of their turns. None is empty. */
  readonly clients: Map<string, ClientQueue>
}

export class Pacer {
  readonly #clock: Clock
  readonly #lanes = new Map<string, Lane>()
  /** Lanes with waiters, in order of their turns. */
  readonly #backlog = new Set<Lane>()
  #budget = costPerIteration
  #isScheduled = false
  #hasAccepted = false
  #acceptingUntilMs = Number.NEGATIVE_INFINITY
  #backlogSinceMs = 0
  #overloadedUntilMs = Number.NEGATIVE_INFINITY
  #lastRejectionAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get #hasBacklog(): boolean {
    return this.#backlog.size > 0
  }

  get isOverloaded(): boolean {
    return this.#clock.monotonicMs() < this.#overloadedUntilMs
  }

  /** How long to hold a 429 before it is sent. */
  nextRejectionDelayMs(): number {
    if (!this.#hasBacklog && !this.isOverloaded) return 0
    const nowMs = this.#clock.monotonicMs()
    const spacedMs = this.#lastRejectionAtMs + rejection.intervalMs - nowMs
    const delayMs = Math.min(rejection.delayMsMax, Math.max(rejection.delayMsMin, spacedMs))
    this.#lastRejectionAtMs = nowMs + delayMs
    return delayMs
  }

  /** A connection was accepted, so more may be waiting in the kernel's backlog. */
  noteConnection(): void {
    this.#hasAccepted = true
    this.#schedule()
  }

  enter(request: PacedRequest): PacerResult | Promise<PacerResult> {
    const lane = this.#lanes.get(request.lane) ?? { weight: 1, executingCost: 0, clients: new Map() }
    this.#lanes.set(request.lane, lane)
    lane.weight = request.weight
    if (lane.clients.size === 0 && this.#budget > 0 && lane.executingCost < executingCostPerLane)
      return this.#start(lane, request)
    return this.#enqueue(lane, request)
  }

  #enqueue(lane: Lane, request: PacedRequest): PacerResult | Promise<PacerResult> {
    const { clients } = lane
    const queue = clients.get(request.client) ?? { name: request.client, waiters: [], cost: 0 }
    if (queue.cost * clients.size >= queuedCostPerLane || clients.size >= clientsPerLaneMax)
      return 'queue-full'
    const arrivedMs = this.#clock.monotonicMs()
    if (!this.#hasBacklog) this.#backlogSinceMs = arrivedMs
    clients.set(queue.name, queue)
    this.#backlog.add(lane)
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(request.waitMsMax, () => {
        this.#dequeue(lane, queue, waiter)
        resolve('time-out')
      })
      const waiter: Waiter = { request, arrivedMs, timer, resolve }
      queue.waiters.push(waiter)
      queue.cost += request.cost
    })
  }

  #dequeue(lane: Lane, queue: ClientQueue, waiter: Waiter): void {
    waiter.timer.cancel()
    queue.waiters.splice(queue.waiters.indexOf(waiter), 1)
    queue.cost -= waiter.request.cost
    if (queue.waiters.length === 0) lane.clients.delete(queue.name)
    if (lane.clients.size === 0) this.#backlog.delete(lane)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#backlogSinceMs >= overload.backlogMs && nowMs - waiter.arrivedMs >= overload.delayMs)
      this.#overloadedUntilMs = nowMs + overload.holdMs
  }

  #start(lane: Lane, request: PacedRequest): () => void {
    // The cost is capped, so that one large request cannot use up its lane's limit and block the lane.
    let cost = Math.min(request.cost, costPerIteration)
    this.#budget -= cost
    lane.executingCost += cost
    this.#schedule()
    const release = (): void => {
      timer.cancel()
      lane.executingCost -= cost
      cost = 0
      if (lane.clients.size > 0) this.#schedule()
    }
    const timer = this.#clock.setTimer(executingMsMax, release)
    return release
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.setTimer(0, () => this.#nextIteration())
  }

  #nextIteration(): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#hasAccepted) this.#acceptingUntilMs = nowMs + handshakeMs
    this.#budget = nowMs < this.#acceptingUntilMs ? costPerIterationWhileAccepting : costPerIteration
    this.#isScheduled = false
    this.#hasAccepted = false
    // A Set's iterator also visits what is added meanwhile, so this loops until no lane can start a request.
    for (const lane of this.#backlog) {
      if (this.#budget <= 0) return
      if (lane.executingCost >= executingCostPerLane) continue
      for (let turn = 0; turn < lane.weight; turn += 1) this.#startNext(lane)
      if (this.#backlog.delete(lane)) this.#backlog.add(lane)
    }
  }

  #startNext(lane: Lane): void {
    const [queue] = lane.clients.values()
    const waiter = queue?.waiters[0]
    if (!queue || !waiter) return
    this.#dequeue(lane, queue, waiter)
    if (lane.clients.delete(queue.name)) lane.clients.set(queue.name, queue)
    waiter.resolve(waiter.request.signal.aborted ? 'cancelled' : this.#start(lane, waiter.request))
  }
}

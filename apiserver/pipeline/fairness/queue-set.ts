/**
 * The fair queues of one priority level. Uses no clock or timers.
 *
 * Start-time fair queueing: each queue has a tag, the service it has received in seat-milliseconds. The queue
 * with the lowest tag is served next. Its tag grows by the request's expected duration, and is corrected when
 * the request ends. An empty queue restarts at `now`, the tag served last, so idle flows accumulate no
 * credit.
 *
 *     tag   120   80   95          the second is served, now = 80
 *           ▇▇▇   ▇    ▇▇▇▇▇▇
 *
 * Source: Goyal, Vin, Cheng, "Start-time Fair Queueing" (SIGCOMM 1996); KEP-1040 for seats.
 */
import type { Queuing } from './flow-config.ts'
import { dealHand } from './shuffle-shard.ts'

/** The assumed duration of a request that has not ended yet. */
const expectedMs = 5

export interface QueuedRequest {
  /** Requests of one flow share a hand of queues. */
  readonly flow: string
  readonly seats: number
}

interface Queue<W> {
  readonly number: number
  readonly waiting: W[]
  /** Seats of its waiting and executing requests. */
  load: number
  tag: number
}

/** A dispatched request. Call `ended` with its actual duration. */
export interface Served<W> {
  readonly request: W
  readonly ended: (tookMs: number) => void
}

export class QueueSet<W extends QueuedRequest> {
  readonly #queuing: Queuing
  readonly #queues = new Map<number, Queue<W>>()
  #now = 0
  #length = 0

  constructor(queuing: Queuing) {
    this.#queuing = queuing
  }

  get queuing(): Queuing {
    return this.#queuing
  }

  /** The total number of queued requests. */
  get length(): number {
    return this.#length
  }

  /**
   * Puts a request into the shortest queue of its flow's hand.
   * @returns that queue's length; undefined when it is full
   */
  add(request: W): number | undefined {
    const { queues, handSize, queueLengthMax } = this.#queuing
    let shortest: Queue<W> | undefined
    for (const number of dealHand(request.flow, queues, handSize)) {
      const queue = this.#queue(number)
      if (!shortest || queue.load < shortest.load) shortest = queue
      if (shortest.load === 0) break
    }
    if (!shortest || shortest.waiting.length >= queueLengthMax) return undefined
    this.#queues.set(shortest.number, shortest)
    if (shortest.waiting.length === 0) shortest.tag = Math.max(shortest.tag, this.#now)
    shortest.waiting.push(request)
    shortest.load += request.seats
    this.#length += 1
    return shortest.waiting.length
  }

  remove(request: W): void {
    for (const queue of this.#queues.values()) {
      const at = queue.waiting.indexOf(request)
      if (at < 0) continue
      queue.waiting.splice(at, 1)
      queue.load -= request.seats
      this.#length -= 1
      return
    }
  }

  /** The next request to dispatch, without removing it. */
  peek(): W | undefined {
    return this.#length === 0 ? undefined : this.#next()?.waiting[0]
  }

  /** Dispatches the next request. */
  take(): Served<W> | undefined {
    const queue = this.#next()
    const request = queue?.waiting.shift()
    if (!queue || !request) return undefined
    const { seats } = request
    this.#length -= 1
    this.#now = Math.max(this.#now, queue.tag)
    queue.tag += seats * expectedMs
    return {
      request,
      ended: (tookMs) => {
        queue.tag += seats * (tookMs - expectedMs)
        queue.load -= seats
      },
    }
  }

  /** Empties all queues, in the order of service. */
  drain(): readonly W[] {
    const all: W[] = []
    for (let served = this.take(); served; served = this.take()) all.push(served.request)
    return all
  }

  /** The non-empty queue with the lowest tag. Also deletes idle queues that carry no state. */
  #next(): Queue<W> | undefined {
    let next: Queue<W> | undefined
    for (const queue of this.#queues.values()) {
      if (queue.waiting.length > 0) {
        if (!next || queue.tag < next.tag) next = queue
      } else if (queue.load === 0 && queue.tag <= this.#now) {
        this.#queues.delete(queue.number)
      }
    }
    return next
  }

  #queue(number: number): Queue<W> {
    return this.#queues.get(number) ?? { number, waiting: [], load: 0, tag: this.#now }
  }
}

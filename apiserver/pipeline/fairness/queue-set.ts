/**
 * The waiting requests of one priority level, in fair queues. Pure but for its own state: no clock, no
 * timers.
 *
 * Start-time fair queueing. Each queue has a tag: how much service it has had, in seat-milliseconds. The
 * queue with the lowest tag is served next, and its tag grows by what the request is expected to take; when
 * it has ended, by the difference to what it took. `now` is the tag that was served last: a queue that was
 * empty begins there, so nobody saves up service by being silent.
 *
 *     tag   120   80   95          the second is served, now = 80
 *           ▇▇▇   ▇    ▇▇▇▇▇▇
 *
 * Source: Goyal, Vin, Cheng, "Start-time Fair Queueing" (SIGCOMM 1996); KEP-1040 for the roles of seats.
 */
import type { Queuing } from './flow-config.ts'
import { dealHand } from './shuffle-shard.ts'

/** What a request is expected to take, until it is known. */
const expectedMs = 5

export interface Waiting {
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

/** A request that has left its queue: to be told when it has ended. */
export interface Served<W> {
  readonly request: W
  readonly ended: (tookMs: number) => void
}

export class QueueSet<W extends Waiting> {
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

  /** Requests that wait, over all queues. */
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

  /** Takes a request out that waits no longer. */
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

  /** Whose turn it is. It stays in its queue. */
  peek(): W | undefined {
    return this.#length === 0 ? undefined : this.#next()?.waiting[0]
  }

  /** Takes the request whose turn it is. */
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

  /**
   * The queue with the lowest tag of those that have something to do; queues that are as if they had never
   * been go.
   */
  #next(): Queue<W> | undefined {
    let next: Queue<W> | undefined
    for (const queue of this.#queues.values()) {
      if (queue.waiting.length > 0) {
        if (!next || queue.tag < next.tag) next = queue
      } else if (queue.load === 0 && queue.tag <= this.#now) this.#queues.delete(queue.number)
    }
    return next
  }

  #queue(number: number): Queue<W> {
    return this.#queues.get(number) ?? { number, waiting: [], load: 0, tag: this.#now }
  }
}

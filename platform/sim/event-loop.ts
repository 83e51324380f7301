/**
 * The event loop of virtual time. Events run one at a time, and all microtasks finish before the next event.
 *
 * Events are ordered by time, then by scheduling order. Times are integer microseconds, so rounding is the
 * same on every machine.
 */
import { crc32 } from 'node:zlib'
import type { SimCpu } from './cpu.ts'

/**
 * The process that an event belongs to. Events are dropped if it is dead, and deferred while it is paused.
 */
export interface EventOwner {
  readonly name: string
  isAlive: boolean
  isPaused: boolean
  /** Without it, events run when they are due. */
  readonly cpu?: SimCpu
}

interface ScheduledEvent {
  timeUs: number
  readonly sequence: number
  readonly label: string
  readonly owner: EventOwner | undefined
  readonly run: () => void
  isCancelled: boolean
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.timeUs < b.timeUs || (a.timeUs === b.timeUs && a.sequence < b.sequence)
}

/** A binary heap of events, earliest first. */
class EventHeap {
  readonly #items: ScheduledEvent[] = []

  get size(): number {
    return this.#items.length
  }

  peek(): ScheduledEvent | undefined {
    return this.#items[0]
  }

  push(event: ScheduledEvent): void {
    const items = this.#items
    let index = items.length
    items.push(event)
    while (index > 0) {
      const parentIndex = (index - 1) >> 1
      const parent = items[parentIndex]
      if (parent === undefined || !isBefore(event, parent)) break
      items[index] = parent
      index = parentIndex
    }
    items[index] = event
  }

  pop(): ScheduledEvent | undefined {
    const items = this.#items
    const first = items[0]
    const last = items.pop()
    if (last !== undefined && items.length > 0) this.#sink(last)
    return first
  }

  #sink(event: ScheduledEvent): void {
    const items = this.#items
    let index = 0
    while (true) {
      let childIndex = index * 2 + 1
      let child = items[childIndex]
      if (child === undefined) break
      const right = items[childIndex + 1]
      if (right !== undefined && isBefore(right, child)) {
        childIndex += 1
        child = right
      }
      if (!isBefore(child, event)) break
      items[index] = child
      index = childIndex
    }
    items[index] = event
  }
}

/** More events than this at one instant indicate an infinite loop. */
const eventsPerInstantMax = 200_000

/** Yield to the real event loop this often, for its timers, I/O and unhandled rejections. */
const eventsPerTurn = 256

function realTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/** A nextTick scheduled from a microtask runs once the microtask queue is empty, without a system call. */
function microtasksDone(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve))
}

/** One step of FNV-1a over 32-bit words. */
function mix(hash: number, word: number): number {
  return Math.imul(hash ^ word, 0x0100_0193) >>> 0
}

export class EventLoop {
  readonly #heap = new EventHeap()
  readonly #held = new Map<EventOwner, ScheduledEvent[]>()
  readonly #onError: (error: unknown, owner: EventOwner | undefined, label: string) => void
  readonly #observers: ((owner: EventOwner | undefined) => void)[] = []
  #nowUs = 0
  #sequence = 0
  #eventCount = 0
  #hash = 0
  #isStopped = false
  /** The number of events at the current instant. */
  #eventsNow = 0

  /** `onError` receives errors thrown by events. */
  constructor(onError: (error: unknown, owner: EventOwner | undefined, label: string) => void) {
    this.#onError = onError
  }

  get nowUs(): number {
    return this.#nowUs
  }

  get eventCount(): number {
    return this.#eventCount
  }

  /** A digest of everything that happened, in order: equal for two runs of one seed. */
  get traceHash(): string {
    return this.#hash.toString(16).padStart(8, '0')
  }

  /** Mixes a fact into the trace hash. */
  trace(fact: string | Uint8Array): void {
    this.#hash = crc32(fact, this.#hash)
  }

  schedule(options: { delayUs: number; label: string; owner?: EventOwner | undefined; run: () => void }): {
    cancel(): void
  } {
    this.#sequence += 1
    const event: ScheduledEvent = {
      // Round up: a timer must never fire early, or a deadline could still appear unexpired.
      timeUs: this.#nowUs + Math.max(0, Math.ceil(options.delayUs)),
      sequence: this.#sequence,
      label: options.label,
      owner: options.owner,
      run: options.run,
      isCancelled: false,
    }
    this.#heap.push(event)
    return {
      cancel: () => {
        event.isCancelled = true
      },
    }
  }

  /** Lets a paused owner's events run now, in their order. */
  release(owner: EventOwner): void {
    const held = this.#held.get(owner) ?? []
    this.#held.delete(owner)
    for (const event of held) this.#heap.push(event)
  }

  /** Calls `observer` after each event and the promises that it settled. */
  afterEachEvent(observer: (owner: EventOwner | undefined) => void): void {
    this.#observers.push(observer)
  }

  /** Stops `runUntil` after the current event. */
  stop(): void {
    this.#isStopped = true
  }

  /** Runs events up to and including `timeUs`, or until `stop`, and leaves the time there. */
  async runUntil(timeUs: number): Promise<void> {
    await realTurn() // let pending promises settle before the first event
    while (!this.#isStopped) {
      const event = this.#heap.peek()
      if (event === undefined || event.timeUs > timeUs) break
      this.#heap.pop()
      if (event.isCancelled || event.owner?.isAlive === false) continue
      this.#eventsNow = event.timeUs === this.#nowUs ? this.#eventsNow + 1 : 0
      if (this.#eventsNow > eventsPerInstantMax) {
        const { label, owner } = event
        throw new Error(
          `virtual time is stuck at ${event.timeUs} µs after ${eventsPerInstantMax} events, the last being ` +
            `${label} of ${owner?.name ?? 'no process'}: a zero-delay timer keeps rescheduling itself`,
        )
      }
      // A deferred event's time is in the past.
      this.#nowUs = Math.max(this.#nowUs, event.timeUs)
      if (event.owner?.isPaused) {
        const held = this.#held.get(event.owner)
        if (held) held.push(event)
        else this.#held.set(event.owner, [event])
        continue
      }
      const waitUs = event.owner?.cpu?.admit(this.#nowUs) ?? 0
      if (waitUs > 0) {
        event.timeUs = this.#nowUs + waitUs
        this.#heap.push(event)
        continue
      }
      this.#execute(event)
      await (this.#eventCount % eventsPerTurn === 0 ? realTurn() : microtasksDone())
      for (const observer of this.#observers) observer(event.owner)
    }
    if (!this.#isStopped) this.#nowUs = Math.max(this.#nowUs, timeUs)
  }

  #execute(event: ScheduledEvent): void {
    this.#eventCount += 1
    this.#hash = mix(mix(this.#hash, event.timeUs), event.sequence)
    try {
      event.run()
    } catch (error) {
      this.#onError(error, event.owner, event.label)
    }
  }
}

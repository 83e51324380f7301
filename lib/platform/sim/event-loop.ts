/**
 * The event loop of virtual time. Events run one at a time, and all microtasks finish before the next event.
 *
 * Events are ordered by time, then by scheduling order. Times are integer microseconds, so rounding is the
 * same on every machine.
 *
 * A run may skip idle time (docs/decisions/skipping-time.md). Exact timers, the network and disks keep their
 * times. Liveness time stands still unless the loop is *awake*, and a polling timer is *parked* when nothing
 * has changed for a while:
 *
 *   true time      ──fault━━━━━━━━───────write━──────────────request━─────
 *   liveness time         ━━━━━━━━            ━                     ━
 *   polling timers        ╷ ╷ ╷ ╷ ╷           ╷ ╷ ╷ ╷ ╷
 */
import { crc32 } from 'node:zlib'
import type { TimerPurpose } from '../clock.ts'
import type { SimCpu } from './cpu.ts'
import { microtasksDone, realTurn } from './turns.ts'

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
  /** When the event is due: in liveness time while it is in `#livenessHeap`, and otherwise in true time. */
  timeUs: number
  /** The delay of a polling timer, and otherwise 0. */
  readonly periodUs: number
  readonly sequence: number
  readonly label: string
  readonly owner: EventOwner | undefined
  /** Undefined once cancelled, so that a distant event holds on to nothing. */
  run: (() => void) | undefined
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

  removeAllOf(owner: EventOwner): void {
    for (const event of this.#items.splice(0)) if (event.owner !== owner) this.push(event)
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

/**
 * How long the loop stays awake after a disturbance. The slowest failure detector gives a new node a minute.
 */
const disturbanceUs = 90_000_000
/** How long the loop stays awake after a start without faults, so that the standbys finish starting. */
const afterStartUs = 1_000_000
/** How long the loop stays awake after a change, so that the store's members and clients finish a write. */
const settleUs = 150_000
/**
 * The longest time for which requests in flight disable time skipping. A server that takes longer is stuck on
 * a fault that heartbeats do not cure.
 */
const servingUs = 1_000_000
/** A polling timer runs for this long after a change, and for two more periods; see `pollingClock`. */
const pollingUs = 60_000_000

/** Yield to the real event loop this often, for its timers, I/O and unhandled rejections. */
const eventsPerTurn = 256

/** One step of FNV-1a over 32-bit words. */
function mix(hash: number, word: number): number {
  return Math.imul(hash ^ word, 0x0100_0193) >>> 0
}

export class EventLoop {
  readonly #heap = new EventHeap()
  readonly #livenessHeap = new EventHeap()
  readonly #parked = new Set<ScheduledEvent>()
  /** The requests that are being served. */
  readonly #requests = new Set<Promise<unknown>>()
  readonly #held = new Map<EventOwner, ScheduledEvent[]>()
  readonly #onError: (error: unknown, owner: EventOwner | undefined, label: string) => void
  readonly #observers: ((owner: EventOwner | undefined) => void)[] = []
  #nowUs = 0
  /** How far liveness time is behind true time. */
  #skippedUs = 0
  #awakeUntilUs = 0
  #changedUs = 0
  /** When the number of requests in flight last rose from zero. */
  #servingSinceUs = 0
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

  get livenessUs(): number {
    return this.#nowUs - this.#skippedUs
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

  schedule(options: {
    delayUs: number
    label: string
    owner?: EventOwner | undefined
    run: () => void
    /** Default: exact. */
    purpose?: TimerPurpose
  }): { cancel(): void } {
    this.#sequence += 1
    // Round up: a timer must never fire early, or a deadline could still appear unexpired.
    const delayUs = Math.max(0, Math.ceil(options.delayUs))
    const isLiveness = options.purpose === 'liveness'
    const event: ScheduledEvent = {
      timeUs: (isLiveness ? this.livenessUs : this.#nowUs) + delayUs,
      periodUs: options.purpose === 'polling' ? delayUs : 0,
      sequence: this.#sequence,
      label: options.label,
      owner: options.owner,
      run: options.run,
    }
    if (isLiveness) this.#livenessHeap.push(event)
    else this.#heap.push(event)
    return {
      cancel: () => {
        event.run = undefined
        if (event.periodUs > 0) this.#parked.delete(event)
      },
    }
  }

  /**
   * Reports an event that failure detectors may have to notice. Time skipping is disabled until the slowest
   * detector could have noticed it.
   */
  noteDisturbance(): void {
    this.noteChange()
    this.#awakeUntilUs = this.#nowUs + disturbanceUs
    // Forget the requests in flight. If their server has died or been paused, they never end.
    this.#requests.clear()
  }

  /**
   * All processes have started, and there has been no fault. Their starts count as disturbances, but leave
   * nothing for a failure detector to find.
   */
  noteStarted(): void {
    this.#awakeUntilUs = Math.min(this.#awakeUntilUs, this.#nowUs + afterStartUs)
  }

  /** Something has happened that polling loops may have to notice. They resume at their next regular time. */
  noteChange(): void {
    this.#changedUs = this.#nowUs
    this.#awakeUntilUs = Math.max(this.#awakeUntilUs, this.#nowUs + settleUs)
    for (const event of this.#parked) {
      event.timeUs += Math.max(0, Math.ceil((this.#nowUs - event.timeUs) / event.periodUs)) * event.periodUs
      this.#heap.push(event)
    }
    this.#parked.clear()
  }

  /**
   * Disables time skipping while this request is in flight, up to a limit, because a server may need
   * heartbeats to produce the response.
   */
  noteRequest(response: Promise<unknown>): void {
    const end = (): void => {
      this.#requests.delete(response)
    }
    if (this.#requests.size === 0) this.#servingSinceUs = this.#nowUs
    this.#requests.add(response)
    response.then(end, end)
  }

  /** Lets a paused owner's events run now, in their order. */
  release(owner: EventOwner): void {
    const held = this.#held.get(owner) ?? []
    this.#held.delete(owner)
    for (const event of held) this.#heap.push(event)
  }

  /** Drops the events of a dead owner now. A distant timer would keep all its memory until it is due. */
  forget(owner: EventOwner): void {
    this.#heap.removeAllOf(owner)
    this.#livenessHeap.removeAllOf(owner)
    this.#held.delete(owner)
    for (const event of this.#parked) if (event.owner === owner) this.#parked.delete(event)
  }

  /** Calls `observer` after each event and the promises that it settled. */
  afterEachEvent(observer: (owner: EventOwner | undefined) => void): void {
    this.#observers.push(observer)
  }

  /** Stops `runUntil` after the current event. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Runs events up to and including `timeUs`, and leaves the time there. It ends early after `stop`, or after
   * an event that makes `isDone` true.
   */
  async runUntil(timeUs: number, isDone = (): boolean => false): Promise<void> {
    this.noteChange()
    await this.#run(timeUs, false, () => this.#isStopped || isDone())
    this.noteChange()
  }

  /** Like `runUntil`, but skips idle time. */
  skipUntil(timeUs: number, isDone: () => boolean): Promise<void> {
    return this.#run(timeUs, true, () => this.#isStopped || isDone())
  }

  async #run(timeUs: number, maySkip: boolean, isDone: () => boolean): Promise<void> {
    await realTurn() // let pending promises settle before the first event
    while (!isDone()) {
      const awakeUntilUs = maySkip ? this.#wakefulnessEndUs() : Number.POSITIVE_INFINITY
      const event = this.#takeNext(timeUs, awakeUntilUs)
      if (event === undefined) return this.#advance(timeUs, awakeUntilUs)
      if (event.run === undefined || event.owner?.isAlive === false) continue
      if (event.periodUs > 0 && maySkip && event.timeUs > this.#changedUs + pollingUs + 2 * event.periodUs) {
        this.#parked.add(event)
        continue
      }
      this.#eventsNow = event.timeUs === this.#nowUs ? this.#eventsNow + 1 : 0
      if (this.#eventsNow > eventsPerInstantMax) {
        const { label, owner } = event
        throw new Error(
          `virtual time is stuck at ${event.timeUs} µs after ${eventsPerInstantMax} events, the last being ` +
            `${label} of ${owner?.name ?? 'no process'}: a zero-delay timer keeps rescheduling itself`,
        )
      }
      this.#advance(event.timeUs, awakeUntilUs)
      if (event.owner?.isPaused) {
        const held = this.#held.get(event.owner)
        if (held) held.push(event)
        else this.#held.set(event.owner, [event])
        continue
      }
      const waitUs = event.owner?.cpu?.admit(this.#nowUs) ?? 0
      if (waitUs > 0) {
        this.noteDisturbance()
        event.timeUs = this.#nowUs + waitUs
        this.#heap.push(event)
        continue
      }
      this.#execute(event)
      await (this.#eventCount % eventsPerTurn === 0 ? realTurn() : microtasksDone())
      for (const observer of this.#observers) observer(event.owner)
    }
  }

  /** The true time until which liveness time passes. */
  #wakefulnessEndUs(): number {
    const servingUntilUs = this.#requests.size > 0 ? this.#servingSinceUs + servingUs : 0
    return Math.max(this.#nowUs, this.#awakeUntilUs, servingUntilUs)
  }

  /** Removes the next event that is due by `timeUs`, and returns it with its true time. */
  #takeNext(timeUs: number, awakeUntilUs: number): ScheduledEvent | undefined {
    const other = this.#heap.peek()
    const liveness = this.#livenessHeap.peek()
    if (liveness !== undefined) {
      const dueUs = liveness.timeUs + this.#skippedUs
      const isFirst =
        other === undefined ||
        dueUs < other.timeUs ||
        (dueUs === other.timeUs && liveness.sequence < other.sequence)
      if (isFirst && dueUs <= Math.min(timeUs, awakeUntilUs)) {
        this.#livenessHeap.pop()
        liveness.timeUs = dueUs
        return liveness
      }
    }
    return other !== undefined && other.timeUs <= timeUs ? this.#heap.pop() : undefined
  }

  /** `timeUs` is in the past for an event that was deferred. */
  #advance(timeUs: number, awakeUntilUs: number): void {
    this.#skippedUs += Math.max(0, timeUs - awakeUntilUs)
    this.#nowUs = Math.max(this.#nowUs, timeUs)
  }

  #execute(event: ScheduledEvent): void {
    this.#eventCount += 1
    this.#hash = mix(mix(this.#hash, event.timeUs), event.sequence)
    try {
      event.run?.()
    } catch (error) {
      this.#onError(error, event.owner, event.label)
    }
  }
}

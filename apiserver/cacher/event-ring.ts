/**
 * The window of recent changes from which watches resume. The oldest events are evicted if there are more
 * than `eventsMin` and they are older than `freshMs`, or if they exceed `eventsMax` or `bytesMax`.
 *
 * Invariant: every change with `oldestResumable < revision <= newest` is in the window, so a watch from any
 * revision >= `oldestResumable` misses nothing.
 */
import { defined } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { CacheEvent } from './cache-event.ts'

export interface RingLimits {
  readonly eventsMin: number
  readonly eventsMax: number
  /** A limit on the size of the events' previous states, which only the window keeps in memory. */
  readonly bytesMax: number
  readonly freshMs: number
}

export const defaultRingLimits: RingLimits = {
  eventsMin: 100,
  eventsMax: 20_000,
  bytesMax: 96 * 1024 * 1024,
  freshMs: 75_000,
}

/** Only the newest events keep their encodings and decoded states. Few watchers read older ones. */
const memoizedMax = { events: 128, bytes: 4 * 1024 * 1024 }

export class EventRing {
  readonly #limits: RingLimits
  /** The slots before `#head` are empty. */
  #events: ({ readonly event: CacheEvent; readonly at: number } | undefined)[] = []
  #head = 0
  #bytes = 0
  readonly #memoized: CacheEvent[] = []
  #memoizedBytes = 0
  #oldestResumable: number
  readonly #startMs: number
  #hasEvicted = false

  constructor(startRevision: number, nowMs: number, limits: RingLimits) {
    this.#limits = limits
    this.#startMs = nowMs
    this.#oldestResumable = startRevision
  }

  /** The oldest revision from which a watch can resume. */
  get oldestResumable(): number {
    return this.#oldestResumable
  }

  get length(): number {
    return this.#events.length - this.#head
  }

  /** Appends the events of whole revisions, oldest first. */
  append(events: readonly CacheEvent[], nowMs: number): void {
    for (const event of events) {
      this.#events.push({ event, at: nowMs })
      this.#bytes += event.retainedBytes
      this.#memoize(event)
    }
    this.#trim(nowMs)
  }

  /**
   * Whether the window was created less than `freshMs` ago and has evicted nothing. Such a window lacks the
   * recent events from before its creation.
   */
  isYoung(nowMs: number): boolean {
    return !this.#hasEvicted && nowMs - this.#startMs < this.#limits.freshMs
  }

  /** Adds all events with `after < revision <= oldestResumable` to a young window, oldest first. */
  prepend(after: number, events: readonly CacheEvent[], nowMs: number): void {
    this.#events = [...events.map((event) => ({ event, at: this.#startMs })), ...this.#events]
    for (const event of events) {
      this.#bytes += event.retainedBytes
      event.forget()
    }
    this.#oldestResumable = after
    this.#trim(nowMs)
  }

  /** Every event after `revision`. Only for `revision >= oldestResumable`. */
  since(revision: number): readonly CacheEvent[] {
    let low = this.#head
    let high = this.#events.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#events[middle]?.event.revision ?? 0) <= revision) low = middle + 1
      else high = middle
    }
    return this.#events
      .slice(low)
      .map((entry) => entry?.event)
      .filter(isDefined)
  }

  #memoize(event: CacheEvent): void {
    this.#memoized.push(event)
    this.#memoizedBytes += event.sizeBytes
    while (this.#memoized.length > memoizedMax.events || this.#memoizedBytes > memoizedMax.bytes) {
      const oldest = defined(this.#memoized.shift(), 'a memoized event')
      this.#memoizedBytes -= oldest.sizeBytes
      oldest.forget()
    }
  }

  #trim(nowMs: number): void {
    for (;;) {
      const first = this.#events[this.#head]
      if (!first) break
      const isOver = this.length > this.#limits.eventsMax || this.#bytes > this.#limits.bytesMax
      const isOld = this.length > this.#limits.eventsMin && nowMs - first.at > this.#limits.freshMs
      if (!isOver && !isOld) break
      sometimes('cacher: an event leaves the window')
      this.#oldestResumable = first.event.revision
      this.#hasEvicted = true
      this.#bytes -= first.event.retainedBytes
      this.#events[this.#head] = undefined
      this.#head += 1
    }
    if (this.#head > 256 && this.#head * 2 > this.#events.length) {
      this.#events = this.#events.slice(this.#head)
      this.#head = 0
    }
  }
}

/**
 * Broadcasts one observer's events to all viewers. The first viewer starts the observer, and it is closed
 * shortly after the last viewer disconnects.
 */
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import type { ByteSource } from '../../lib/platform/network.ts'
import { PullSource } from '../../lib/platform/async/pull-source.ts'
import type { Details, ObjectRow, StreamEvent } from './protocol.ts'
import { emptyRecording, backlogEventsOf, withStreamEvent } from './recording.ts'

/** Watches a cluster until it is closed. */
export interface DashboardObserver {
  details(object: ObjectRow): Promise<Details>
  /** Never rejects. */
  close(): Promise<void>
}

/** Starts an observer, which publishes `hello` first. */
export type Observe = (publish: (event: StreamEvent) => void) => DashboardObserver

/** A page that is reloaded within this time keeps its history. */
const lingerMs = 3_000
/** A viewer with more unread events than this is disconnected. */
const unreadMax = 500

interface Viewer {
  readonly source: PullSource
  unread: number
}

export class Feed {
  readonly #clock: Clock
  readonly #observe: Observe
  readonly #viewers = new Set<Viewer>()
  #recording = emptyRecording
  #running: { readonly observer: DashboardObserver; readonly end: AbortController } | undefined
  #linger: Timer | undefined
  #closing: Promise<unknown> = Promise.resolve()

  constructor(clock: Clock, observe: Observe) {
    this.#clock = clock
    this.#observe = observe
  }

  /** The recording so far, then every new event, until the reader cancels. */
  subscribe(): ByteSource {
    this.#linger?.cancel()
    if (this.#running === undefined) this.#start()
    const source = new PullSource({ onRead: () => (viewer.unread -= 1), onCancel: () => this.#leave(viewer) })
    const viewer: Viewer = { source, unread: 1 }
    source.push(encode(backlogEventsOf(this.#recording)))
    this.#viewers.add(viewer)
    return source
  }

  /** Undefined when the stream has no object with this uid. */
  async details(uid: string): Promise<Details | undefined> {
    const object = this.#recording.objects.get(uid)
    return object && this.#running?.observer.details(object)
  }

  async close(): Promise<void> {
    this.#linger?.cancel()
    for (const { source } of this.#viewers) source.finish()
    this.#viewers.clear()
    this.#stop()
    await this.#closing
  }

  #start(): void {
    const end = new AbortController()
    const observer = this.#observe((event) => {
      if (!end.signal.aborted) this.#publish(event)
    })
    this.#running = { observer, end }
  }

  #stop(): void {
    this.#running?.end.abort()
    this.#closing = Promise.all([this.#closing, this.#running?.observer.close()])
    this.#running = undefined
    this.#recording = emptyRecording
  }

  #publish(event: StreamEvent): void {
    this.#recording = withStreamEvent(this.#recording, event)
    const line = encode([event])
    for (const viewer of this.#viewers) {
      viewer.unread += 1
      if (viewer.unread > unreadMax) viewer.source.cancel()
      else viewer.source.push(line)
    }
  }

  #leave(viewer: Viewer): void {
    this.#viewers.delete(viewer)
    if (this.#viewers.size === 0) this.#linger = this.#clock.setTimer(lingerMs, () => this.#stop())
  }
}

function encode(events: readonly StreamEvent[]): Uint8Array {
  return new TextEncoder().encode(events.map((event) => `${JSON.stringify(event)}\n`).join(''))
}

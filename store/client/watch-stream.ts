/**
 * A native watch that appears as one continuous stream across member failures. It tracks the next expected
 * revision. Resuming from there prevents gaps, and dropping earlier events prevents duplicates.
 *
 *   detached ──attach──▶ requested ──watched──▶ attached ──member lost──▶ detached
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { type NativeMessage, parseError } from '../native-protocol.ts'
import { parseBytes, parseCount, parseList, parseOptionalBytes } from '../parse.ts'
import { decodeKeyValue } from '../mvcc/record.ts'
import { isTombstone } from '../mvcc/record.ts'
import type { MemberConnection } from './endpoint.ts'
import { StoreError, type Watch, type WatchBatch, type KeyEvent, type WatchRequest } from './store-client.ts'
import { WatchQueue } from './watch-queue.ts'

export interface WatchHost {
  /** Assigns the stream a new wire id. Messages with its old ids are ignored. */
  readonly newId: (stream: ResumableWatch) => number
  /** Picks a member to serve the watch, other than `avoid` if possible. */
  readonly route: (avoid: MemberConnection | undefined) => MemberConnection | undefined
  /** Schedules an attempt to reattach. */
  readonly attachLater: (stream: ResumableWatch) => void
  readonly onEnd: (stream: ResumableWatch) => void
}

export class ResumableWatch implements Watch {
  readonly #request: WatchRequest
  readonly #host: WatchHost
  #next: number | undefined
  #id = 0
  #at: MemberConnection | undefined
  #avoid: MemberConnection | undefined
  readonly #queue: WatchQueue
  #wantsProgress = false

  constructor(request: WatchRequest, host: WatchHost) {
    this.#request = request
    this.#host = host
    this.#next = request.startRevision
    this.#queue = new WatchQueue(() => {
      if (!this.#at) this.#host.attachLater(this)
    })
  }

  /** The id on the wire, while attached to `at`. */
  get id(): number {
    return this.#id
  }

  get at(): MemberConnection | undefined {
    return this.#at
  }

  /** Starts the watch on a member. No-op if it is already attached, full or ended. */
  attach(): void {
    if (this.#at || this.#queue.isEnded || this.#queue.isFull) return
    const endpoint = this.#host.route(this.#avoid)
    if (!endpoint) return
    this.#at = endpoint
    this.#id = this.#host.newId(this)
    const { key, rangeEnd, prevKv, progressNotify, noPut, noDelete } = this.#request
    const flags = [prevKv ?? false, progressNotify ?? false, noPut ?? false, noDelete ?? false]
    endpoint.send(['watch', this.#id, key, rangeEnd ?? null, this.#next ?? 0, ...flags])
    if (this.#wantsProgress) endpoint.send(['progress', this.#id])
  }

  /** Called when the member is lost. */
  detach(): void {
    sometimes('store client: a watch loses its member')
    this.#avoid = this.#at
    this.#at = undefined
    if (!this.#queue.isEnded) this.#host.attachLater(this)
  }

  /** Handles a message for this watch from the attached member. */
  take(message: NativeMessage): void {
    switch (message[0]) {
      case 'watched':
        this.#next ??= parseCount(message[2], 'watch start')
        return
      case 'events':
        this.#events(parseCount(message[2], 'revision'), parseList(message[3], 'events'))
        return
      case 'error':
      case 'unwatched':
        this.#refused(message)
    }
  }

  #events(revision: number, cells: readonly unknown[]): void {
    const next = this.#next ?? 0
    let sizeBytes = 0
    const events = cells.map((cell): KeyEvent => {
      const [first, second] = parseList(cell, 'event')
      const record = parseBytes(first, 'record')
      const previous = parseOptionalBytes(second, 'previous record')
      sizeBytes += record.length + (previous?.length ?? 0)
      const event = {
        type: isTombstone(record) ? ('delete' as const) : ('put' as const),
        kv: decodeKeyValue(record),
      }
      return previous ? { ...event, prevKv: decodeKeyValue(previous) } : event
    })
    const fresh = events.filter((event) => event.kv.modRevision >= next)
    if (fresh.length === 0) this.#wantsProgress = false
    this.#next = Math.max(next, revision + 1)
    this.#queue.push({ revision, events: fresh }, sizeBytes)
    if (!this.#queue.isFull) return
    this.#at?.send(['unwatch', this.#id])
    this.#at = undefined
  }

  #refused(message: NativeMessage): void {
    const { code, text, revision } = parseError(message)
    if (isMemberSpecific(code)) {
      this.detach()
      return
    }
    const wire = code === 'not-leader' ? 'no-leader' : code
    this.fail(new StoreError(wire, text, revision === undefined ? {} : { revision }))
  }

  /** Ends the watch with an error, which is delivered after any unread batches. */
  fail(error: StoreError): void {
    if (this.#queue.isEnded) return
    this.#queue.fail(error)
    this.#end()
  }

  #end(): void {
    this.#at = undefined
    this.#host.onEnd(this)
  }

  read(): Promise<WatchBatch | undefined> {
    return this.#queue.read()
  }

  requestProgress(): boolean {
    this.#wantsProgress = true
    this.#at?.send(['progress', this.#id])
    return true
  }

  cancel(): void {
    if (this.#queue.isEnded) return
    this.#at?.send(['unwatch', this.#id])
    this.#queue.cancel()
    this.#end()
  }
}

/** Whether the error is specific to one member, so that another may be able to serve the watch. */
function isMemberSpecific(code: string): boolean {
  return ['no-leader', 'closed', 'timeout', 'too-many-requests', 'corrupt'].includes(code)
}

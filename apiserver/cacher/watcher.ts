/**
 * One watch on the cache: a bounded queue between the cache, which pushes, and the response, which pulls.
 *
 *     initial events (optional, not counted)  →  [initial-events-end]  →  changes and bookmarks, by revision
 *
 * A watcher that falls behind is closed, and its client resumes from its last resourceVersion. Bookmarks go
 * through the same queue, so one at revision R is read after every selected change up to R.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { type CacheEvent, selectedEventOf, type WatcherEvent } from './cache-event.ts'

/** The number of queued changes at which a slow reader's watch is closed. */
export const queuedEventsMax = 4_096

export type WatchItem =
  | ({ readonly kind: 'event' } & WatcherEvent)
  | { readonly kind: 'bookmark'; readonly revision: number; readonly isInitialEnd: boolean }

export interface WatcherOptions {
  readonly prefix: string
  readonly matches: (object: StoredObject) => boolean
  /** Changes at or below this revision are skipped. */
  readonly afterRevision: number
  readonly wantsBookmarks: boolean
  readonly queuedEventsMax: number
  readonly log: Log
  readonly onClose: (watcher: CacheWatcher) => void
}

/** `expired`: the watch timed out. `slow`: the reader fell behind. `reset`: the cache was reloaded. */
export type WatcherEnd = 'open' | 'cancelled' | 'expired' | 'slow' | 'reset'

const batchBytes = 512 * 1024

function upToBatchBytes(items: readonly WatchItem[]): readonly WatchItem[] {
  let bytes = 0
  const last = items.findIndex(
    (item) => item.kind === 'event' && (bytes += item.object.value.length) >= batchBytes,
  )
  return last < 0 ? items : items.slice(0, last + 1)
}

export class CacheWatcher {
  readonly #options: WatcherOptions
  readonly #initial: WatchItem[] = []
  #initialAt = 0
  #queue: WatchItem[] = []
  #waiting: (() => void) | undefined
  #end: WatcherEnd = 'open'

  constructor(options: WatcherOptions) {
    this.#options = options
  }

  /** Why the watch ended, or `open`. */
  get end(): WatcherEnd {
    return this.#end
  }

  /** Adds synthetic initial events. Must be called before the first read. */
  begin(items: readonly WatchItem[]): void {
    for (const item of items) this.#initial.push(item)
  }

  /** A change from the cache, in revision order. */
  push(event: CacheEvent): void {
    if (this.#end !== 'open' || event.revision <= this.#options.afterRevision) return
    if (!event.key.startsWith(this.#options.prefix)) return
    const view = this.#viewOf(event)
    if (view) this.#enqueue({ kind: 'event', ...view })
  }

  /** Queues a bookmark, if the client allows them. */
  bookmark(revision: number, isInitialEnd = false): void {
    if (this.#end !== 'open' || !this.#options.wantsBookmarks) return
    if (revision < this.#options.afterRevision) return
    this.#enqueue({ kind: 'bookmark', revision, isInitialEnd })
  }

  /**
   * Waits for at least one item and returns all that are ready, or undefined at the end. One reader at a
   * time.
   */
  async read(batchMax: number): Promise<readonly WatchItem[] | undefined> {
    for (;;) {
      if (this.#initialAt < this.#initial.length) {
        const batch = upToBatchBytes(this.#initial.slice(this.#initialAt, this.#initialAt + batchMax))
        this.#initialAt += batch.length
        if (this.#initialAt >= this.#initial.length) this.#initial.length = this.#initialAt = 0
        return batch
      }
      if (this.#queue.length > 0)
        return this.#queue.splice(0, upToBatchBytes(this.#queue.slice(0, batchMax)).length)
      if (this.#end !== 'open') return undefined
      await new Promise<void>((resolve) => {
        this.#waiting = resolve
      })
    }
  }

  /** Ends the watch: what is queued can still be read, unless it was cancelled. Idempotent. */
  close(end: Exclude<WatcherEnd, 'open'>): void {
    if (this.#end !== 'open') return
    this.#end = end
    if (end === 'cancelled') {
      this.#queue = []
      this.#initial.length = this.#initialAt = 0
    }
    this.#options.onClose(this)
    this.#wake()
  }

  /** An object that cannot be decoded ends this watch, not the cache. */
  #viewOf(event: CacheEvent): WatcherEvent | undefined {
    try {
      return selectedEventOf(event, this.#options.matches)
    } catch (error) {
      const { log, prefix } = this.#options
      log.warn('ending a watch at an object that cannot be decoded', { prefix, error: messageOf(error) })
      this.close('reset')
      return undefined
    }
  }

  #enqueue(item: WatchItem): void {
    if (this.#queue.length >= this.#options.queuedEventsMax) {
      sometimes('cacher: a slow watcher is closed')
      this.close('slow')
      return
    }
    this.#queue.push(item)
    this.#wake()
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = undefined
    waiting?.()
  }
}

/**
 * The watch cache of one resource: its objects at one revision, kept current by one watch on the store, and a
 * window of recent changes. It serves the lists, gets and watches of all clients.
 *
 *     idle ──start──▶ loading ──list at R──▶ ready ──watch lost to compaction──▶ loading
 *
 * Guarantees:
 * - While ready, `revision` never decreases, and the objects equal the store's at that revision.
 * - A watcher receives every matching change after its start once, in revision order.
 * - A reload closes all watchers, because the changes in between are unknown.
 *
 * A reader gets the cache from `CacherSet.stale`, or from `freshObjects` if it must be current. A read before
 * the first load fails an assertion, because every object would look absent.
 */
import { tooManyRequests } from '../../lib/api/meta/status.ts'
import { type Clock, DeadlineExceeded, sleep } from '../../lib/platform/clock.ts'
import { assert, messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Log } from '../../lib/platform/log.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { prefixEnd, StoreError, type Watch, type WatchBatch } from '../../store/client/store-client.ts'
import { keyBytes, keyText, kindPrefix } from '../storage/keys.ts'
import { type CurrentObjects, readPages } from '../storage/current-objects.ts'
import { fromStore, type StoredObject } from '../storage/stored-object.ts'
import { CacheEvent } from './cache-event.ts'
import { type HistorySource, readEarlierEvents } from './earlier-events.ts'
import { EventRing } from './event-ring.ts'
import { NodeIndex, storedPodNodeName } from './node-index.ts'
import { SortedMap } from './sorted-map.ts'
import { CacheWatcher, type WatchItem } from './watcher.ts'

const podsPrefix = kindPrefix({ storagePath: 'pods' })
const reloadPauseMs = 100
/** Interval between progress requests while a caller waits for a revision. */
const progressIntervalMs = 20
/** How long to wait for events in flight if the store does not support progress requests. */
const eventsInFlightMs = 50
/**
 * The maximum number of concurrent scans in `bypass`. More would compete for the store, and keep the cache
 * from catching up.
 */
const scansMax = 2
/** Loading and catching up yield to the event loop after this many objects, or they would delay requests. */
export const objectsPerIteration = 100

/**
 * A cache of more objects than this does not keep their decoded forms, which would triple its memory. A
 * smaller one does, so that a repeated list with a selector is quick.
 */
export const decodedObjectsMax = 10_000

export interface CacherOptions extends HistorySource {
  readonly log: Log
}

export interface WatchStart {
  readonly prefix: string
  /**
   * Filters the changes, but not the initial objects. The watch's reader filters those, because decoding them
   * all at once would take too long.
   */
  readonly matches: (object: StoredObject) => boolean
  /** Set if `matches` accepts only the object with this storage key. */
  readonly key?: string | undefined
  /** Set if `matches` accepts only pods on this node. */
  readonly nodeName?: string | undefined
  /** Start with the current objects as ADDED events. */
  readonly withInitial: boolean
  /** The current objects, if they were read from the store because the cache cannot catch up. */
  readonly present?: CurrentObjects | undefined
  /**
   * Send a bookmark after the initial events. Without initial events, send it after the changes that are
   * replayed from the window.
   */
  readonly withInitialEnd: boolean
  /** Resume after this revision. If undefined, start at the current one. */
  readonly afterRevision: number | undefined
  readonly wantsBookmarks: boolean
}

/** The cache is behind and the store does not report progress, so fresh reads must go to the store. */
export class CannotCatchUp extends Error {
  readonly code = 'E_CANNOT_CATCH_UP'
  constructor(prefix: string, wanted: number, revision: number) {
    super(
      `the cache of ${prefix} is at revision ${revision}, needs ${wanted}, and the store reports no progress`,
    )
    this.name = 'CannotCatchUp'
  }
}

/** The revision from which a watch was to resume is no longer in the window. */
export class RevisionTooOld extends Error {
  readonly code = 'E_REVISION_TOO_OLD'
  readonly oldest: number
  constructor(revision: number, oldest: number) {
    super(`too old resource version: ${revision} (${oldest})`)
    this.name = 'RevisionTooOld'
    this.oldest = oldest
  }
}

export class Cacher {
  readonly #options: CacherOptions
  #objects = new SortedMap<StoredObject>()
  /**
   * A watcher of one object is stored under that object's key, a watcher of one node's pods under the node's
   * name, and any other under the empty name. Every kubelet has one of each of the first two kinds.
   */
  readonly #watchers = new NodeIndex<CacheWatcher>()
  /** The keys by node name. Only the cache of pods has this index. */
  #keysByNode: NodeIndex<string> | undefined
  readonly #waiting = new Set<() => void>()
  #ring: EventRing | undefined
  readonly #extension = new Semaphore(1)
  /**
   * The newest revision from which the store could not supply the changes. `extendWindow` does not try it or
   * an older one again. It starts at 1, because tests watch from revision 1 to provoke a 410.
   */
  #lostRevision = 1
  #revision = 0
  #changes = 0
  #watch: Watch | undefined
  #startHint: number | undefined
  #requestedAtMs = Number.NEGATIVE_INFINITY
  #requestedFor = 0
  #hasProgress = true
  #hasStopped = false
  #scans = 0
  #objectsSinceYield = 0

  constructor(options: CacherOptions) {
    this.#options = options
  }

  /** False before the first load and during a reload. */
  get isReady(): boolean {
    return this.#ring !== undefined
  }

  get clock(): Clock {
    return this.#options.clock
  }

  get revision(): number {
    return this.#revision
  }

  /** Increases whenever any object changes. Use it to invalidate derived data. */
  get changes(): number {
    return this.#changes
  }

  get watcherCount(): number {
    return this.#watchers.size
  }

  get objectCount(): number {
    return this.#objects.size
  }

  /** Start loading at this old revision, so that a first watch can resume from there. */
  hintStart(revision: number): void {
    this.#startHint ??= revision
  }

  /** Loads and watches the store until the signal aborts, then closes all watchers. */
  async run(signal: AbortSignal): Promise<void> {
    const onAbort = () => this.#watch?.cancel()
    signal.addEventListener('abort', onAbort, { once: true })
    try {
      while (!signal.aborted) {
        await this.#loadAndFollow(signal)
        this.#reset()
        if (!signal.aborted) await sleep(this.#options.clock, reloadPauseMs, signal)
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      this.#hasStopped = true
      this.#reset()
    }
  }

  get(key: string): StoredObject | undefined {
    this.#assertLoaded()
    return this.#objects.get(key)
  }

  /** Objects under `prefix` in key order, at `this.revision`. With `nodeName`, only the pods on that node. */
  list(prefix: string, nodeName?: string): readonly StoredObject[] {
    this.#assertLoaded()
    if (!nodeName) return this.#objects.withPrefix(prefix)
    const keys = [...(this.#keysByNode?.on(nodeName) ?? [])].filter((key) => key.startsWith(prefix))
    return keys
      .sort()
      .map((key) => this.#objects.get(key))
      .filter(isDefined)
  }

  /**
   * Resolves when the cache is ready and has reached `revision`.
   * @throws DeadlineExceeded, at once if the cache has been dropped; CannotCatchUp if the store does not
   * report progress; the signal's reason
   */
  async waitFor(revision: number, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    while (!this.isReady || this.#revision < revision) {
      const leftMs = startMs + stretchMs(timeoutMs, clock.slowdown()) - clock.monotonicMs()
      if (leftMs <= 0 || this.#hasStopped)
        throw new DeadlineExceeded(
          `wait for ${this.#options.prefix} at revision ${revision} (is at ${this.#revision})`,
          timeoutMs,
        )
      if (signal?.aborted) throw signal.reason
      const hasProgress = this.#pollProgress(revision)
      if (!hasProgress && this.isReady && clock.monotonicMs() - startMs >= eventsInFlightMs)
        throw new CannotCatchUp(this.#options.prefix, revision, this.#revision)
      // Poll only while the cache is ready and waits for progress. The end of a load wakes every waiter.
      const pollMs = this.isReady ? stretchMs(progressIntervalMs, clock.slowdown()) : leftMs
      await this.#nextChange(Math.min(leftMs, pollMs), signal)
    }
  }

  /**
   * Resolves when the cache is ready at a revision other than `revision`, or when the signal aborts. It does
   * not poll.
   */
  async untilChangedFrom(revision: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && (!this.isReady || this.#revision === revision))
      await this.#nextChange(undefined, signal)
  }

  /**
   * Runs a scan of the store, for a request that the cache could not serve in time. Upstream rejects all such
   * requests while the cache loads (KEP-4568).
   * @throws ApiError 429
   */
  async bypass<R>(scan: () => Promise<R>): Promise<R> {
    // Without progress notifications, scans are the only way to read fresh objects.
    if (this.#scans >= scansMax && this.#hasProgress)
      throw tooManyRequests(1, `the watch cache of ${this.#options.prefix} is loading or behind`)
    this.#scans += 1
    try {
      return await scan()
    } finally {
      this.#scans -= 1
    }
  }

  /**
   * Extends the window of recent changes back to `revision`, by reading older changes from the store. It does
   * so only shortly after a load (see `EventRing.isYoung`), and only if the store still has the changes.
   * @throws DeadlineExceeded, StoreError, the signal's reason
   */
  async extendWindow(revision: number, signal?: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const ring = this.#ring
    const isNeeded = (): boolean =>
      ring?.isYoung(clock.monotonicMs()) === true &&
      revision < ring.oldestResumable &&
      revision > this.#lostRevision
    if (!ring || !isNeeded()) return
    await this.#extension.run(async () => {
      if (!isNeeded()) return
      const events = await readEarlierEvents(this.#options, revision, ring.oldestResumable)
      sometimes('cacher: the window is extended from the store', Boolean(events?.length))
      if (events === undefined) this.#lostRevision = revision
      else if (isNeeded()) ring.prepend(revision, events, clock.monotonicMs())
    }, signal)
  }

  /** @throws RevisionTooOld when `afterRevision` is out of the window */
  watch(start: WatchStart): CacheWatcher {
    const ring = this.#ring
    if (!ring) throw new RevisionTooOld(start.afterRevision ?? 0, this.#revision)
    // Objects that were read from the store can be older than the cache, so start at their revision.
    const resumed = start.withInitial ? undefined : start.afterRevision
    const afterRevision = resumed ?? start.present?.revision ?? this.#revision
    sometimes('cacher: a watch resumes at the edge of the window', resumed === ring.oldestResumable)
    if (afterRevision < ring.oldestResumable) throw new RevisionTooOld(afterRevision, ring.oldestResumable)
    const watcher = new CacheWatcher({
      prefix: start.prefix,
      matches: start.matches,
      afterRevision,
      wantsBookmarks: start.wantsBookmarks,
      queuedEventsMax: this.#options.limits.queuedEventsMax,
      log: this.#options.log,
      onClose: (closed) => this.#watchers.delete(closed),
    })
    if (start.withInitial) watcher.begin(this.#initialItems(start))
    const { nodeName = '' } = start
    for (const event of ring.since(afterRevision)) {
      if (nodeName === '' || event.nodeNames.includes(nodeName)) watcher.push(event)
      event.previous?.forgetIfLarge()
      event.current?.forgetIfLarge()
    }
    if (start.withInitialEnd && !start.withInitial) watcher.bookmark(this.#revision, true)
    if (watcher.end === 'open') this.#watchers.add(watcher, start.key ?? nodeName)
    return watcher
  }

  /** False if the cache is behind `revision`, and its store does not report progress. */
  canReach(revision: number): boolean {
    return this.#revision >= revision || this.#pollProgress(revision)
  }

  /** Requests a progress notification, which advances the revision of an idle cache. */
  requestProgress(): void {
    this.#watch?.requestProgress()
  }

  /**
   * Sends one progress request per awaited revision, and repeats it at intervals.
   * @returns whether the store supports progress requests
   */
  #pollProgress(wanted: number): boolean {
    const now = this.#options.clock.monotonicMs()
    if (wanted <= this.#requestedFor && now - this.#requestedAtMs < progressIntervalMs)
      return this.#hasProgress
    this.#requestedAtMs = now
    this.#requestedFor = wanted
    this.#hasProgress = this.#watch?.requestProgress() ?? true
    return this.#hasProgress
  }

  /** Sends the current revision to every watcher that allows bookmarks. */
  sendBookmarks(): void {
    if (!this.isReady) return
    for (const watcher of this.#watchers.all()) watcher.bookmark(this.#revision)
  }

  /** Drops what requests have decoded since the last call, if the cache is large. */
  forgetDecoded(): void {
    if (this.#objects.size <= decodedObjectsMax) return
    for (const object of this.#objects.withPrefix(this.#options.prefix)) object.forget()
  }

  #assertLoaded(): void {
    assert(this.#changes > 0, () => `the cache of ${this.#options.prefix} is read before it is loaded`)
  }

  #initialItems(start: WatchStart): readonly WatchItem[] {
    const items: WatchItem[] = []
    const { objects, revision } = start.present ?? {
      objects: this.list(start.prefix, start.nodeName),
      revision: this.#revision,
    }
    for (const object of objects) items.push({ kind: 'event', type: 'ADDED', object, source: undefined })
    if (start.withInitialEnd) items.push({ kind: 'bookmark', revision, isInitialEnd: true })
    return items
  }

  async #loadAndFollow(signal: AbortSignal): Promise<void> {
    try {
      const revision = await this.#load(signal)
      const watch = this.#options.store.watch({
        key: keyBytes(this.#options.prefix),
        rangeEnd: prefixEnd(keyBytes(this.#options.prefix)),
        startRevision: revision + 1,
        progressNotify: true,
      })
      this.#watch = watch
      for (;;) {
        const batch = signal.aborted ? undefined : await watch.read()
        if (!batch) break
        const kvs = batch.events.map(({ kv }) => kv)
        this.#apply(batch, await fromStore(kvs, this.#options.transformer))
        if (this.#shouldYieldAfter(kvs.length)) await sleep(this.#options.clock, 0, signal)
      }
    } catch (error) {
      if (signal.aborted) return
      sometimes('cacher: the cache reloads after losing its watch')
      this.#options.log.warn('reloading the watch cache', {
        prefix: this.#options.prefix,
        error: messageOf(error),
      })
    } finally {
      this.#watch?.cancel()
      this.#watch = undefined
    }
  }

  /** Reads all objects at one revision, page by page. */
  async #load(signal: AbortSignal): Promise<number> {
    const hint = this.#startHint
    this.#startHint = undefined
    if (hint !== undefined) {
      try {
        return await this.#loadAt(hint, signal)
      } catch (error) {
        if (
          !(error instanceof StoreError) ||
          (error.code !== 'compacted' && error.code !== 'future-revision')
        )
          throw error
      }
    }
    return await this.#loadAt(undefined, signal)
  }

  async #loadAt(at: number | undefined, signal: AbortSignal): Promise<number> {
    const { clock, store, prefix, transformer, limits } = this.#options
    const objects = new SortedMap<StoredObject>()
    const keysByNode = prefix === podsPrefix ? new NodeIndex<string>() : undefined
    const pageMax = limits.storePageMax
    let revision = 0
    for await (const page of readPages(store, prefix, { at, signal, transformer, pageMax })) {
      revision = page.revision
      for (const object of page.objects) {
        objects.set(object.key, object)
        if (!keysByNode) continue
        keysByNode.add(object.key, storedPodNodeName(object))
        object.forget()
        if (this.#shouldYieldAfter(1)) await sleep(clock, 0, signal)
      }
    }
    this.#objects = objects
    this.#keysByNode = keysByNode
    this.#revision = revision
    this.#changes += 1
    this.#ring = new EventRing(revision, clock.monotonicMs(), limits.ring)
    this.#wakeWaiting()
    return revision
  }

  #shouldYieldAfter(objectCount: number): boolean {
    this.#objectsSinceYield += objectCount
    if (this.#objectsSinceYield < objectsPerIteration) return false
    this.#objectsSinceYield = 0
    return true
  }

  /** `objects` are the decrypted objects of the batch's events. */
  #apply(batch: WatchBatch, objects: readonly StoredObject[]): void {
    const events: CacheEvent[] = []
    for (const [index, { type, kv }] of batch.events.entries()) {
      const key = keyText(kv.key)
      const previous = this.#objects.get(key)
      const current = type === 'put' ? objects[index] : undefined
      if (current) this.#objects.set(key, current)
      else this.#objects.delete(key)
      if (current || previous)
        events.push(new CacheEvent({ revision: kv.modRevision, key, current, previous }))
    }
    const isNewer = batch.revision > this.#revision
    if (isNewer) this.#revision = batch.revision
    if (events.length > 0) {
      this.#changes += 1
      for (const event of events) this.#dispatch(event)
      this.#ring?.append(events, this.#options.clock.monotonicMs())
    }
    if (isNewer) this.#wakeWaiting()
  }

  #dispatch(event: CacheEvent): void {
    for (const watcher of this.#watchers.on('')) watcher.push(event)
    for (const watcher of this.#watchers.on(event.key)) watcher.push(event)
    if (this.#keysByNode === undefined) return
    this.#keysByNode.delete(event.key)
    if (event.current) this.#keysByNode.add(event.key, storedPodNodeName(event.current))
    for (const nodeName of event.nodeNames)
      for (const watcher of this.#watchers.on(nodeName)) watcher.push(event)
  }

  /** Ends all watches. Their clients resume from the last event that they received. */
  endWatches(): void {
    for (const watcher of this.#watchers.all()) watcher.close('reset')
  }

  #reset(): void {
    this.#ring = undefined
    this.endWatches()
    this.#wakeWaiting()
  }

  #wakeWaiting(): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const wake of waiting) wake()
  }

  /** Resolves at the next change of state, after `timeoutMs`, or when the signal aborts. */
  #nextChange(timeoutMs: number | undefined, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        timer?.cancel()
        this.#waiting.delete(done)
        signal?.removeEventListener('abort', done)
        resolve()
      }
      const timer = timeoutMs === undefined ? undefined : this.#options.clock.setTimer(timeoutMs, done)
      this.#waiting.add(done)
      signal?.addEventListener('abort', done, { once: true })
    })
  }
}

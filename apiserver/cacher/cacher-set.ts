/**
 * One watch cache per storage path, started on first use: a small cluster needs only a few, and an apiserver
 * is ready before any resource is loaded. A busy one starts them all (`warm-up.ts`). Kinds that share storage
 * (events) share a cache.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { type Clock, livenessClock, sleep } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { StoreClient } from '../../store/client/store-client.ts'
import { collectionPrefix, kindPrefix, type StoredKind } from '../storage/keys.ts'
import { readCurrentObjects } from '../storage/current-objects.ts'
import type { RevisionReader } from '../storage/revision-reader.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import type { ValueTransformer } from '../storage/value-transformer.ts'
import { BookmarkRequests } from './bookmark-requests.ts'
import type { CacheLimits } from './cache-limits.ts'
import { Cacher, CannotCatchUp } from './cacher.ts'

/** The time allowed for a progress notification from the store before bookmarks are sent. */
const progressSettleMs = 500
const loadWaitMs = 5_000

export class CacherSet {
  readonly limits: CacheLimits
  readonly bookmarks: BookmarkRequests
  readonly #platform: { readonly clock: Clock; readonly log: Log }
  readonly #store: StoreClient
  readonly #tasks: TaskGroup
  readonly #revisions: RevisionReader
  readonly #transformer: ValueTransformer | undefined
  /** By storage path. */
  readonly #cachers = new Map<string, Cacher>()
  readonly #abortControllers = new Map<string, AbortController>()

  constructor(
    platform: { clock: Clock; log: Log },
    store: StoreClient,
    revisions: RevisionReader,
    tasks: TaskGroup,
    {
      transformer,
      limits,
    }: { readonly transformer: ValueTransformer | undefined; readonly limits: CacheLimits },
  ) {
    this.limits = limits
    this.bookmarks = new BookmarkRequests(revisions, tasks)
    this.#transformer = transformer
    this.#revisions = revisions
    this.#platform = platform
    this.#store = store
    this.#tasks = tasks
    tasks.run('bookmarks', (signal) => this.#sendBookmarks(signal))
  }

  /** Returns the cache for a kind, starting it if necessary. A new cache loads at `resumeFrom`. */
  for(kind: { readonly storagePath: string }, resumeFrom?: number): Cacher {
    const known = this.#cachers.get(kind.storagePath)
    if (known) return known
    const prefix = kindPrefix(kind)
    const cacher = new Cacher({
      ...this.#platform,
      store: this.#store,
      prefix,
      limits: this.limits,
      transformer: this.#transformer,
    })
    if (resumeFrom !== undefined) cacher.hintStart(resumeFrom)
    this.#cachers.set(kind.storagePath, cacher)
    const drop = new AbortController()
    this.#abortControllers.set(prefix, drop)
    this.#tasks.run(`watch cache ${prefix}`, (signal) =>
      withAnySignal([signal, drop.signal], (either) => cacher.run(either)),
    )
    return cacher
  }

  /**
   * Returns the cache once it is loaded, for a reader that accepts stale objects. @throws DeadlineExceeded
   */
  async stale(kind: { readonly storagePath: string }, timeoutMs: number = loadWaitMs): Promise<Cacher> {
    const cacher = this.for(kind)
    if (!cacher.isReady) await cacher.waitFor(0, timeoutMs)
    return cacher
  }

  /** The objects of a loaded cache, in one namespace or in all. They may be stale. */
  objectsOf<T>(kind: StoredKind<T>, namespace?: string): readonly (Persisted<T> & KubeObject)[] {
    return this.for(kind)
      .list(collectionPrefix(kind, namespace))
      .map((stored) => stored.objectOf(kind))
  }

  /** Stops the cache of a kind that is no longer served, and ends its watches. */
  drop(kind: { readonly storagePath: string }): void {
    const prefix = kindPrefix(kind)
    this.#abortControllers.get(prefix)?.abort()
    this.#abortControllers.delete(prefix)
    this.#cachers.delete(kind.storagePath)
  }

  /**
   * Returns the objects under `prefix`, including every write acknowledged before this call. Uses the cache
   * if it can catch up, and otherwise the store. With `nodeName`, pods on other nodes may be omitted.
   */
  async freshObjects(
    cacher: Cacher,
    prefix: string,
    timeoutMs: number,
    nodeName?: string,
  ): Promise<readonly StoredObject[]> {
    try {
      await cacher.waitFor(await this.#revisions.current(), timeoutMs)
      return cacher.list(prefix, nodeName)
    } catch (error) {
      if (!(error instanceof CannotCatchUp)) throw error
      return (await readCurrentObjects(this.#store, prefix, { transformer: this.#transformer })).objects
    }
  }

  /** The cached object, which may be stale. Undefined if the key or the kind is not cached. */
  peek(kind: { readonly storagePath: string }, key: string): StoredObject | undefined {
    const cacher = this.#cachers.get(kind.storagePath)
    return cacher?.isReady ? cacher.get(key) : undefined
  }

  /** The running caches by storage path, in start order. */
  started(): ReadonlyMap<string, Cacher> {
    return this.#cachers
  }

  async #sendBookmarks(signal: AbortSignal): Promise<void> {
    const clock = livenessClock(this.#platform.clock)
    while (!signal.aborted) {
      await sleep(clock, this.limits.bookmarkIntervalMs - progressSettleMs, signal)
      for (const cacher of this.#cachers.values()) cacher.requestProgress()
      await sleep(clock, progressSettleMs, signal)
      for (const cacher of this.#cachers.values()) {
        cacher.sendBookmarks()
        cacher.forgetDecoded()
      }
    }
  }
}

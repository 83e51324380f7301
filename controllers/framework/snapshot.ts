/**
 * Shows several caches at one revision of the store, which is no older than the call of `take`.
 *
 * Caches that have caught up go on to receive changes, each at its own pace. A ResourceClaim could thus name
 * a pod that was created a moment ago, and that the cache of pods still lacks. So the snapshot has the
 * revision of the cache that is furthest behind, and undoes the later changes of the others.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { ApiObject, CacheChange, SharedInformer } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { CacheReaders, type ReadSet, ReaderSet, type Undone } from './reads.ts'

export interface TrackedCache<T extends ApiObject> {
  readonly informer: SharedInformer<T>
  readonly readers: CacheReaders<T>
  readonly stateReaders: ReaderSet
  /**
   * The objects are served by an aggregated apiserver, so their resourceVersions are not revisions of the
   * store.
   */
  isAggregated: boolean
}

export function trackedCache<T extends ApiObject>(informer: SharedInformer<T>): TrackedCache<T> {
  const stateReaders = new ReaderSet()
  informer.onStateChange(() => stateReaders.wake())
  return { informer, readers: new CacheReaders(informer.stale), stateReaders, isAggregated: false }
}

/**
 * The number of attempts to take a snapshot. The changes of a list cannot be partly undone, so if a cache has
 * listed, all caches catch up again. With an apiserver that supports only lists, that could go on for long.
 * The reconcile then fails, and is retried after its backoff.
 */
const attemptsMax = 3

export class CacheSnapshot {
  readonly #recordings = new Map<TrackedCache<ApiObject>, Recording>()

  /**
   * The changes that the snapshot hides in this cache. Undefined if the cache is not part of the snapshot.
   */
  undoneIn<T extends ApiObject>(cache: TrackedCache<T>): Undone<T> | undefined {
    return trusted(this.#recordings.get(trusted(cache))?.undone)
  }

  /**
   * Adds `further` caches, and moves the snapshot to a current revision.
   * @throws ApiError if a cache cannot catch up, or if lists keep the caches from having a common revision;
   * the signal's reason
   */
  async take(further: Iterable<TrackedCache<ApiObject>>, signal: AbortSignal): Promise<void> {
    const caches = [...this.#recordings.keys(), ...further]
    for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
      this.release(undefined)
      for (const cache of caches) this.#recordings.set(cache, new Recording(cache))
      await Promise.all(caches.map(({ informer }) => informer.current(signal)))
      const stored = caches.filter(({ isAggregated }) => !isAggregated)
      const revision = Math.min(...stored.map(({ informer }) => Number(informer.stale.resourceVersion())))
      const recordings = [...this.#recordings.values()]
      const isExact = recordings.every((recording) => recording.canReturnTo(revision))
      sometimes('controllers: a list makes the caches catch up again', !isExact)
      if (isExact) return recordings.forEach((recording) => recording.returnTo(revision))
    }
    throw serviceUnavailable(`the caches have no common revision after ${attemptsMax} lists`)
  }

  /** Wakes `reader` when the state of one of the snapshot's caches changes. */
  wakeOnStateChange(reader: ReadSet | undefined): void {
    for (const { stateReaders } of this.#recordings.keys()) stateReaders.add(reader)
  }

  /** Empties the snapshot, and wakes `reader` if the snapshot has hidden a change from it. */
  release(reader: ReadSet | undefined): void {
    for (const [{ readers }, { stop, undone }] of this.#recordings) {
      stop()
      if (reader) readers.wakeForUndone(reader, undone)
    }
    this.#recordings.clear()
  }
}

/** The changes of one cache since it was asked to catch up. */
class Recording {
  readonly undone = new Map<string, Pick<CacheChange<ApiObject>, 'before' | 'after'>>()
  readonly stop: () => void
  /** Undefined after `returnTo`, when every further change is undone at once. */
  #changes: CacheChange<ApiObject>[] | undefined = []

  constructor({ informer, isAggregated }: TrackedCache<ApiObject>) {
    this.stop = informer.record((change) => {
      if (!this.#changes) this.#undo(change)
      else if (!isAggregated) this.#changes.push(change)
    })
  }

  canReturnTo(revision: number): boolean {
    return !this.#changes?.some((change) => change.isListed && change.revision > revision)
  }

  returnTo(revision: number): void {
    for (const change of this.#changes ?? []) if (change.revision > revision) this.#undo(change)
    sometimes('controllers: a snapshot hides the changes of a cache that is ahead', this.undone.size > 0)
    this.#changes = undefined
  }

  #undo(change: CacheChange<ApiObject>): void {
    const { before } = this.undone.get(change.key) ?? change
    this.undone.set(change.key, { before, after: change.after })
  }
}

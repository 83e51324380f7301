/**
 * An informer whose reader must say how old the data may be (docs/decisions/caches.md).
 *
 * A watch can fall behind without any error, so a cache never knows by itself that it is current. It is
 * current only for a reader that has just made it catch up. To catch up, the cache uses the first of these
 * that the apiserver supports: a bookmark on the open watch, a new watch with `CatchUp`, or a new list.
 */
import { ApiError, isNotFound, serviceUnavailable } from '../api/meta/status.ts'
import { assert, AssertionFailed, messageOf } from '../platform/assert.ts'
import { DeadlineExceeded, type Timer } from '../platform/clock.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import { deadlinesMs, silencesMs, StallRecord } from '../platform/timeouts/liveness.ts'
import { untilAborted, withAnySignal } from '../platform/async/signals.ts'
import { stretched } from '../platform/timeouts/slowdown.ts'
import type { TaskGroup } from '../platform/async/tasks.ts'
import type { ApiObject, ClientPlatform, WatchStream } from './api-client.ts'
import { coalesceReads } from './coalesced-reads.ts'
import { compacting } from './compacting.ts'
import { Cache, type CacheChange, type Informer, type InformerHandler } from './informer.ts'
import { type ReflectorOptions, type ReflectorTarget, runReflector } from './reflector.ts'

/**
 * Only a `loaded` cache follows its collection. In any other state, an object that is missing from the cache
 * may still exist. `failing` stands for every error but 403 and 404, and for a watch that stays silent while
 * a reader waits for it.
 */
export type CacheState = 'loading' | 'loaded' | 'not served' | 'forbidden' | 'failing'

export interface SharedInformer<T> extends Pick<Informer<T>, 'hasSynced' | 'onChange'> {
  state(): CacheState
  /** Calls `listener` after each later change of the state. */
  onStateChange(listener: () => void): void
  /**
   * Resolves when the cache includes every write that was acknowledged before this call. Only then does the
   * absence of an object prove anything. Concurrent callers share one request.
   * @throws ApiError if the attempt fails or times out; the signal's reason
   */
  current(signal: AbortSignal): Promise<Informer<T>>
  /**
   * The whole collection as it was at some time. A read before the first list fails an assertion, except in a
   * handler, because the handlers of one informer begin while others still load. If an optional kind is not
   * served or is forbidden, such a read throws ApiError 503.
   */
  readonly stale: Informer<T>
  /** Like `stale`, but empty until the first list. It suits a reader that only uses what it finds. */
  readonly orEmpty: Informer<T>
  /**
   * If a reader has timed out waiting for the watch, makes the cache's next restart begin with a new list.
   */
  listIfSilent(): void
  /** Calls `recorder` for each later change. Returns a function that removes it. */
  record(recorder: (change: CacheChange<T>) => void): () => void
}

/** What the informers of one factory share. */
export interface InformerGroup {
  readonly platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>
  readonly tasks: TaskGroup
  readonly onSynced: () => void
  /** How many calls that run event handlers are on the stack. It is above 0 while a handler runs. */
  handlerDepth: number
}

/**
 * A cache is `delayed` a few seconds after one failure, and `broken` only after several. Only `broken` makes
 * a leader resign. An overloaded apiserver is slow even to fail, so it seldom causes a resignation, which
 * would only add to its load.
 */
export type StallDegree = 'delayed' | 'broken'
/** The failures that make a cache `broken`. This many fit into `deadlinesMs.stall` if each is immediate. */
const brokenFailuresMin = 5
/** A watch is reopened if it delivers nothing for this long while a requested bookmark is outstanding. */
const bookmarkSilenceMs = 2000

export interface CacheSource<T> extends Omit<ReflectorOptions<T>, 'target' | 'progress' | 'catchUpFrom'> {
  /**
   * The objects are served by an aggregated apiserver, which supports neither requested bookmarks nor
   * `CatchUp`.
   */
  readonly isAggregated?: boolean
}

/** The attempt to catch up that is in flight. */
interface Attempt {
  readonly end: (failure?: unknown) => void
  timer: Timer | undefined
  /**
   * What the attempt waits for. `revision`: the response to the request for a bookmark. A number: the cache
   * must reach that revision. `new watch`: a restarted reflector must catch up.
   */
  awaited: 'revision' | number | 'new watch'
}

/** A cache and the reflector that feeds it. */
export class ReflectedCache<T extends ApiObject> implements SharedInformer<T> {
  readonly stale: Informer<T>
  readonly orEmpty: Informer<T>
  readonly #group: InformerGroup
  #source: CacheSource<T>
  #state: CacheState = 'loading'
  readonly #stateListeners: (() => void)[] = []
  readonly #cache: Cache<T>
  readonly #progress: StallRecord
  readonly #sharedAttempt = coalesceReads<void, void>(() => this.#attemptCatchUp())
  #reflector: AbortController | undefined
  #watch: WatchStream<T> | undefined
  #attempt: Attempt | undefined
  /** If false, the next reflector begins with a list. */
  #canResume = false
  /** An attempt has timed out, and the cache has not caught up since. */
  #isSilent = false
  /** The last attempt has timed out, and no reader has asked since. */
  #hasJustTimedOut = false
  /** The calls of `catchUp` that have not finished. */
  #catchUpCount = 0

  constructor(group: InformerGroup, source: CacheSource<T>) {
    const { platform, tasks, onSynced } = group
    const { name } = source
    this.#group = group
    this.#source = source

    this.#progress = new StallRecord(platform.clock)
    this.#cache = new Cache<T>({
      onSynced,
      onHandlerError: (error) =>
        error instanceof AssertionFailed
          ? tasks.run(`handler of ${name}`, () => Promise.reject(error))
          : platform.log.error('an informer handler failed', { resource: name, error }),
    })
    this.orEmpty = this.#viewOf(() => this.#cache)
    this.stale = this.#viewOf(() => {
      const isLoaded = this.#cache.resourceVersion() !== undefined
      if (!isLoaded && this.isOptionalAndUnavailable) throw serviceUnavailable(`${name} is ${this.#state}`)
      assert(isLoaded || group.handlerDepth > 0, () => `the cache of ${name} is read before it is loaded`)
      return this.#cache
    })
  }

  async current(signal: AbortSignal): Promise<Informer<T>> {
    await untilAborted(this.#becomeCurrent(), signal)
    return this.stale
  }

  hasSynced(): boolean {
    return this.#catchUpCount === 0 && (this.#cache.hasSynced() || this.isOptionalAndUnavailable)
  }

  /** The kind is optional, and is not served or is forbidden. Nothing waits for such a cache. */
  get isOptionalAndUnavailable(): boolean {
    return this.#source.isOptional === true && ['not served', 'forbidden'].includes(this.#state)
  }

  listIfSilent(): void {
    if (this.#isSilent) this.#canResume = false
  }

  state(): CacheState {
    return this.#state
  }

  onStateChange(listener: () => void): void {
    this.#stateListeners.push(listener)
  }

  /**
   * Follows the same objects at another source, such as a new version of their CRD. The handlers get the
   * differences when its list has arrived.
   */
  follow(source: CacheSource<T>): void {
    this.#source = source
    this.#canResume = false
    this.#enter('loading')
    this.#restart()
  }

  /** Ends the watch of a kind that has been removed. `follow` resumes it. */
  stop(): void {
    this.#reflector?.abort()
    this.#watch = undefined
    this.#attempt?.end(serviceUnavailable(`${this.#source.name} is not served`))
    this.#enter('not served')
  }

  onChange(handler: InformerHandler<T>): () => void {
    return this.#runningHandlers(() => this.#cache.onChange(handler))
  }

  record(recorder: (change: CacheChange<T>) => void): () => void {
    return this.#cache.record(recorder)
  }

  /** Starts or restarts the reflector. `hasSynced` is false until the cache includes every earlier write. */
  sync(): void {
    this.#cache.markStale()
    this.#restart()
  }

  /** Gives the guarantee of `sync`, but keeps the open watch if a bookmark arrives on it. */
  catchUp(): void {
    this.#catchUpCount += 1
    this.#progress.succeeded()
    void this.#becomeCurrent()
      .catch(() => (this.isOptionalAndUnavailable ? undefined : this.sync()))
      .then(() => {
        this.#catchUpCount -= 1
        this.#group.onSynced()
      })
  }

  /**
   * Describes the problem while the cache's lists or watches keep failing, or while its watch stays silent
   * although a reader waits. Otherwise undefined.
   */
  stall(degree: StallDegree = 'delayed'): string | undefined {
    const { reason, failureCount } = this.#progress
    if (degree === 'broken' && failureCount < brokenFailuresMin) return undefined
    if (reason) return `cannot list or watch ${this.#source.name}: ${reason}`
    return this.#isSilent ? `cannot update the cache of ${this.#source.name}: its watch is silent` : undefined
  }

  #becomeCurrent(): Promise<void> {
    this.#hasJustTimedOut = false
    return this.#sharedAttempt()
  }

  async #attemptCatchUp(): Promise<void> {
    const { signal } = this.#group.tasks
    signal.throwIfAborted()
    // Readers that were queued behind an attempt that has timed out fail at once, instead of waiting for a
    // second timeout.
    if (this.#hasJustTimedOut) throw serviceUnavailable(this.stall() ?? `${this.#source.name} is silent`)
    const { promise, resolve: end } = Promise.withResolvers<unknown>()
    const attempt: Attempt = { end, timer: undefined, awaited: 'revision' }
    this.#attempt = attempt
    this.#limit(attempt)
    this.#askForBookmark(attempt).catch(end)
    const failure = await untilAborted(promise, signal).finally(() => attempt.timer?.cancel())
    this.#attempt = undefined
    if (failure instanceof ApiError) throw failure
    if (failure !== undefined)
      throw serviceUnavailable(`cannot update the cache of ${this.#source.name}: ${messageOf(failure)}`)
  }

  async #askForBookmark(attempt: Attempt): Promise<void> {
    const revision = this.#source.isAggregated ? undefined : await this.#watch?.requestBookmark?.()
    if (this.#attempt !== attempt || attempt.awaited === 'new watch') return
    sometimes('informer: a watch is opened again in order to catch up', revision === undefined)
    if (revision === undefined) return this.#restart()
    attempt.awaited = revision
    // A new leader does nothing until its caches have caught up, so it reopens a silent watch sooner.
    const silenceMs = this.#catchUpCount > 0 ? silencesMs.requests : bookmarkSilenceMs
    this.#whenSilent(attempt, silenceMs, () => this.#restart())
    this.#noteProgress(false)
  }

  /**
   * Calls `then` once the cache has not advanced for `silenceMs`. The timer restarts if the cache has
   * advanced, so working through a long backlog does not count as silence.
   */
  #whenSilent(attempt: Attempt, silenceMs: number, then: () => void): void {
    const version = this.#cache.resourceVersion()
    attempt.timer?.cancel()
    attempt.timer = stretched(this.#group.platform.clock).setTimer(silenceMs, () =>
      this.#cache.resourceVersion() === version ? then() : this.#whenSilent(attempt, silenceMs, then),
    )
  }

  #limit(attempt: Attempt): void {
    this.#whenSilent(attempt, deadlinesMs.request, () => {
      sometimes('informer: a reader gives up on a silent watch')
      this.#isSilent = true
      this.#hasJustTimedOut = true
      this.#enter('failing')
      attempt.end(new DeadlineExceeded('waiting for the watch', deadlinesMs.request))
      // Open a new watch. It reports when it has caught up, which clears `#isSilent` even if no reader is
      // waiting by then.
      if (attempt.awaited !== 'new watch') this.#restart()
    })
  }

  /** `hasCaughtUp`: the cache includes every write that preceded the last `#restart`. */
  #noteProgress(hasCaughtUp: boolean): void {
    const awaited = this.#attempt?.awaited
    const isReached = typeof awaited === 'number' && Number(this.#cache.resourceVersion()) >= awaited
    if (isReached || (hasCaughtUp && awaited === 'new watch')) this.#attempt?.end()
    if (!isReached && !hasCaughtUp) return
    this.#isSilent = false
    this.#enter('loaded')
  }

  #enter(state: CacheState): void {
    if (state === this.#state) return
    this.#state = state
    for (const listener of this.#stateListeners) listener()
    if (state !== 'loaded') this.#group.onSynced()
  }

  #restart(): void {
    const { platform, tasks } = this.#group
    if (this.#attempt) {
      this.#attempt.awaited = 'new watch'
      this.#limit(this.#attempt)
    }
    this.#watch = undefined
    this.#reflector?.abort()
    this.#reflector = new AbortController()
    const ending = this.#reflector.signal
    const canCatchUp = !this.#source.isAggregated && this.#canResume
    const options: ReflectorOptions<T> = {
      ...this.#source,
      client: this.#client(ending),
      target: this.#target(),
      progress: this.#progress,
      catchUpFrom: canCatchUp ? this.#cache.resourceVersion() : undefined,
    }
    tasks.run(`reflector ${options.name}`, (signal) =>
      withAnySignal([signal, ending], (either) => runReflector(platform, options, either)),
    )
  }

  /** The client of one reflector, which tells this cache about its lists and its open watch. */
  #client(ending: AbortSignal): ReflectorOptions<T>['client'] {
    const { list, watch } = compacting(this.#source.client, this.#cache)
    return {
      // Stop the attempt's timer, because each page has its own deadline. A single deadline for all pages
      // could restart a long list forever.
      list: (page) => {
        this.#attempt?.timer?.cancel()
        return list(page)
      },
      watch: async (options) => {
        const stream = await watch(options)
        if (!ending.aborted) this.#watch = stream
        if (!ending.aborted && !this.#isSilent) this.#enter('loaded')
        const cancel = (): void => {
          stream.cancel()
          if (this.#watch !== stream) return
          this.#watch = undefined
          // The bookmark that the attempt has requested would have arrived on this watch, so the attempt
          // needs a new one.
          if (this.#attempt && this.#attempt.awaited !== 'new watch') this.#restart()
        }
        return { read: stream.read, cancel }
      },
    }
  }

  #target(): ReflectorTarget<T> {
    return {
      replace: (items, version) => {
        this.#canResume = true
        this.#runningHandlers(() => this.#cache.replace(items, version))
        this.#noteProgress(true)
      },
      apply: (event) => {
        this.#runningHandlers(() => this.#cache.apply(event))
        this.#noteProgress(event.type === 'BOOKMARK' && event.isInitialEventsEnd)
      },
      fail: (error) => {
        this.#enter(stateAfter(error))
        this.#attempt?.end(error)
      },
    }
  }

  #runningHandlers<R>(work: () => R): R {
    this.#group.handlerDepth += 1
    try {
      return work()
    } finally {
      this.#group.handlerDepth -= 1
    }
  }

  #viewOf(readable: () => Cache<T>): Informer<T> {
    return {
      get: (namespace, name) => readable().get(namespace, name),
      list: (namespace) => readable().list(namespace),
      byIndex: (index, value) => readable().byIndex(index, value),
      addIndex: (name, valuesOf) => this.#cache.addIndex(name, valuesOf),
      resourceVersion: () => this.#cache.resourceVersion(),
      hasSynced: () => this.hasSynced(),
      onChange: (handler) => this.onChange(handler),
    }
  }
}

function stateAfter(error: unknown): CacheState {
  if (isNotFound(error)) return 'not served'
  return error instanceof ApiError && error.code === 403 ? 'forbidden' : 'failing'
}

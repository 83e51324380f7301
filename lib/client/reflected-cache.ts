/**
 * An informer whose reader must say how old the data may be (docs/decisions/caches.md).
 *
 * A watch can fall behind without any error, so a cache never knows by itself that it is current. It is
 * current only for a reader that has just made it catch up.
 */
import { ApiError, serviceUnavailable } from '../api/meta/status.ts'
import { assert, AssertionFailed, messageOf } from '../platform/assert.ts'
import { DeadlineExceeded, type Timer } from '../platform/clock.ts'
import { deferred } from '../platform/async/deferred.ts'
import { deadlinesMs, StallRecord } from '../platform/timeouts/liveness.ts'
import { untilAborted, withAnySignal } from '../platform/async/signals.ts'
import { stretched } from '../platform/timeouts/slowdown.ts'
import type { TaskGroup } from '../platform/async/tasks.ts'
import type { ApiObject, ClientPlatform } from './api-client.ts'
import { coalesceReads } from './coalesced-reads.ts'
import { compacting } from './compacting.ts'
import { Cache, type Informer, type InformerHandler } from './informer.ts'
import { type ReflectorOptions, type ReflectorTarget, runReflector } from './reflector.ts'

export interface SharedInformer<T> extends Pick<Informer<T>, 'hasSynced' | 'onChange'> {
  /**
   * Resolves when the cache includes every write that was acknowledged before this call. Only then does the
   * absence of an object prove anything. Concurrent callers share one request.
   * @throws ApiError if the attempt fails or times out; the signal's reason
   */
  current(signal: AbortSignal): Promise<Informer<T>>
  /**
   * The whole collection as it was at some time. A read before the first list fails an assertion, except in a
   * handler, because the handlers of one informer begin while others still load.
   */
  readonly stale: Informer<T>
  /** Like `stale`, but empty until the first list. It suits a reader that only uses what it finds. */
  readonly orEmpty: Informer<T>
}

/** What the informers of one factory share. */
export interface InformerGroup {
  readonly platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>
  readonly tasks: TaskGroup
  readonly onSynced: () => void
  /** The number of calls on the stack that run handlers. */
  handlerDepth: number
}

/**
 * A cache is `delayed` a few seconds after one failure, and `broken` only after several. An overloaded
 * apiserver is slow even to fail, so it seldom makes a leader resign, which would only add to its load.
 */
export type StallDegree = 'delayed' | 'broken'
/** If each attempt fails at once, this many fit into `deadlinesMs.stall`. */
const brokenFailuresMin = 5

type Source<T> = Omit<ReflectorOptions<T>, 'target' | 'progress' | 'catchUpFrom'>

/** A cache and the reflector that feeds it. */
export class ReflectedCache<T extends ApiObject> implements SharedInformer<T> {
  readonly stale: Informer<T>
  readonly orEmpty: Informer<T>
  readonly #group: InformerGroup
  readonly #source: Source<T>
  readonly #cache: Cache<T>
  readonly #progress: StallRecord
  readonly #catchUp = coalesceReads<void, void>(() => this.#attemptCatchUp())
  #reflector: AbortController | undefined
  /** The attempt to catch up that is in flight. */
  #attempt: { readonly end: (failure?: unknown) => void; readonly deadline: Timer } | undefined

  constructor(group: InformerGroup, source: Source<T>) {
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
      assert(isLoaded || group.handlerDepth > 0, () => `the cache of ${name} is read before it is loaded`)
      return this.#cache
    })
  }

  async current(signal: AbortSignal): Promise<Informer<T>> {
    await untilAborted(this.#catchUp(), signal)
    return this.stale
  }

  hasSynced(): boolean {
    return this.#cache.hasSynced()
  }

  onChange(handler: InformerHandler<T>): () => void {
    return this.#runningHandlers(() => this.#cache.onChange(handler))
  }

  /** Starts or restarts the reflector. `hasSynced` is false until the cache includes every earlier write. */
  sync(): void {
    this.#cache.markStale()
    this.#progress.succeeded()
    this.#restart()
  }

  /** Set while its lists or watches keep failing. */
  stall(degree: StallDegree = 'delayed'): string | undefined {
    const { reason, failureCount } = this.#progress
    if (degree === 'broken' && failureCount < brokenFailuresMin) return undefined
    return reason && `cannot list or watch ${this.#source.name}: ${reason}`
  }

  async #attemptCatchUp(): Promise<void> {
    const { platform, tasks } = this.#group
    tasks.signal.throwIfAborted()
    const { promise, resolve: end } = deferred<unknown>()
    const deadline = stretched(platform.clock).setTimer(deadlinesMs.request, () =>
      end(new DeadlineExceeded('waiting for the watch', deadlinesMs.request)),
    )
    this.#attempt = { end, deadline }
    this.#restart()
    const failure = await untilAborted(promise, tasks.signal).finally(() => deadline.cancel())
    this.#attempt = undefined
    if (failure instanceof ApiError) throw failure
    if (failure !== undefined)
      throw serviceUnavailable(`cannot update the cache of ${this.#source.name}: ${messageOf(failure)}`)
  }

  #restart(): void {
    const { platform, tasks } = this.#group
    this.#reflector?.abort()
    this.#reflector = new AbortController()
    const ending = this.#reflector.signal
    const version = this.#cache.resourceVersion()
    const { list, watch } = compacting(this.#source.client, this.#cache)
    const options: ReflectorOptions<T> = {
      ...this.#source,
      client: {
        watch,
        // Each page has its own deadline. With one for all pages, a long list could be restarted forever.
        list: (page) => {
          this.#attempt?.deadline.cancel()
          return list(page)
        },
      },
      target: this.#target(),
      progress: this.#progress,
      catchUpFrom: Number(version) === 0 ? undefined : version,
    }
    tasks.run(`reflector ${options.name}`, (signal) =>
      withAnySignal([signal, ending], (either) => runReflector(platform, options, either)),
    )
  }

  #target(): ReflectorTarget<T> {
    return {
      replace: (items, version) => {
        this.#runningHandlers(() => this.#cache.replace(items, version))
        this.#attempt?.end()
      },
      apply: (event) => {
        this.#runningHandlers(() => this.#cache.apply(event))
        if (event.type === 'BOOKMARK' && event.isInitialEventsEnd) this.#attempt?.end()
      },
      fail: (error) => this.#attempt?.end(error),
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

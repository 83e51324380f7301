/**
 * The barrier for a controller that depends on every kind, as the garbage collector does. In a healthy
 * cluster it costs one request for bookmarks, however many kinds there are.
 *
 * One broken kind must not stop such a controller for good. When a cache fails to catch up, an *outage* of
 * its kind begins, and one task retries the cache until it succeeds. Each caller says how long it will wait
 * for a kind (`Patience`), and that time counts from the start of the outage. Once the outage has lasted
 * longer, the caller is told at once that the kind is missing.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { type ApiObject, coalesceReads, type SharedInformer } from '../../lib/client/index.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type Clock, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { backoffMs, deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { DiscoveredKinds } from './discovered-kinds.ts'

/**
 * How long Kubernetes' garbage collector waits for a kind. Every caller waits this long for a kind in
 * `commonKinds`.
 */
export const kindWaitMs = 30_000
const retries = { baseMs: 250, maxMs: 10_000 }

/**
 * How long a caller waits for a kind. Concurrent calls that pass the same `Patience` object share their
 * requests.
 */
export interface Patience {
  /** Names the caller in `skedia status`, such as `a foreground deletion`. */
  readonly purpose: string
  /** The wait for a discovered kind. */
  readonly waitMs: number
  /**
   * Whether to list the kinds of aggregated APIs again, which is the only way to prove that their caches are
   * current. If false, their open watches are trusted, as in Kubernetes.
   */
  readonly listsAggregated: boolean
}

/** Something that must catch up: a kind, or an unavailable API whose kinds are unknown. */
interface Needed {
  /** `resource.group`, or `group/version`. */
  readonly name: string
  readonly current: (signal: AbortSignal) => Promise<unknown>
}

interface Outage {
  sinceMs: number
  /** Resolves with the number of the attempt that ended the outage. */
  readonly ended: Promise<number>
}

export function resourceName({ group, resource }: Pick<Resource, 'group' | 'resource'>): string {
  return group === '' ? resource : `${resource}.${group}`
}

export class AllKinds {
  readonly discovered: DiscoveredKinds
  readonly #clock: Clock
  readonly #tasks: TaskGroup
  readonly #common: readonly Needed[]
  readonly #outages = new Map<string, Outage>()
  /** Numbers the attempts to end an outage. */
  #attemptCount = 0
  readonly #waits = new Set<{ readonly text: string; readonly sinceMs: number }>()

  /**
   * Resolves when the handlers have seen every write from before the call. The result names the kinds and
   * APIs for which that could not be ensured.
   * @throws ApiError or NetworkError if the kinds cannot be discovered
   */
  readonly catchUp: (patience: Patience) => Promise<readonly string[]> = coalesceReads((patience) =>
    this.#catchUp(patience),
  )

  constructor(
    clock: Clock,
    tasks: TaskGroup,
    discovered: DiscoveredKinds,
    common: ReadonlyMap<Resource, SharedInformer<Persisted<ApiObject>>>,
  ) {
    this.discovered = discovered
    this.#clock = clock
    this.#tasks = tasks
    this.#common = [...common].map(([resource, informer]) => awaitedKind(resource, informer))
    // Begin outages even while no caller waits, so that the first deletion after a kind has long been broken
    // is not delayed.
    discovered.onDiscovery(() => {
      for (const api of discovered.unknownApis())
        this.#beginOutage(this.#awaitedApi(api), clock.monotonicMs())
      for (const { resource, cache } of discovered.served())
        if (!['loading', 'loaded'].includes(cache.informer.state()))
          this.#beginOutage(awaitedKind(resource, cache.informer), clock.monotonicMs())
    })
  }

  get hasOutage(): boolean {
    return this.#outages.size > 0
  }

  /** Describes each wait that has lasted for several seconds. */
  waits(): readonly string[] {
    const nowMs = this.#clock.monotonicMs()
    return [...this.#waits]
      .filter(({ sinceMs }) => nowMs - sinceMs >= deadlinesMs.stall)
      .map(({ text }) => text)
  }

  async #catchUp(patience: Patience): Promise<readonly string[]> {
    const done = new Set<string>()
    const missing: string[] = []
    const wait = async (awaited: Needed): Promise<void> => {
      done.add(awaited.name)
      if (!(await this.#wait(awaited, patience))) missing.push(awaited.name)
    }
    await this.discovered.catchUp()
    // Discover again, because an aggregated apiserver can add a kind without any change to its APIService.
    if (patience.listsAggregated) await this.discovered.discover()
    // Repeat, because an API that becomes available during the wait adds further kinds.
    for (;;) {
      const left = this.#awaited(patience).filter(({ name }) => !done.has(name))
      if (left.length === 0) return missing.toSorted()
      await Promise.all(left.map(wait))
    }
  }

  #awaited({ listsAggregated }: Pick<Patience, 'listsAggregated'>): readonly Needed[] {
    const kinds = this.discovered
      .served()
      .filter(({ cache }) => listsAggregated || !cache.isAggregated || cache.informer.state() !== 'loaded')
      .map(({ resource, cache }) => awaitedKind(resource, cache.informer))
    return [...this.#common, ...kinds, ...this.discovered.unknownApis().map((api) => this.#awaitedApi(api))]
  }

  #awaitedApi(name: string): Needed {
    const current = async (): Promise<void> => {
      await this.discovered.discover()
      if (this.discovered.unknownApis().includes(name)) throw serviceUnavailable(`${name} is unavailable`)
    }
    return { name, current }
  }

  /** Waits until `awaited` has caught up. Returns false if the caller's time limit passes first. */
  async #wait(awaited: Needed, patience: Patience): Promise<boolean> {
    const waitMs = this.#common.includes(awaited) ? kindWaitMs : patience.waitMs
    const { signal } = this.#tasks
    const startMs = this.#clock.monotonicMs()
    const wait = {
      text: `${patience.purpose} waits up to ${waitMs / 1000} s for ${awaited.name}`,
      sinceMs: startMs,
    }
    const earlierCount = this.#attemptCount
    this.#waits.add(wait)
    try {
      for (;;) {
        const outage = this.#outages.get(awaited.name)
        const leftMs = Math.min(startMs, outage?.sinceMs ?? startMs) + waitMs - this.#clock.monotonicMs()
        sometimes('controllers: a kind that cannot be read is given up', leftMs <= 0)
        if (leftMs <= 0) return false
        const work = outage ? untilAborted(outage.ended, signal) : awaited.current(signal)
        if (!(await this.#succeeds(work, leftMs))) this.#beginOutage(awaited, startMs)
        else if (!outage || (await outage.ended) > earlierCount) return true
      }
    } finally {
      this.#waits.delete(wait)
    }
  }

  async #succeeds(work: Promise<unknown>, withinMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const timer = this.#clock.setTimer(withinMs, () => resolve(false))
    work.then(
      () => resolve(true),
      () => resolve(false),
    )
    const isDone = await promise
    timer.cancel()
    this.#tasks.signal.throwIfAborted()
    return isDone
  }

  #beginOutage(awaited: Needed, sinceMs: number): void {
    if (this.#outages.has(awaited.name)) return
    const { promise: ended, resolve } = Promise.withResolvers<number>()
    const outage = { sinceMs, ended }
    this.#outages.set(awaited.name, outage)
    this.#tasks.run(`outage of ${awaited.name}`, async (signal) => {
      for (let count = 0; ; count += 1) {
        this.#attemptCount += 1
        const attempt = this.#attemptCount
        if (await this.#isOver(awaited, outage, signal)) {
          this.#outages.delete(awaited.name)
          return resolve(attempt)
        }
        await sleep(pollingClock(this.#clock), backoffMs(retries, count), signal)
      }
    })
  }

  async #isOver({ name }: Needed, outage: Outage, signal: AbortSignal): Promise<boolean> {
    try {
      await this.discovered.catchUp()
    } catch {
      // The apiserver itself is failing, which says nothing about this kind, so restart the outage's clock.
      outage.sinceMs = this.#clock.monotonicMs()
      return false
    }
    const awaited = this.#awaited({ listsAggregated: true }).find((each) => each.name === name)
    try {
      await awaited?.current(signal)
      return true
    } catch {
      return false
    }
  }
}

function awaitedKind(resource: Resource, informer: SharedInformer<Persisted<ApiObject>>): Needed {
  const current = (signal: AbortSignal): Promise<unknown> => {
    // If the watch is silent, try a list. A kind counts as missing only if that fails too.
    informer.listIfSilent()
    return informer.current(signal)
  }
  return { name: resourceName(resource), current }
}

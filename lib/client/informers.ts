/**
 * One shared informer per collection and selector (client-go's SharedInformerFactory).
 */
import type { Resource } from '../api/kind.ts'
import type { Persisted } from '../api/persisted.ts'
import type { TaskGroup } from '../platform/async/tasks.ts'
import type { ComponentClient, ApiObject, ClientPlatform, CollectionOptions } from './api-client.ts'
import {
  type CacheSource,
  type InformerGroup,
  ReflectedCache,
  type SharedInformer,
  type StallDegree,
} from './reflected-cache.ts'
import { trusted } from '../api/meta/json.ts'

export interface InformerScope extends CollectionOptions {
  readonly namespace?: string | undefined
  /**
   * Set this for a kind that an older apiserver may not serve, or may forbid. While the kind is
   * unavailable for one of those reasons, `waitForSync` does not wait for this informer.
   */
  readonly isOptional?: boolean
}

export interface Informers {
  /**
   * Returns the collection's shared informer. It is created on first use, and runs once `start` has been
   * called.
   */
  for<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): SharedInformer<Persisted<T>>
  /**
   * Returns an informer for the metadata of a kind that can change its version or disappear. The informer
   * does not run until you call its `follow`, and the other methods here ignore it.
   */
  discovered(resource: Resource): DiscoveredInformer
  /** Starts all informers, including those created later. */
  start(): void
  /** Marks every started informer as not synced until it has seen every write made before this call. */
  catchUp(): void
  /**
   * Resolves when every informer includes all writes that were acknowledged before this call. Unlike
   * `catchUp`, it waits, and it rejects if an informer cannot become current.
   */
  waitUntilCurrent(signal: AbortSignal): Promise<void>
  /** Resolves when the informers in `only` (default: all) have synced. @throws the signal's reason */
  waitForSync(signal?: AbortSignal, only?: ReadonlySet<Syncable>): Promise<void>
  /** Like `waitForSync`, but does not wait for an informer whose list or watch has failed. */
  waitForAttempt(signal: AbortSignal, only: ReadonlySet<Syncable>): Promise<void>
  /** Describes an informer in `only` (default: all) whose lists or watches keep failing, if there is one. */
  describeStall(only?: ReadonlySet<Syncable>, degree?: StallDegree): string | undefined
}

export interface DiscoveredInformer {
  readonly informer: SharedInformer<Persisted<ApiObject>>
  /** Lists and watches the kind in this version, instead of the former one. */
  follow(resource: Resource, isAggregated: boolean): void
  stop(): void
}

export type Syncable = Pick<SharedInformer<unknown>, 'hasSynced'>

/** Creates informers whose reflectors run in `tasks` until it closes. */
export function createInformers(
  platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>,
  client: ComponentClient,
  tasks: TaskGroup,
): Informers {
  const byName = new Map<
    string,
    Pick<
      ReflectedCache<ApiObject>,
      'hasSynced' | 'sync' | 'catchUp' | 'stall' | 'current' | 'isOptionalAndUnavailable' | 'state'
    >
  >()
  const selectInformers = (only?: ReadonlySet<Syncable>) =>
    [...byName.values()].filter((each) => only?.has(each) ?? true)
  const waiters = new Set<() => void>()
  let isStarted = false
  const onSynced = () => {
    for (const waiter of [...waiters]) waiter()
  }
  const group: InformerGroup = { platform, tasks, onSynced, handlerDepth: 0 }
  return {
    for: <T extends ApiObject>(resource: Resource<T>, scope: InformerScope = {}) => {
      const name = scopeName(resource, scope)
      const known = byName.get(name)
      // The name includes the group, version and resource, which determine T.
      if (known !== undefined) return trusted<SharedInformer<Persisted<T>>>(known)
      const { namespace, isOptional, ...selectors } = scope
      const informer = new ReflectedCache<Persisted<T>>(group, {
        name,
        client: client.resource(resource, namespace),
        selectors,
        isOptional,
        resourceVersionOf: ({ metadata }) => metadata.resourceVersion,
      })
      byName.set(name, informer)
      if (isStarted) informer.sync()
      return informer
    },
    discovered: (resource) => discoveredInformer(group, client, resource),
    start: () => {
      if (isStarted) return
      isStarted = true
      for (const informer of selectInformers()) informer.sync()
    },
    catchUp: () => {
      if (isStarted) for (const informer of selectInformers()) informer.catchUp()
    },
    waitUntilCurrent: async (signal) => {
      const catchUps = selectInformers().map((each) =>
        each.current(signal).catch((error: unknown) => {
          if (!each.isOptionalAndUnavailable) throw error
        }),
      )
      await Promise.all(catchUps)
    },
    describeStall: (only, degree) =>
      selectInformers(only)
        .map((each) => each.stall(degree))
        .find(Boolean),
    waitForAttempt: (signal, only) =>
      waitUntil(
        () => selectInformers(only).every((each) => each.hasSynced() || hasFailed(each)),
        waiters,
        signal,
      ),
    waitForSync: (signal, only) =>
      waitUntil(() => selectInformers(only).every((each) => each.hasSynced()), waiters, signal),
  }
}

function hasFailed(informer: Pick<ReflectedCache<ApiObject>, 'state'>): boolean {
  const state = informer.state()
  return state !== 'loading' && state !== 'loaded'
}

function discoveredInformer(
  group: InformerGroup,
  client: ComponentClient,
  first: Resource,
): DiscoveredInformer {
  const selectors = { isMetadataOnly: true }
  const sourceOf = (resource: Resource, isAggregated: boolean): CacheSource<Persisted<ApiObject>> => ({
    name: scopeName(resource, selectors),
    client: client.resource(resource),
    selectors,
    isAggregated,
    resourceVersionOf: ({ metadata }) => metadata.resourceVersion,
  })
  const informer = new ReflectedCache(group, sourceOf(first, false))
  return {
    informer,
    follow: (resource, isAggregated) => informer.follow(sourceOf(resource, isAggregated)),
    stop: () => informer.stop(),
  }
}

/**
 * Resolves once `isReady` is true, rechecking whenever the waiters are called. @throws the signal's reason
 */
function waitUntil(isReady: () => boolean, waiters: Set<() => void>, signal?: AbortSignal): Promise<void> {
  if (isReady()) return Promise.resolve()
  return new Promise((resolve, reject) => {
    const settle = (end: () => void) => {
      waiters.delete(waiter)
      signal?.removeEventListener('abort', onAbort)
      end()
    }
    const onAbort = () => settle(() => reject(signal?.reason))
    const waiter = () => {
      if (isReady()) settle(resolve)
    }
    if (signal?.aborted) {
      reject(signal.reason)
      return
    }
    waiters.add(waiter)
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

function scopeName(resource: Pick<Resource, 'group' | 'version' | 'resource'>, scope: InformerScope): string {
  const { namespace = '', labelSelector = '', fieldSelector = '' } = scope
  const selectors = [namespace, labelSelector, fieldSelector, ...(scope.isMetadataOnly ? ['metadata'] : [])]
  const name = `${resource.group}/${resource.version}/${resource.resource}`
  const hasSelectors = selectors.some((selector) => selector !== '')
  return hasSelectors ? `${name}?${selectors.join('|')}` : name
}

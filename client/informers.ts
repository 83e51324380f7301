/**
 * One shared informer per collection and selector (client-go's SharedInformerFactory).
 */
import type { Resource } from '../api/kind.ts'
import type { Persisted } from '../api/persisted.ts'
import { AssertionFailed } from '../platform/assert.ts'
import { StallRecord } from '../platform/liveness.ts'
import { withAnySignal } from '../platform/signals.ts'
import type { TaskGroup } from '../platform/tasks.ts'
import type { ApiClient, ApiObject, ClientPlatform, CollectionOptions } from './api-client.ts'
import { Cache, type Informer } from './informer.ts'
import { compacting } from './compacting.ts'
import { type ReflectorOptions, runReflector } from './reflector.ts'
import { trusted } from '../api/meta/json.ts'

export interface InformerScope extends CollectionOptions {
  readonly namespace?: string | undefined
  /** For a kind that an older apiserver neither serves nor grants access to. The cache is then empty. */
  readonly isOptional?: boolean
}

export interface Informers {
  /**
   * Returns the collection's shared informer. It is created on first use, and runs once `start` has been
   * called.
   */
  for<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): Informer<Persisted<T>>
  /** Starts all informers, including those created later. */
  start(): void
  /** Each started informer counts as not synced until it includes every write that preceded this call. */
  catchUp(): void
  /** Resolves when `only`, or else all informers, have synced. @throws the signal's reason */
  waitForSync(signal?: AbortSignal, only?: ReadonlySet<Syncing>): Promise<void>
  /** Describes one of `only`, or else of all informers, whose lists or watches keep failing. */
  stall(only?: ReadonlySet<Syncing>): string | undefined
}

export type Syncing = Pick<Informer<unknown>, 'hasSynced'>

interface Entry {
  readonly name: string
  /** Starts the reflector, in place of an earlier one. */
  readonly run: () => void
  readonly cache: Syncing
  readonly progress: StallRecord
}

/** Creates informers whose reflectors run in `tasks` until it closes. */
export function createInformers(
  platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>,
  client: ApiClient,
  tasks: TaskGroup,
): Informers {
  const started: Entry[] = []
  const among = (only?: ReadonlySet<Syncing>) => started.filter(({ cache }) => only?.has(cache) ?? true)
  const byName = new Map<string, unknown>()
  const waiters = new Set<() => void>()
  let isStarted = false
  const onSynced = () => {
    for (const waiter of [...waiters]) waiter()
  }
  const create = <T extends ApiObject>(resource: Resource<T>, scope: InformerScope, name: string) => {
    const cache = new Cache<Persisted<T>>({
      onSynced,
      onHandlerError: (error) =>
        error instanceof AssertionFailed
          ? tasks.run(`handler of ${name}`, () => Promise.reject(error))
          : platform.log.error('an informer handler failed', { resource: name, error }),
    })
    const { namespace, isOptional, ...selectors } = scope
    const progress = new StallRecord(platform.clock)
    const options = {
      name,
      client: compacting<Persisted<T>>(client.resource(resource, namespace), cache),
      selectors,
      isOptional,
      progress,
      target: cache,
      resourceVersionOf: (object: Persisted<T>) => object.metadata.resourceVersion,
    }
    started.push({ name, cache, progress, run: restartable(platform, tasks, cache, options) })
    if (isStarted) started.at(-1)?.run()
    return cache
  }
  return {
    for: <T extends ApiObject>(resource: Resource<T>, scope: InformerScope = {}): Informer<Persisted<T>> => {
      const name = scopeName(resource, scope)
      const known = byName.get(name)
      // The name includes the group, version and resource, which determine T.
      if (known !== undefined) return trusted<Informer<Persisted<T>>>(known)
      const cache = create(resource, scope, name)
      byName.set(name, cache)
      return cache
    },
    start: () => {
      if (isStarted) return
      isStarted = true
      for (const { run } of started) run()
    },
    catchUp: () => {
      if (isStarted) for (const { run } of started) run()
    },
    stall: (only) => among(only).map(stallOf).find(Boolean),
    waitForSync: (signal, only) =>
      waitUntil(() => among(only).every(({ cache }) => cache.hasSynced()), waiters, signal),
  }
}

function restartable<T extends ApiObject>(
  platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>,
  tasks: TaskGroup,
  cache: Cache<T>,
  options: ReflectorOptions<T>,
): () => void {
  let running: AbortController | undefined
  return () => {
    running?.abort()
    running = new AbortController()
    cache.markStale()
    options.progress?.succeeded()
    const ending = running.signal
    const catchUpFrom = Number(cache.resourceVersion()) === 0 ? undefined : cache.resourceVersion()
    tasks.run(`reflector ${options.name}`, (signal) =>
      withAnySignal([signal, ending], (either) =>
        runReflector(platform, { ...options, catchUpFrom }, either),
      ),
    )
  }
}

function stallOf({ name, progress: { reason } }: Entry): string | undefined {
  return reason && `cannot list or watch ${name}: ${reason}`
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
  const selectors = [
    namespace,
    labelSelector,
    fieldSelector,
    ...(scope.isMetadataOnly ? ['metadata'] : []),
  ].join('|')
  return `${resource.group}/${resource.version}/${resource.resource}${selectors === '||' ? '' : `?${selectors}`}`
}

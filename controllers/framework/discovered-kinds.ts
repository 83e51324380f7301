/**
 * Keeps a cache of metadata for each kind outside `commonKinds`: custom, aggregated and gated ones. The
 * garbage collector and the quota controller share them.
 *
 *   discovery ──► new kind: list and watch ──► new version: list again ──► removed: stop the watch
 *
 * A change of a CRD or an APIService causes a discovery, and so does a 404 for a kind's list or watch. A
 * removed kind is remembered, so that its objects count as deleted instead of being unresolvable forever.
 */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { apiVersionOf, parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import {
  type ApiObject,
  coalesceReads,
  type DiscoveredInformer,
  type InformerHandler,
  type Informers,
  WorkQueue,
} from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { pollingClock } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import {
  type Discovered,
  type DiscoveredResource,
  discoverStoredResources,
  isCollectable,
} from './discovered-resources.ts'
import type { ReadClient } from './read-client.ts'
import { type ReadSet, ReaderSet } from './reads.ts'
import { type TrackedCache, trackedCache } from './snapshot.ts'

/** The discovery interval, as upstream. */
export const discoveryMs = 30_000
/** The delay of a second discovery after a change, because another apiserver may serve a new kind later. */
const rediscoveryMs = 2000
const definitionScope = { isMetadataOnly: true }

export interface DiscoveredKind {
  resource: DiscoveredResource
  readonly cache: TrackedCache<Persisted<ApiObject>>
  isServed: boolean
}

export type KindName = Pick<Resource, 'group' | 'resource' | 'namespaced'>
export type HandlerOf = (resource: Resource) => InformerHandler<Persisted<ApiObject>>

export class DiscoveredKinds {
  readonly #platform: Pick<Platform, 'clock' | 'log'>
  readonly #informers: Informers
  readonly #client: ReadClient
  readonly #signal: AbortSignal
  readonly #queue: WorkQueue<'discovery'>
  /** By `resource.group`. */
  readonly #kinds = new Map<string, DiscoveredKind & { readonly source: DiscoveredInformer }>()
  /** Every `group/version` that has been served. */
  readonly #versions = new Set<string>()
  readonly #handlers: HandlerOf[] = []
  readonly #listeners: (() => void)[] = []
  readonly #readers = new ReaderSet()
  #latest: Discovered | 'loading' | 'unavailable' = 'loading'
  /**
   * The number of changes to CRDs and APIServices so far, and below, that number at the start of the latest
   * successful discovery.
   */
  #changeCount = 0
  #discoveredCount = -1

  /** Resolves after a discovery that began after the call. @throws ApiError, NetworkError */
  readonly discover: () => Promise<void> = coalesceReads<void, void>(() => this.#discover())

  constructor(
    platform: Pick<Platform, 'clock' | 'log'>,
    informers: Informers,
    client: ReadClient,
    signal: AbortSignal,
  ) {
    this.#signal = signal
    this.#platform = platform
    this.#informers = informers
    this.#client = client
    this.#queue = new WorkQueue({
      clock: pollingClock(platform.clock),
      name: 'discovery',
      maxDelayMs: discoveryMs,
    })
  }

  /** Adds a handler for the objects of each kind. Nothing is discovered unless a controller has done this. */
  subscribe(handlerOf: HandlerOf): void {
    this.#handlers.push(handlerOf)
    if (this.#handlers.length > 1) return
    const changed = (): void => {
      this.#changeCount += 1
      this.#queue.add('discovery')
    }
    for (const informer of this.#registrations())
      informer.onChange({ add: changed, update: changed, delete: changed })
    this.#queue.add('discovery')
  }

  /** Calls `listener` after each discovery. */
  onDiscovery(listener: () => void): void {
    this.#listeners.push(listener)
  }

  async run(): Promise<void> {
    const signal = this.#signal
    const queue = this.#queue
    signal.addEventListener('abort', () => queue.close(), { once: true })

    for (let key = await queue.next(); key !== undefined; key = await queue.next()) {
      const isChanged = this.#discoveredCount !== this.#changeCount
      try {
        await this.discover()
        queue.forget(key)
        queue.addAfter(key, isChanged ? rediscoveryMs : discoveryMs)
      } catch (error) {
        if (!signal.aborted) this.#platform.log.warn('discovery failed', { error: messageOf(error) })
        queue.addRateLimited(key)
      }
      queue.done(key)
    }
  }

  /** Resolves when the kinds include every CRD and APIService from before the call. @throws ApiError */
  async catchUp(): Promise<void> {
    await Promise.all(this.#registrations().map((informer) => informer.current(this.#signal)))
    if (this.#discoveredCount !== this.#changeCount) await this.discover()
  }

  served(): readonly DiscoveredKind[] {
    return [...this.#kinds.values()].filter(({ isServed }) => isServed)
  }

  /** The `group/version` of each unavailable API, whose kinds are unknown. */
  unknownApis(): readonly string[] {
    return typeof this.#latest === 'string' ? [] : this.#latest.unknown
  }

  /**
   * Finds a kind that is or was served, and returns its present version. Only the group of `apiVersion` must
   * match.
   */
  find(apiVersion: string, kind: string): Resource | undefined {
    const { group } = parseApiVersion(apiVersion)
    const all = [...this.#kinds.values()].filter(
      ({ resource }) => resource.group === group && resource.kind === kind,
    )
    return (all.find(({ isServed }) => isServed) ?? all[0])?.resource
  }

  hasServed(apiVersion: string): boolean {
    return this.#versions.has(apiVersion)
  }

  /** Finds a served kind by its plural name. `reader` is woken when the answer may have changed. */
  named(
    { group, resource, namespaced }: KindName,
    reader: ReadSet | undefined,
  ): DiscoveredKind | 'loading' | 'unavailable' | 'not served' {
    this.#readers.add(reader)
    const known = this.#kinds.get(`${resource}.${group}`)
    if (known?.isServed) return known.resource.namespaced === namespaced ? known : 'not served'
    if (typeof this.#latest === 'string') return this.#latest
    return this.unknownApis().some((api) => api.startsWith(`${group}/`)) ? 'unavailable' : 'not served'
  }

  #registrations() {
    const informers = this.#informers
    return [informers.for(customResourceDefinitions, definitionScope), informers.for(apiServices)] as const
  }

  async #discover(): Promise<void> {
    const [definitions, services] = this.#registrations()
    const changeCount = this.#changeCount
    const before = this.#describe()
    try {
      for (const each of [definitions, services]) if (!each.hasSynced()) await each.current(this.#signal)
      const found = await discoverStoredResources(this.#client, () => [
        definitions.stale.list(),
        services.stale.list(),
      ])
      const extensions = services.stale.list().filter(({ spec }) => spec.service)
      this.#apply(found, new Set(extensions.map(({ spec }) => `${spec.group}/${spec.version}`)))
      this.#discoveredCount = changeCount
    } finally {
      if (this.#latest === 'loading') this.#latest = 'unavailable'
      if (this.#describe() !== before) this.#readers.wake()
    }
    for (const listener of this.#listeners) listener()
  }

  #describe(): string {
    if (typeof this.#latest === 'string') return this.#latest
    return [...this.served().map(({ resource }) => pathOf(resource)), ...this.unknownApis()].join()
  }

  #apply(found: Discovered, aggregatedApis: ReadonlySet<string>): void {
    this.#latest = found
    for (const version of found.versions) this.#versions.add(version)
    const watchable = found.resources.filter(isCollectable)
    const served = new Map(watchable.map((resource) => [`${resource.resource}.${resource.group}`, resource]))
    for (const [name, resource] of served) {
      const kind = this.#kinds.get(name) ?? this.#add(name, resource)
      const isSame = kind.isServed && pathOf(kind.resource) === pathOf(resource)
      kind.resource = resource
      kind.isServed = true
      if (isSame) continue
      kind.cache.isAggregated = aggregatedApis.has(apiVersionOf(resource))
      kind.source.follow(resource, kind.cache.isAggregated)
    }
    for (const [name, kind] of this.#kinds) {
      if (!kind.isServed || served.has(name) || found.unknown.includes(apiVersionOf(kind.resource))) continue
      kind.isServed = false
      kind.source.stop()
    }
  }

  #add(name: string, resource: DiscoveredResource): DiscoveredKind & { readonly source: DiscoveredInformer } {
    const source = this.#informers.discovered(resource)
    const { informer } = source
    const kind = { resource, source, cache: trackedCache(informer), isServed: false }
    this.#kinds.set(name, kind)
    for (const handlerOf of this.#handlers) informer.onChange(handlerOf(resource))
    informer.onStateChange(() => {
      if (kind.isServed && informer.state() === 'not served') this.#queue.add('discovery')
    })
    return kind
  }
}

function pathOf({ group, version, resource, kind }: Resource): string {
  return `${group}/${version}/${resource}/${kind}`
}

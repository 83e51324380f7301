/**
 * Tracks custom and aggregated resources for the garbage collector. Each is watched while it appears in
 * discovery, and only the metadata that the graph needs is kept.
 *
 *   discovery ──► new: watch it and requeue what waited for it ──► removed: stop the watch
 *
 * A removed kind is remembered, so that its objects count as deleted instead of being unresolvable forever.
 */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { type ApiObject, coalesceReads, type ReflectorTarget, runReflector } from '../../lib/client/index.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerContext, ControllerEnvironment } from '../framework/controller.ts'
import { discoverStoredResources, type Registrations } from '../framework/discovered-resources.ts'
import { nothing } from '../framework/reads.ts'
import type { Identity } from './graph.ts'
import { isCollectable } from './live-reads.ts'

/** As upstream: after this long, a kind that cannot be listed no longer delays foreground deletions. */
export const syncMsMax = 30_000

export interface ObjectSink {
  put(object: Persisted<ApiObject>): void
  remove(uid: string): void
  /** Requeues an object whose kind, or whose owner's kind, has been discovered. */
  lookAgain(uid: string): void
  /** An owner has an unknown kind, probably from a new CRD: `refresh` should run soon. */
  discover(): void
  /** Discovery does not list the kind that this object, or one of its owners, has. */
  reportUnknown(uid: string, kind: string): void
}

export class FoundKinds {
  readonly #context: ControllerEnvironment
  #registrations: Registrations = [[], []]
  readonly #sink: ObjectSink
  /** By group and kind. */
  readonly #known = new Map<string, Resource>()
  /** Every `group/version` that has been served. A reference to any other cannot be resolved. */
  readonly #versions = new Set<string>()
  readonly #watches = new Map<string, AbortController>()
  readonly #unreported: (readonly [uid: string, kind: string])[] = []
  readonly #waiting = new Map<string, Set<string>>()
  /** The kinds without a first list, and the unavailable APIs, each with the end of the wait for it. */
  readonly #unsynced = new Map<string, number>()
  readonly #waitingForSync = new Set<string>()
  readonly #sharedRefresh = coalesceReads<void, void>(() => this.#refresh())

  constructor(context: ControllerEnvironment, sink: ObjectSink) {
    this.#context = context
    this.#sink = sink
  }

  /** Syncs the watches with a discovery that begins after the call. @throws ApiError, NetworkError */
  refresh(context: ControllerContext): Promise<void> {
    this.#registrations = [
      context.read(customResourceDefinitions, { isMetadataOnly: true }).only(nothing).list(),
      context.read(apiServices).only(nothing).list(),
    ]
    return this.#sharedRefresh()
  }

  /** Resolves an identity's resource. If it is unknown, `uid` is requeued once it is discovered. */
  find(identity: Pick<Identity, 'apiVersion' | 'kind'>, uid: string): Resource | undefined {
    const { group } = parseApiVersion(identity.apiVersion)
    const name = `${identity.kind}.${group}`
    const known = this.#known.get(name)
    if (known && this.#versions.has(identity.apiVersion)) return known
    if (!this.#waiting.has(name)) this.#sink.discover()
    const waiting = this.#waiting.get(name) ?? new Set()
    if (!waiting.has(uid)) this.#unreported.push([uid, name])
    this.#waiting.set(name, waiting.add(uid))
    return undefined
  }

  /**
   * A kind or API that is not listed yet, and the time left for it. If it is listed sooner, `uid` is
   * requeued.
   */
  awaitedList(uid: string): { readonly name: string; readonly leftMs: number } | undefined {
    const [name = '', untilMs = 0] = [...this.#unsynced].at(-1) ?? []
    const leftMs = untilMs - this.#context.platform.clock.monotonicMs()
    if (leftMs <= 0) return undefined
    this.#waitingForSync.add(uid)
    return { name, leftMs }
  }

  /** The kinds that are being watched, and have been listed. */
  listed(): readonly Resource[] {
    return [...this.#watches.keys()]
      .filter((name) => !this.#unsynced.has(name))
      .map((name) => this.#known.get(name))
      .filter(isDefined)
  }

  get areAllListed(): boolean {
    return this.#unsynced.size === 0
  }

  #markUnsynced(name: string): void {
    if (!this.#unsynced.has(name))
      this.#unsynced.set(name, this.#context.platform.clock.monotonicMs() + syncMsMax)
  }

  #markSynced(name: string): void {
    if (!this.#unsynced.delete(name)) return
    for (const uid of this.#waitingForSync) this.#sink.lookAgain(uid)
    this.#waitingForSync.clear()
  }

  async #refresh(): Promise<void> {
    const askedCount = this.#unreported.length
    const { resources, versions, unknown } = await discoverStoredResources(
      this.#context.client,
      () => this.#registrations,
    )
    const hasNewVersion = [...versions].some((version) => !this.#versions.has(version))
    for (const version of versions) this.#versions.add(version)
    const served = new Map(resources.filter(isCollectable).map((resource) => [nameOf(resource), resource]))
    for (const [name, resource] of served) {
      const known = this.#known.get(name)
      const isSame = known?.version === resource.version && known.resource === resource.resource
      if (!isSame || !this.#watches.has(name)) {
        this.#watches.get(name)?.abort()
        this.#known.set(name, resource)
        this.#watch(name, resource)
      } else if (!hasNewVersion) continue
      for (const uid of this.#waiting.get(name) ?? []) this.#sink.lookAgain(uid)
      this.#waiting.delete(name)
    }
    for (const [uid, name] of this.#unreported.splice(0, askedCount))
      if (!served.has(name)) this.#sink.reportUnknown(uid, name)
    for (const [name, watch] of this.#watches) {
      const { group = '', version = '' } = this.#known.get(name) ?? {}
      if (served.has(name) || unknown.includes(`${group}/${version}`)) continue
      watch.abort()
      this.#watches.delete(name)
    }
    for (const api of unknown) this.#markUnsynced(api)
    for (const name of this.#unsynced.keys())
      if (!this.#watches.has(name) && !unknown.includes(name)) this.#markSynced(name)
  }

  #watch(name: string, resource: Resource): void {
    const { platform, client, signal } = this.#context
    const ending = new AbortController()
    this.#watches.set(name, ending)
    this.#markUnsynced(name)
    const options = {
      name,
      client: client.resource(resource),
      selectors: { isMetadataOnly: true },
      target: targetOf(this.#sink, () => this.#markSynced(name)),
      resourceVersionOf: ({ metadata }: Persisted<ApiObject>) => metadata.resourceVersion,
    }
    void withAnySignal([signal, ending.signal], (either) => runReflector(platform, options, either))
  }
}

/** Forwards objects to the sink. Only uids are stored, to detect deletions after a relist. */
function targetOf(sink: ObjectSink, onListed: () => void): ReflectorTarget<Persisted<ApiObject>> {
  const uids = new Set<string>()
  const put = (object: Persisted<ApiObject>) => {
    uids.add(object.metadata.uid)
    sink.put(object)
  }
  const remove = (uid: string) => {
    if (uids.delete(uid)) sink.remove(uid)
  }
  return {
    replace: (items) => {
      const present = new Set(items.map(({ metadata }) => metadata.uid))
      for (const uid of [...uids]) if (!present.has(uid)) remove(uid)
      for (const item of items) put(item)
      onListed()
    },
    apply: (event) => {
      if (event.type === 'BOOKMARK') return
      if (event.type === 'DELETED') remove(event.object.metadata.uid)
      else put(event.object)
    },
  }
}

export function nameOf({ group, kind }: Resource): string {
  return `${kind}.${group}`
}

/**
 * The kinds beyond the built-in ones whose objects are collected too. They come and go while the collector
 * runs: each is watched for as long as discovery names it, and of its objects only what the graph needs is
 * kept.
 *
 *   discovery, every few seconds ──► new: watch it, look again at what waited for it ──► gone: end the watch
 *
 * A kind that is gone stays known: its objects are then found to be gone, instead of being left alone for
 * ever.
 */
import type { Resource } from '../../api/kind.ts'
import { parseApiVersion } from '../../api/meta/owner.ts'
import type { Persisted } from '../../api/persisted.ts'
import { type ApiObject, type ReflectorTarget, runReflector } from '../../client/index.ts'
import { withAnySignal } from '../../platform/signals.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { type DiscoveredResource, discoverResources } from '../framework/discovered-resources.ts'
import type { Identity } from './graph.ts'

export interface ObjectSink {
  put(object: Persisted<ApiObject>): void
  remove(uid: string): void
  /** Look at this one again: its kind, or its owner's, has come. */
  lookAgain(uid: string): void
  /** An owner has an unknown kind, probably from a new CRD: `refresh` should run soon. */
  discover(): void
}

export class FoundKinds {
  readonly #context: ControllerContext
  readonly #sink: ObjectSink
  /** By group and kind. */
  readonly #known = new Map<string, Resource>()
  readonly #watches = new Map<string, AbortController>()
  readonly #waiting = new Map<string, Set<string>>()

  constructor(context: ControllerContext, sink: ObjectSink) {
    this.#context = context
    this.#sink = sink
  }

  /** The resource of an identity. Where there is none, `uid` is looked at again once there is. */
  find(identity: Pick<Identity, 'apiVersion' | 'kind'>, uid: string): Resource | undefined {
    const { group } = parseApiVersion(identity.apiVersion)
    const name = `${identity.kind}.${group}`
    const known = this.#known.get(name)
    if (known) return known
    if (!this.#waiting.has(name)) this.#sink.discover()
    const waiting = this.#waiting.get(name) ?? new Set()
    this.#waiting.set(name, waiting.add(uid))
    return undefined
  }

  /** Brings the watches in step with the server's discovery. @throws ApiError, NetworkError */
  async refresh(signal: AbortSignal): Promise<void> {
    const { resources, unknown } = await discoverResources(this.#context.client, signal)
    const served = new Map(resources.filter(isCollectable).map((resource) => [nameOf(resource), resource]))
    for (const [name, resource] of served) {
      const known = this.#known.get(name)
      const isSame = known?.version === resource.version && known.resource === resource.resource
      if (isSame && this.#watches.has(name)) continue
      this.#watches.get(name)?.abort()
      this.#known.set(name, resource)
      this.#watch(name, resource)
      for (const uid of this.#waiting.get(name) ?? []) this.#sink.lookAgain(uid)
      this.#waiting.delete(name)
    }
    for (const [name, watch] of this.#watches) {
      const { group = '', version = '' } = this.#known.get(name) ?? {}
      if (served.has(name) || unknown.includes(`${group}/${version}`)) continue
      watch.abort()
      this.#watches.delete(name)
    }
  }

  #watch(name: string, resource: Resource): void {
    const { platform, client, signal } = this.#context
    const ending = new AbortController()
    this.#watches.set(name, ending)
    const options = {
      name,
      client: client.resource(resource),
      selectors: {},
      target: targetOf(this.#sink),
      resourceVersionOf: ({ metadata }: Persisted<ApiObject>) => metadata.resourceVersion,
    }
    void withAnySignal([signal, ending.signal], (either) => runReflector(platform, options, either))
  }
}

/** Passes objects on and keeps their uids alone, to know after a new list which are gone. */
function targetOf(sink: ObjectSink): ReflectorTarget<Persisted<ApiObject>> {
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
    },
    apply: (event) => {
      if (event.type === 'BOOKMARK') return
      if (event.type === 'DELETED') remove(event.object.metadata.uid)
      else put(event.object)
    },
  }
}

function isCollectable({ verbs }: DiscoveredResource): boolean {
  return ['list', 'watch', 'delete'].every((verb) => verbs.includes(verb))
}

function nameOf({ group, kind }: Resource): string {
  return `${kind}.${group}`
}

/**
 * Keeps the registry of kinds in step with the CustomResourceDefinitions, gives them their names and
 * conditions, and empties those that are going away. Every replica does all of it; the compare of each write
 * decides.
 *
 * Promises. What `catchUp` returns after holds every definition that was acknowledged before the call: a
 * client that hears "Established" from one replica finds the resource at each. A definition costs one reading
 * of its names until an object of it is asked for.
 */
import { customKind, customKinds } from '../../api/apiextensions/custom-kind.ts'
import { customResourceDefinitions } from '../../api/apiextensions/custom-resource-definition.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import { asKind } from '../../api/meta/as-kind.ts'
import { isConditionTrue } from '../../api/meta/conditions.ts'
import { trusted, withFields } from '../../api/meta/json.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import { isConflict, isNotFound } from '../../api/meta/status.ts'
import { formatTime } from '../../api/meta/time.ts'
import type { CustomResourceDefinition, CustomResourceDefinitionNames } from '../../api/types.ts'
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import type { Random } from '../../platform/random.ts'
import type { User } from '../authn/user.ts'
import { freshObjects } from '../cacher/fresh-objects.ts'
import type { WriteScope } from '../registry/scope.ts'
import { updateObject } from '../registry/update.ts'
import { kindPrefix } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { cleanupFinalizer, release, removeInstances } from './cleanup.ts'
import { webhookConverter } from './conversion.ts'
import type { CustomResourceParts } from './custom-resource-parts.ts'
import { GroupQueue } from './group-queue.ts'
import { isServed, plannedStatus } from './names.ts'

const definitions = anyKind(customResourceDefinitions)
const prefix = kindPrefix(definitions)
const self: User = { name: 'system:apiserver', uid: '', groups: ['system:masters'], extra: {} }
const retryMs = 1_000
const batchMax = 500

/** One definition as last seen. */
interface Known {
  readonly revision: number
  readonly definition: CustomResourceDefinition
}

export class CustomResources {
  readonly #parts: CustomResourceParts
  readonly #known = new Map<string, Known>()
  readonly #leaving = new Set<string>()
  readonly #random: Random
  readonly #queue: GroupQueue
  #revision = 0

  constructor(parts: CustomResourceParts) {
    this.#parts = parts
    this.#random = parts.platform.random.fork('conversion reviews')
    this.#queue = new GroupQueue(parts.platform, parts.tasks, (group, names, signal) =>
      this.#settle(group, names, signal),
    )
  }

  /**
   * The registry of kinds with every definition acknowledged before this call.
   * @throws StoreError; ApiError 504
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    const cacher = await freshObjects(this.#parts, definitions, undefined, signal)
    if (cacher) {
      this.#take(cacher.list(prefix), cacher.revision)
      return
    }
    const { objects, revision } = await this.#parts.storage.present(prefix)
    this.#take(objects, revision)
  }

  /** The same for documents about all kinds: old ones are better than none. */
  async tryCatchUp(signal: AbortSignal): Promise<void> {
    try {
      await this.catchUp(signal)
    } catch (error) {
      if (signal.aborted) throw error
      this.#parts.platform.log.info('documents may lack new custom resources', { error: messageOf(error) })
    }
  }

  /** Follows the definitions until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts.platform
    while (!signal.aborted) {
      try {
        await this.#follow(signal)
      } catch (error) {
        if (signal.aborted) return
        log.warn('custom resource definitions are followed anew', { error: messageOf(error) })
      }
      await sleep(clock, retryMs, signal)
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const cacher = this.#parts.cachers.for(definitions)
    while (!cacher.isReady) await cacher.waitFor(0, 60_000, signal)
    const watcher = cacher.watch({
      prefix,
      matches: () => true,
      withInitial: true,
      withInitialEnd: false,
      afterRevision: undefined,
      wantsBookmarks: false,
    })
    const onAbort = () => watcher.close('cancelled')
    signal.addEventListener('abort', onAbort, { once: true })
    try {
      for (;;) {
        const items = await watcher.read(batchMax)
        if (!items) return
        this.#take(cacher.list(prefix), cacher.revision)
        for (const item of items)
          if (item.kind === 'event') this.#queue.add(groupOf(item.object), nameOf(item.object))
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      watcher.close('cancelled')
    }
  }

  /**
   * Brings the registry of kinds to a state of the definitions; an older one than the last is passed over.
   */
  #take(objects: readonly StoredObject[], revision: number): void {
    if (revision < this.#revision) return
    this.#revision = revision
    const gone = new Set(this.#known.keys())
    for (const stored of objects) {
      const name = nameOf(stored)
      gone.delete(name)
      // Our own write may be known before the cache shows it.
      if ((this.#known.get(name)?.revision ?? 0) < stored.revision)
        this.#learn(name, stored.revision, withoutManagers(stored.object()))
      stored.forget()
    }
    for (const name of gone) this.#forget(name)
  }

  #learn(name: string, revision: number, definition: CustomResourceDefinition): void {
    this.#known.set(name, { revision, definition })
    this.#parts.kinds.setCustom(name, this.#kindsOf(definition))
  }

  #kindsOf(definition: CustomResourceDefinition): readonly Kind[] {
    if (!isServed(definition)) return []
    const isTerminating = definition.metadata.deletionTimestamp !== undefined
    const convert = webhookConverter(definition, { random: this.#random, webhooks: this.#parts.webhooks })
    return customKinds(definition, { isTerminating, convert })
  }

  #forget(name: string): void {
    const known = this.#known.get(name)
    this.#known.delete(name)
    this.#parts.kinds.setCustom(name, [])
    if (known && this.#hasInstances(known.definition)) this.#parts.cachers.drop(storageKind(known.definition))
  }

  /** Names and conditions of these definitions of a group, and of others that may wait for a name. */
  async #settle(group: string, names: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    for (const name of [...this.#known.keys()]) {
      if (signal.aborted) return
      const definition = this.#known.get(name)?.definition
      if (definition?.spec.group !== group || (!names.has(name) && hasItsNames(definition))) continue
      if (definition.metadata.deletionTimestamp === undefined) await this.#settleStatus(name, definition)
      else this.#empty(name)
    }
  }

  /** The names that are taken in a definition's group: by other definitions, and by what is built in. */
  #takenBeside({ metadata, spec }: CustomResourceDefinition): readonly CustomResourceDefinitionNames[] {
    const others = [...this.#known.values()]
      .map((known) => known.definition)
      .filter((other) => other.spec.group === spec.group && other.metadata.name !== metadata.name)
    return [
      ...others.flatMap(({ status }) => status?.acceptedNames ?? []),
      ...this.#parts.kinds.builtIn(spec.group).map(({ resource, singular, shortNames, kind }) => ({
        plural: resource,
        singular,
        shortNames: [...shortNames],
        kind,
        listKind: `${kind}List`,
      })),
    ]
  }

  /** One that shares its name with a built-in resource has no objects of its own. */
  #hasInstances({ spec }: CustomResourceDefinition): boolean {
    return !this.#parts.kinds.builtIn(spec.group).some(({ resource }) => resource === spec.names.plural)
  }

  async #settleStatus(name: string, definition: CustomResourceDefinition): Promise<void> {
    const now = formatTime(this.#parts.platform.clock.wallMs())
    const plan = (current: CustomResourceDefinition) =>
      plannedStatus(current, this.#takenBeside(current), now)
    if (plan(definition) === definition.status) return
    try {
      const { object } = await updateObject(this.#parts.registry, scopeOf('status'), name, {
        apply: (current) => {
          const status = plan(asKind('CustomResourceDefinition', current))
          return { ...current, status }
        },
      })
      const revision = Number(object.metadata.resourceVersion)
      // What the watch has brought meanwhile, a deletion too, is newer.
      if ((this.#known.get(name)?.revision ?? Infinity) < revision)
        this.#learn(name, revision, withoutManagers(object))
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error
    }
  }

  /**
   * Deletes the instances of a definition that is going away, beside everything else, until they are gone.
   */
  #empty(name: string): void {
    if (this.#leaving.has(name) || !this.#leavingDefinition(name)) return
    this.#leaving.add(name)
    this.#parts.tasks.run(`instances of ${name}`, async (signal) => {
      try {
        for (let found = this.#leavingDefinition(name); found; found = this.#leavingDefinition(name)) {
          await this.#removeInstances(name, found, signal)
          await sleep(this.#parts.platform.clock, retryMs, signal)
        }
      } finally {
        this.#leaving.delete(name)
      }
    })
  }

  /** The definition, while it is held for its instances. */
  #leavingDefinition(name: string): CustomResourceDefinition | undefined {
    const definition = this.#known.get(name)?.definition
    const { deletionTimestamp, finalizers = [] } = definition?.metadata ?? {}
    return deletionTimestamp !== undefined && finalizers.includes(cleanupFinalizer) ? definition : undefined
  }

  async #removeInstances(
    name: string,
    definition: CustomResourceDefinition,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      if (this.#hasInstances(definition))
        await removeInstances(this.#parts, storageKind(definition), name, { scopeOf, signal })
      else await release(this.#parts.registry, name, scopeOf)
    } catch (error) {
      signal.throwIfAborted()
      this.#parts.platform.log.info('instances are removed again', { name, error: messageOf(error) })
    }
  }
}

/** One that has all that it asked for needs no other look when its neighbours change. */
function hasItsNames({ status }: CustomResourceDefinition): boolean {
  return isConditionTrue(status?.conditions, 'NamesAccepted')
}

/** The definition without what is only of interest to those who write it, and as long as the rest. */
function withoutManagers(object: KubeObject): CustomResourceDefinition {
  const { metadata, ...rest } = object
  return trusted<CustomResourceDefinition>({
    ...rest,
    metadata: withFields(metadata, { managedFields: undefined }),
  })
}

/** `example.com` of `widgets.example.com`: a definition's name says its group. */
function groupOf(stored: StoredObject): string {
  const name = nameOf(stored)
  return name.slice(name.indexOf('.') + 1)
}

function nameOf(stored: StoredObject): string {
  return stored.key.slice(prefix.length)
}

function scopeOf(subresource: string, kind: Kind = definitions, namespace = ''): WriteScope {
  return {
    kind,
    namespace,
    subresource,
    user: self,
    dryRun: false,
    fieldManager: 'apiserver',
    isApply: false,
    warnings: [],
  }
}

/** The kind in which instances lie in the store. */
function storageKind(definition: CustomResourceDefinition): Kind {
  const { versions } = definition.spec
  const version = versions.find(({ storage }) => storage) ?? { name: 'v1', served: true, storage: true }
  return customKind(definition, version, { isTerminating: true })
}

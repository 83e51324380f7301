/**
 * The CRD controller. It syncs the kind registry with the CRDs, sets their accepted names and conditions, and
 * finalizes deleted ones. It runs on every replica and relies on optimistic concurrency.
 *
 * A client that sees Established on one replica can use the resource on any replica, because `catchUp` loads
 * every CRD acknowledged before the call. Schemas are compiled lazily, on the first request for the resource.
 */
import { customKind, customKinds } from '../../lib/api/apiextensions/custom-kind.ts'
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { CustomResourceDefinition, CustomResourceDefinitionNames } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Random } from '../../lib/platform/random.ts'
import { freshObjects } from '../cacher/fresh-objects.ts'
import { pruneSeries } from '../metric-series.ts'
import { ownScope } from '../registry/scope.ts'
import { updateObject } from '../registry/update.ts'
import { kindPrefix } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { definitionCleanupFinalizer, removeCleanupFinalizer, removeInstances } from './cleanup.ts'
import { webhookConverter } from './conversion.ts'
import type { CustomResourceParts } from './custom-resource-parts.ts'
import { GroupQueue } from './group-queue.ts'
import { isDefinitionServed, plannedStatus } from './names.ts'

const definitions = anyKind(customResourceDefinitions)
const prefix = kindPrefix(definitions)
const retryMs = 1_000
const batchMax = 500

/** The last observed state of a CRD. */
interface ObservedDefinition {
  readonly revision: number
  readonly definition: CustomResourceDefinition
}

export class CustomResources {
  readonly #parts: CustomResourceParts
  readonly #known = new Map<string, ObservedDefinition>()
  readonly #leaving = new Set<string>()
  readonly #random: Random
  readonly #queue: GroupQueue
  #revision = 0

  constructor(parts: CustomResourceParts) {
    this.#parts = parts
    this.#random = parts.platform.random.fork('conversion reviews')
    this.#queue = new GroupQueue(parts.platform, parts.tasks, (group, names, signal) =>
      this.#reconcileGroup(group, names, signal),
    )
  }

  /**
   * Waits until the kind registry includes every CRD acknowledged before this call.
   * @throws StoreError; ApiError 504
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    const cacher = await freshObjects(this.#parts, definitions, undefined, signal)
    if (cacher) {
      this.#applySnapshot(cacher.list(prefix), cacher.revision)
      return
    }
    const { objects, revision } = await this.#parts.storage.present(prefix)
    this.#applySnapshot(objects, revision)
  }

  /**
   * For discovery and OpenAPI, where a stale document is better than an error.
   * @throws like `catchUp`, if the CRDs have never been loaded
   */
  async tryCatchUp(signal: AbortSignal): Promise<void> {
    try {
      await this.catchUp(signal)
    } catch (error) {
      if (signal.aborted || this.#revision === 0) throw error
      this.#parts.platform.log.info('failed to sync CRDs; discovery and OpenAPI may be stale', {
        error: messageOf(error),
      })
    }
  }

  /** Locates the version of the CRD that a kind was built from. Undefined for a built-in kind. */
  storedDefinitionOf(kind: Kind): { readonly key: string; readonly revision: number } | undefined {
    const name = `${kind.resource}.${kind.group}`
    const known = kind.storedForm && this.#known.get(name)
    return known && this.#hasInstances(known.definition)
      ? { key: prefix + name, revision: known.revision }
      : undefined
  }

  /** Watches CRDs until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts.platform
    while (!signal.aborted) {
      try {
        await this.#follow(signal)
      } catch (error) {
        if (signal.aborted) return
        log.warn('restarting the CRD watch', { error: messageOf(error) })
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
        this.#applySnapshot(cacher.list(prefix), cacher.revision)
        for (const item of items)
          if (item.kind === 'event') this.#queue.add(groupOf(item.object), nameOf(item.object))
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      watcher.close('cancelled')
    }
  }

  /** Applies a snapshot of the CRDs to the kind registry, unless a newer one was already applied. */
  #applySnapshot(objects: readonly StoredObject[], revision: number): void {
    if (revision < this.#revision) return
    this.#revision = revision
    const gone = new Set(this.#known.keys())
    for (const stored of objects) {
      const name = nameOf(stored)
      gone.delete(name)
      // The cache may lag behind this replica's own writes.
      if ((this.#known.get(name)?.revision ?? 0) < stored.revision)
        this.#observe(name, stored.revision, withoutManagers(stored.object()))
      stored.forget()
    }
    for (const name of gone) this.#forget(name)
  }

  #observe(name: string, revision: number, definition: CustomResourceDefinition): void {
    this.#known.set(name, { revision, definition })
    this.#parts.kinds.setCustom(name, this.#kindsOf(definition))
  }

  #kindsOf(definition: CustomResourceDefinition): readonly Kind[] {
    if (!isDefinitionServed(definition)) return []
    const isTerminating = definition.metadata.deletionTimestamp !== undefined
    const convert = webhookConverter(definition, { random: this.#random, webhooks: this.#parts.webhooks })
    return customKinds(definition, { isTerminating, convert })
  }

  #forget(name: string): void {
    const known = this.#known.get(name)
    this.#known.delete(name)
    this.#parts.kinds.setCustom(name, [])
    pruneSeries(this.#parts.platform.metrics, this.#parts.kinds.all())
    if (known && this.#hasInstances(known.definition)) this.#parts.cachers.drop(storageKind(known.definition))
  }

  /** Reconciles the status of the named CRDs, and of others in the group that are waiting for a name. */
  async #reconcileGroup(group: string, names: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    for (const name of [...this.#known.keys()]) {
      if (signal.aborted) return
      const definition = this.#known.get(name)?.definition
      if (definition?.spec.group !== group || (!names.has(name) && hasAcceptedNames(definition))) continue
      if (definition.metadata.deletionTimestamp === undefined) await this.#reconcileStatus(name, definition)
      else this.#startCleanup(name)
    }
  }

  /** Returns the names used by other CRDs and built-in resources in the same group. */
  #namesInUse({ metadata, spec }: CustomResourceDefinition): readonly CustomResourceDefinitionNames[] {
    const others = [...this.#known.values()]
      .map((known) => known.definition)
      .filter((other) => other.spec.group === spec.group && other.metadata.name !== metadata.name)
    return [
      ...others.map(({ status }) => status?.acceptedNames).filter(isDefined),
      ...this.#parts.kinds.builtIn(spec.group).map(({ resource, singular, shortNames, kind }) => ({
        plural: resource,
        singular,
        shortNames: [...shortNames],
        kind,
        listKind: `${kind}List`,
      })),
    ]
  }

  /** A CRD whose name collides with a built-in resource has no instances. */
  #hasInstances({ spec }: CustomResourceDefinition): boolean {
    return !this.#parts.kinds.builtIn(spec.group).some(({ resource }) => resource === spec.names.plural)
  }

  async #reconcileStatus(name: string, definition: CustomResourceDefinition): Promise<void> {
    const now = formatApiTime(this.#parts.platform.clock.wallMs())
    const plan = (current: CustomResourceDefinition) => plannedStatus(current, this.#namesInUse(current), now)
    if (plan(definition) === definition.status) return
    try {
      const { object } = await updateObject(
        this.#parts.registry,
        ownScope(definitions, { subresource: 'status' }),
        name,
        {
          apply: (current) => {
            const status = plan(asKind('CustomResourceDefinition', current))
            return { ...current, status }
          },
        },
      )
      const revision = Number(object.metadata.resourceVersion)
      // Do not overwrite a newer update or deletion that the watch delivered in the meantime.
      if ((this.#known.get(name)?.revision ?? Infinity) < revision)
        this.#observe(name, revision, withoutManagers(object))
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error
    }
  }

  /** Starts a background task that deletes the instances of a terminating CRD. */
  #startCleanup(name: string): void {
    if (this.#leaving.has(name) || !this.#terminatingDefinition(name)) return
    this.#leaving.add(name)
    this.#parts.tasks.run(`instances of ${name}`, async (signal) => {
      try {
        for (
          let found = this.#terminatingDefinition(name);
          found;
          found = this.#terminatingDefinition(name)
        ) {
          await this.#removeInstances(name, found, signal)
          await sleep(this.#parts.platform.clock, retryMs, signal)
        }
      } finally {
        this.#leaving.delete(name)
      }
    })
  }

  /** Returns the CRD if it is terminating and still has the cleanup finalizer. */
  #terminatingDefinition(name: string): CustomResourceDefinition | undefined {
    const definition = this.#known.get(name)?.definition
    const { deletionTimestamp, finalizers = [] } = definition?.metadata ?? {}
    return deletionTimestamp !== undefined && finalizers.includes(definitionCleanupFinalizer)
      ? definition
      : undefined
  }

  async #removeInstances(
    name: string,
    definition: CustomResourceDefinition,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      if (this.#hasInstances(definition))
        await removeInstances(this.#parts, storageKind(definition), name, signal)
      else await removeCleanupFinalizer(this.#parts.registry, name)
    } catch (error) {
      signal.throwIfAborted()
      // Another apiserver has finished the work.
      if (this.#terminatingDefinition(name) === undefined) return
      this.#parts.platform.log.info('failed to delete custom resources, retrying', {
        name,
        error: messageOf(error),
      })
    }
  }
}

/** A CRD whose names are all accepted needs no resync when others in its group change. */
function hasAcceptedNames({ status }: CustomResourceDefinition): boolean {
  return isConditionTrue(status?.conditions, 'NamesAccepted')
}

/** Drops managedFields, which can be as large as the rest of the CRD. */
function withoutManagers(object: KubeObject): CustomResourceDefinition {
  const definition = asKind('CustomResourceDefinition', object)
  return { ...definition, metadata: withFields(definition.metadata, { managedFields: undefined }) }
}

/** Derives the group from a CRD's name: `widgets.example.com` is in `example.com`. */
function groupOf(stored: StoredObject): string {
  const name = nameOf(stored)
  return name.slice(name.indexOf('.') + 1)
}

function nameOf(stored: StoredObject): string {
  return stored.key.slice(prefix.length)
}

/** Returns the kind of the storage version. */
function storageKind(definition: CustomResourceDefinition): Kind {
  const { versions } = definition.spec
  const version = versions.find(({ storage }) => storage) ?? { name: 'v1', served: true, storage: true }
  return customKind(definition, version, { isTerminating: true })
}

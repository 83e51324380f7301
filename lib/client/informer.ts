/**
 * A shared, indexed, read-only cache of one collection, with event handlers.
 *
 * Contract:
 * - Objects are shared and must not be mutated. Reads return the same object until it changes.
 * - The cache is updated before handlers run. Handlers run synchronously in registration order, and should
 *   only enqueue keys.
 * - Changes arrive in the server's order, except after a relist: then deletions come first, followed by the
 *   new list. There is no ordering between informers.
 * - Intermediate states may be skipped after a disconnection, but deletions never are. An object replaced by
 *   one with the same name and another uid appears as a delete and an add.
 * - An update with an unchanged resourceVersion is not delivered.
 * - `onChange` calls `add` for each cached object before it returns.
 * - The cache can be stale for as long as the server is unreachable, but never goes back in time.
 * - Iteration order is deterministic in a replay, and otherwise unspecified.
 */
import { sometimes } from '../platform/instrumentation/coverage.ts'
import type { ApiObject, WatchEvent } from './api-client.ts'

export interface InformerHandler<T> {
  add?(object: T): void
  update?(previous: T, next: T): void
  delete?(object: T): void
}

/** A change of a cache, with what is needed to undo it. */
export interface CacheChange<T> {
  readonly key: string
  readonly before: T | undefined
  readonly after: T | undefined
  readonly revision: number
  /**
   * The change came from a list, not from a watch event. It happened at `revision` or earlier, and
   * intermediate changes may have been skipped.
   */
  readonly isListed: boolean
}

/** Returns an object's index keys, in any order. Duplicates are allowed. */
export type IndexFunction<T> = (object: T) => readonly string[]

export interface Informer<T> {
  get(namespace: string | undefined, name: string): T | undefined
  list(namespace?: string): readonly T[]
  /** Objects with `value` under `index`. @throws when the index was never added */
  byIndex(index: string, value: string): readonly T[]
  /** Adds an index, including already cached objects. Does nothing if the name exists. */
  addIndex(name: string, valuesOf: IndexFunction<T>): void
  /** True once the first list is in the cache, except while it catches up (see `Informers`). */
  hasSynced(): boolean
  /** Registers a handler. Returns a function that removes it. */
  onChange(handler: InformerHandler<T>): () => void
  /** The last resourceVersion seen. */
  resourceVersion(): string | undefined
}

/** `namespace/name`, or the bare name at cluster scope. */
export function keyOf(object: ApiObject): string {
  const { namespace, name } = object.metadata
  return objectKey(namespace, name ?? '')
}

export function objectKey(namespace: string | undefined, name: string): string {
  return namespace ? `${namespace}/${name}` : name
}

/** Splits a key from `keyOf` into namespace and name. */
export function splitKey(key: string): { readonly namespace: string | undefined; readonly name: string } {
  const slash = key.indexOf('/')
  if (slash === -1) return { namespace: undefined, name: key }
  return { namespace: key.slice(0, slash), name: key.slice(slash + 1) }
}

interface Index<T> {
  readonly valuesOf: IndexFunction<T>
  readonly keysByValue: Map<string, Set<string>>
}

/** The cache beneath an informer: fed by a reflector (or by a test). */
export class Cache<T extends ApiObject> implements Informer<T> {
  readonly #objects = new Map<string, T>()
  readonly #namespaces = new Map<string, Set<string>>()
  readonly #indexes = new Map<string, Index<T>>()
  readonly #handlers = new Set<InformerHandler<T>>()
  readonly #recorders = new Set<(change: CacheChange<T>) => void>()
  /** The version of the list that is being applied. */
  #listVersion: string | undefined
  #hasSynced = false
  #resourceVersion: string | undefined
  readonly #onSynced: () => void
  readonly #onHandlerError: (error: unknown) => void

  /** `onHandlerError` receives errors thrown by handlers. The remaining handlers still run. */
  constructor(
    options: {
      readonly onSynced?: () => void
      readonly onHandlerError?: (error: unknown) => void
    } = {},
  ) {
    this.#onSynced = options.onSynced ?? (() => {})
    this.#onHandlerError = options.onHandlerError ?? rethrow
  }

  get(namespace: string | undefined, name: string): T | undefined {
    return this.#objects.get(objectKey(namespace, name))
  }

  list(namespace?: string): readonly T[] {
    if (namespace === undefined) return [...this.#objects.values()]
    return this.#select(this.#namespaces.get(namespace))
  }

  byIndex(index: string, value: string): readonly T[] {
    const found = this.#indexes.get(index)
    if (!found) throw new Error(`informer: there is no index "${index}"; add it before the first use`)
    return this.#select(found.keysByValue.get(value))
  }

  addIndex(name: string, valuesOf: IndexFunction<T>): void {
    if (this.#indexes.has(name)) return
    const index: Index<T> = { valuesOf, keysByValue: new Map() }
    this.#indexes.set(name, index)
    for (const [key, object] of this.#objects) addToIndex(index, key, object)
  }

  hasSynced(): boolean {
    return this.#hasSynced
  }

  resourceVersion(): string | undefined {
    return this.#resourceVersion
  }

  onChange(handler: InformerHandler<T>): () => void {
    this.#handlers.add(handler)
    for (const object of [...this.#objects.values()]) handler.add?.(object)
    return () => {
      this.#handlers.delete(handler)
    }
  }

  /** Calls `recorder` for each later change. Returns a function that removes it. */
  record(recorder: (change: CacheChange<T>) => void): () => void {
    this.#recorders.add(recorder)
    return () => {
      this.#recorders.delete(recorder)
    }
  }

  /** Replaces the contents with a full list. */
  replace(items: readonly T[], resourceVersion: string): void {
    const keys = new Set(items.map(keyOf))
    this.#listVersion = resourceVersion
    for (const [key, object] of [...this.#objects]) if (!keys.has(key)) this.#remove(key, object)
    for (const item of items) this.#put(item)
    this.#listVersion = undefined
    this.#resourceVersion = resourceVersion
    this.#markSynced()
  }

  /** `hasSynced` is false until the next list, or the next bookmark with `isInitialEventsEnd`. */
  markStale(): void {
    this.#hasSynced = false
  }

  #markSynced(): void {
    if (this.#hasSynced) return
    this.#hasSynced = true
    this.#onSynced()
  }

  /** Applies one watch event. */
  apply(event: WatchEvent<T>): void {
    if (event.type === 'BOOKMARK') {
      this.#resourceVersion = event.resourceVersion
      if (event.isInitialEventsEnd) this.#markSynced()
      return
    }
    this.#resourceVersion = event.object.metadata.resourceVersion
    if (event.type === 'DELETED') {
      const key = keyOf(event.object)
      if (this.#objects.has(key)) this.#remove(key, event.object)
    } else {
      this.#put(event.object)
    }
  }

  #notify(call: (handler: InformerHandler<T>) => void): void {
    for (const handler of this.#handlers) {
      try {
        call(handler)
      } catch (error) {
        this.#onHandlerError(error)
      }
    }
  }

  #recordChange(key: string, after: T | undefined): void {
    if (this.#recorders.size === 0) return
    const revision = Number(this.#listVersion ?? this.#resourceVersion)
    const isListed = this.#listVersion !== undefined
    for (const recorder of this.#recorders)
      recorder({ key, before: this.#objects.get(key), after, revision, isListed })
  }

  #select(keys: ReadonlySet<string> | undefined): readonly T[] {
    const selected: T[] = []
    for (const key of keys ?? []) {
      const object = this.#objects.get(key)
      if (object !== undefined) selected.push(object)
    }
    return selected
  }

  #put(object: T): void {
    const key = keyOf(object)
    const previous = this.#objects.get(key)
    if (previous === undefined) {
      this.#store(key, object)
      this.#notify((handler) => handler.add?.(object))
    } else if (previous.metadata.uid !== object.metadata.uid) {
      sometimes('informer: a relist finds an object replaced')
      this.#remove(key, previous)
      this.#put(object)
    } else if (previous.metadata.resourceVersion !== object.metadata.resourceVersion) {
      this.#unindex(key, previous)
      this.#store(key, object)
      this.#notify((handler) => handler.update?.(previous, object))
    }
  }

  /** `last` is passed to handlers: the object from the DELETED event, or else the cached one. */
  #remove(key: string, last: T): void {
    const cached = this.#objects.get(key)
    if (cached === undefined) return
    this.#recordChange(key, undefined)
    this.#objects.delete(key)
    this.#unindex(key, cached)
    const namespace = cached.metadata.namespace ?? ''
    const keys = this.#namespaces.get(namespace)
    keys?.delete(key)
    if (keys?.size === 0) this.#namespaces.delete(namespace)
    this.#notify((handler) => handler.delete?.(last))
  }

  #store(key: string, object: T): void {
    this.#recordChange(key, object)
    this.#objects.set(key, object)
    const namespace = object.metadata.namespace ?? ''
    const keys = this.#namespaces.get(namespace) ?? new Set()
    this.#namespaces.set(namespace, keys)
    keys.add(key)
    for (const index of this.#indexes.values()) addToIndex(index, key, object)
  }

  #unindex(key: string, object: T): void {
    for (const { valuesOf, keysByValue } of this.#indexes.values()) {
      for (const value of valuesOf(object)) {
        const keys = keysByValue.get(value)
        keys?.delete(key)
        if (keys?.size === 0) keysByValue.delete(value)
      }
    }
  }
}

function rethrow(error: unknown): void {
  throw error
}

function addToIndex<T>(index: Index<T>, key: string, object: T): void {
  for (const value of index.valuesOf(object)) {
    const keys = index.keysByValue.get(value) ?? new Set()
    index.keysByValue.set(value, keys)
    keys.add(key)
  }
}

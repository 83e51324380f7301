/**
 * Records what a reconcile reads from a cache, and *wakes* its key (queues it again) when that changes.
 *
 * Each read refers to a set of objects: the object with one key, those in one namespace, those with one value
 * in an index, or all. A change affects the read if the object is in that set before or after the change, so
 * the creation of an object that a read did not find counts too.
 *
 * Source: Istio's krt.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import {
  type ApiObject,
  type CacheChange,
  type IndexFunction,
  type Informer,
  keyOf,
  objectKey,
} from '../../lib/client/index.ts'

/** With `where`, a method returns only the objects that match, and no other object wakes the key. */
export interface CacheView<T> {
  get(namespace: string | undefined, name: string): T | undefined
  list(namespace?: string, where?: (object: T) => boolean): readonly T[]
  byIndex(index: string, value: string, where?: (object: T) => boolean): readonly T[]
  /**
   * The same cache, for a reader that depends only on this part of each object. The part of an absent object
   * counts as undefined. Use it where changes to other parts would cause too many reconciles.
   */
  only(part: (object: T) => unknown): CacheView<T>
}

/**
 * A view of a loaded cache, or else the reason why the cache cannot be read. The key is woken when the
 * cache's state changes.
 */
export type LoadedView<T> = CacheView<T> | 'loading' | 'unavailable'

/** For `only`: creations and deletions wake the key, and updates do not. */
export const existence = ({ metadata }: ApiObject): unknown => metadata.uid
/** For `only`: no change wakes the key. */
export const ignoreChanges = (): undefined => undefined

/** The reads of one key's last reconcile. */
export class ReadSet {
  readonly wake: () => void
  #removals: (() => void)[] = []

  constructor(wake: () => void) {
    this.wake = wake
  }

  onClear(remove: () => void): void {
    this.#removals.push(remove)
  }

  clear(): void {
    for (const remove of this.#removals) remove()
    this.#removals = []
  }
}

/** The readers that depend on something other than objects, such as the state of a cache. */
export class ReaderSet {
  readonly #readers = new Set<ReadSet>()

  add(reader: ReadSet | undefined): void {
    if (!reader) return
    this.#readers.add(reader)
    reader.onClear(() => this.#readers.delete(reader))
  }

  wake(): void {
    for (const reader of this.#readers) reader.wake()
  }
}

/**
 * For each object that has changed since the snapshot: its version in the snapshot, and its latest version.
 */
export type Undone<T> = ReadonlyMap<string, Pick<CacheChange<T>, 'before' | 'after'>>

interface Read<T> {
  readonly reader: ReadSet
  readonly where: ((object: T) => boolean) | undefined
  readonly part: ((object: T) => unknown) | undefined
}

/**
 * One way to divide a cache into named sets of objects, such as by namespace, and the recorded reads of each
 * set.
 */
interface Grouping<T> {
  readonly namesOf: IndexFunction<T>
  readonly reads: Map<string, Read<T>[]>
}

/** The readers of one cache, among all controllers. */
export class CacheReaders<T extends ApiObject> {
  readonly #cache: Informer<T>
  readonly #byKey = groupingBy<T>((object) => [keyOf(object)])
  /** The empty name stands for all objects. */
  readonly #byNamespace = groupingBy<T>(({ metadata }) =>
    metadata.namespace ? [metadata.namespace, ''] : [''],
  )
  readonly #byIndex = new Map<string, Grouping<T>>()

  constructor(cache: Informer<T>) {
    this.#cache = cache
    cache.onChange({
      add: (object) => this.#wake(undefined, object),
      update: (before, after) => this.#wake(before, after),
      delete: (object) => this.#wake(object, undefined),
    })
  }

  addIndex(name: string, valuesOf: IndexFunction<T>): void {
    this.#cache.addIndex(name, valuesOf)
    if (!this.#byIndex.has(name)) this.#byIndex.set(name, groupingBy(valuesOf))
  }

  /**
   * Returns a view that records its reads for `reader`, if there is one. The view shows each object in
   * `undone` as it was before those changes.
   */
  viewFor(reader: ReadSet | undefined, undone?: Undone<T>, part?: (object: T) => unknown): CacheView<T> {
    const isRecorded = reader !== undefined && part !== ignoreChanges
    const select = (
      latest: readonly T[],
      grouping: Grouping<T> | undefined,
      name: string,
      where: Read<T>['where'],
    ): readonly T[] => {
      if (isRecorded && grouping) record(grouping, name, { reader, where, part })
      const objects = grouping && undone?.size ? earlier(latest, undone, grouping, name) : latest
      return where ? objects.filter(where) : objects
    }
    return {
      get: (namespace, name) => {
        const key = objectKey(namespace, name)
        if (isRecorded) record(this.#byKey, key, { reader, where: undefined, part })
        return undone?.has(key) ? undone.get(key)?.before : this.#cache.get(namespace, name)
      },
      list: (namespace, where) =>
        select(this.#cache.list(namespace), this.#byNamespace, namespace ?? '', where),
      byIndex: (index, value, where) =>
        select(this.#cache.byIndex(index, value), this.#byIndex.get(index), value, where),
      only: (narrower) => this.viewFor(reader, undone, narrower),
    }
  }

  /** Records a read of the whole namespace. This works even if the cache is not loaded yet. */
  wakeOnChangeIn(namespace: string, reader: ReadSet): void {
    record(this.#byNamespace, namespace, { reader, where: undefined, part: undefined })
  }

  /** Wakes `reader` if one of the changes that its view has hidden affects what it has read. */
  wakeForUndone(reader: ReadSet, undone: Undone<T>): void {
    for (const { before, after } of undone.values()) this.#wake(before, after, reader)
  }

  #wake(before: T | undefined, after: T | undefined, only?: ReadSet): void {
    wakeIn(this.#byKey, before, after, only)
    wakeIn(this.#byNamespace, before, after, only)
    for (const grouping of this.#byIndex.values()) wakeIn(grouping, before, after, only)
  }
}

/** The set of objects with this name, as it was before the `undone` changes. */
function earlier<T extends ApiObject>(
  latest: readonly T[],
  undone: Undone<T>,
  { namesOf }: Grouping<T>,
  name: string,
): readonly T[] {
  const objects = latest.filter((object) => !undone.has(keyOf(object)))
  for (const { before } of undone.values()) if (before && namesOf(before).includes(name)) objects.push(before)
  return objects
}

function groupingBy<T>(namesOf: IndexFunction<T>): Grouping<T> {
  return { namesOf, reads: new Map() }
}

function record<T>({ reads }: Grouping<T>, name: string, read: Read<T>): void {
  const known = reads.get(name) ?? []
  const last = known.at(-1)
  // Skip a repeated read, because a plan may look up the same node for each of a thousand pods.
  if (last?.reader === read.reader && last.where === read.where && last.part === read.part) return
  known.push(read)
  reads.set(name, known)
  read.reader.onClear(() => {
    known.splice(known.indexOf(read), 1)
    if (known.length === 0) reads.delete(name)
  })
}

function wakeIn<T>(
  { namesOf, reads }: Grouping<T>,
  before: T | undefined,
  after: T | undefined,
  only: ReadSet | undefined,
): void {
  if (reads.size === 0) return
  const left = before ? namesOf(before) : []
  const entered = after ? namesOf(after) : []
  for (const name of new Set([...left, ...entered])) {
    const was = left.includes(name) ? before : undefined
    const is = entered.includes(name) ? after : undefined
    for (const read of reads.get(name) ?? [])
      if ((!only || read.reader === only) && isConcerned(read, was, is)) read.reader.wake()
  }
}

function isConcerned<T>({ where, part }: Read<T>, before: T | undefined, after: T | undefined): boolean {
  const was = before && (!where || where(before)) ? before : undefined
  const is = after && (!where || where(after)) ? after : undefined
  if (!was && !is) return false
  return !part || !deepEqual(was && part(was), is && part(is))
}

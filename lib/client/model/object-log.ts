/**
 * Every version of every API object, in the order in which the store applied them. It is the reference for
 * all checks above the store. Events are not recorded, nor custom resources other than widgets.
 */
import { kindCatalog } from '../../api/catalog.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import { deepFreeze, trusted } from '../../api/meta/json.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { ApiObject } from '../index.ts'
import type { ApiWrite } from './api-backend.ts'
import { widgets } from './widgets.ts'

export type LoggedObject<T extends ApiObject = KubeObject> = Persisted<T>

/** Identifies a kind's objects in the log. */
export type Storage<T = KubeObject> = Pick<Kind<T>, 'storagePath' | '__type'>

export type ObjectChange<T extends ApiObject = KubeObject> = StoredChange<LoggedObject<T>>

export interface StoredChange<T> {
  readonly kind: Kind
  /** `namespace/name`, or the name of a cluster-scoped object. */
  readonly key: string
  readonly revision: number
  readonly atMs: number
  readonly before: T | undefined
  readonly after: T | undefined
  /** The requests that may have made this change. Empty if none is known. */
  causes: readonly ApiWrite[]
}

type Listener = (change: ObjectChange) => void

interface Collection {
  readonly changes: ObjectChange[]
  readonly byKey: Map<string, ObjectChange[]>
  /** The keys of `byKey`, sorted. */
  readonly keys: string[]
  readonly listeners: Set<Listener>
}

const root = '/registry/'
const text = new TextDecoder()
/** All kinds except autoscaling/v1, whose objects are stored as v2. */
const storedKinds = [...kindCatalog, widgets].filter(
  ({ group, version }) => group !== 'autoscaling' || version !== 'v1',
)
const kindsByPath = new Map(storedKinds.map((kind) => [kind.storagePath, kind]))

export function isLogged(kind: Kind): boolean {
  return kindsByPath.get(kind.storagePath) === kind && kind.ttlSeconds === undefined && !kind.isAction
}

export class ObjectLog {
  /** The changes of all kinds, oldest first. */
  readonly changes: ObjectChange[] = []
  readonly #collections = new Map<string, Collection>()
  readonly #listeners: Listener[] = []
  readonly #nowMs: () => number
  #revision = 1

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** The store's revision, including writes that are not objects. */
  get revision(): number {
    return this.#revision
  }

  /** Takes a change of any key of the store. */
  recordKey(
    kv: { readonly key: Uint8Array; readonly value: Uint8Array; readonly modRevision: number },
    isDeleted: boolean,
  ): void {
    this.#revision = Math.max(this.#revision, kv.modRevision)
    const path = text.decode(kv.key)
    if (!path.startsWith(root)) return
    const [first = '', second = ''] = path.slice(root.length).split('/')
    const kind = kindsByPath.get(`${first}/${second}`) ?? kindsByPath.get(first)
    if (!kind || !isLogged(kind)) return
    const key = path.slice(root.length + kind.storagePath.length + 1)
    const object = isDeleted ? undefined : trusted<KubeObject>(JSON.parse(text.decode(kv.value)))
    this.record({ kind, key, revision: kv.modRevision, causes: [] }, object)
  }

  /** Objects are frozen, so that a reader who modifies a shared one fails. */
  record(
    { kind, key, revision, causes }: Pick<ObjectChange, 'kind' | 'key' | 'revision' | 'causes'>,
    object: KubeObject | undefined,
  ): ObjectChange {
    this.#revision = Math.max(this.#revision, revision)
    const { changes, byKey, keys, listeners } = this.#collection(kind)
    const history = byKey.get(key) ?? []
    const after = object && deepFreeze(atRevision(object, revision))
    const change = { kind, key, revision, atMs: this.#nowMs(), before: history.at(-1)?.after, after, causes }
    if (history.length === 0) keys.splice(keys.findLastIndex((each) => each < key) + 1, 0, key)
    byKey.set(key, history)
    for (const list of [history, changes, this.changes]) list.push(change)
    for (const listener of [...this.#listeners, ...listeners]) listener(change)
    return change
  }

  /** Listeners are called in the order of their registration. */
  onChange(listener: Listener): void {
    this.#listeners.push(listener)
  }

  /** Returns a function that removes the listener. */
  onChangeOf(kind: Storage<unknown>, listener: Listener): () => void {
    const { listeners } = this.#collection(kind)
    listeners.add(listener)
    return () => listeners.delete(listener)
  }

  changesOf<T extends ApiObject>(kind: Storage<T>): readonly ObjectChange<T>[] {
    return trusted(this.#collection(kind).changes)
  }

  /** The changes of all objects that ever had this key. */
  history<T extends ApiObject>(kind: Storage<T>, key: string): readonly ObjectChange<T>[] {
    return trusted(this.#collection(kind).byKey.get(key) ?? [])
  }

  get<T extends ApiObject>(
    kind: Storage<T>,
    key: string,
    at: number = Infinity,
  ): LoggedObject<T> | undefined {
    const history = this.history(kind, key)
    return history[(at >= this.#revision ? history.length : indexAfter(history, at)) - 1]?.after
  }

  /** In key order. Without a namespace, the objects of all namespaces. */
  list<T extends ApiObject>(kind: Storage<T>, namespace?: string, at: number = Infinity): LoggedObject<T>[] {
    return this.#keys(kind, namespace)
      .map((key) => this.get(kind, key, at))
      .filter((object) => object !== undefined)
  }

  /** The state of a key at revision `from`, followed by its later states up to `to`. */
  states<T extends ApiObject>(
    kind: Storage<T>,
    key: string,
    from: number,
    to: number = Infinity,
  ): (LoggedObject<T> | undefined)[] {
    const history = this.history(kind, key)
    const start = indexAfter(history, from)
    const later = history.slice(start, indexAfter(history, to))
    return [history[start - 1]?.after, ...later.map(({ after }) => after)]
  }

  /** Every version of every object that was current at revision `from` or later. */
  versions<T extends ApiObject>(
    kind: Storage<T>,
    namespace: string | undefined,
    from: number,
  ): LoggedObject<T>[] {
    return this.#keys(kind, namespace).flatMap((key) =>
      this.states(kind, key, from).filter((state) => state !== undefined),
    )
  }

  /** The revision of the last change before `timeMs`. */
  revisionAt(timeMs: number): number {
    return this.changes.findLast(({ atMs }) => atMs < timeMs)?.revision ?? 0
  }

  #keys(kind: Storage<unknown>, namespace: string | undefined): readonly string[] {
    const { keys } = this.#collection(kind)
    const prefix = `${namespace}/`
    return namespace ? keys.filter((key) => key.startsWith(prefix)) : keys
  }

  #collection({ storagePath }: Storage<unknown>): Collection {
    const known = this.#collections.get(storagePath)
    if (known) return known
    const created: Collection = { changes: [], byKey: new Map(), keys: [], listeners: new Set() }
    this.#collections.set(storagePath, created)
    return created
  }
}

export function atRevision(object: KubeObject, revision: number): LoggedObject {
  return trusted({ ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } })
}

export function storeRevisionOf({ metadata }: ApiObject): number {
  return Number(metadata.resourceVersion)
}

/** The index of the first item after `revision`, in a list that is ordered by revision. */
export function indexAfter(items: readonly { readonly revision: number }[], revision: number): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((items[middle]?.revision ?? 0) <= revision) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * A copy of every object, kept by one watch of the store. The page reads the copy and not the API, because a
 * request would change the run, and would get no response while time is paused.
 */
import type { Details } from '../../cluster/dashboard/index.ts'
import { describeEvents } from '../../cluster/dashboard/object-watch.ts'
import { encodeKey, unlessUnavailable } from '../../cluster/observer/scratch-keys.ts'
import { fieldOf, trusted } from '../../lib/api/meta/json.ts'
import { parseJsonText } from '../../lib/api/meta/json-text.ts'
import { formatYaml } from '../../lib/api/meta/yaml.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { Event } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import { type KeyValue, prefixEnd, type StoreClient } from '../../store/client/index.ts'
import type { ListedObject, ObjectText } from './protocol.ts'
import type { ObjectName } from './script.ts'
import { isScalable } from './workload-actions.ts'

export type CopiedObject = Persisted<ApiObject>

const prefix = encodeKey('/registry/')
const retryMs = 50

export class StoredObjects {
  readonly #byKey = new Map<string, CopiedObject>()

  get count(): number {
    return this.#byKey.size
  }

  /** Never ends. `onPut` receives each new version of an object. */
  async follow(clock: Clock, store: StoreClient, onPut: (object: CopiedObject) => void): Promise<never> {
    for (;;) {
      await unlessUnavailable(this.#listAndWatch(store, onPut))
      await sleep(clock, retryMs)
    }
  }

  list(): readonly ListedObject[] {
    return [...this.#byKey.values()].map((object) => ({ ...nameOf(object), uid: object.metadata.uid }))
  }

  /** Like kubectl, this leaves out the managed fields. */
  read(uid: string): ObjectText | undefined {
    const object = this.#find(uid)
    if (object === undefined) return undefined
    const { managedFields: _managedFields, ...metadata } = object.metadata
    const name = nameOf(object)
    const replicas = isScalable(name) ? Number(fieldOf(fieldOf(object, 'spec'), 'replicas')) : undefined
    return { object: name, yaml: formatYaml({ ...object, metadata }), replicas }
  }

  /** @throws Error if there is no such object */
  details(uid: string): Details {
    const object = this.#find(uid)
    if (object === undefined) throw new Error('this object no longer exists')
    // Kubelets refer to their node by its name, not by its uid.
    const concerns = ({ involvedObject }: Event): boolean =>
      object.kind === 'Node'
        ? involvedObject.kind === 'Node' && involvedObject.name === object.metadata.name
        : involvedObject.uid === uid
    const events = [...this.#byKey]
      .filter(([key]) => key.startsWith('/registry/events/'))
      .map(([, event]) => trusted<Event>(event))
    return { events: describeEvents(events.filter(concerns)), logs: [] }
  }

  #find(uid: string): CopiedObject | undefined {
    return [...this.#byKey.values()].find(({ metadata }) => metadata.uid === uid)
  }

  async #listAndWatch(store: StoreClient, onPut: (object: CopiedObject) => void): Promise<void> {
    const range = { key: prefix, rangeEnd: prefixEnd(prefix) }
    const { kvs, revision } = await store.range(range)
    this.#byKey.clear()
    for (const kv of kvs) this.#put(kv)
    const watch = store.watch({ ...range, startRevision: revision + 1 })
    for (let batch = await watch.read(); batch !== undefined; batch = await watch.read()) {
      for (const { type, kv } of batch.events) {
        if (type === 'delete') this.#byKey.delete(decodeTextFile(kv.key))
        const object = type === 'put' && this.#put(kv)
        if (object) onPut(object)
      }
    }
  }

  /** Undefined for a key that holds no object. */
  #put({ key, value, modRevision }: KeyValue): CopiedObject | undefined {
    const text = decodeTextFile(value)
    const stored = text.startsWith('{') ? trusted<CopiedObject>(parseJsonText(text)) : undefined
    if (stored?.metadata?.uid === undefined) return undefined
    const object = { ...stored, metadata: { ...stored.metadata, resourceVersion: String(modRevision) } }
    this.#byKey.set(decodeTextFile(key), object)
    return object
  }
}

function nameOf({ apiVersion, kind, metadata }: CopiedObject): ObjectName {
  return { apiVersion, kind, namespace: metadata.namespace ?? '', name: metadata.name }
}

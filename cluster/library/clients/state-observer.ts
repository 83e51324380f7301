/**
 * Mirrors all objects of a cluster and checks invariants after every write. It watches the store, because
 * API watches have no order across resources and would show states that never existed.
 */
import { EventEmitter } from 'node:events'
import { trusted } from '../../../lib/api/meta/json.ts'
import { type ApiObject, keyOf } from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { KeyValue, StoreClient, Watch } from '../../../store/client/store-client.ts'
import type { ClusterState, Invariant } from './types.ts'

const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }

export interface ObservedChange {
  readonly type: 'created' | 'updated' | 'deleted'
  readonly object: ApiObject
  readonly previous: ApiObject | undefined
  readonly revision: number
}

export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation'
  /** The message without its first word, such as `"one leader" was violated …`. */
  readonly detail: string

  constructor(detail: string, options?: ErrorOptions) {
    super(`invariant ${detail}`, options)
    this.detail = detail
  }
}

export class StateObserver extends EventEmitter<{ change: [change: ObservedChange] }> {
  /** The first violation, or the error that ended the watch. */
  failure: Error | undefined
  /** The revision of the last change that was checked. After a violation, that change caused it. */
  checkedRevision?: number
  revision = 0
  /** While set, no invariant is checked. */
  isSuspended = false
  readonly #store: StoreClient
  readonly #objects = new Map<string, ApiObject>()
  readonly #invariants: (readonly [string, Invariant])[] = []
  #watch: Watch | undefined
  readonly state: ClusterState = {
    list: (kind, namespace) =>
      trusted(
        this.objects.filter(
          (one) => one.kind === kind && (!namespace || one.metadata.namespace === namespace),
        ),
      ),
    get: <T>(kind: string, name: string, namespace = 'default') =>
      this.state.list<T & ApiObject>(kind).find((one) => [name, `${namespace}/${name}`].includes(keyOf(one))),
  }

  constructor(store: StoreClient) {
    super()
    this.#store = store
  }

  get objects(): readonly ApiObject[] {
    return [...this.#objects.values()]
  }

  async start(): Promise<void> {
    const { kvs, revision } = await this.#store.range(allKeys)
    for (const kv of kvs) this.#apply('put', kv)
    this.revision = revision
    this.#watch = this.#store.watch({ ...allKeys, startRevision: revision + 1 })
    this.#follow(this.#watch).catch((cause: unknown) => {
      this.failure ??= new Error(`cannot watch the store: ${messageOf(cause)}`, { cause })
    })
  }

  /** The store's present revision. The mirror has seen all writes so far once `revision` reaches it. */
  async storeRevision(): Promise<number> {
    return (await this.#store.range({ key: allKeys.key })).revision
  }

  addInvariant(name: string, invariant: Invariant): void {
    if (typeof invariant !== 'function') throw new TypeError(`invariant "${name}" must be a function`)
    this.#invariants.push([name, invariant])
    this.#check('in the initial state')
  }

  close(): void {
    this.#watch?.cancel()
  }

  async #follow(watch: Watch): Promise<void> {
    for (let batch = await watch.read(); batch !== undefined; batch = await watch.read()) {
      for (const { type, kv } of batch.events) {
        const change = this.#apply(type, kv)
        if (change === undefined) continue
        this.emit('change', change)
        if (!this.failure) this.checkedRevision = change.revision
        this.#check(`after ${change.object.kind} ${keyOf(change.object)} was ${change.type}`)
      }
      this.revision = batch.revision
    }
  }

  #apply(type: 'put' | 'delete', kv: KeyValue): ObservedChange | undefined {
    const key = Buffer.from(kv.key).toString()
    const previous = this.#objects.get(key)
    if (type === 'delete') {
      this.#objects.delete(key)
      return previous && { type: 'deleted', object: previous, previous, revision: kv.modRevision }
    }
    const text = Buffer.from(kv.value).toString()
    // The apiserver also stores a few keys that are not objects.
    if (!text.startsWith('{"apiVersion"')) return undefined
    const stored = trusted<ApiObject>(JSON.parse(text))
    const object = { ...stored, metadata: { ...stored.metadata, resourceVersion: String(kv.modRevision) } }
    this.#objects.set(key, object)
    return { type: previous ? 'updated' : 'created', object, previous, revision: kv.modRevision }
  }

  #check(when: string): void {
    for (const [name, invariant] of this.#invariants) {
      if (this.failure || this.isSuspended) return
      const detail = `"${name}" was violated ${when}`
      try {
        const result: unknown = invariant(this.state)
        if (result === false) this.failure = new InvariantViolation(detail)
        if (result instanceof Promise) {
          result.catch(() => {})
          this.failure = new TypeError(`invariant "${name}" must be synchronous`)
        }
      } catch (cause) {
        this.failure = new InvariantViolation(`${detail}: ${messageOf(cause)}`, { cause })
      }
    }
  }
}

/**
 * A model of the store: one copy of the keys and their history, without Raft or disks. It supports what the
 * apiserver uses and refuses the rest. Leases never expire. `harness/sim/api/model-store.test.ts` holds it to
 * the real store.
 */
import { assert } from '../../platform/assert.ts'
import {
  type Compare,
  type KeyValue,
  type Operation,
  type OperationResult,
  type RangeRequest,
  type RangeResponse,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type WatchEvent,
  type WatchRequest,
} from './store-client.ts'

interface Change {
  readonly revision: number
  readonly key: string
  readonly event: WatchEvent
}

type KeyRange = Pick<RangeRequest, 'key' | 'rangeEnd'>

const rangeFields = new Set(['type', 'key', 'rangeEnd', 'limit', 'revision'])

/** One character per byte, so that strings sort like keys. */
function textOf({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString('latin1')
}

export function matcherOf({ key, rangeEnd }: KeyRange): (key: string) => boolean {
  const [from, to] = [textOf(key), rangeEnd && textOf(rangeEnd)]
  return (each) => (to === undefined ? each === from : each >= from && each < to)
}

export class ModelStore {
  readonly changes: Change[] = []
  readonly listeners = new Set<(change: Change) => void>()
  readonly #histories = new Map<string, Change[]>()
  #revision = 1
  #compactRevision = 0
  #leaseCount = 0

  get revision(): number {
    return this.#revision
  }

  get compactRevision(): number {
    return this.#compactRevision
  }

  /** @throws StoreError */
  range(request: RangeRequest): RangeResponse {
    const unsupported = Object.keys(request).find((field) => !rangeFields.has(field))
    assert(unsupported === undefined, `the model store does not support ranges with ${unsupported}`)
    const at = request.revision || Infinity
    if (at > this.#revision && at < Infinity)
      throw new StoreError('future-revision', `revision ${at} is in the future`)
    if (at < this.#compactRevision) throw this.#compacted()
    const keys = request.rangeEnd
      ? [...this.#histories.keys()].filter(matcherOf(request)).sort()
      : [textOf(request.key)]
    const all = keys.flatMap((key) => this.#get(key, at) ?? [])
    const kvs = all.slice(0, request.limit || undefined)
    return { revision: this.#revision, kvs, more: kvs.length < all.length, count: all.length }
  }

  txn({ compare, success, failure }: TxnRequest): TxnResponse {
    const succeeded = compare.every((each) => this.#holds(each))
    const count = this.changes.length
    const results = (succeeded ? success : failure).map((operation) => this.#execute(operation))
    if (this.changes.length > count) this.#revision += 1
    for (const change of this.changes.slice(count)) for (const listener of this.listeners) listener(change)
    return { revision: this.#revision, succeeded, results }
  }

  /** @throws StoreError */
  compact(revision: number): void {
    if (revision > this.#revision)
      throw new StoreError('future-revision', `revision ${revision} is in the future`)
    if (revision <= this.#compactRevision) throw this.#compacted()
    this.#compactRevision = revision
  }

  grantLease(): string {
    this.#leaseCount += 1
    return this.#leaseCount.toString(16).padStart(16, '0')
  }

  /** The events of a watch after `revision`. @throws StoreError `compacted` */
  eventsAfter(request: WatchRequest, revision: number): WatchEvent[] {
    if (revision + 1 < this.#compactRevision) throw this.#compacted()
    const matches = matcherOf(request)
    const changes = this.changes.slice(
      this.changes.findLastIndex((change) => change.revision <= revision) + 1,
    )
    return changes
      .filter(({ key }) => matches(key))
      .map(({ key, event, revision: at }) => {
        const prevKv = request.prevKv && at > this.#compactRevision ? this.#get(key, at - 1) : undefined
        return prevKv ? { ...event, prevKv } : event
      })
  }

  /** Repeats the changes of another store. */
  load(changes: readonly Change[]): void {
    for (const change of changes) {
      this.#append(change)
      this.#revision = change.revision
      for (const listener of this.listeners) listener(change)
    }
  }

  #compacted(): StoreError {
    return new StoreError('compacted', 'the revision has been compacted', { revision: this.#compactRevision })
  }

  #get(key: string, at: number = Infinity): KeyValue | undefined {
    const event = this.#histories.get(key)?.findLast(({ revision }) => revision <= at)?.event
    return event?.type === 'put' ? event.kv : undefined
  }

  #holds(compare: Compare): boolean {
    assert(
      !compare.rangeEnd && typeof compare.value === 'number',
      'the model store compares only the numbers of one key',
    )
    const found = this.#get(textOf(compare.key))
    const fields: Readonly<Record<string, number | undefined>> = {
      mod: found?.modRevision,
      create: found?.createRevision,
      version: found?.version,
    }
    const difference = (fields[compare.target] ?? 0) - compare.value
    return { '=': difference === 0, '!=': difference !== 0, '<': difference < 0, '>': difference > 0 }[
      compare.operator
    ]
  }

  #execute(operation: Operation): OperationResult {
    if (operation.type === 'range') return { type: 'range', ...this.range(operation) }
    assert(operation.type !== 'txn' && !('rangeEnd' in operation), 'the model store writes only single keys')
    const [key, revision] = [textOf(operation.key), this.#revision + 1]
    const previous = this.#get(key)
    const deleted = {
      key: operation.key,
      value: new Uint8Array(),
      createRevision: 0,
      modRevision: revision,
      version: 0,
    }
    if (operation.type === 'delete') {
      if (previous) this.#append({ revision, key, event: { type: 'delete', kv: deleted } })
      return { type: 'delete', deleted: previous ? 1 : 0, prevKvs: [] }
    }
    const { value, lease } = operation
    const kv = {
      ...deleted,
      value,
      lease,
      createRevision: previous?.createRevision ?? revision,
      version: (previous?.version ?? 0) + 1,
    }
    this.#append({ revision, key, event: { type: 'put', kv } })
    return { type: 'put' }
  }

  #append(change: Change): void {
    const history = this.#histories.get(change.key) ?? []
    this.#histories.set(change.key, history)
    history.push(change)
    this.changes.push(change)
  }
}

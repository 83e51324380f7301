/**
 * Test fixture: a client of the model store with scripted faults. Watch events arrive on the next microtask.
 */
import { containsOf } from '../store/model/key-space.ts'
import { ModelStore } from '../store/model/model-store.ts'
import {
  type RangeRequest,
  type RangeResponse,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchBatch,
  type KeyEvent,
  type WatchRequest,
} from '../store/client/store-client.ts'
import { keyBytes, keyText } from './storage/keys.ts'

/** A fault for the next transaction: drop the request, drop the response, or reject it. */
export type MemoryStoreFault = 'lose-before' | 'lose-after' | 'no-leader'

interface Subscription {
  offer(events: readonly KeyEvent[]): void
  end(error?: unknown): void
}

export class MemoryStore implements StoreClient {
  readonly faults: MemoryStoreFault[] = []
  /** Called before every transaction. It may write to the store. */
  beforeTxn: ((request: TxnRequest) => void) | undefined
  txnCount = 0
  /** Set to false to emulate etcd before 3.4.31 and 3.5.13. */
  supportsProgress = true
  /** While set, watches miss all changes, so that caches stay stale. */
  areWatchesStalled = false
  readonly #model = new ModelStore()
  readonly #subscriptions = new Set<Subscription>()

  get revision(): number {
    return this.#model.revision
  }

  async range(request: RangeRequest): Promise<RangeResponse> {
    await Promise.resolve()
    return this.#model.range(request)
  }

  async txn(request: TxnRequest): Promise<TxnResponse> {
    await Promise.resolve()
    this.txnCount += 1
    this.beforeTxn?.(request)
    const fault = this.faults.shift()
    if (fault === 'no-leader') throw new StoreError('no-leader', 'no leader')
    if (fault === 'lose-before') throw new StoreError('unknown-outcome', 'the response was lost')
    const response = this.apply(request)
    if (fault === 'lose-after') throw new StoreError('unknown-outcome', 'the response was lost')
    return response
  }

  /** Applies a transaction synchronously, bypassing faults. */
  apply(request: TxnRequest): TxnResponse {
    const count = this.#model.changes.length
    const response = this.#model.txn(request)
    const events = this.#model.changes.slice(count).map(({ event }) => event)
    if (!this.areWatchesStalled) for (const one of this.#subscriptions) one.offer(events)
    return response
  }

  /** Bypasses faults. */
  put(key: string, value: string): number {
    const put = { type: 'put', key: keyBytes(key), value: keyBytes(value) } as const
    return this.apply({ compare: [], success: [put], failure: [] }).revision
  }

  /** Bypasses faults. */
  remove(key: string): number {
    return this.apply({ compare: [], success: [{ type: 'delete', key: keyBytes(key) }], failure: [] })
      .revision
  }

  watch(request: WatchRequest): Watch {
    const matches = containsOf(request)
    const queue: WatchBatch[] = []
    let failure: unknown
    let wake = (): void => {}
    const push = (batch: WatchBatch): void => {
      queue.push(batch)
      wake()
    }
    const subscription: Subscription = {
      offer: (all) => {
        const events = all.filter(({ kv }) => matches(keyText(kv.key)))
        for (const revision of new Set(events.map(({ kv }) => kv.modRevision)))
          push({ revision, events: events.filter(({ kv }) => kv.modRevision === revision) })
      },
      end: (error) => {
        failure ??= error
        this.#subscriptions.delete(subscription)
        wake()
      },
    }
    this.#subscriptions.add(subscription)
    try {
      subscription.offer(this.#model.eventsAfter(request, (request.startRevision ?? this.revision + 1) - 1))
    } catch (error) {
      subscription.end(error)
    }
    return {
      read: async () => {
        while (queue.length === 0 && this.#subscriptions.has(subscription))
          await new Promise<void>((resolve) => {
            wake = resolve
          })
        if (queue.length === 0 && failure) throw failure
        return queue.shift()
      },
      requestProgress: () => {
        if (this.supportsProgress && this.#subscriptions.has(subscription))
          push({ revision: this.revision, events: [] })
        return this.supportsProgress
      },
      cancel: () => subscription.end(),
    }
  }

  /** Fails every watch with a compaction error. */
  failWatches(): void {
    for (const one of this.#subscriptions)
      one.end(new StoreError('compacted', 'compacted', { revision: this.revision }))
  }

  async leaseGrant(): Promise<string> {
    return this.#model.grantLease()
  }

  async leaseRevoke(): Promise<void> {}

  async compact(revision: number): Promise<void> {
    this.#model.compact(revision)
  }

  async status(): Promise<[]> {
    return []
  }

  async close(): Promise<void> {
    for (const one of this.#subscriptions) one.end()
  }
}

/** Test fixture: wraps a store to drop requests or responses on demand. */
import {
  type StoreCallOptions,
  type RangeRequest,
  type RangeResponse,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchRequest,
} from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

/** A fault for the next transaction: drop the request, drop the response, or reject it. */
export type LossyStoreFault = 'lose-before' | 'lose-after' | 'no-leader'

export class LossyStore implements StoreClient {
  readonly #store: StoreClient
  readonly faults: LossyStoreFault[] = []
  /** Called before every transaction. It may write to the store. */
  beforeTxn: (() => Promise<void>) | undefined
  txnCount = 0
  /** Delivers the last request that was dropped. */
  deliverLate: (() => Promise<unknown>) | undefined

  constructor(store: StoreClient) {
    this.#store = store
  }

  async txn(request: TxnRequest, options?: StoreCallOptions): Promise<TxnResponse> {
    this.txnCount += 1
    await this.beforeTxn?.()
    const fault = this.faults.shift()
    if (fault === 'no-leader') throw new StoreError('no-leader', 'no leader')
    if (fault === 'lose-before') {
      this.deliverLate = () => this.#store.txn(request)
      throw new StoreError('unknown-outcome', 'the response was lost')
    }
    const response = await this.#store.txn(request, options)
    if (fault === 'lose-after') throw new StoreError('unknown-outcome', 'the response was lost')
    return response
  }

  /** Bypasses faults. @returns the new revision */
  async put(key: string, value: string): Promise<number> {
    const put = { type: 'put' as const, key: keyBytes(key), value: keyBytes(value) }
    return (await this.#store.txn({ compare: [], success: [put], failure: [] })).revision
  }

  /** Bypasses faults. @returns the new revision */
  async remove(key: string): Promise<number> {
    const remove = { type: 'delete' as const, key: keyBytes(key) }
    return (await this.#store.txn({ compare: [], success: [remove], failure: [] })).revision
  }

  range(request: RangeRequest, options?: StoreCallOptions): Promise<RangeResponse> {
    return this.#store.range(request, options)
  }

  watch(request: WatchRequest): Watch {
    return this.#store.watch(request)
  }

  leaseGrant(ttlSeconds: number, options?: StoreCallOptions): Promise<string> {
    return this.#store.leaseGrant(ttlSeconds, options)
  }

  leaseRevoke(lease: string, options?: StoreCallOptions): Promise<void> {
    return this.#store.leaseRevoke(lease, options)
  }

  compact(revision: number, options?: StoreCallOptions): Promise<void> {
    return this.#store.compact(revision, options)
  }

  status(options?: StoreCallOptions) {
    return this.#store.status(options)
  }

  close(): Promise<void> {
    return this.#store.close()
  }
}

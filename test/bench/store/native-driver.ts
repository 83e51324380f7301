/** Generates load over the store's native protocol, with the apiserver's client. */
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import type { BenchDriver, KeyedValue } from './subject.ts'

const toBytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')

export class NativeDriver implements BenchDriver {
  readonly protocol = 'native'
  readonly #client: StoreClient

  constructor(client: StoreClient) {
    this.#client = client
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    await this.#client.txn({
      compare: [],
      success: [{ type: 'put', key: toBytes(key), value }],
      failure: [],
    })
  }

  async putMany(puts: readonly KeyedValue[]): Promise<void> {
    const success = puts.map(({ key, value }) => ({ type: 'put' as const, key: toBytes(key), value }))
    await this.#client.txn({ compare: [], success, failure: [] }, { timeoutMs: 60_000 })
  }

  async update(key: string, value: Uint8Array, modRevision: number): Promise<number> {
    const bytes = toBytes(key)
    const response = await this.#client.txn({
      compare: [{ key: bytes, operator: '=', target: 'mod', value: modRevision }],
      success: [{ type: 'put', key: bytes, value }],
      failure: [{ type: 'range', key: bytes }],
    })
    const [result] = response.results
    if (response.succeeded) return response.revision
    return result?.type === 'range' ? (result.kvs[0]?.modRevision ?? 0) : 0
  }

  async get(key: string, isSerializable: boolean): Promise<void> {
    const { kvs } = await this.#client.range({ key: toBytes(key), serializable: isSerializable })
    if (kvs.length !== 1) throw new Error(`${key} was not found`)
  }

  async list(prefix: string, from: string, limit: number): Promise<number> {
    const range = { key: toBytes(from), rangeEnd: prefixEnd(toBytes(prefix)), limit }
    const { kvs } = await this.#client.range(range)
    return kvs.length
  }

  async watch(key: string, onEvent: () => void): Promise<void> {
    const watch = this.#client.watch({ key: toBytes(key), progressNotify: true })
    watch.requestProgress()
    const pump = async () => {
      for (;;) {
        const batch = await watch.read()
        if (batch === undefined) return
        for (let i = 0; i < batch.events.length; i += 1) onEvent()
      }
    }
    // The first batch is the progress notification. No later event can be missed.
    await watch.read()
    void pump().catch(() => {})
  }

  close(): Promise<void> {
    return this.#client.close()
  }
}

/**
 * The writes that a `WriteProbe` sends to the store. Each write has its own key, whose version shows how
 * many times the write was applied.
 */
import type { StoredWrite } from '../../../lib/faults/progress/write-record.ts'
import type { StoreCallOptions, RangeResponse, StoreClient } from '../../../store/client/index.ts'

export function putSequence(
  store: StoreClient,
  key: string,
  sequence: number,
  options: StoreCallOptions,
): Promise<unknown> {
  const encoder = new TextEncoder()
  const put = { type: 'put', key: encoder.encode(key), value: encoder.encode(`${sequence}`) } as const
  return store.txn({ compare: [], success: [put], failure: [] }, options)
}

export function storedWritesOf({ kvs }: RangeResponse): readonly StoredWrite[] {
  const decoder = new TextDecoder()
  return kvs.map(({ value, version }) => ({ sequence: Number(decoder.decode(value)), version }))
}

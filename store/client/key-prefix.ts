/**
 * Wraps a store so that keys with the prefix `from` are stored under the prefix `to`. Other keys are
 * unchanged. A range must not cross the prefix's boundary.
 */
import type {
  Compare,
  KeyValue,
  TxnOperation,
  OperationResult,
  RangeResponse,
  StoreClient,
  TxnRequest,
  Watch,
  WatchBatch,
  WatchRequest,
} from './store-client.ts'

export interface KeyPrefixes {
  readonly from: string
  readonly to: string
}

type KeyMap = (key: Uint8Array) => Uint8Array

/** Closing the returned client closes `store`. */
export function withKeyPrefix(store: StoreClient, { from, to }: KeyPrefixes): StoreClient {
  const encoder = new TextEncoder()
  const outer = encoder.encode(from)
  const inner = encoder.encode(to)
  const inward: KeyMap = (key) => replacePrefix(key, outer, inner)
  const outward: KeyMap = (key) => replacePrefix(key, inner, outer)
  return {
    range: async (request, options) =>
      rangeResponse(await store.range(keysOf(request, inward), options), outward),
    txn: async (request, options) => {
      const response = await store.txn(txnRequest(request, inward), options)
      return { ...response, results: response.results.map((result) => resultOf(result, outward)) }
    },
    watch: (request: WatchRequest) => watchOf(store.watch(keysOf(request, inward)), outward),
    leaseGrant: (ttlSeconds, options) => store.leaseGrant(ttlSeconds, options),
    leaseRevoke: (lease, options) => store.leaseRevoke(lease, options),
    compact: (revision, options) => store.compact(revision, options),
    status: (options) => store.status(options),
    slowdown: () => store.slowdown?.() ?? 1,
    isConnected: () => store.isConnected?.() ?? true,
    hasLeader: () => store.hasLeader?.() ?? false,
    onSilentMember: (listener) => store.onSilentMember?.(listener),
    close: () => store.close(),
  }
}

function replacePrefix(key: Uint8Array, from: Uint8Array, to: Uint8Array): Uint8Array {
  if (key.length < from.length || !from.every((byte, at) => key[at] === byte)) return key
  const replaced = new Uint8Array(to.length + key.length - from.length)
  replaced.set(to)
  replaced.set(key.subarray(from.length), to.length)
  return replaced
}

function keysOf<T extends { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }>(
  range: T,
  map: KeyMap,
): T {
  const { key, rangeEnd } = range
  return { ...range, key: map(key), ...(rangeEnd ? { rangeEnd: map(rangeEnd) } : {}) }
}

function txnRequest(request: TxnRequest, map: KeyMap): TxnRequest {
  return {
    compare: request.compare.map((compare): Compare => keysOf(compare, map)),
    success: request.success.map((operation) => operationOf(operation, map)),
    failure: request.failure.map((operation) => operationOf(operation, map)),
  }
}

function operationOf(operation: TxnOperation, map: KeyMap): TxnOperation {
  switch (operation.type) {
    case 'put':
      return { ...operation, key: map(operation.key) }
    case 'delete':
    case 'range':
      return keysOf(operation, map)
    case 'txn':
      return { type: 'txn', request: txnRequest(operation.request, map) }
  }
}

function kvOf(kv: KeyValue, map: KeyMap): KeyValue {
  return { ...kv, key: map(kv.key) }
}

function rangeResponse<T extends Pick<RangeResponse, 'kvs'>>(response: T, map: KeyMap): T {
  return { ...response, kvs: response.kvs.map((kv) => kvOf(kv, map)) }
}

function resultOf(result: OperationResult, map: KeyMap): OperationResult {
  switch (result.type) {
    case 'put':
      return { ...result, prevKv: result.prevKv && kvOf(result.prevKv, map) }
    case 'delete':
      return { ...result, prevKvs: result.prevKvs.map((kv) => kvOf(kv, map)) }
    case 'range':
      return rangeResponse(result, map)
    case 'txn':
      return { ...result, results: result.results.map((inner) => resultOf(inner, map)) }
  }
}

function watchOf(watch: Watch, map: KeyMap): Watch {
  const batchOf = (batch: WatchBatch): WatchBatch => ({
    revision: batch.revision,
    events: batch.events.map((event) => ({
      ...event,
      kv: kvOf(event.kv, map),
      prevKv: event.prevKv && kvOf(event.prevKv, map),
    })),
  })
  return {
    read: async () => {
      const batch = await watch.read()
      return batch && batchOf(batch)
    },
    requestProgress: () => watch.requestProgress(),
    cancel: () => watch.cancel(),
  }
}

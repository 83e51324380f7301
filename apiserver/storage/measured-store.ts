/** Wraps a store client with request metrics. The names match k8s.io/apiserver storage/etcd3/metrics. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { RangeRequest, StoreClient, TxnRequest } from '../../store/client/store-client.ts'
import { keyText } from './keys.ts'

const buckets = [
  0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
]

export function measuredStore(
  store: StoreClient,
  clock: Clock,
  metrics: Metrics,
  onError: (error: unknown) => void = () => {},
): StoreClient {
  const labels = ['operation', 'type']
  const seconds = metrics.histogram({
    name: 'etcd_request_duration_seconds',
    help: 'Store request latency, by operation and object type.',
    labels,
    buckets,
  })
  const requests = metrics.counter({ name: 'etcd_requests_total', help: 'Requests to the store.', labels })
  const errors = metrics.counter({
    name: 'etcd_request_errors_total',
    help: 'Failed requests to the store.',
    labels,
  })
  const measured = async <R>(operation: string, key: Uint8Array | undefined, call: () => Promise<R>) => {
    const of = { operation, type: typeOf(key) }
    const startMs = clock.monotonicMs()
    requests.add(1, of)
    try {
      return await call()
    } catch (error) {
      errors.add(1, of)
      onError(error)
      throw error
    } finally {
      seconds.observe((clock.monotonicMs() - startMs) / 1000, of)
    }
  }
  return {
    range: (request, options) =>
      measured(rangeOperation(request), request.key, () => store.range(request, options)),
    txn: (request, options) => {
      const { operation, key } = txnOperation(request)
      return measured(operation, key, () => store.txn(request, options))
    },
    slowdown: () => store.slowdown?.() ?? 1,
    hasLeader: () => store.hasLeader?.() ?? false,
    isConnected: () => store.isConnected?.() ?? true,
    watch: (request) => store.watch(request),
    leaseGrant: (ttlSeconds, options) => store.leaseGrant(ttlSeconds, options),
    leaseRevoke: (lease, options) => store.leaseRevoke(lease, options),
    compact: (revision, options) => store.compact(revision, options),
    status: (options) => store.status(options),
    close: () => store.close(),
  }
}

function rangeOperation({ rangeEnd }: RangeRequest): string {
  return rangeEnd === undefined ? 'get' : 'list'
}

function txnOperation({ compare, success }: TxnRequest): {
  readonly operation: string
  readonly key: Uint8Array | undefined
} {
  const [first] = success
  const key = first && 'key' in first ? first.key : undefined
  if (first?.type === 'delete') return { operation: 'delete', key }
  if (first?.type !== 'put') return { operation: 'get', key }
  const isNew = compare.some(({ target, value }) => target === 'mod' && value === 0)
  return { operation: isNew ? 'create' : 'update', key }
}

/** Extracts the resource from a key: `pods` for `/registry/pods/default/web`. */
function typeOf(key: Uint8Array | undefined): string {
  const [, root, type = ''] = key === undefined ? [] : keyText(key.subarray(0, 128)).split('/')
  return root === 'registry' ? type : ''
}

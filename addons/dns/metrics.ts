/** Counts queries under the names of CoreDNS's `prometheus` and `cache` plugins, which dashboards expect. */
import type { Metrics } from '../../lib/platform/metrics.ts'

export interface AnsweredQuery {
  readonly type: string
  readonly transport: string
  readonly isIpv6: boolean
  readonly request: Uint8Array
  readonly reply: Uint8Array
  readonly durationMs: number
}

const replyCodes = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']
const countedTypes = new Set(['A', 'AAAA', 'CNAME', 'MX', 'NS', 'PTR', 'SOA', 'SRV', 'TXT'])
const sizes = [0, 100, 200, 300, 400, 511, 1023, 2047, 4095, 8291, 16_000, 32_000, 48_000, 64_000]
const common = { server: 'dns://:53', zone: '.' }

export function createQueryMetrics(metrics: Metrics): (query: AnsweredQuery) => void {
  const named = (name: string, help: string, ...labels: readonly string[]) => ({
    name: `coredns_dns_${name}`,
    help,
    labels: [...Object.keys(common), ...labels],
  })
  const requests = metrics.counter(named('requests_total', 'DNS requests.', 'proto', 'family', 'type'))
  const responses = metrics.counter(named('responses_total', 'DNS responses.', 'rcode'))
  const buckets = Array.from({ length: 16 }, (_, power) => 0.00025 * 2 ** power)
  const seconds = metrics.histogram({ ...named('request_duration_seconds', 'Time to answer.'), buckets })
  const received = metrics.histogram({
    ...named('request_size_bytes', 'Request sizes.', 'proto'),
    buckets: sizes,
  })
  const sent = metrics.histogram({
    ...named('response_size_bytes', 'Response sizes.', 'proto'),
    buckets: sizes,
  })
  return ({ type, transport: proto, isIpv6, request, reply, durationMs }) => {
    requests.add(1, {
      ...common,
      proto,
      family: isIpv6 ? '2' : '1',
      type: countedTypes.has(type) ? type : 'other',
    })
    responses.add(1, { ...common, rcode: replyCodes[(reply[3] ?? 0) & 0xf] ?? 'other' })
    seconds.observe(durationMs / 1000, common)
    received.observe(request.length, { ...common, proto })
    sent.observe(reply.length, { ...common, proto })
  }
}

/** A denial is a response without answers: the name or the record type does not exist. */
export type CacheType = 'success' | 'denial'

export interface CacheMetrics {
  /** `hit` is undefined for a miss. */
  onLookup(hit: CacheType | undefined): void
  onEntries(type: CacheType, change: 1 | -1): void
}

export function createCacheMetrics(metrics: Metrics): CacheMetrics {
  const labels = { server: common.server, zones: '.' }
  const named = (name: string, help: string, ...more: readonly string[]) => ({
    name: `coredns_cache_${name}`,
    help,
    labels: [...Object.keys(labels), ...more],
  })
  const requests = metrics.counter(named('requests_total', 'Lookups in the cache of external names.'))
  const hits = metrics.counter(named('hits_total', 'Lookups that the cache answered.', 'type'))
  const misses = metrics.counter(named('misses_total', 'Lookups that the cache did not answer.'))
  const entries = metrics.gauge(named('entries', 'Responses in the cache.', 'type'))
  const counts = { success: 0, denial: 0 }
  return {
    onLookup: (type) => {
      requests.add(1, labels)
      if (type === undefined) misses.add(1, labels)
      else hits.add(1, { ...labels, type })
    },
    onEntries: (type, change) => entries.set((counts[type] += change), { ...labels, type }),
  }
}

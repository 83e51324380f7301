/**
 * Request metrics, with upstream's names. Group, version and resource become labels only for installed
 * resources, so clients cannot increase cardinality.
 *
 * Source: k8s.io/apiserver/pkg/endpoints/metrics/metrics.go.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { MetricLabels, Metrics } from '../../lib/platform/metrics.ts'
import type { HttpRequest, HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { isLongRunning } from './long-running.ts'
import type { RequestInfo } from './request-info.ts'
import { StreamMetrics } from './stream-metrics.ts'

const component = 'apiserver'
const latencyBuckets = [0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60]
/** In bytes, up to the size limit of a request body. */
const bodyBuckets = [1e3, 5e3, 2e4, 5e4, 1e5, 2.5e5, 5e5, 1e6, 1.5e6, 3e6]
const sizeBuckets = [1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9]
const resourceLabels = ['verb', 'group', 'version', 'resource', 'subresource', 'scope', 'component']

/** Upstream's verb labels. All other verbs are reported as `other`. */
const reportedVerbs: Readonly<Record<string, string>> = {
  create: 'POST',
  get: 'GET',
  head: 'GET',
  list: 'LIST',
  watch: 'WATCH',
  update: 'PUT',
  patch: 'PATCH',
  delete: 'DELETE',
  deletecollection: 'DELETECOLLECTION',
  post: 'POST',
  put: 'PUT',
}

const systemClients = new Set(['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'])
const terminations = new Set([429, 504])
const healthRoots = new Set(['/healthz', '/livez', '/readyz'])

/** One request, from its arrival to its end. */
export interface MeasuredRequest {
  /** Records the size of the request body. */
  received(bytes: number): void
  /** Records the response. A long-running response is wrapped, to be tracked until it ends. */
  finish<R extends HttpResponse | HttpUpgrade>(response: R): R
}

export class RequestMetrics {
  readonly #clock: Clock
  readonly #isInstalled: (info: RequestInfo) => boolean
  readonly #requests
  readonly #seconds
  readonly #sliSeconds
  readonly #certificateSeconds
  readonly #sizes
  readonly #bodySizes
  readonly #terminations
  readonly #streams: StreamMetrics

  /** `isInstalled`: whether a path names a resource that is served. */
  constructor(clock: Clock, metrics: Metrics, isInstalled: (info: RequestInfo) => boolean) {
    this.#clock = clock
    this.#isInstalled = isInstalled
    this.#requests = metrics.counter({
      name: 'apiserver_request_total',
      help: 'Requests by verb, dry run, group, version, resource, scope, component and response code.',
      labels: [...resourceLabels, 'dry_run', 'code', 'system_client'],
    })
    this.#seconds = metrics.histogram({
      name: 'apiserver_request_duration_seconds',
      help: 'Time until the response headers, excluding long-running requests.',
      labels: [...resourceLabels, 'dry_run'],
      buckets: latencyBuckets,
    })
    this.#sliSeconds = metrics.histogram({
      name: 'apiserver_request_sli_duration_seconds',
      help: 'Request latency for SLO rules. Unlike upstream, it includes time in webhooks and queues.',
      labels: resourceLabels,
      buckets: latencyBuckets,
    })
    this.#certificateSeconds = metrics.histogram({
      name: 'apiserver_client_certificate_expiration_seconds',
      help: 'Remaining lifetime of the client certificate of each request.',
      buckets: [0, 0.5, 1, 2, 6, 12, 24, 48, 96, 168, 720, 2160, 4320, 8640].map((hours) => hours * 3600),
    })
    this.#sizes = metrics.histogram({
      name: 'apiserver_response_sizes',
      help: 'Response sizes of reads, in bytes.',
      labels: resourceLabels,
      buckets: sizeBuckets,
    })
    this.#bodySizes = metrics.histogram({
      name: 'apiserver_request_body_size_bytes',
      help: 'Request body sizes, in bytes.',
      labels: ['group', 'resource', 'verb'],
      buckets: bodyBuckets,
    })
    this.#terminations = metrics.counter({
      name: 'apiserver_request_terminations_total',
      help: 'Requests that the server ended to protect itself.',
      labels: [...resourceLabels, 'code'],
    })
    this.#streams = new StreamMetrics(metrics)
  }

  /** `info` is undefined if the path could not be parsed. */
  begin(http: HttpRequest, info: RequestInfo | undefined): MeasuredRequest {
    const startMs = this.#clock.monotonicMs()
    const expiresAtMs = http.peer?.expiresAtMs
    if (expiresAtMs) this.#certificateSeconds.observe((expiresAtMs - this.#clock.wallMs()) / 1000)
    const labels = info ? this.labelsOf(http, info) : emptyLabels
    return {
      received: (bytes) => {
        const { group, resource, verb } = labels
        this.#bodySizes.observe(bytes, { group, resource, verb })
      },
      finish: (response) => {
        const isLong = info !== undefined && isLongRunning(info)
        const seconds = (this.#clock.monotonicMs() - startMs) / 1000
        this.#count(http, info, { labels, response, seconds: isLong ? undefined : seconds })
        return isLong ? this.#streams.follow(response, labels) : response
      },
    }
  }

  #count(
    { headers }: HttpRequest,
    info: RequestInfo | undefined,
    outcome: {
      readonly labels: RequestLabels
      readonly response: HttpResponse | HttpUpgrade
      readonly seconds: number | undefined
    },
  ): void {
    const { labels, response, seconds } = outcome
    const dryRun = info?.query.get('dryRun') === 'All' ? 'All' : ''
    const [agent = ''] = (headers['user-agent'] ?? '').split('/')
    const code = String(response.status)
    const client = systemClients.has(agent) ? agent : ''
    this.#requests.add(1, { ...labels, dry_run: dryRun, code, system_client: client })
    if (terminations.has(response.status)) this.#terminations.add(1, { ...labels, code })
    if (seconds === undefined) return
    this.#seconds.observe(seconds, { ...labels, dry_run: dryRun })
    this.#sliSeconds.observe(seconds, labels)
    const size = sizeOf(response)
    if (size !== undefined && (labels.verb === 'GET' || labels.verb === 'LIST'))
      this.#sizes.observe(size, labels)
  }

  labelsOf(http: Pick<HttpRequest, 'headers'>, info: RequestInfo): RequestLabels {
    const verb = verbOf(http, info)
    if (!info.isResource) {
      const [root = ''] = info.path.split('/').slice(1)
      return { ...emptyLabels, verb, subresource: healthRoots.has(`/${root}`) ? `/${root}` : '' }
    }
    if (!this.#isInstalled(info)) return { ...emptyLabels, verb }
    const { group, version, resource, subresource } = info
    return { verb, group, version, resource, subresource, scope: scopeOf(info), component }
  }
}

type RequestLabels = MetricLabels & {
  readonly verb: string
  readonly group: string
  readonly resource: string
}

const emptyLabels = {
  verb: 'other',
  group: '',
  version: '',
  resource: '',
  subresource: '',
  scope: '',
  component,
}

function verbOf({ headers }: Pick<HttpRequest, 'headers'>, info: RequestInfo): string {
  if (info.isResource && isLongRunning(info) && info.verb !== 'watch' && info.subresource !== 'log')
    return 'CONNECT'
  if (info.verb === 'patch' && (headers['content-type'] ?? '').startsWith('application/apply-patch'))
    return 'APPLY'
  return Object.hasOwn(reportedVerbs, info.verb) ? (reportedVerbs[info.verb] ?? 'other') : 'other'
}

function scopeOf(info: RequestInfo): string {
  if (info.name !== '') return 'resource'
  return info.namespace === '' ? 'cluster' : 'namespace'
}

/** Undefined for a streaming body. */
function sizeOf(response: HttpResponse | HttpUpgrade): number | undefined {
  if ('serve' in response || response.body === undefined) return 0
  const { body } = response
  if (typeof body === 'string') return body.length
  return 'read' in body ? undefined : body.length
}

/**
 * The health endpoint of every process: `/healthz`, `/readyz`, `/metrics` and `/status` (JSON), in plain HTTP
 * on a loopback or node address. Actions require the cluster's fault token. Pods that can reach the address
 * get only liveness and readiness.
 */
import { messageOf } from '../platform/assert.ts'
import type { Metrics } from '../platform/metrics.ts'
import type { Address, HttpRequest, HttpResponse, Listener, Network } from '../platform/network.ts'
import { machineMs } from '../platform/node/clock.ts'
import type { Timeline, TimelineEvents } from '../platform/instrumentation/timeline.ts'
import type { ReportedProblem } from './problem.ts'
import { readText } from '../platform/connections/http-text.ts'
import { jsonResponse, metricsResponse, textResponse } from '../platform/connections/http-responses.ts'

/** Takes the parsed request body and may return a JSON response. Throws to refuse the request. */
export type HealthAction = (request: unknown) => unknown

const actionBytesMax = 256 * 1024

/** The state that a component exposes. */
export interface HealthSource {
  readonly name: string
  /** Addresses that may read metrics and status; undefined: all. */
  readonly detailClients?: readonly string[] | undefined
  /** Overrides the response to these paths. By default, a process that answers is healthy. */
  probe?(path: '/healthz' | '/livez'): HttpResponse | undefined
  isReady(): boolean
  /** Undefined for components without leader election. */
  isLeading(): boolean | undefined
  /** More fields for `/status`. */
  detail(): unknown
  problems?(): readonly ReportedProblem[] | undefined
  /** `POST /<action>`; the map's keys are the actions' names. */
  readonly actions: ReadonlyMap<string, HealthAction>
  /** Required for actions. Undefined disables them. */
  readonly actionToken: string | undefined
  /** Enables `POST /profile` and `POST /timeline` for callers that present this token. */
  readonly profilingToken?: string | undefined
}

/** The JSON of `/status`. */
export interface HealthStatus {
  readonly name: string
  readonly ready: boolean
  readonly leading?: boolean | undefined
  readonly detail?: unknown
  readonly problems?: readonly ReportedProblem[] | undefined
}

/** Serves until the listener is closed. @throws NetworkError EADDRINUSE */
export function listenHealth(
  platform: { readonly network: Network; readonly metrics: Metrics },
  address: Address,
  source: HealthSource,
): Promise<Listener> {
  return platform.network.listenHttp({
    address,
    tls: undefined,
    handler: { request: (request) => response(platform.metrics, source, request) },
  })
}

async function response(metrics: Metrics, source: HealthSource, request: HttpRequest): Promise<HttpResponse> {
  const path = request.url.split('?')[0] ?? '/'
  if (request.method === 'POST') return act(metrics, source, path.slice(1), request)
  const isDetail = path === '/metrics' || path === '/status'
  if (isDetail && source.detailClients?.includes(request.remote.host) === false)
    return textResponse(403, `${path} is restricted to the addresses in --metrics-clients`)
  switch (path) {
    case '/healthz':
    case '/livez':
      return source.probe?.(path) ?? textResponse(200, 'ok')
    case '/readyz':
      return source.isReady() ? textResponse(200, 'ok') : textResponse(503, 'not ready')
    case '/metrics':
      return metrics.expose().then(metricsResponse)
    case '/status': {
      const status: HealthStatus = {
        name: source.name,
        ready: source.isReady(),
        leading: source.isLeading(),
        detail: source.detail(),
        problems: source.problems?.(),
      }
      return jsonResponse(200, status)
    }
    default:
      return textResponse(404, 'paths: /healthz /livez /readyz /metrics /status')
  }
}

async function act(
  { timeline }: Metrics,
  source: HealthSource,
  name: string,
  request: HttpRequest,
): Promise<HttpResponse> {
  const profiler = new Map<string, HealthAction>([
    ['profile', (body) => profile(body, request.signal)],
    ['timeline', (body) => switchTimeline(timeline, Number(body))],
  ]).get(name)
  const [action, token] = profiler
    ? [profiler, source.profilingToken]
    : [source.actions.get(name), source.actionToken]
  if (action === undefined || !token) return textResponse(404, `unknown action ${name}`)
  if (request.headers['authorization'] !== `Bearer ${token}`)
    return textResponse(401, 'the token is missing or wrong')
  try {
    const body = await readText(request.body, actionBytesMax)
    return textResponse(200, JSON.stringify(await action(body === '' ? undefined : JSON.parse(body))) ?? 'ok')
  } catch (error) {
    return textResponse(400, messageOf(error))
  }
}

async function profile(request: unknown, signal: AbortSignal): Promise<unknown> {
  const { recordProfile } = await import('../platform/node/profiling/recorder.ts')
  return recordProfile(request, signal)
}

/** Starts a recording of at most `durationMs`. A duration of 0 ends it, and returns its events. */
function switchTimeline(timeline: Timeline, durationMs: number): TimelineEvents {
  if (!(durationMs > 0)) return timeline.stop()
  timeline.start(machineMs, durationMs)
  return { marks: [], spans: [] }
}

/** Serves `/metrics`, and fixed texts by path. @throws NetworkError EADDRINUSE */
export function listenMetrics(
  { network, metrics }: { readonly network: Network; readonly metrics: Metrics },
  address: Address,
  pageAt?: (path: string, accept: string | undefined) => HttpResponse | undefined,
): Promise<Listener> {
  const request = async ({ url, headers }: HttpRequest): Promise<HttpResponse> => {
    const [path = ''] = url.split('?')
    if (path === '/metrics') return metricsResponse(await metrics.expose())
    return pageAt?.(path, headers['accept']) ?? textResponse(404, 'paths: /metrics')
  }
  return network.listenHttp({ address, tls: undefined, handler: { request } })
}

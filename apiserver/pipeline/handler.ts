/**
 * The request pipeline:
 *
 *     request-info → authenticate → impersonate → authorize → body → flow-control → route
 *
 * Any error becomes a Status. Requests that are not long-running have a deadline. The body is read after
 * authorization and before the request takes seats.
 */
import { badRequest, forbidden } from '../../lib/api/meta/status.ts'
import { parseDuration } from '../../lib/api/meta/time.ts'
import { type Clock, sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { HttpHandler, HttpRequest, HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { uuid, type Random } from '../../lib/platform/random.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import type { Lap, Timeline } from '../../lib/platform/instrumentation/timeline.ts'
import type { Auditor, AuditRecord } from '../audit/audit.ts'
import type { Authenticator } from '../authn/authenticator.ts'
import type { User } from '../authn/user.ts'
import { withoutWebSocketToken } from '../authn/web-socket-token.ts'
import { type AccessAttributes, type Authorizer, forbiddenText, selectorOf } from '../authz/authorizer.ts'
import type { BodyBudget } from './body-budget.ts'
import { withBoundedBody } from './bounded-body.ts'
import { errorResponse, toApiError } from './error-response.ts'
import type { RequestExchange } from './exchange.ts'
import type { FlowControl } from './fairness/flow-control.ts'
import type { Pacer } from './fairness/pacer.ts'
import { impersonate } from './impersonate.ts'
import { isLongRunning } from './long-running.ts'
import { readBody, sourceOf } from './read-body.ts'
import { parseRequestInfo, type RequestInfo } from './request-info.ts'
import { type MeasuredRequest, RequestMetrics } from './request-metrics.ts'
import { warningHeaders } from './warnings.ts'

export interface HandlerParts {
  readonly clock: Clock
  readonly log: Log
  readonly random: Random
  readonly metrics: Metrics
  readonly authenticator: Pick<Authenticator, 'authenticate'>
  readonly authorizer: Authorizer
  /** The feature gate ConstrainedImpersonation. */
  readonly hasConstraints?: boolean
  readonly auditor?: Auditor | undefined
  readonly flow: Pick<FlowControl, 'classify'>
  readonly pacer?: Pick<Pacer, 'nextRejectionDelayMs'>
  readonly bodies: BodyBudget
  readonly requestTimeoutMs: number
  /** Whether the path names a served resource. Only those appear in metric labels. */
  readonly isInstalled: (info: RequestInfo) => boolean
  readonly route: (exchange: RequestExchange) => Promise<HttpResponse>
  readonly routeUpgrade: (exchange: RequestExchange) => Promise<HttpResponse | HttpUpgrade>
}

const noBody = new Uint8Array(0)

type Route<R> = (exchange: RequestExchange) => Promise<R>

/** A request in progress, and what is collected for its response. */
interface RequestState {
  readonly http: HttpRequest
  readonly info: RequestInfo
  readonly auditId: string
  readonly warnings: string[]
  readonly headers: Record<string, string>
  readonly measured: MeasuredRequest
  readonly lap: Lap | undefined
  /** Set after authentication if the audit policy matches. */
  audit: AuditRecord | undefined
  /** The limit for each wait. As upstream, it is a quarter of the request's timeout. */
  waitMsMax: number
}

/** The handler that the listeners call. */
export function createHandler(parts: HandlerParts): HttpHandler {
  const metrics = new RequestMetrics(parts.clock, parts.metrics, parts.isInstalled)
  return {
    request: (http) => respond(parts, metrics, http, parts.route),
    upgrade: (http) => respond(parts, metrics, http, parts.routeUpgrade),
  }
}

async function respond<R extends HttpResponse | HttpUpgrade>(
  parts: HandlerParts,
  metrics: RequestMetrics,
  http: HttpRequest,
  route: Route<R>,
): Promise<R | HttpResponse> {
  const auditId = http.headers['audit-id'] ?? uuid(parts.random)
  const info = readInfo(http)
  const measured = metrics.begin(http, info)
  const general = { 'audit-id': auditId, 'cache-control': 'no-cache, private' }
  if (!info) {
    const { headers, ...refusal } = errorResponse(
      badRequest(`the path ${http.url} is not valid percent-encoding`),
    )
    return measured.finish({ ...refusal, headers: { ...general, ...headers } })
  }
  const state: RequestState = {
    http,
    info,
    auditId,
    warnings: [],
    headers: general,
    measured,
    lap: beginLaps(parts.metrics.timeline, auditId, http.method, info.path),
    audit: undefined,
    waitMsMax: parts.requestTimeoutMs / 4,
  }
  let response: R | HttpResponse
  try {
    response = await admit(parts, state, route)
  } catch (thrown) {
    const { error, isBug } = toApiError(thrown)
    if (isBug && !http.signal.aborted)
      parts.log.error('a request failed', { method: http.method, url: http.url, error: thrown })
    response = errorResponse(error)
    // Failed authentication is audited too.
    state.audit ??= parts.auditor?.begin({ http, info, auditId, user: undefined })
  }
  const delayMs = response.status === 429 ? (parts.pacer?.nextRejectionDelayMs() ?? 0) : 0
  if (delayMs > 0) await sleep(parts.clock, Math.min(delayMs, state.waitMsMax))
  const headers = Object.assign(state.headers, warningHeaders(state.warnings), response.headers)
  const whole = measured.finish({ ...response, headers })
  if (state.lap) parts.metrics.timeline.mark('responded', auditId)
  return state.audit ? state.audit.responded(whole) : whole
}

/**
 * Starts timing the stages of a write for a latency profile. Deletions are left out, because they would fill
 * the recording of the built-in load.
 */
function beginLaps(timeline: Timeline, auditId: string, method: string, path: string): Lap | undefined {
  if (!timeline.isRecording || method === 'GET' || method === 'DELETE') return undefined
  timeline.mark('received', auditId, `${method} ${path}`)
  return (stage, revision) => timeline.mark(stage, auditId, revision)
}

function readInfo(http: HttpRequest): RequestInfo | undefined {
  try {
    return parseRequestInfo(http.method, http.url)
  } catch {
    return undefined
  }
}

async function admit<R extends HttpResponse | HttpUpgrade>(
  parts: HandlerParts,
  state: RequestState,
  route: Route<R>,
): Promise<R> {
  const { info, auditId, warnings, headers, lap } = state
  const authenticated = await parts.authenticator.authenticate(state.http)
  const http = withoutWebSocketToken(state.http)
  state.audit = parts.auditor?.begin({ http, info, auditId, user: authenticated })
  const annotations = state.audit?.annotations
  const access = accessOf(info, authenticated)
  const impersonation = await impersonate(parts, access, http)
  if (impersonation) state.audit?.impersonating(impersonation)
  const user = impersonation?.user ?? authenticated
  if (!isAlwaysAllowed(info))
    await authorize(parts.authorizer, impersonation ? { ...access, user } : access, annotations)
  lap?.('authentication')
  const isWatch = info.verb === 'watch'
  if (isLongRunning(info) && !isWatch)
    return await parts.bodies.hold(user.name, http, (body) =>
      route({ info, user, warnings, annotations, http: { ...http, body }, signal: http.signal }),
    )
  const flow = parts.flow.classify(info, user)
  Object.assign(headers, flow.headers)
  const timeoutMs = isWatch ? parts.requestTimeoutMs : requestTimeoutMs(info.query, parts.requestTimeoutMs)
  const deadlineMs = parts.clock.monotonicMs() + timeoutMs
  state.waitMsMax = timeoutMs / 4
  const userAgent = http.headers['user-agent']
  // The route gets only the body that `withBody` has read and charged to the budget, and never the original
  // stream.
  const execute = async (signal: AbortSignal, body: Uint8Array = noBody): Promise<R> => {
    const seats = await flow.enter(signal, { userAgent, bodyBytes: body.length, waitMsMax: state.waitMsMax })
    lap?.('queueing')
    try {
      const whole = { ...http, body: sourceOf(body) }
      const response = await untilAborted(
        route({ info, user, warnings, annotations, lap, http: whole, signal }),
        signal,
      )
      if (isWatch) seats.release()
      const { clock, log } = parts
      const leftMs = deadlineMs - clock.monotonicMs()
      return isWatch
        ? response
        : withBoundedBody(response, { clock, log, leftMs, path: info.path, onEnd: () => seats.release() })
    } catch (error) {
      seats.release()
      throw error
    }
  }
  // A watch releases its seats as soon as it has started.
  if (isWatch) return await execute(http.signal)
  const hasBody = http.method !== 'GET' && http.method !== 'HEAD' && !isAlwaysAllowed(info)
  return await withDeadline(
    { clock: parts.clock, timeoutMs, attempted: `${http.method} ${info.path}`, parent: http.signal },
    (signal) =>
      hasBody
        ? withBody(parts.bodies, state, { user, signal }, (body) => execute(signal, body))
        : execute(signal),
  )
}

/** The body is read before seats are taken, or a client that sends nothing would hold them. */
function withBody<R>(
  budget: BodyBudget,
  { http, measured, audit }: RequestState,
  { user, signal }: Pick<RequestExchange, 'user' | 'signal'>,
  execute: (body: Uint8Array) => Promise<R>,
): Promise<R> {
  return budget.hold(user.name, http, async (source) => {
    const body = await untilAborted(readBody(source), signal)
    measured.received(body.length)
    audit?.received(body)
    return await execute(body)
  })
}

function accessOf(info: RequestInfo, user: User): AccessAttributes {
  return {
    user,
    verb: info.verb,
    isResource: info.isResource,
    group: info.group,
    version: info.version,
    resource: info.resource,
    subresource: info.subresource,
    namespace: info.namespace,
    name: info.name,
    path: info.path,
    fieldSelector: selectorOf(info.verb, info.query),
  }
}

/** Health checks need no authorization, so they work before RBAC is loaded (as upstream). */
function isAlwaysAllowed({ isResource, path }: RequestInfo): boolean {
  return !isResource && (path === '/healthz' || path === '/livez' || path === '/readyz')
}

async function authorize(
  authorizer: Authorizer,
  attributes: AccessAttributes,
  annotations: Record<string, string> = {},
): Promise<void> {
  const decision = await authorizer.authorize(attributes)
  annotations['authorization.k8s.io/decision'] = decision.allowed ? 'allow' : 'forbid'
  annotations['authorization.k8s.io/reason'] = decision.reason
  if (decision.allowed) return
  const subject = { group: attributes.group, resource: attributes.resource }
  throw forbidden(subject, attributes.name, forbiddenText(attributes, decision.reason))
}

/** `?timeout=32s` can shorten the server's timeout but not extend it. @throws ApiError 400 */
function requestTimeoutMs(query: URLSearchParams, maximumMs: number): number {
  const text = query.get('timeout') ?? ''
  if (text === '') return maximumMs
  const wanted = parseDuration(text)
  if (wanted === undefined)
    throw badRequest(
      `invalid timeout specified in the request URL - time: invalid duration ${JSON.stringify(text)}`,
    )
  return wanted > 0 ? Math.min(wanted, maximumMs) : maximumMs
}

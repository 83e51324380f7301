/**
 * API aggregation proxies requests to the extension server registered by an APIService. The user is passed in
 * headers, authenticated by the front proxy client certificate.
 *
 * Each replica polls each extension server's discovery endpoint: every second until it responds, then every
 * 30 seconds. The result feeds discovery and the `Available` condition.
 * Source: kube-aggregator pkg/apiserver/handler_proxy.go.
 */
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { isConflict, isNotFound, serviceUnavailable } from '../../lib/api/meta/status.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { APIResourceList } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { pollingClock, sleep, withDeadline } from '../../lib/platform/clock.ts'
import { joinConnections } from '../../lib/platform/connections/join-connections.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  type Address,
  formatAddress,
  type HttpClient,
  type HttpResponse,
  type HttpUpgrade,
  type TlsIdentity,
} from '../../lib/platform/network.ts'
import type { MetricCounter } from '../../lib/platform/metrics.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { freshObjects, type ReadSources } from '../cacher/fresh-objects.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { RegistryParts } from '../registry/registry-parts.ts'
import { updateObject } from '../registry/update.ts'
import type { CurrentObjects } from '../storage/current-objects.ts'
import { kindPrefix } from '../storage/keys.ts'
import { type ResolveService, ServiceUnreachable } from '../webhooks/service-address.ts'
import { proxyResponseHeaders, proxyRequestHeaders } from '../forwarded-headers.ts'
import {
  apiOfPath,
  availability,
  type AvailabilityResult,
  parseOpenApi,
  parseApiResourceList,
  type RemoteApi,
  type RemoteOpenApi,
  remoteApiOf,
  serverNameOf,
} from './remote-api.ts'
import { ownScope, ownUser } from '../registry/scope.ts'

export interface AggregatorParts extends ReadSources {
  readonly platform: Pick<Platform, 'clock' | 'log' | 'metrics' | 'network'>
  readonly registry: RegistryParts
  readonly resolve: ResolveService
  /** The front proxy client certificate. Extension servers require it to trust the user headers. */
  readonly proxyTls: Partial<TlsIdentity> | undefined
}

/** The discovery data of an extension server. */
export interface RemoteDiscovery {
  readonly api: RemoteApi
  /** Undefined while the server is unavailable. */
  readonly resources: APIResourceList | undefined
}

const kind = anyKind(apiServices)
const prefix = kindPrefix(kind)
const pollMs = 1_000
const recheckMs = 30_000
const checkTimeoutMs = 5_000
/** As upstream, an API is available if one of this many requests succeeds. */
const checkAttempts = 5
const connectTimeoutMs = 5_000

interface ApiState {
  readonly api: RemoteApi
  readonly client: HttpClient
  /** Undefined until the server has responded. */
  resources: APIResourceList | undefined
  checkedAtMs: number
  hasFailed?: boolean
  openApi?: { readonly requestedAtMs: number; readonly document: Promise<RemoteOpenApi | undefined> }
}

export class Aggregator {
  readonly #parts: AggregatorParts
  /** Keyed by `group/version`. */
  readonly #known = new Map<string, ApiState>()
  readonly #outages: MetricCounter
  /** The store revision of `#known`. `catchUp` can move it ahead of the watch cache's revision. */
  #revision = 0
  #cacheRevision = 0
  #version = 0

  constructor(parts: AggregatorParts) {
    this.#parts = parts
    const { metrics } = parts.platform
    this.#outages = metrics.counter({
      name: 'aggregator_unavailable_apiservice_total',
      help: 'Number of times that an APIService became unavailable.',
      labels: ['name', 'reason'],
    })
    const isUnavailable = metrics.gauge({
      name: 'aggregator_unavailable_apiservice',
      help: '1 if an aggregated APIService is unavailable.',
      labels: ['name'],
    })
    metrics.collect(() => {
      isUnavailable.clear()
      for (const { api, resources } of this.#known.values())
        isUnavailable.set(resources ? 0 : 1, { name: api.name })
    })
  }

  /** Incremented whenever `discovered` changes. */
  get version(): number {
    return this.#version
  }

  discovered(): readonly RemoteDiscovery[] {
    return [...this.#known.values()]
  }

  /** Fetches the extension servers' OpenAPI v2 documents on demand, and caches them for 30 seconds. */
  async openApiV2(signal: AbortSignal): Promise<readonly RemoteOpenApi[]> {
    await this.#parts.cachers.for(kind).waitFor(0, checkTimeoutMs, signal)
    this.#sync()
    const nowMs = this.#parts.platform.clock.monotonicMs()
    const documents = [...this.#known.values()].map((known) => {
      if (known.openApi === undefined || nowMs - known.openApi.requestedAtMs >= recheckMs)
        known.openApi = { requestedAtMs: nowMs, document: this.#fetchOpenApi(known) }
      return known.openApi.document
    })
    return (await Promise.all(documents)).filter(isDefined)
  }

  /**
   * Returns the extension API that serves a path. The result may be stale, so call `catchUp` before
   * concluding that no API serves the path.
   */
  find(path: string): RemoteApi | undefined {
    this.#sync()
    const named = this.#known.size > 0 ? apiOfPath(path) : undefined
    return named && this.#known.get(`${named.group}/${named.version}`)?.api
  }

  /**
   * Waits until the APIServices have been listed once. The list may be stale, which is acceptable for
   * discovery. @throws StoreError
   */
  async load(signal: AbortSignal): Promise<void> {
    this.#sync()
    if (this.#revision === 0) await this.catchUp(signal)
  }

  /** Waits until every APIService that was acknowledged before this call is known. @throws StoreError */
  async catchUp(signal: AbortSignal): Promise<void> {
    if (await freshObjects(this.#parts, kind, undefined, signal)) this.#sync()
    else this.#apply(await this.#parts.storage.present(prefix))
  }

  /** Proxies a request and streams the response. @throws ApiError 503 if the server is unreachable */
  async serve(exchange: RequestExchange, api: RemoteApi): Promise<HttpResponse> {
    const { http, user, signal } = exchange
    const { client, address } = await this.#reach(api)
    const body = await readBody(http.body)
    try {
      const response = await client.request({
        method: http.method,
        url: `https://${formatAddress(address)}${http.url}`,
        headers: proxyRequestHeaders(http.headers, user, serverNameOf(api)),
        ...(body.length === 0 ? {} : { body }),
        signal,
      })
      // A client that got a response expects its resource in discovery, so do not wait for the next poll.
      const known = this.#known.get(`${api.group}/${api.version}`)
      if (known && known.resources === undefined && response.status < 300) await this.#tryCheck(known, signal)
      return { status: response.status, headers: proxyResponseHeaders(response.headers), body: response.body }
    } catch (error) {
      signal.throwIfAborted()
      throw unavailable(api, messageOf(error))
    }
  }

  /** Proxies a connection upgrade. @throws ApiError 503 */
  async serveUpgrade(exchange: RequestExchange, api: RemoteApi): Promise<HttpResponse | HttpUpgrade> {
    const { http, user, signal } = exchange
    const { client, address } = await this.#reach(api)
    try {
      const response = await client.upgrade({
        method: http.method,
        url: `https://${formatAddress(address)}${http.url}`,
        headers: {
          ...proxyRequestHeaders(http.headers, user, serverNameOf(api)),
          connection: 'Upgrade',
          upgrade: http.headers['upgrade'] ?? '',
        },
        signal,
      })
      if (!('connection' in response)) return { ...response, headers: proxyResponseHeaders(response.headers) }
      const { connection } = response
      return { status: 101, headers: response.headers, serve: (own) => joinConnections(own, connection) }
    } catch (error) {
      signal.throwIfAborted()
      throw unavailable(api, messageOf(error))
    }
  }

  /** Keeps availability up to date until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts.platform
    while (!signal.aborted) {
      if (this.#known.size > 0) await sleep(pollingClock(clock), pollMs, signal)
      else await this.#parts.cachers.for(kind).untilChangedFrom(this.#cacheRevision, signal)
      this.#sync()
      const nowMs = clock.monotonicMs()
      const due = [...this.#known.values()].filter(
        ({ resources, checkedAtMs }) => resources === undefined || nowMs - checkedAtMs >= recheckMs,
      )
      await Promise.all(due.map((known) => this.#tryCheck(known, signal)))
    }
  }

  close(): void {
    for (const { client } of this.#known.values()) client.close()
    this.#known.clear()
  }

  /** Syncs the known APIServices with the watch cache. */
  #sync(): void {
    const cacher = this.#parts.cachers.for(kind)
    if (!cacher.isReady || cacher.revision === this.#cacheRevision) return
    this.#cacheRevision = cacher.revision
    this.#apply({ objects: cacher.list(prefix), revision: cacher.revision })
  }

  #apply({ objects, revision }: CurrentObjects): void {
    if (revision <= this.#revision) return
    this.#revision = revision
    const before = new Map(this.#known)
    this.#known.clear()
    for (const stored of objects) {
      const api = remoteApiOf(asKind('APIService', stored.object()))
      if (api === undefined) continue
      const key = `${api.group}/${api.version}`
      const present = before.get(key)
      if (present !== undefined && JSON.stringify(present.api) === JSON.stringify(api)) {
        this.#known.set(key, present)
        before.delete(key)
        continue
      }
      this.#known.set(key, { api, client: this.#clientOf(api), resources: undefined, checkedAtMs: 0 })
      this.#version += 1
    }
    for (const { client } of before.values()) client.close()
    if (before.size > 0) this.#version += 1
  }

  #clientOf(api: RemoteApi): HttpClient {
    const tls = { ...this.#parts.proxyTls, certificateAuthority: undefined, ...api.tls }
    return this.#parts.platform.network.httpClient({ tls: withoutUndefined(tls), connectTimeoutMs })
  }

  async #reach(api: RemoteApi): Promise<{ readonly client: HttpClient; readonly address: Address }> {
    const client = this.#known.get(`${api.group}/${api.version}`)?.client
    if (client === undefined) throw unavailable(api, 'the APIService was deleted')
    try {
      return { client, address: await this.#parts.resolve(api.service) }
    } catch (error) {
      throw error instanceof ServiceUnreachable ? unavailable(api, error.message) : error
    }
  }

  async #tryCheck(known: ApiState, signal: AbortSignal): Promise<void> {
    try {
      await this.#check(known, signal)
    } catch (error) {
      if (signal.aborted) return
      this.#parts.platform.log.info('failed to check APIService availability', {
        name: known.api.name,
        error: messageOf(error),
      })
    }
  }

  async #check(known: ApiState, signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts.platform
    known.checkedAtMs = clock.monotonicMs()
    const before = known.resources
    const checkResult = await this.#fetchDiscovery(known, signal)
    known.hasFailed = !checkResult.isAvailable
    if (JSON.stringify(before) !== JSON.stringify(known.resources)) this.#version += 1
    if (before !== undefined && !checkResult.isAvailable)
      this.#outages.add(1, { name: known.api.name, reason: checkResult.reason })
    await this.#report(known.api.name, checkResult)
  }

  /** Fetches the group version's discovery document. Rejects only if the signal aborts. */
  async #fetchDiscovery(known: ApiState, signal: AbortSignal): Promise<AvailabilityResult> {
    const { api } = known
    const urlOf = (address: Address) => `https://${formatAddress(address)}/apis/${api.group}/${api.version}`
    const tried: Address[] = []
    const attempt = async (count: number): Promise<APIResourceList> => {
      for (let left = count; left > 0; left -= 1) tried.push(await this.#parts.resolve(api.service, tried))
      const requests = tried.slice(-count).map((each) => this.#get(known, urlOf(each), signal))
      return await Promise.any(requests.map((body) => body.then(parseApiResourceList)))
    }
    try {
      // Send one request, and further ones only if it fails for an API that was healthy. An API that is known
      // to be down gets a single request, because it is checked every second.
      known.resources = await (known.hasFailed
        ? attempt(1)
        : attempt(1).catch(() => attempt(checkAttempts - 1)))
      return { isAvailable: true }
    } catch (error) {
      signal.throwIfAborted()
      known.resources = undefined
      const last = tried.at(-1)
      if (!last || !(error instanceof AggregateError))
        return { isAvailable: false, reason: 'MissingEndpoints', message: messageOf(error) }
      const message = `failing or missing response from ${urlOf(last)}: ${messageOf(error.errors.at(-1))}`
      return { isAvailable: false, reason: 'FailedDiscoveryCheck', message }
    }
  }

  async #fetchOpenApi(known: ApiState): Promise<RemoteOpenApi | undefined> {
    const { api } = known
    try {
      const address = await this.#parts.resolve(api.service)
      return parseOpenApi(api, await this.#get(known, `https://${formatAddress(address)}/openapi/v2`))
    } catch (error) {
      this.#parts.platform.log.info('OpenAPI v2 lacks an APIService', {
        name: api.name,
        error: messageOf(error),
      })
      return undefined
    }
  }

  #get({ api, client }: ApiState, url: string, parent?: AbortSignal): Promise<string> {
    const { clock } = this.#parts.platform
    return withDeadline(
      { clock, timeoutMs: checkTimeoutMs, attempted: `GET ${url}`, parent },
      async (signal) => {
        const headers = proxyRequestHeaders({ accept: 'application/json' }, ownUser, serverNameOf(api))
        const response = await client.request({ method: 'GET', url, headers, signal })
        const body = new TextDecoder().decode(await readBody(response.body))
        if (response.status !== 200) throw new Error(`bad status from ${url}: ${response.status}`)
        return body
      },
    )
  }

  async #report(name: string, checkResult: AvailabilityResult): Promise<void> {
    const now = formatApiTime(this.#parts.platform.clock.wallMs())
    const scope = ownScope(kind, { subresource: 'status' })
    try {
      await updateObject(this.#parts.registry, scope, name, {
        apply: (current) => {
          const { status } = asKind('APIService', current)
          const next = availability(status, checkResult, now)
          return next === status ? current : { ...current, status: next }
        },
      })
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error
    }
  }
}

function withoutUndefined(tls: object): Partial<TlsIdentity> {
  return Object.fromEntries(Object.entries(tls).filter(([, value]) => value !== undefined))
}

function unavailable(api: RemoteApi, reason: string) {
  return serviceUnavailable(`${serverNameOf(api)} is unavailable for ${api.group}/${api.version}: ${reason}`)
}

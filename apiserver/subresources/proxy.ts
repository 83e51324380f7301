/**
 * The `proxy` subresource of nodes, pods and Services. It forwards the request without the caller's
 * credentials, and rewrites links in the response to go through the proxy.
 * Source: k8s.io/apimachinery pkg/util/proxy.
 */
import { pageNotFound, serviceUnavailable } from '../../lib/api/meta/status.ts'
import { joinConnections } from '../../lib/platform/connections/join-connections.ts'
import {
  type HttpClientResponse,
  type HttpResponse,
  type HttpUpgrade,
  NetworkError,
} from '../../lib/platform/network.ts'
import { admitConnect } from '../admission/connect.ts'
import { endToEndHeaders, proxyResponseHeaders, type SentHeaders } from '../forwarded-headers.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { type ProxyPrefix, withProxiedLinks, proxiedUrl } from './proxy-links.ts'
import { type ProxyTarget, proxyTargetOf } from './proxy-target.ts'

/** Splits the URL after `/proxy` by position, since a namespace or object can also be named `proxy`. */
const proxyUrl = /^(\/api\/v1\/(?:namespaces\/[^/]+\/)?[^/]+\/[^/]+\/proxy)(\/[^?]*)?(\?.*)?$/

interface ProxyRequest extends ProxyTarget, ProxyPrefix {
  readonly call: {
    readonly method: string
    readonly url: string
    readonly headers: SentHeaders
    readonly signal: AbortSignal
  }
}

/** @throws ApiError 400, 404, 503 */
export async function serveProxy(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const proxied = await open(parts, request)
  const [, , path, query = ''] = proxyUrl.exec(request.http.url) ?? []
  // Without the final slash, a page's relative links would leave the proxy.
  if (path === undefined && ['GET', 'HEAD'].includes(request.http.method))
    return { status: 301, headers: { location: `${proxied.prefix}/${query}` }, body: '' }
  const body = await readBody(request.http.body)
  const call = { ...proxied.call, ...(body.length === 0 ? {} : { body }) }
  return proxyResponse(await proxied.client.request(call).catch(unreachable(proxied)), proxied)
}

/** Proxies a connection upgrade, such as a WebSocket. @throws ApiError 400, 404, 503 */
export async function serveProxyUpgrade(
  parts: Parts,
  request: ResourceExchange,
): Promise<HttpResponse | HttpUpgrade> {
  const proxied = await open(parts, request)
  const headers = {
    ...proxied.call.headers,
    connection: 'Upgrade',
    upgrade: request.http.headers['upgrade'] ?? '',
  }
  const response = await proxied.client.upgrade({ ...proxied.call, headers }).catch(unreachable(proxied))
  if (!('connection' in response)) return proxyResponse(response, proxied)
  return {
    status: 101,
    headers: response.headers,
    serve: (client) => joinConnections(client, response.connection),
  }
}

async function open(parts: Parts, request: ResourceExchange): Promise<ProxyRequest> {
  const { http, kind, signal } = request
  const [, prefix, path = '/', query = ''] = proxyUrl.exec(http.url) ?? []
  if (prefix === undefined) throw pageNotFound()
  await admitConnect(parts.registry.admission, request, kind)
  const target = await proxyTargetOf(parts, request)
  // Request an uncompressed response so that links can be rewritten.
  const { 'accept-encoding': _encodings, ...passed } = endToEndHeaders(http)
  const headers = {
    ...passed,
    'x-forwarded-for': [http.headers['x-forwarded-for'] ?? [], http.remote.host].flat().join(', '),
    'x-forwarded-uri': `${prefix}${path}`,
  }
  return {
    ...target,
    prefix,
    call: { method: http.method, url: `${target.base}${path}${query}`, headers, signal },
  }
}

function proxyResponse({ status, headers, body }: HttpClientResponse, mount: ProxyPrefix): HttpResponse {
  const { location, 'content-type': type = '', 'content-encoding': encoding } = headers
  const isPage = /^text\/html\b/i.test(type) && encoding === undefined && status !== 206
  return {
    status,
    headers: {
      ...proxyResponseHeaders(headers),
      ...(location === undefined ? {} : { location: proxiedUrl(location, mount) }),
    },
    body: isPage ? withProxiedLinks(body, mount) : body,
  }
}

function unreachable({ base }: ProxyTarget): (error: unknown) => never {
  return (error) => {
    throw error instanceof NetworkError
      ? serviceUnavailable(`error trying to reach ${base}: ${error.message}`)
      : error
  }
}

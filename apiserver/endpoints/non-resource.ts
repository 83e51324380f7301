/** Routes non-resource paths: health, version, metrics, discovery, OpenAPI and OpenID. */
import { bookmarksPath } from '../../lib/api/bookmark-request.ts'
import { pageNotFound } from '../../lib/api/meta/status.ts'
import type { ZPages } from '../../lib/api/z-pages.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Discovery } from '../discovery/discovery.ts'
import type { OpenApi } from '../openapi/openapi.ts'
import type { Parts } from '../parts.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { serveHealth } from './health.ts'
import { serveOpenId } from './openid.ts'
import { versionInfoOf } from './version.ts'
import { metricsResponse } from '../../lib/platform/connections/http-responses.ts'

export interface Documents {
  readonly discovery: Discovery
  readonly openApi: OpenApi
  readonly zPages: ZPages
}

/** @throws ApiError 404 */
export async function serveNonResource(
  parts: Parts,
  documents: Documents,
  exchange: RequestExchange,
): Promise<HttpResponse> {
  const { info, signal } = exchange
  const { path, query } = info
  const { headers } = exchange.http
  if (path === '/version' || path === '/version/') return json(versionInfoOf(parts.features))
  if (path === bookmarksPath)
    return json(await parts.cachers.bookmarks.request(query.get('watches')?.split(',') ?? []))
  if (path === '/metrics') return await metrics(parts)
  if (path === '/metrics/slis') return metricsResponse(await parts.health.expose())
  if (path === '/') return json({ paths: rootPaths })
  if (path.startsWith('/apis') || path.startsWith('/openapi'))
    await Promise.all([parts.customResources.tryCatchUp(signal), parts.aggregator.load(signal)])
  const response =
    (await serveHealth(parts, path, query)) ??
    documents.zPages(path, headers['accept']) ??
    documents.discovery.serve(path, headers) ??
    (await documents.openApi.serve(path, headers, signal)) ??
    (await serveOpenId(parts, path))
  if (!response) throw pageNotFound()
  return response
}

const rootPaths = [
  '/.well-known/openid-configuration',
  '/api',
  '/api/v1',
  '/apis',
  '/healthz',
  '/livez',
  '/metrics',
  '/metrics/slis',
  '/openapi/v2',
  '/openapi/v3',
  '/openid/v1/jwks',
  '/readyz',
  '/version',
]

async function metrics(parts: Parts): Promise<HttpResponse> {
  return metricsResponse(await parts.platform.metrics.expose())
}

function json(value: unknown): HttpResponse {
  return {
    status: 200,
    headers: { 'content-type': 'application/json' },
    body: `${JSON.stringify(value, null, 2)}\n`,
  }
}

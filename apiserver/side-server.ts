/**
 * An apiserver replica without listeners that runs on a worker thread and serves the requests that would
 * block the main event loop (see `side-route.ts`). Requests arrive authenticated and authorized. Simulations
 * have no side server and serve everything on the main thread.
 *
 *     listeners → authenticate → authorize → flow control → route ─┬─ cheap: main thread
 *                                                                  └─ expensive: side server
 */
import type { Platform } from '../lib/platform/platform.ts'
import { TaskGroup } from '../lib/platform/async/tasks.ts'
import type { ApiserverConfig, SideRequest, SideResponse, SideServer } from './config.ts'
import type { Parts } from './parts.ts'
import { errorResponse, toApiError } from './pipeline/error-response.ts'
import type { RouteHandler } from './pipeline/exchange.ts'
import { readBody, sourceOf } from './pipeline/read-body.ts'
import { parseRequestInfo } from './pipeline/request-info.ts'
import { buildParts, routeHandlerOf } from './server.ts'
import { isInstalled } from './resource-route.ts'
import { yamlOfJson } from './verbs/encode-list.ts'

const encoder = new TextEncoder()
const noAddress = { host: '', port: 0 }

/** Starts a side server. It needs no addresses and writes no system objects. */
export function startSideServer(platform: Platform, config: ApiserverConfig): SideServer {
  const log = platform.log.child({ apiserver: config.name, side: true })
  const tasks = new TaskGroup((error, name) => log.error('a background task failed', { task: name, error }))
  const parts = buildParts({ ...platform, log }, { ...config, name: `${config.name}-side` }, tasks)
  const route = routeHandlerOf(parts)
  return {
    serve: (request, signal) => serve(parts, route, request, signal),
    close: async () => {
      await tasks.close()
      parts.kubelets.close()
      parts.proxyClient.close()
      parts.webhooks.close()
      parts.aggregator.close()
    },
  }
}

async function serve(
  parts: Parts,
  route: RouteHandler,
  request: SideRequest,
  signal: AbortSignal,
): Promise<SideResponse | undefined> {
  const { method, url, headers, user } = request
  if (request.isConversion)
    return { status: 200, headers: {}, body: yamlOfJson(request.body), warnings: [], annotations: {} }
  const info = parseRequestInfo(method, url)
  // The side server does not watch CRDs, and schemas may have changed since the last request.
  if (info.isResource) await parts.customResources.catchUp(signal)
  if (info.isResource && !isInstalled(parts, info)) return undefined
  const warnings: string[] = []
  const annotations: Record<string, string> = {}
  const http = {
    method,
    url,
    headers,
    body: sourceOf(request.body),
    peer: undefined,
    remote: noAddress,
    signal,
  }
  try {
    const response = await route({ http, info, user, signal, warnings, annotations })
    const { status, body } = response
    const buffered = typeof body === 'object' && 'read' in body ? await readBody(body, Infinity) : body
    const bytes = typeof buffered === 'string' ? encoder.encode(buffered) : buffered
    return { status, headers: response.headers, body: bytes, warnings, annotations }
  } catch (thrown) {
    const { error, isBug } = toApiError(thrown)
    if (isBug && !signal.aborted) parts.platform.log.error('a request failed', { method, url, error: thrown })
    const response = errorResponse(error)
    return { ...response, body: encoder.encode(String(response.body)), warnings, annotations }
  }
}

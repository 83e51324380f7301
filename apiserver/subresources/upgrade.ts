/**
 * Proxies upgraded connections to the kubelet for exec, attach, portforward and WebSocket logs. Bytes are
 * copied in both directions without parsing WebSocket or SPDY frames.
 */
import { badRequest, methodNotSupported, pageNotFound } from '../../lib/api/meta/status.ts'
import { joinConnections } from '../../lib/platform/connections/join-connections.ts'
import type { HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { admitConnect } from '../admission/connect.ts'
import type { Parts } from '../parts.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { readBody } from '../pipeline/read-body.ts'
import { isTrue } from '../pipeline/request-info.ts'
import { authorizeCreate } from '../verbs/write-scope.ts'
import { logOptions } from './log-options.ts'
import { requestedContainerOf, findSubject, kubeletError, kubeletUrl } from './kubelet-connection.ts'
import { serveProxyUpgrade } from './proxy.ts'

/** Maps each streaming subresource to its kubelet path. */
const streams: ReadonlyMap<string, string> = new Map([
  ['exec', 'exec'],
  ['attach', 'attach'],
  ['portforward', 'portForward'],
  ['log', 'containerLogs'],
])
/** The kubelet's names for the streams of exec and attach. */
const streamParameters = { stdin: 'input', stdout: 'output', stderr: 'error', tty: 'tty' } as const
const forwardedHeaders = [
  'connection',
  'upgrade',
  'sec-websocket-key',
  'sec-websocket-version',
  'sec-websocket-protocol',
  'sec-websocket-extensions',
  'x-stream-protocol-version',
]

/** @throws ApiError 400, 404, 405, 503 */
export async function serveUpgrade(
  parts: Parts,
  exchange: RequestExchange,
): Promise<HttpResponse | HttpUpgrade> {
  const { info, http, signal } = exchange
  const kind = info.isResource ? parts.kinds.find(info.group, info.version, info.resource) : undefined
  if (!kind) throw pageNotFound()
  if (info.subresource === 'proxy' && kind.subresources.some(({ name }) => name === 'proxy'))
    return await serveProxyUpgrade(parts, { ...exchange, kind })
  const verb = streams.get(info.subresource)
  if (kind.group !== '' || kind.resource !== 'pods' || verb === undefined)
    throw methodNotSupported(kind, 'upgrade')
  // A WebSocket upgrade is a GET, which a read-only role would allow, so `create` is required too.
  if (
    verb !== 'containerLogs' &&
    info.verb !== 'create' &&
    parts.features.gates.AuthorizePodWebsocketUpgradeCreatePermission
  )
    await authorizeCreate(parts, { ...exchange, kind })
  const pod = await findSubject(parts, { ...exchange, kind })
  await admitConnect(parts.registry.admission, exchange, kind)
  const path = [verb, info.namespace, info.name].map(encodeURIComponent)
  const query = info.subresource === 'log' ? logOptions(info.query, info.name) : streamQuery(info.query)
  if (info.subresource !== 'portforward') {
    path.push(encodeURIComponent(requestedContainerOf(pod, info.query.get('container'))))
    query.delete('container')
  }
  const base = await kubeletUrl(parts, pod)
  const headers: Record<string, string> = {}
  for (const name of forwardedHeaders) {
    const value = http.headers[name]
    if (value !== undefined) headers[name] = value
  }
  try {
    const url = `${base}/${path.join('/')}?${query.toString()}`
    const response = await parts.kubelets.upgrade({ method: http.method, url, headers, signal })
    if (!('connection' in response))
      throw badRequest(new TextDecoder().decode(await readBody(response.body)).trim())
    const { connection } = response
    return {
      status: 101,
      headers: response.headers,
      serve: (client) => joinConnections(client, connection),
    }
  } catch (error) {
    throw kubeletError(error, base)
  }
}

/**
 * Translates the API's parameters to the kubelet's. Others are dropped, because admission has not seen them.
 * Skedia 0.2.0's kubelet knows only the API's names, so those are sent too.
 */
function streamQuery(given: URLSearchParams): URLSearchParams {
  const query = new URLSearchParams()
  for (const command of given.getAll('command')) query.append('command', command)
  for (const [apiName, kubeletName] of Object.entries(streamParameters)) {
    if (!isTrue(given.get(apiName))) continue
    query.set(apiName, '1')
    query.set(kubeletName, '1')
  }
  if (given.has('ports')) query.set('port', given.getAll('ports').join(','))
  return query
}

/** Rejects exec, attach and portforward requests that lack an `Upgrade` header. @throws ApiError 400 */
export function requireUpgrade(): Promise<HttpResponse> {
  return Promise.reject(badRequest('Upgrade request required'))
}

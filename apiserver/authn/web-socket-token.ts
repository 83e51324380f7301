/**
 * Browsers cannot set headers on a WebSocket, so they send the bearer token as a subprotocol:
 *
 *     Sec-WebSocket-Protocol: base64url.bearer.authorization.k8s.io.YWJj, v5.channel.k8s.io
 *
 * Source: k8s.io/apiserver pkg/authentication/request/websocket.
 */
import { unauthorized } from '../../lib/api/meta/status.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'

const prefix = 'base64url.bearer.authorization.k8s.io.'
const field = 'sec-websocket-protocol'

/**
 * Returns the token, if any.
 * @throws ApiError 401 if there are multiple tokens, the token is malformed, or no other subprotocol is
 * offered
 */
export function webSocketToken(headers: HttpRequest['headers']): string | undefined {
  if (headers['upgrade']?.toLowerCase() !== 'websocket') return undefined
  const offered = protocolsOf(headers)
  const [first, ...more] = offered.filter((name) => name.startsWith(prefix))
  if (first === undefined) return undefined
  const encoded = first.slice(prefix.length)
  const token = Buffer.from(encoded, 'base64url')
  const isCanonical = token.toString('base64url') === encoded && token.length > 0
  if (more.length > 0 || !isCanonical || offered.length === 1) throw unauthorized()
  return token.toString('utf8')
}

/** Strips the token so that the request can be forwarded to a kubelet or extension server. */
export function withoutWebSocketToken(request: HttpRequest): HttpRequest {
  const { headers } = request
  if (headers[field]?.includes(prefix) !== true) return request
  const others = protocolsOf(headers).filter((name) => !name.startsWith(prefix))
  return { ...request, headers: { ...headers, [field]: others.join(', ') } }
}

function protocolsOf(headers: HttpRequest['headers']): readonly string[] {
  return (headers[field] ?? '')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '')
}

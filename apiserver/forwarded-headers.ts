/** Filters the request and response headers when proxying to an extension server or pod. */
import type { User } from './authn/user.ts'
import { type RequestHeaders, headerValuesOf } from './header-values.ts'

type Headers = Readonly<Record<string, string>>
export type SentHeaders = Readonly<Record<string, string | readonly string[]>>

/** Hop-by-hop headers (RFC 9110, 7.6.1) and credentials are never forwarded. */
const strippedHeaders = new Set([
  'authorization',
  'connection',
  'content-length',
  'expect',
  'host',
  'keep-alive',
  'proxy-authorization',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
])

/** Strips hop-by-hop, credential and identity headers. */
export function endToEndHeaders(request: RequestHeaders): Headers {
  const passed = Object.entries(request.headers).filter(
    ([name]) =>
      !strippedHeaders.has(name) && !name.startsWith('x-remote-') && !name.startsWith('impersonate-'),
  )
  // HTTP/2 can send each cookie as a separate header (RFC 9113, 8.2.3).
  const cookie = headerValuesOf(request, 'cookie').join('; ')
  return { ...Object.fromEntries(passed), ...(cookie === '' ? {} : { cookie }) }
}

/** Builds the request headers for an extension server, including the front proxy identity headers. */
export function proxyRequestHeaders(headers: Headers, user: User, host: string): SentHeaders {
  const extra = Object.entries(user.extra).map(
    ([key, values]) => [`x-remote-extra-${encodeURIComponent(key.toLowerCase())}`, values] as const,
  )
  return {
    ...endToEndHeaders({ headers }),
    host,
    'x-remote-user': user.name,
    ...(user.uid === '' ? {} : { 'x-remote-uid': user.uid }),
    'x-remote-group': user.groups,
    ...Object.fromEntries(extra),
  }
}

/** Filters the response headers. Framing headers are dropped because this server frames the body itself. */
export function proxyResponseHeaders(headers: Headers): SentHeaders {
  const passed = Object.fromEntries(Object.entries(headers).filter(([name]) => !strippedHeaders.has(name)))
  // Repeated headers arrive joined by commas. Split the cookies again, but not at the comma in a date.
  const cookies = headers['set-cookie']?.split(/, (?=[^\s;,=]+=)/)
  return cookies ? { ...passed, 'set-cookie': cookies } : passed
}

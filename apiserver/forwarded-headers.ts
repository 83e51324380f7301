/** Which headers go on to an aggregated API server or a proxied pod, and which come back. Pure. */
import type { User } from './authn/user.ts'
import { type RequestHeaders, valuesOf } from './header-values.ts'

type Headers = Readonly<Record<string, string>>
export type SentHeaders = Readonly<Record<string, string | readonly string[]>>

/** Headers of one hop (RFC 9110, 7.6.1), and credentials, which are for this server alone. */
const kept = new Set([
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

/** The client's headers without its credentials, and without those that claim who it is. */
export function endToEndHeaders(request: RequestHeaders): Headers {
  const passed = Object.entries(request.headers).filter(
    ([name]) => !kept.has(name) && !name.startsWith('x-remote-') && !name.startsWith('impersonate-'),
  )
  // HTTP/2 sends each cookie as a header of its own (RFC 9113, 8.2.3).
  const cookie = valuesOf(request, 'cookie').join('; ')
  return { ...Object.fromEntries(passed), ...(cookie === '' ? {} : { cookie }) }
}

/** The same with the user, for a server that believes the front proxy. */
export function headersOn(headers: Headers, user: User, host: string): SentHeaders {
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

/** The answer's headers; this server frames the body itself. */
export function headersBack(headers: Headers): SentHeaders {
  const passed = Object.fromEntries(Object.entries(headers).filter(([name]) => !kept.has(name)))
  // Repeated headers come joined by commas. Cookies must be apart again, and a date in one has a comma, too.
  const cookies = headers['set-cookie']?.split(/, (?=[^\s;,=]+=)/)
  return cookies ? { ...passed, 'set-cookie': cookies } : passed
}

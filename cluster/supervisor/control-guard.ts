/**
 * Who may use the supervisor's port, whose requests end processes. The token keeps out other users of the
 * machine. Any page in the user's browser can reach the loopback too: the check of `Host` keeps out a name
 * that was pointed at it (DNS rebinding), and that of `Origin` the scripts of other pages. Any port will do,
 * so that `ssh -L` works.
 */
import { pageFiles } from '../../dashboard/page-files.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { toHex } from '../../platform/hex.ts'
import type { HttpRequest } from '../../platform/network.ts'

/** Undefined when the request may pass. */
export function refusalOf(
  { method, url, headers }: Pick<HttpRequest, 'method' | 'url' | 'headers'>,
  { token, crypto }: { readonly token: string; readonly crypto: Pick<Crypto, 'digest'> },
): { readonly status: number; readonly message: string } | undefined {
  const { host = '', origin, authorization = '' } = headers
  if (!/^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/.test(host))
    return { status: 403, message: 'this port answers only as 127.0.0.1 or localhost' }
  if (origin !== undefined && origin !== `http://${host}`)
    return { status: 403, message: 'this port answers no page but its own' }
  if (method === 'GET' && pageFiles.has(url)) return undefined
  // Digests are compared, so that the time of the comparison says nothing about the token.
  const isRight = toHex(crypto.digest(authorization)) === toHex(crypto.digest(`Bearer ${token}`))
  return isRight ? undefined : { status: 401, message: 'the token is missing or wrong' }
}

/**
 * Access control for the control port. The token excludes other local users. Web pages can also reach
 * loopback, so `Host` is checked against DNS rebinding and `Origin` against cross-site requests. Any port
 * number is accepted, so that `ssh -L` works.
 */
import { pageFiles } from '../dashboard/page-files.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'

/** Undefined if the request is allowed. */
export function controlRefusalOf(
  { method, url, headers }: Pick<HttpRequest, 'method' | 'url' | 'headers'>,
  { token, crypto }: { readonly token: string; readonly crypto: Pick<Crypto, 'digest'> },
): { readonly status: number; readonly message: string } | undefined {
  const { host = '', origin, authorization = '' } = headers
  if (!/^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/.test(host))
    return { status: 403, message: 'the Host header must be 127.0.0.1 or localhost' }
  if (origin !== undefined && origin !== `http://${host}`)
    return { status: 403, message: 'cross-origin requests are not allowed' }
  if (method === 'GET' && pageFiles.has(url)) return undefined
  // Comparing digests prevents a timing attack on the token.
  const isRight = toHex(crypto.digest(authorization)) === toHex(crypto.digest(`Bearer ${token}`))
  return isRight ? undefined : { status: 401, message: 'the token is missing or wrong' }
}

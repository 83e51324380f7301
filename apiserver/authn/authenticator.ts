/**
 * Who is calling? The first of these that has an opinion decides:
 *
 *     front proxy         a certificate of the proxies' own authority: the headers name the user
 *     client certificate  CN is the user, O are the groups; verified by the TLS layer
 *     bearer token        asked of each kind in turn; one that nobody knows is a 401, not anonymous; a
 *                         browser's WebSocket brings it as a protocol
 *     bad certificate     expired or of an unknown issuer: a 401 that says why
 *     nothing             system:anonymous, whom authorization lets see health and version only
 *
 * A browser or a kubelet may present both certificate and token; the certificate then counts (as upstream's
 * union does). Source: Kubernetes docs, "Authenticating".
 */
import { unauthorized } from '../../api/meta/status.ts'
import type { HttpRequest, PeerIdentity } from '../../platform/network.ts'
import type { FrontProxy } from './front-proxy.ts'
import { anonymous, authenticated, type User } from './user.ts'
import { webSocketToken } from './web-socket-token.ts'

/** Whom a token proves, and towards whom: the audiences that were asked for and that it was issued for. */
export interface TokenVerdict {
  readonly user: User
  readonly audiences: readonly string[]
}

export interface TokenAuthenticator {
  /**
   * `audiences` empty: the API server's own. Undefined when the token is not valid for any.
   * @throws StoreError
   */
  authenticate(token: string, audiences: readonly string[]): Promise<TokenVerdict | undefined>
}

export interface AuthenticatorParts {
  readonly tokens: TokenAuthenticator
  readonly frontProxy?: FrontProxy | undefined
  /** Whether someone without credentials may ask for this path. */
  readonly isAnonymousAllowed: (path: string) => boolean
}

type Credentials = Pick<HttpRequest, 'headers' | 'repeated' | 'peer' | 'peerError' | 'url'>

export class Authenticator {
  readonly #parts: AuthenticatorParts

  constructor(parts: AuthenticatorParts) {
    this.#parts = parts
  }

  /** @throws ApiError 401 for credentials that are not valid, or for none where that is not allowed */
  async authenticate(request: Credentials): Promise<User> {
    const { tokens, frontProxy, isAnonymousAllowed } = this.#parts
    const { peer, peerError, headers } = request
    const proxied = frontProxy?.userOf(peer, request)
    if (proxied) return authenticated(proxied)
    if (peer && peer.commonName !== '' && frontProxy?.isProxy(peer) !== true) return certificateUser(peer)
    const token = bearerToken(headers['authorization']) ?? webSocketToken(headers)
    if (token !== undefined) {
      const verdict = await tokens.authenticate(token, [])
      if (!verdict) throw unauthorized()
      return authenticated(verdict.user)
    }
    if (peer && frontProxy?.isProxy(peer)) throw unauthorized('Unauthorized: the front proxy names no user')
    if (peerError !== undefined)
      throw unauthorized(`Unauthorized: the client certificate was not accepted: ${peerError}`)
    if (!isAnonymousAllowed(request.url.split('?')[0] ?? '')) throw unauthorized()
    return anonymous
  }
}

/** The user that a verified client certificate names. */
function certificateUser(peer: PeerIdentity): User {
  return authenticated({ name: peer.commonName, uid: '', groups: [...peer.organizations], extra: {} })
}

/** The token of an `Authorization: Bearer` header. */
export function bearerToken(header: string | undefined): string | undefined {
  const match = /^bearer\s+(\S+)\s*$/i.exec(header ?? '')
  return match?.[1]
}

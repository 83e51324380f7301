/**
 * Authenticates a request. The first case that applies determines the result:
 *
 *     front proxy          the certificate is signed by the front proxy CA, and headers identify the user
 *     client certificate   verified by the TLS layer; CN is the user and O lists the groups
 *     bearer token         from the Authorization header or a WebSocket subprotocol; 401 if not recognized
 *     invalid certificate  expired or signed by an unknown CA; 401 with the reason
 *     no credentials       system:anonymous
 *
 * As in upstream, a valid certificate takes precedence over a token.
 * Source: Kubernetes docs, "Authenticating".
 */
import { unauthorized } from '../../lib/api/meta/status.ts'
import type { HttpRequest, PeerIdentity } from '../../lib/platform/network.ts'
import type { FrontProxy } from './front-proxy.ts'
import { anonymous, authenticated, type User } from './user.ts'
import { webSocketToken } from './web-socket-token.ts'

/** The authenticated user, and the intersection of the requested audiences with the token's. */
export interface TokenResult {
  readonly user: User
  readonly audiences: readonly string[]
}

export interface TokenAuthenticator {
  /**
   * Returns undefined unless the token is valid for one of `audiences`. An empty list means the API server's
   * audiences.
   * @throws StoreError
   */
  authenticate(token: string, audiences: readonly string[]): Promise<TokenResult | undefined>
}

export interface AuthenticatorParts {
  readonly tokens: TokenAuthenticator
  readonly frontProxy?: FrontProxy | undefined
  readonly isAnonymousAllowed: (path: string) => boolean
  readonly isRevokedGroup?: ((group: string) => boolean) | undefined
}

type Credentials = Pick<HttpRequest, 'headers' | 'repeated' | 'peer' | 'peerError' | 'url'>

export class Authenticator {
  readonly #parts: AuthenticatorParts

  constructor(parts: AuthenticatorParts) {
    this.#parts = parts
  }

  /** @throws ApiError 401 if credentials are invalid, or are missing and anonymous access is not allowed */
  async authenticate(request: Credentials): Promise<User> {
    const { tokens, frontProxy, isAnonymousAllowed, isRevokedGroup } = this.#parts
    const { peer, peerError, headers } = request
    if (isRevokedGroup && peer?.organizations.some(isRevokedGroup))
      throw unauthorized('Unauthorized: the client certificate was revoked when its machine was removed')
    const proxied = frontProxy?.userOf(peer, request)
    if (proxied) return authenticated(proxied)
    if (peer && peer.commonName !== '' && frontProxy?.isProxy(peer) !== true) return certificateUser(peer)
    const token = bearerToken(headers['authorization']) ?? webSocketToken(headers)
    if (token !== undefined) {
      const verdict = await tokens.authenticate(token, [])
      if (!verdict) throw unauthorized()
      return authenticated(verdict.user)
    }
    if (peer && frontProxy?.isProxy(peer))
      throw unauthorized('Unauthorized: the front proxy did not send a username')
    if (peerError !== undefined)
      throw unauthorized(`Unauthorized: the client certificate was not accepted: ${peerError}`)
    if (!isAnonymousAllowed(request.url.split('?')[0] ?? '')) throw unauthorized()
    return anonymous
  }
}

/** Maps a verified client certificate to a user. */
function certificateUser(peer: PeerIdentity): User {
  return authenticated({ name: peer.commonName, uid: '', groups: [...peer.organizations], extra: {} })
}

/** Extracts the token from an `Authorization: Bearer` header. */
export function bearerToken(header: string | undefined): string | undefined {
  const match = /^bearer\s+(\S+)\s*$/i.exec(header ?? '')
  return match?.[1]
}

/**
 * Request header authentication. A front proxy authenticates users itself and passes their identity in
 * headers. The headers are trusted only with a client certificate signed by the front proxy CA. That
 * certificate grants no permissions of its own.
 * Source: k8s.io/apiserver pkg/authentication/request/headerrequest.
 */
import type { PeerIdentity } from '../../lib/platform/network.ts'
import { type RequestHeaders, headerValuesOf } from '../header-values.ts'
import type { User } from './user.ts'

export interface FrontProxyConfig {
  /** A PEM bundle of CA certificates. */
  readonly authorities: string
  /** The allowed common names. An empty list allows any. */
  readonly allowedNames: readonly string[]
  /** The username, group and UID headers are each checked in order. */
  readonly usernameHeaders: readonly string[]
  readonly groupHeaders: readonly string[]
  readonly uidHeaders: readonly string[]
  /** For example `X-Remote-Extra-`. The rest of the header name is the key. */
  readonly extraHeaderPrefixes: readonly string[]
}

export class FrontProxy {
  readonly #config: FrontProxyConfig
  /** Caches the expensive signature check per connection. */
  readonly #known = new WeakMap<PeerIdentity, boolean>()

  constructor(config: FrontProxyConfig) {
    this.#config = config
  }

  /** Whether the front proxy CA signed the certificate. Does not check `allowedNames`. */
  isProxy(peer: PeerIdentity): boolean {
    const known = this.#known.get(peer)
    if (known !== undefined) return known
    const isProxy = peer.isIssuedBy?.(this.#config.authorities) === true
    this.#known.set(peer, isProxy)
    return isProxy
  }

  /** Returns undefined if the peer is not an allowed proxy or sent no username. */
  userOf(peer: PeerIdentity | undefined, request: RequestHeaders): User | undefined {
    const { allowedNames, usernameHeaders, groupHeaders, uidHeaders } = this.#config
    if (!peer || !this.isProxy(peer)) return undefined
    if (allowedNames.length > 0 && !allowedNames.includes(peer.commonName)) return undefined
    const name = firstOf(request, usernameHeaders)
    if (name === '') return undefined
    return {
      name,
      uid: firstOf(request, uidHeaders),
      groups: groupHeaders.flatMap((header) => headerValuesOf(request, header.toLowerCase())),
      extra: this.#extraOf(request),
    }
  }

  #extraOf(request: RequestHeaders): User['extra'] {
    const extra = new Map<string, readonly string[]>()
    for (const header of Object.keys(request.headers)) {
      const prefix = this.#config.extraHeaderPrefixes.find((one) => header.startsWith(one.toLowerCase()))
      if (prefix === undefined) continue
      const key = decoded(header.slice(prefix.length))
      extra.set(key, [...(extra.get(key) ?? []), ...headerValuesOf(request, header)])
    }
    return Object.fromEntries(extra)
  }
}

function firstOf(request: RequestHeaders, names: readonly string[]): string {
  return names.flatMap((name) => headerValuesOf(request, name.toLowerCase()))[0] ?? ''
}

/** Percent-decodes a key. A malformed key is returned unchanged. */
function decoded(key: string): string {
  try {
    return decodeURIComponent(key)
  } catch {
    return key
  }
}

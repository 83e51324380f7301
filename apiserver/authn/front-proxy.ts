/**
 * A proxy in front of the API server that has authenticated its users itself and names them in headers. It
 * proves who it is by a certificate of an authority of its own: the headers of anybody else are worth
 * nothing, and the proxy's certificate gives it no rights.
 * Source: k8s.io/apiserver pkg/authentication/request/headerrequest.
 */
import type { PeerIdentity } from '../../platform/network.ts'
import { type RequestHeaders, valuesOf } from '../header-values.ts'
import type { User } from './user.ts'

export interface FrontProxyConfig {
  /** PEM, one or several. */
  readonly authorities: string
  /** Common names of the proxies; empty: every certificate of these authorities is one. */
  readonly allowedNames: readonly string[]
  /** Headers in which the user, its groups and its uid are looked for, in this order. */
  readonly usernameHeaders: readonly string[]
  readonly groupHeaders: readonly string[]
  readonly uidHeaders: readonly string[]
  /** `X-Remote-Extra-`: what follows is the key. */
  readonly extraHeaderPrefixes: readonly string[]
}

export class FrontProxy {
  readonly #config: FrontProxyConfig
  /** Connections have one peer for all their requests, and signatures take their time. */
  readonly #known = new WeakMap<PeerIdentity, boolean>()

  constructor(config: FrontProxyConfig) {
    this.#config = config
  }

  /** Whether a certificate is of the proxies' authority, whatever its name. */
  isProxy(peer: PeerIdentity): boolean {
    const known = this.#known.get(peer)
    if (known !== undefined) return known
    const isProxy = peer.isIssuedBy?.(this.#config.authorities) === true
    this.#known.set(peer, isProxy)
    return isProxy
  }

  /** The user whom a proxy names; undefined when it names none, or is none. */
  userOf(peer: PeerIdentity | undefined, request: RequestHeaders): User | undefined {
    const { allowedNames, usernameHeaders, groupHeaders, uidHeaders } = this.#config
    if (!peer || !this.isProxy(peer)) return undefined
    if (allowedNames.length > 0 && !allowedNames.includes(peer.commonName)) return undefined
    const name = firstOf(request, usernameHeaders)
    if (name === '') return undefined
    return {
      name,
      uid: firstOf(request, uidHeaders),
      groups: groupHeaders.flatMap((header) => valuesOf(request, header.toLowerCase())),
      extra: this.#extraOf(request),
    }
  }

  #extraOf(request: RequestHeaders): User['extra'] {
    const extra = new Map<string, readonly string[]>()
    for (const header of Object.keys(request.headers)) {
      const prefix = this.#config.extraHeaderPrefixes.find((one) => header.startsWith(one.toLowerCase()))
      if (prefix === undefined) continue
      const key = decoded(header.slice(prefix.length))
      extra.set(key, [...(extra.get(key) ?? []), ...valuesOf(request, header)])
    }
    return Object.fromEntries(extra)
  }
}

function firstOf(request: RequestHeaders, names: readonly string[]): string {
  return names.flatMap((name) => valuesOf(request, name.toLowerCase()))[0] ?? ''
}

/** Keys are percent-encoded; one that is not is taken as it stands. */
function decoded(key: string): string {
  try {
    return decodeURIComponent(key)
  } catch {
    return key
  }
}

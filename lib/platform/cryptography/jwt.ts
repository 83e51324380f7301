/** Signs, parses and verifies JSON Web Tokens (RFC 7515, 7519). The caller validates the claims. */
import { type Crypto, type SignMethod, signMethods } from '../crypto.ts'

const encoder = new TextEncoder()

export type JwtClaims = Readonly<Record<string, unknown>>

/** A parsed, unverified token. */
export interface Jwt {
  readonly method: SignMethod
  /** Empty if the header has no `kid`. */
  readonly keyId: string
  readonly claims: JwtClaims
  readonly signed: { readonly bytes: Uint8Array; readonly signature: Uint8Array }
}

/** The key id that kube-apiserver gives a key: base64url(SHA-256 of the public key's DER). */
export function keyIdOf(crypto: Pick<Crypto, 'digest'>, publicKey: string): string {
  const base64 = publicKey.replace(/-----[^-]+-----/g, '').replace(/\s+/g, '')
  const der = Uint8Array.from(Buffer.from(base64, 'base64'))
  return Buffer.from(crypto.digest(der)).toString('base64url')
}

/** The algorithms of ServiceAccount tokens. Each fits one type of key. */
export const accountTokenMethods: readonly SignMethod[] = ['RS256', 'ES256', 'ES384', 'ES512']

/** As in Kubernetes, the key decides the algorithm. envtest's key is ECDSA. */
export function accountTokenMethodOf(crypto: Pick<Crypto, 'isKeyOf'>, publicKey: string): SignMethod {
  return accountTokenMethods.find((method) => crypto.isKeyOf({ method, publicKey })) ?? 'RS256'
}

/**
 * Signs a token. The header has `kid` if the key has an id, as in Kubernetes, and otherwise `typ`, as in
 * etcd.
 */
export function signJwt(
  crypto: Pick<Crypto, 'sign'>,
  key: { readonly method: SignMethod; readonly privateKey: string; readonly keyId?: string },
  claims: JwtClaims,
): string {
  const header = encodePart({
    alg: key.method,
    ...(key.keyId === undefined ? { typ: 'JWT' } : { kid: key.keyId }),
  })
  const payload = encodePart(claims)
  const signature = crypto.sign(key, encoder.encode(`${header}.${payload}`))
  return `${header}.${payload}.${Buffer.from(signature).toString('base64url')}`
}

/** Returns undefined for a malformed token. */
export function parseJwt(token: string): Jwt | undefined {
  const [header, payload, signature, ...more] = token.split('.')
  if (!header || !payload || !signature || more.length > 0) return undefined
  const head = decodePart(header)
  const claims = decodePart(payload)
  const method = signMethods.find((name) => name === head?.['alg'])
  // A critical extension that is not understood makes a token invalid (RFC 7515 4.1.11).
  if (!head || !claims || !method || head['crit'] !== undefined) return undefined
  return {
    method,
    keyId: typeof head['kid'] === 'string' ? head['kid'] : '',
    claims,
    signed: {
      bytes: encoder.encode(`${header}.${payload}`),
      signature: Uint8Array.from(Buffer.from(signature, 'base64url')),
    },
  }
}

/**
 * Returns the claims if one of the keys signed the token. The caller chooses the algorithm, never the token.
 */
export function verifyJwt(
  crypto: Pick<Crypto, 'verify'>,
  { method, publicKeys }: { readonly method: SignMethod; readonly publicKeys: readonly string[] },
  token: string,
): JwtClaims | undefined {
  const jwt = parseJwt(token)
  if (jwt?.method !== method) return undefined
  return publicKeys.some((publicKey) => crypto.verify({ method, publicKey }, jwt.signed))
    ? jwt.claims
    : undefined
}

function encodePart(value: JwtClaims): string {
  return Buffer.from(JSON.stringify(value), 'utf8').toString('base64url')
}

function decodePart(part: string): JwtClaims | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, 'base64url').toString('utf8'))
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? { ...value } : undefined
  } catch {
    return undefined
  }
}

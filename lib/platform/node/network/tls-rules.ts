/** Translates `TlsRules` to OpenSSL options, and checks what OpenSSL does not: names and revocations. */
import { constants, type X509Certificate } from 'node:crypto'
import { isIP, type Socket } from 'node:net'
import { type DetailedPeerCertificate, type SecureContextOptions, TLSSocket } from 'node:tls'
import type { TlsIdentity, TlsRules } from '../../network.ts'
import { isRevoked } from '../../cryptography/revocation-list.ts'

/**
 * A client's credentials. As in Go, every certificate in the bundle is a trust anchor, including an
 * intermediate CA or the server's own. OpenSSL would otherwise accept only a chain that ends in a root.
 */
export function clientContext(tls: Partial<TlsIdentity> = {}): SecureContextOptions {
  const { certificateAuthority: ca, certificate: cert, privateKey: key } = tls
  return { ca, cert, key, allowPartialTrustChain: true }
}

export function contextRules(rules: TlsRules = {}): SecureContextOptions {
  const { minVersion, maxVersion, ciphers, revocations } = rules
  return {
    ...(minVersion === undefined ? {} : { minVersion }),
    ...(maxVersion === undefined ? {} : { maxVersion }),
    ...(ciphers === undefined ? {} : { ciphers }),
    // A resumed session hides the intermediate CAs, one of which may be revoked.
    ...(revocations === undefined ? {} : { secureOptions: constants.SSL_OP_NO_TICKET }),
  }
}

/** Applies the rules to a peer whose certificate OpenSSL has verified. */
export function isAllowed(socket: Socket, rules: TlsRules = {}): boolean {
  return !hasRevokedCertificate(socket, rules) && hasAllowedName(socket, rules)
}

function hasRevokedCertificate(socket: Socket, { revocations }: TlsRules): boolean {
  if (revocations === undefined || !(socket instanceof TLSSocket)) return false
  // Without a certificate Node gives an empty object. A root is its own issuer.
  const chain = new Set<Uint8Array>()
  let each: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
  for (; each?.raw !== undefined && !chain.has(each.raw); each = each.issuerCertificate) chain.add(each.raw)
  try {
    return isRevoked(revocations, [...chain])
  } catch {
    // OpenSSL accepts some encodings that are not DER. Such a certificate cannot be looked up, so it is
    // refused.
    return true
  }
}

/** Whether the peer's certificate has one of the required names. */
function hasAllowedName(socket: Socket, { commonNames, hostnames }: TlsRules): boolean {
  if (commonNames === undefined && hostnames === undefined) return true
  const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined
  if (certificate === undefined) return false
  const isNamed = commonNames === undefined || commonNames.includes(commonNameOf(certificate))
  return isNamed && (hostnames === undefined || hostnames.some((name) => isFor(certificate, name)))
}

function commonNameOf(certificate: X509Certificate): string {
  const { CN } = certificate.toLegacyObject().subject
  return typeof CN === 'string' ? CN : ''
}

/** Matches only subject alternative names, as Go does. */
function isFor(certificate: X509Certificate, name: string): boolean {
  if (isIP(name) !== 0) return certificate.checkIP(name) !== undefined
  return certificate.checkHost(name, { subject: 'never' }) !== undefined
}

/** Extracts the peer's identity from a TLS socket. */
import { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { type DetailedPeerCertificate, type PeerCertificate, TLSSocket } from 'node:tls'
import { memoize } from '../../collections/memoize.ts'
import type { PeerIdentity } from '../../network.ts'

export interface PeerCheck {
  readonly identity: PeerIdentity | undefined
  /** Why a presented certificate was not accepted. */
  readonly error: string | undefined
}

const chainLengthMax = 10
const certificates = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
const anonymous: PeerCheck = { identity: undefined, error: undefined }
const checks = new WeakMap<Socket, PeerCheck>()

function textsOf(value: string | string[] | undefined): readonly string[] {
  if (value === undefined) return []
  return typeof value === 'string' ? [value] : value
}

function identityOf(socket: TLSSocket, certificate: PeerCertificate): PeerIdentity {
  const identity = {
    // Use the last common name, as Go and the CSR approver do.
    commonName: textsOf(certificate.subject.CN).at(-1) ?? '',
    organizations: textsOf(certificate.subject.O),
  }
  const isIssuedBy = (authorities: string) => isIssued(socket.getPeerCertificate(true), authorities)
  return Object.defineProperties(identity, {
    isIssuedBy: { value: isIssuedBy },
    expiresAtMs: { value: Date.parse(certificate.valid_to) },
  })
}

/**
 * Whether a verified chain leads to one of these CAs. It checks signatures, because Node may pick the wrong
 * issuer when two CAs have the same name.
 */
function isIssued(leaf: DetailedPeerCertificate, authorities: string): boolean {
  const roots = parseRoots(authorities)
  const chain = [new X509Certificate(leaf.raw)]
  for (let link = leaf; chain.length < chainLengthMax; link = link.issuerCertificate) {
    if (link.issuerCertificate === undefined || link.issuerCertificate === link) break
    chain.push(new X509Certificate(link.issuerCertificate.raw))
  }
  // Verify the signatures along the chain only if it reaches one of the roots. For most clients it does not.
  const end = chain.findIndex((certificate) => roots.some((root) => isSignedBy(certificate, root)))
  return end >= 0 && chain.slice(0, end).every((certificate, at) => isSignedBy(certificate, chain[at + 1]))
}

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate | undefined): boolean {
  return issuer !== undefined && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

const parseRoots = memoize(
  (authorities) => (authorities.match(certificates) ?? []).map((pem) => new X509Certificate(pem)),
  { textLengthMax: 64 * 1024 },
)

function check(socket: TLSSocket): PeerCheck {
  const certificate = socket.getPeerCertificate()
  if (certificate?.subject === undefined) return anonymous
  if (!socket.authorized) return { identity: undefined, error: String(socket.authorizationError) }
  return { identity: identityOf(socket, certificate), error: undefined }
}

/** The peer's identity, computed once per socket. */
export function peerOf(socket: Socket): PeerCheck {
  if (!(socket instanceof TLSSocket)) return anonymous
  const known = checks.get(socket)
  if (known) return known
  const found = check(socket)
  checks.set(socket, found)
  return found
}

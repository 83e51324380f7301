/** Simulated certificates: JSON that names the subject and the issuer. */
import type { PeerIdentity, TlsIdentity } from '../../network.ts'

/** An identity that is accepted by peers with the same CA name. */
export function simIdentity(
  authority: string,
  commonName: string,
  organizations: readonly string[] = [],
): TlsIdentity {
  const certificate = JSON.stringify({ authority, commonName, organizations })
  return { certificateAuthority: authority, certificate, privateKey: `key of ${commonName}` }
}

export interface SimPeer {
  readonly identity: PeerIdentity | undefined
  readonly error: string | undefined
}

/** Verifies a presented certificate against a CA. */
export function checkIdentity(authority: string, certificate: string | undefined): SimPeer {
  if (certificate === undefined) return { identity: undefined, error: undefined }
  const parsed = JSON.parse(certificate) as PeerIdentity & { authority: string } // unsafe: written by simIdentity
  if (!authority.split('\n').includes(parsed.authority))
    return { identity: undefined, error: 'unable to verify the first certificate' }
  const identity = { commonName: parsed.commonName, organizations: parsed.organizations }
  return {
    identity: Object.defineProperty(identity, 'isIssuedBy', {
      value: (authorities: string) => authorities.split('\n').includes(parsed.authority),
    }),
    error: undefined,
  }
}

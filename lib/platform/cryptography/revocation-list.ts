/**
 * Parses certificate revocation lists (RFC 5280, 5.1). As in etcd, a list is trusted because the operator
 * configured it. Its signature and dates are not checked, so an expired list does not reject all clients.
 */
import { type DerElement, DerError, derContents, derElements, derInside, derTags } from '../encoding/der.ts'
import { toHex } from '../encoding/hex.ts'

/** Maps a revoked serial number to the names of the CAs that revoked it. Both are DER in hex. */
export type Revocations = ReadonlyMap<string, readonly string[]>

const tags = { ...derTags, utcTime: 0x17, generalizedTime: 0x18, version: 0xa0 } as const

/** Parses one DER list, or any number of PEM lists. @throws Error if there is none, or one is malformed */
export function parseRevocations(file: Uint8Array): Revocations {
  const blocks = Buffer.from(file).toString('latin1').split('-----BEGIN X509 CRL-----').slice(1)
  const lists =
    blocks.length === 0 ? [file] : blocks.map((block) => Buffer.from(block.split('-')[0] ?? '', 'base64'))
  const revocations = new Map<string, readonly string[]>()
  for (const list of lists) {
    const fields = signedFields(list)
    const [, issuer, thisUpdate, ...rest] = fields[0]?.tag === tags.integer ? fields.slice(1) : fields
    if (thisUpdate?.tag !== tags.utcTime && thisUpdate?.tag !== tags.generalizedTime)
      throw new DerError('not a certificate revocation list')
    const name = toHex(derContents(issuer, tags.sequence))
    const entries = rest.find(({ tag }) => tag === tags.sequence)
    for (const entry of entries ? childrenOf(entries) : []) {
      const serial = toHex(derContents(childrenOf(entry)[0], tags.integer))
      revocations.set(serial, [...(revocations.get(serial) ?? []), name])
    }
  }
  return revocations
}

/**
 * Whether any certificate in `chain` (DER, leaf first) is revoked. As in etcd, the leaf matches by serial
 * number alone. A CA must also match by issuer, because CAs that count from 1 share serial numbers with their
 * leaves.
 * @throws Error if a certificate is not DER
 */
export function isRevoked(revocations: Revocations, chain: readonly Uint8Array[]): boolean {
  return chain.some((certificate, depth) => {
    const [serial, , issuer] = signedFields(certificate).filter(({ tag }) => tag !== tags.version)
    const revokers = revocations.get(toHex(derContents(serial, tags.integer)))
    return (
      revokers !== undefined && (depth === 0 || revokers.includes(toHex(derContents(issuer, tags.sequence))))
    )
  })
}

/** The fields of the signed part of a list or certificate. */
function signedFields(der: Uint8Array): readonly DerElement[] {
  return childrenOf(childrenOf(derElements(der)[0])[0])
}

function childrenOf(sequence: DerElement | undefined): readonly DerElement[] {
  return derInside(sequence, tags.sequence)
}

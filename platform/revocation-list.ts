/**
 * Reads certificate revocation lists (RFC 5280, 5.1). As in etcd, a list is trusted because the operator
 * named its file: neither its signature nor its dates are looked at, so a list that has run out locks nobody
 * out.
 */
import { type DerElement, DerError, derContents, derElements, derInside, derTags } from './der.ts'
import { toHex } from './hex.ts'

/** By revoked serial number, the names of the authorities that revoked it. Both are the hex of their DER. */
export type Revocations = ReadonlyMap<string, readonly string[]>

const tags = { ...derTags, utcTime: 0x17, generalizedTime: 0x18, version: 0xa0 } as const

/** Reads one list as DER, or any number as PEM. @throws Error when there is none, or one is malformed */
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
 * Whether a certificate or one of its authorities is revoked. `chain` is DER, the certificate first. That one
 * is found by its serial number alone, as in etcd. An authority must be on its own issuer's list: authorities
 * that count from 1 share serial numbers with what they issue. @throws Error when a certificate is not DER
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

/** The fields of what a list or a certificate signs. */
function signedFields(der: Uint8Array): readonly DerElement[] {
  return childrenOf(childrenOf(derElements(der)[0])[0])
}

function childrenOf(sequence: DerElement | undefined): readonly DerElement[] {
  return derInside(sequence, tags.sequence)
}

/**
 * Checks stored certificates with Node's built-in parser, which costs far less to load than the issuing
 * library.
 */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'

export interface CertificateFacts {
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** Strict verification requires a CA's subject key identifier and a leaf's authority key identifier. */
  readonly hasKeyIdentifier: boolean
}

/** DER of the extensions' OIDs (RFC 5280 4.2.1.1 and 4.2.1.2). */
const authorityKeyIdentifier = Buffer.from('0603551d23', 'hex')
const subjectKeyIdentifier = Buffer.from('0603551d0e', 'hex')

/**
 * All arguments are PEM. Undefined if the certificate is malformed, or does not match `privateKey` or `ca`.
 */
export function inspectCertificate(
  pem: string,
  privateKey: string,
  ca?: string,
): CertificateFacts | undefined {
  return unlessMalformed(() => {
    const certificate = new X509Certificate(pem)
    if (!certificate.checkPrivateKey(createPrivateKey(privateKey))) return undefined
    if (ca !== undefined && !certificate.verify(createPublicKey(ca))) return undefined
    return {
      notBeforeMs: Date.parse(certificate.validFrom),
      notAfterMs: Date.parse(certificate.validTo),
      hasKeyIdentifier: certificate.raw.includes(
        certificate.ca ? subjectKeyIdentifier : authorityKeyIdentifier,
      ),
    }
  })
}

export function issuerCommonName(pem: string): string | undefined {
  return unlessMalformed(() => /^CN=(.*)$/m.exec(new X509Certificate(pem).issuer)?.[1])
}

/** The public key of a certificate or key, as PEM. Undefined if it is malformed. */
export function publicKeyIn(pem: string): string | undefined {
  return unlessMalformed(() => String(createPublicKey(pem).export({ type: 'spki', format: 'pem' })))
}

function unlessMalformed<T>(parse: () => T): T | undefined {
  try {
    return parse()
  } catch {
    return undefined
  }
}

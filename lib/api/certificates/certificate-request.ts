/**
 * Parses PKCS #10 certificate requests. Admission, approval and signing all use this parser, so they cannot
 * disagree about the requested names. It is as strict as Go's crypto/x509.
 *
 *     CertificationRequest = { info = { version, subject, publicKey, [0] attributes }, algorithm, signature }
 *
 * Source: RFC 2986, RFC 5280 4.1.2.4 and 4.2.1.6, RFC 7468.
 */
import {
  type DerElement,
  derContents,
  derElements,
  DerError,
  derInside,
  derTags,
  objectIdText,
} from '../../platform/encoding/der.ts'
import { isDefined } from '../../platform/narrowing.ts'
import { pemBlocks, pemOf } from './pem.ts'

export interface CertificateRequest {
  /** Empty if the subject has no CN. If it has several, the last one wins, as in Go. */
  readonly commonName: string
  readonly organizations: readonly string[]
  readonly dnsNames: readonly string[]
  readonly emailAddresses: readonly string[]
  /** As text: `10.0.0.1`, `fd00:0:0:0:0:0:0:1`. */
  readonly ipAddresses: readonly string[]
  readonly uris: readonly string[]
  /** SubjectPublicKeyInfo as PEM. */
  readonly publicKey: string
  /**
   * The parsed request as a single PEM block. Pass this on, so that another parser cannot pick a different
   * block.
   */
  readonly pem: string
  /**
   * The bytes covered by `signature`. A signer must verify them to prove that the requester holds the key.
   */
  readonly signedBytes: Uint8Array
  /** Object identifier of the signature's algorithm: `1.2.840.10045.4.3.2`. */
  readonly signatureAlgorithm: string
  readonly signature: Uint8Array
}

const pemType = 'CERTIFICATE REQUEST'
const commonNameId = '2.5.4.3'
const organizationId = '2.5.4.10'
const extensionRequestId = '1.2.840.113549.1.9.14'
const alternativeNamesId = '2.5.29.17'
const attributesTag = 0xa0
const alternativeNameTags = { email: 0x81, dns: 0x82, uri: 0x86, ip: 0x87 } as const

/**
 * @param base64 the base64-encoded PEM from `spec.request`
 * @throws DerError if the request is malformed
 */
export function parseCertificateRequest(base64: string): CertificateRequest {
  const bytes = derOfPem(Buffer.from(base64, 'base64').toString('latin1'))
  const [outer, ...trailing] = derElements(bytes)
  if (trailing.length > 0) throw new DerError('trailing data after the certificate request')
  const [info, algorithm, signature] = derInside(outer, derTags.sequence)
  const [, subject, publicKey, attributes] = derInside(info, derTags.sequence)
  const names = derInside(subject, derTags.sequence).flatMap((set) => derInside(set, derTags.set))
  const subjectTexts = (id: string) =>
    names
      .map((name) => {
        const [type, value] = derInside(name, derTags.sequence)
        return objectIdText(type) === id ? textOf(value) : undefined
      })
      .filter(isDefined)
  derContents(publicKey, derTags.sequence)
  return {
    commonName: subjectTexts(commonNameId).at(-1) ?? '',
    organizations: subjectTexts(organizationId),
    ...alternativeNamesOf(attributes),
    publicKey: pemOf('PUBLIC KEY', publicKey?.bytes ?? new Uint8Array()),
    pem: pemOf(pemType, bytes),
    signedBytes: info?.bytes ?? new Uint8Array(),
    signatureAlgorithm: objectIdText(derInside(algorithm, derTags.sequence)[0]),
    // The first byte of a BIT STRING is the number of unused bits.
    signature: derContents(signature, derTags.bitString).subarray(1),
  }
}

/** Decodes the first PEM block, which must be a certificate request. Leading text and headers are ignored. */
function derOfPem(text: string): Uint8Array {
  const [block] = pemBlocks(text)
  if (block?.type !== pemType) throw new DerError(`PEM block type must be ${pemType}`)
  return block.bytes
}

type AlternativeNames = Pick<CertificateRequest, 'dnsNames' | 'emailAddresses' | 'ipAddresses' | 'uris'>

function alternativeNamesOf(attributes: DerElement | undefined): AlternativeNames {
  const extensions = (attributes ? derInside(attributes, attributesTag) : [])
    .map((attribute) => derInside(attribute, derTags.sequence))
    .filter(([type]) => objectIdText(type) === extensionRequestId)
    .flatMap(([, values]) => derInside(values, derTags.set))
    .flatMap((list) => derInside(list, derTags.sequence))
    .map((extension) => derInside(extension, derTags.sequence))
  const names = extensions
    .filter(([type]) => objectIdText(type) === alternativeNamesId)
    .flatMap((extension) => derElements(derContents(extension.at(-1), derTags.octetString)))
    .flatMap((list) => derInside(list, derTags.sequence))
  const texts = (tag: number) =>
    names.filter((name) => name.tag === tag).map((name) => Buffer.from(name.contents).toString('latin1'))
  return {
    dnsNames: texts(alternativeNameTags.dns),
    emailAddresses: texts(alternativeNameTags.email),
    uris: texts(alternativeNameTags.uri),
    ipAddresses: names.filter((name) => name.tag === alternativeNameTags.ip).map(addressText),
  }
}

function addressText({ contents }: DerElement): string {
  if (contents.length === 4) return contents.join('.')
  if (contents.length !== 16) throw new DerError(`invalid IP address length: ${contents.length} bytes`)
  const words = Array.from({ length: 8 }, (_, i) => (contents[2 * i] ?? 0) * 256 + (contents[2 * i + 1] ?? 0))
  return words.map((word) => word.toString(16)).join(':')
}

/** Decodes a subject attribute. Unknown string types are rejected because they cannot be compared safely. */
function textOf(value: DerElement | undefined): string {
  const bytes = Buffer.from(value?.contents ?? new Uint8Array())
  switch (value?.tag) {
    case 0x0c: // UTF8String
      return bytes.toString('utf8')
    case 0x12: // NumericString
    case 0x13: // PrintableString
    case 0x14: // T61String
    case 0x16: // IA5String
      return bytes.toString('latin1')
    case 0x1e: // BMPString: big-endian, two bytes per character
      if (bytes.length % 2 !== 0) throw new DerError('BMPString has an odd length')
      return Buffer.from(bytes).swap16().toString('utf16le')
    default:
      throw new DerError('unsupported string type in the subject')
  }
}

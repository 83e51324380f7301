/**
 * Creates a cluster's CAs and leaf certificates for mutual TLS: ECDSA P-256, using @peculiar/x509 (RFC 5280).
 * It is asynchronous and not used on any request path.
 */
import 'reflect-metadata'
import { createPrivateKey, createPublicKey, randomBytes, webcrypto } from 'node:crypto'
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  Pkcs10CertificateRequestGenerator,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509'

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const dayMs = 86_400_000

/** A CA's certificate and key. */
export interface CertificateAuthority {
  readonly certificate: string
  readonly privateKey: string
}

export interface IssuedCertificate {
  readonly certificate: string
  readonly privateKey: string
}

function toPem(label: string, der: ArrayBuffer): string {
  const lines =
    Buffer.from(der)
      .toString('base64')
      .match(/.{1,64}/g) ?? []
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`
}

function escapeName(value: string): string {
  return value.replace(/([,+"\\<>;=#])/g, '\\$1')
}

export function serial(): string {
  const bytes = randomBytes(16)
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x01
  return bytes.toString('hex')
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now()
  return { notBefore: new Date(now - dayMs), notAfter: new Date(now + days * dayMs) }
}

async function generateKeys(): Promise<{ keys: CryptoKeyPairLike; privateKey: string }> {
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
  const privateKey = toPem('PRIVATE KEY', await webcrypto.subtle.exportKey('pkcs8', keys.privateKey))
  return { keys, privateKey }
}

async function importKeys(privateKey: string): Promise<{ keys: CryptoKeyPairLike; privateKey: string }> {
  const pkcs8 = createPrivateKey(privateKey).export({ type: 'pkcs8', format: 'der' })
  const spki = createPublicKey(privateKey).export({ type: 'spki', format: 'der' })
  const keys = {
    privateKey: await webcrypto.subtle.importKey('pkcs8', new Uint8Array(pkcs8), algorithm, false, ['sign']),
    publicKey: await webcrypto.subtle.importKey('spki', new Uint8Array(spki), algorithm, true, ['verify']),
  }
  return { keys, privateKey }
}

type CryptoKeyPairLike = webcrypto.CryptoKeyPair

/** Creates a self-signed CA that may sign only leaf certificates. */
export async function createCa(options: {
  readonly commonName: string
  readonly days?: number
  /** Reissues a CA: with the same name and key, the old and new certificates are interchangeable. */
  readonly privateKey?: string
}): Promise<CertificateAuthority> {
  const { keys, privateKey } = await (options.privateKey ? importKeys(options.privateKey) : generateKeys())
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial(),
    subject: `CN=${escapeName(options.commonName)}`,
    issuer: `CN=${escapeName(options.commonName)}`,
    ...validity(options.days ?? 3650),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey: keys.privateKey,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      new KeyUsagesExtension(
        KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign | KeyUsageFlags.digitalSignature,
        true,
      ),
    ],
  })
  return { certificate: `${certificate.toString('pem')}\n`, privateKey }
}

/** What all leaf certificates of one CA have in common. */
interface Issuer {
  readonly subject: string
  readonly signingKey: webcrypto.CryptoKey
  readonly constraints: readonly Extension[]
  readonly keyIdentifier: Extension
}

/** Caches parsed CAs, because parsing a CA costs as much as issuing a certificate. */
const issuers = new WeakMap<CertificateAuthority, Promise<Issuer>>()

async function readIssuer(authority: CertificateAuthority): Promise<Issuer> {
  const certificate = new X509Certificate(authority.certificate)
  const keyId = certificate.getExtension(SubjectKeyIdentifierExtension)?.keyId
  return {
    subject: certificate.subject,
    signingKey: (await importKeys(authority.privateKey)).keys.privateKey,
    constraints: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    ],
    keyIdentifier: keyId
      ? new AuthorityKeyIdentifierExtension(keyId)
      : await AuthorityKeyIdentifierExtension.create(certificate.publicKey),
  }
}

/**
 * Issues a leaf certificate with a new key. `usages` is `server` for TLS servers and `client` for identities.
 * A negative `days` creates an expired certificate. To issue many, pass the same `authority` object.
 */
export async function issueCertificate(
  authority: CertificateAuthority,
  options: {
    readonly commonName: string
    readonly organizations?: readonly string[]
    readonly dnsNames?: readonly string[]
    readonly ipAddresses?: readonly string[]
    readonly usages: readonly ('server' | 'client')[]
    readonly days?: number
  },
): Promise<IssuedCertificate> {
  const { keys, privateKey } = await generateKeys()
  const issuer = issuers.get(authority) ?? readIssuer(authority)
  issuers.set(authority, issuer)
  const { subject, signingKey, constraints, keyIdentifier } = await issuer
  const names = [
    ...(options.dnsNames ?? []).map((value) => ({ type: 'dns' as const, value })),
    ...(options.ipAddresses ?? []).map((value) => ({ type: 'ip' as const, value })),
  ]
  const usages = options.usages.map((usage) =>
    usage === 'server' ? ExtendedKeyUsage.serverAuth : ExtendedKeyUsage.clientAuth,
  )
  const extensions: Extension[] = [
    ...constraints,
    new ExtendedKeyUsageExtension(usages),
    await SubjectKeyIdentifierExtension.create(keys.publicKey),
    keyIdentifier,
    ...(names.length > 0 ? [new SubjectAlternativeNameExtension(names)] : []),
  ]
  const organizations = (options.organizations ?? []).map((name) => `O=${escapeName(name)}`)
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial(),
    subject: [...organizations, `CN=${escapeName(options.commonName)}`].join(', '),
    issuer: subject,
    ...validity(options.days ?? 365),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey,
    extensions,
  })
  return { certificate: `${certificate.toString('pem')}\n`, privateKey }
}

/** Creates a self-signed certificate for both server and client use. */
export async function createSelfSigned(options: {
  readonly commonName: string
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
  readonly days: number
}): Promise<IssuedCertificate> {
  const { keys, privateKey } = await generateKeys()
  const names = [
    ...options.dnsNames.map((value) => ({ type: 'dns' as const, value })),
    ...options.ipAddresses.map((value) => ({ type: 'ip' as const, value })),
  ]
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial(),
    subject: `CN=${escapeName(options.commonName)}`,
    issuer: `CN=${escapeName(options.commonName)}`,
    ...validity(options.days),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey: keys.privateKey,
    extensions: [
      new BasicConstraintsExtension(true, undefined, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature | KeyUsageFlags.keyCertSign, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
      ...(names.length > 0 ? [new SubjectAlternativeNameExtension(names)] : []),
    ],
  })
  return { certificate: `${certificate.toString('pem')}\n`, privateKey }
}

/** The certificate's expiry, in epoch milliseconds. */
export function certificateNotAfterMs(certificate: string): number {
  return new X509Certificate(certificate).notAfter.getTime()
}

/** The start of a certificate's validity, in Unix milliseconds. */
export function notBeforeMs(certificate: string): number {
  return new X509Certificate(certificate).notBefore.getTime()
}

/** Generates a key and a PKCS #10 request for it, both as PEM. */
export async function createSigningRequest(
  commonName: string,
  organization: string,
): Promise<{ readonly request: string; readonly privateKey: string }> {
  const { keys, privateKey } = await generateKeys()
  const name = `O=${escapeName(organization)}, CN=${escapeName(commonName)}`
  const request = await Pkcs10CertificateRequestGenerator.create({ name, keys, signingAlgorithm: algorithm })
  return { request: `${request.toString('pem')}\n`, privateKey }
}

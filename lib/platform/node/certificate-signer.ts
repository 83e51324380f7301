/** Signs certificate requests with a CA's key, using @peculiar/x509 (RFC 2986, RFC 5280). */
import 'reflect-metadata'
import { createPrivateKey, type KeyObject, webcrypto } from 'node:crypto'
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsageExtension,
  type Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  Pkcs10CertificateRequest,
  SubjectAlternativeNameExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509'
import type { CertificateSigner, CertificateOptions } from '../crypto.ts'
import { isDefined } from '../narrowing.ts'
import { type CertificateAuthority, serial } from './certificates.ts'

const keyUsages: Readonly<Record<string, KeyUsageFlags>> = {
  signing: KeyUsageFlags.digitalSignature,
  'digital signature': KeyUsageFlags.digitalSignature,
  'content commitment': KeyUsageFlags.nonRepudiation,
  'key encipherment': KeyUsageFlags.keyEncipherment,
  'key agreement': KeyUsageFlags.keyAgreement,
  'data encipherment': KeyUsageFlags.dataEncipherment,
  'cert sign': KeyUsageFlags.keyCertSign,
  'crl sign': KeyUsageFlags.cRLSign,
  'encipher only': KeyUsageFlags.encipherOnly,
  'decipher only': KeyUsageFlags.decipherOnly,
}

/** Object identifiers (RFC 5280 4.2.1.12 and others). */
const extendedUsages: Readonly<Record<string, string>> = {
  any: '2.5.29.37.0',
  'server auth': '1.3.6.1.5.5.7.3.1',
  'client auth': '1.3.6.1.5.5.7.3.2',
  'code signing': '1.3.6.1.5.5.7.3.3',
  'email protection': '1.3.6.1.5.5.7.3.4',
  's/mime': '1.3.6.1.5.5.7.3.4',
  'ipsec end system': '1.3.6.1.5.5.7.3.5',
  'ipsec tunnel': '1.3.6.1.5.5.7.3.6',
  'ipsec user': '1.3.6.1.5.5.7.3.7',
  timestamping: '1.3.6.1.5.5.7.3.8',
  'ocsp signing': '1.3.6.1.5.5.7.3.9',
  'microsoft sgc': '1.3.6.1.4.1.311.10.3.3',
  'netscape sgc': '2.16.840.1.113730.4.1',
}

const curves: Readonly<Record<string, string>> = {
  prime256v1: 'P-256',
  secp384r1: 'P-384',
  secp521r1: 'P-521',
}

/** The CA's certificate and key are PEM. @throws unless the key is RSA, ECDSA or Ed25519 */
export function createCertificateSigner(ca: CertificateAuthority): CertificateSigner {
  const issuer = new X509Certificate(ca.certificate)
  const key = createPrivateKey(ca.privateKey)
  const algorithm = algorithmOf(key)
  return {
    sign: async (options) => {
      const request = new Pkcs10CertificateRequest(options.request)
      if (!(await request.verify())) throw new Error('unable to verify certificate request signature')
      const endMs = issuer.notAfter.getTime()
      if (options.notBeforeMs >= endMs)
        throw new Error(`the signer has expired: NotAfter=${issuer.notAfter.toISOString()}`)
      const pkcs8 = key.export({ type: 'pkcs8', format: 'der' })
      const signingKey = await webcrypto.subtle.importKey('pkcs8', new Uint8Array(pkcs8), algorithm, false, [
        'sign',
      ])
      const certificate = await X509CertificateGenerator.create({
        serialNumber: serial(),
        subject: request.subjectName,
        issuer: issuer.subjectName,
        notBefore: new Date(options.notBeforeMs),
        notAfter: new Date(Math.min(options.notAfterMs, endMs)),
        signingAlgorithm: algorithm,
        publicKey: request.publicKey,
        signingKey,
        extensions: [
          ...extensionsOf(request, options),
          await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
        ],
      })
      return `${certificate.toString('pem')}\n`
    },
  }
}

function algorithmOf(key: KeyObject): { name: string; hash: string; namedCurve?: string } {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key
  if (type === 'rsa') return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }
  if (type === 'ed25519') return { name: 'Ed25519', hash: 'SHA-512' }
  const namedCurve = curves[details?.namedCurve ?? '']
  if (type === 'ec' && namedCurve !== undefined) return { name: 'ECDSA', namedCurve, hash: 'SHA-256' }
  throw new Error(`the CA key must be RSA, ECDSA or Ed25519, found ${type ?? 'an unknown type'}`)
}

function extensionsOf(
  request: Pkcs10CertificateRequest,
  { usages }: CertificateOptions,
): readonly Extension[] {
  const flags = usages.reduce((sum, usage) => sum | (keyUsages[usage] ?? 0), 0)
  const extended = usages.map((usage) => extendedUsages[usage]).filter(isDefined)
  return [
    new BasicConstraintsExtension(false, undefined, true),
    ...(flags === 0 ? [] : [new KeyUsagesExtension(flags, true)]),
    ...(extended.length === 0 ? [] : [new ExtendedKeyUsageExtension([...new Set(extended)])]),
    ...request.extensions.filter((extension) => extension instanceof SubjectAlternativeNameExtension),
  ]
}

import t from 'tap'
import { certificateRequest } from '../testing/certificate-requests.ts'
import { parseCertificateRequest } from './certificate-request.ts'

/** Generated with openssl: subject `/O=system:nodes/CN=system:node:n1`, SANs n1, 10.0.0.1, fd00::1, a@b.c. */
const fromOpenssl = `-----BEGIN CERTIFICATE REQUEST-----
MIIBKTCB0QIBADAwMRUwEwYDVQQKDAxzeXN0ZW06bm9kZXMxFzAVBgNVBAMMDnN5
c3RlbTpub2RlOm4xMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE/aTH47XYKXM/
x3zKBmauGtbRDshdSYpVq/9p2AdkeuBl8CW5RGtlxry3E2PxOskRAaH9DHjZuF1x
fWNTOeWUTKA/MD0GCSqGSIb3DQEJDjEwMC4wLAYDVR0RBCUwI4ICbjGHBAoAAAGH
EP0AAAAAAAAAAAAAAAAAAAGBBWFAYi5jMAoGCCqGSM49BAMCA0cAMEQCIEUcwNt2
4xV3rBg1ogQq5D9SdYw3NFihjUqSXD1YaU4PAiBHuzVSEgj9em2x2cY3aCrUV1rV
poSpAdq+a4gBIucFQg==
-----END CERTIFICATE REQUEST-----
`

function base64(text: string): string {
  return Buffer.from(text).toString('base64')
}

void t.test('parsing a request yields its subject, SANs and public key', (t) => {
  const request = parseCertificateRequest(base64(fromOpenssl))
  t.match(request, {
    commonName: 'system:node:n1',
    organizations: ['system:nodes'],
    dnsNames: ['n1'],
    emailAddresses: ['a@b.c'],
    ipAddresses: ['10.0.0.1', 'fd00:0:0:0:0:0:0:1'],
    uris: [],
    signatureAlgorithm: '1.2.840.10045.4.3.2',
  })
  t.match(request.publicKey, /^-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQ/)
  t.equal(request.signature.length, 70)
  t.end()
})

void t.test('subject names are decoded regardless of their encoding', (t) => {
  const wanted = { organizations: ['system:masters'], commonName: 'joe' }
  for (const more of [
    {},
    { stringTag: 0x13 },
    { stringTag: 0x1e },
    { before: 'some text\n' },
    { pemHeaders: 'Proc-Type: 4\n\n' },
  ] as const)
    t.match(parseCertificateRequest(certificateRequest({ ...wanted, ...more })), wanted, JSON.stringify(more))
  t.end()
})

void t.test('malformed requests are rejected', (t) => {
  const whole = certificateRequest({ commonName: 'joe' })
  const pem = Buffer.from(whole, 'base64').toString('latin1')
  const rows: readonly (readonly [string, string])[] = [
    ['nothing', ''],
    ['text', base64('hello')],
    ['another type', base64(pem.replaceAll('CERTIFICATE REQUEST', 'CERTIFICATE'))],
    ['invalid base64', base64(pem.replace(/\nMI/, '\n!!'))],
    ['truncated', base64(pem.replace(/\n.+\n-----END/, '\n-----END'))],
    ['unsupported string type', certificateRequest({ commonName: 'joe', stringTag: 0x1c })],
  ]
  for (const [name, text] of rows) t.throws(() => parseCertificateRequest(text), { name: 'DerError' }, name)
  t.end()
})

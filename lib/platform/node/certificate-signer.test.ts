import { X509Certificate } from 'node:crypto'
import t from 'tap'
import { createCertificateSigner } from './certificate-signer.ts'
import { createCa } from './certificates.ts'

/** Made by openssl: `/O=system:nodes/CN=system:node:n1`, names n1, 10.0.0.1, fd00::1, a@b.c. */
const request = `-----BEGIN CERTIFICATE REQUEST-----
MIIBKTCB0QIBADAwMRUwEwYDVQQKDAxzeXN0ZW06bm9kZXMxFzAVBgNVBAMMDnN5
c3RlbTpub2RlOm4xMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE/aTH47XYKXM/
x3zKBmauGtbRDshdSYpVq/9p2AdkeuBl8CW5RGtlxry3E2PxOskRAaH9DHjZuF1x
fWNTOeWUTKA/MD0GCSqGSIb3DQEJDjEwMC4wLAYDVR0RBCUwI4ICbjGHBAoAAAGH
EP0AAAAAAAAAAAAAAAAAAAGBBWFAYi5jMAoGCCqGSM49BAMCA0cAMEQCIEUcwNt2
4xV3rBg1ogQq5D9SdYw3NFihjUqSXD1YaU4PAiBHuzVSEgj9em2x2cY3aCrUV1rV
poSpAdq+a4gBIucFQg==
-----END CERTIFICATE REQUEST-----
`
const notBeforeMs = Date.UTC(2026, 0, 1)
const options = {
  request,
  usages: ['digital signature', 'client auth'],
  notBeforeMs,
  notAfterMs: notBeforeMs + 3_600_000,
}

void t.test('the certificate has the requested names, key and usages', async (t) => {
  const ca = await createCa({ commonName: 'ca' })
  const certificate = new X509Certificate(await createCertificateSigner(ca).sign(options))
  t.ok(certificate.verify(new X509Certificate(ca.certificate).publicKey))
  t.equal(certificate.subject, 'O=system:nodes\nCN=system:node:n1')
  t.equal(
    certificate.subjectAltName,
    'DNS:n1, IP Address:10.0.0.1, IP Address:FD00:0:0:0:0:0:0:1, email:a@b.c',
  )
  t.same(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2'])
  t.notOk(certificate.ca)
  t.equal(Date.parse(certificate.validTo), options.notAfterMs)
})

void t.test('a bad request signature is rejected, and validity ends with the CA’s', async (t) => {
  const signer = createCertificateSigner(await createCa({ commonName: 'ca', days: 30 }))
  const forged = request.replace('SdYw3NFihjUqSXD1YaU4P', 'SdYw3NFihjUqSXD1YaU4Q')
  await t.rejects(
    signer.sign({ ...options, request: forged }),
    /unable to verify certificate request signature/,
  )
  const farMs = Date.UTC(2200, 0, 1)
  const long = new X509Certificate(await signer.sign({ ...options, notAfterMs: farMs }))
  t.ok(Date.parse(long.validTo) < farMs)
  await t.rejects(signer.sign({ ...options, notBeforeMs: farMs }), /the signer has expired/)
})

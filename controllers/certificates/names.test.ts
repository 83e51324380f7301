/** However a CSR is encoded, servers must authenticate its certificate as the subject that was approved. */
import 'reflect-metadata'
import { webcrypto } from 'node:crypto'
import { Pkcs10CertificateRequestGenerator } from '@peculiar/x509'
import t from 'tap'
import { parseCertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createCertificateSigner } from '../../lib/platform/node/certificate-signer.ts'
import { createNodeNetwork } from '../../lib/platform/node/network/index.ts'
import { clientSigner } from './signers.ts'
import { planSigning, signingDurationMsDefault } from './signing.ts'

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
const pkcs8 = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey)).toString('base64')
const privateKey = `-----BEGIN PRIVATE KEY-----\n${pkcs8}\n-----END PRIVATE KEY-----\n`

async function requestFor(name: string): Promise<string> {
  const request = await Pkcs10CertificateRequestGenerator.create({ name, keys, signingAlgorithm: algorithm })
  return `${request.toString('pem')}\n`
}

const ca = await createCa({ commonName: 'cluster' })
const signer = createCertificateSigner(ca)

async function certificateOf(request: string): Promise<string> {
  const plan = planSigning(
    {
      apiVersion: 'certificates.k8s.io/v1',
      kind: 'CertificateSigningRequest',
      metadata: persistedMeta({ name: 'r' }),
      spec: { request, signerName: clientSigner, usages: ['client auth'] },
      status: { conditions: [{ type: 'Approved', status: 'True' }] },
    },
    { nowMs: Date.now(), durationMs: signingDurationMsDefault },
  )
  if (plan.type !== 'sign') throw new Error(plan.type)
  return await signer.sign(plan.requested)
}

void t.test('a certificate has the subject that was approved', async (t) => {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  const server = await issueCertificate(ca, {
    commonName: 'server',
    ipAddresses: ['127.0.0.1'],
    usages: ['server'],
  })
  const listener = await network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: { certificateAuthority: ca.certificate, ...server },
    handler: {
      request: ({ peer }) => Promise.resolve({ status: 200, headers: {}, body: JSON.stringify(peer) }),
    },
  })
  const one = await requestFor('O=people, CN=jane')
  const other = await requestFor('O=system:masters, CN=root')
  const written = [
    ['plainly', one],
    ['with another one behind it', one + other],
    ['with spaces at the ends of its lines, and another one behind it', one.replaceAll('\n', ' \n') + other],
    ['with two common names', await requestFor('O=people, CN=root, CN=jane')],
    ['with a name that looks like two', await requestFor('O=people, CN=jane\\, O=system:masters')],
  ] as const
  for (const [how, pem] of written) {
    const request = Buffer.from(pem).toString('base64')
    const { commonName, organizations } = parseCertificateRequest(request)
    const tls = {
      certificateAuthority: ca.certificate,
      certificate: await certificateOf(request),
      privateKey,
    }
    const client = network.httpClient({ tls, connectTimeoutMs: 30_000 })
    const url = `https://127.0.0.1:${listener.address.port}/`
    const response = await client.request({ method: 'GET', url })
    const peer: unknown = JSON.parse(new TextDecoder().decode(await response.body.read()))
    t.same(peer, { commonName, organizations }, how)
    t.same(organizations, ['people'], how)
    client.close()
  }
  await listener.close()
})

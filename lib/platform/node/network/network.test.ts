import t from 'tap'
import { grpcConformance } from '../../testing/grpc.conformance.ts'
import { networkConformance, type NetworkUnderTest } from '../../testing/network.conformance.ts'
import { createCa, issueCertificate } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'

async function identityOf(commonName: string) {
  const ca = await createCa({ commonName: `${commonName} CA` })
  const leaf = await issueCertificate(ca, {
    commonName,
    organizations: ['people'],
    ipAddresses: ['127.0.0.1'],
    usages: ['server', 'client'],
  })
  return { ca, identity: { certificateAuthority: ca.certificate, ...leaf } }
}

const known = await identityOf('someone')
const unknown = await identityOf('untrusted')

function real(): Promise<NetworkUnderTest> {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  return Promise.resolve({
    server: network,
    client: network,
    host: '127.0.0.1',
    identity: known.identity,
    untrusted: unknown.identity,
    settle: (promise) => promise,
  })
}

networkConformance('the real network', real)
grpcConformance('the real network', real)

t.test('an HTTP server uses a renewed certificate and a new client CA for new connections', async (t) => {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  let { identity } = known
  const tls = {
    get certificateAuthority() {
      return identity.certificateAuthority
    },
    get certificate() {
      return identity.certificate
    },
    get privateKey() {
      return identity.privateKey
    },
  }
  const listener = await network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls,
    handler: {
      request: ({ peer }) => Promise.resolve({ status: 200, headers: {}, body: peer?.commonName ?? '' }),
    },
  })
  const ask = async () => {
    const client = network.httpClient({ tls: identity, connectTimeoutMs: 30_000 })
    const url = `https://127.0.0.1:${listener.address.port}/`
    const { body } = await client.request({ method: 'GET', url })
    const name = new TextDecoder().decode(await body.read())
    client.close()
    return name
  }
  t.equal(await ask(), 'someone')
  ;({ identity } = unknown)
  t.equal(await ask(), 'untrusted')
  await listener.close()
})

t.test('a URL of 100 KB, such as a long label selector, is accepted over HTTP/1.1', async (t) => {
  const listener = await createNodeNetwork((error) => t.fail(String(error))).listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: undefined,
    handler: { request: ({ url }) => Promise.resolve({ status: 200, headers: {}, body: `${url.length}` }) },
  })
  const response = await fetch(`http://127.0.0.1:${listener.address.port}/?${'a'.repeat(100_000)}`)
  t.equal(await response.text(), '100002')
  await listener.close()
})

t.test('an expired client certificate is reported in peerError', async (t) => {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  const listener = await network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: known.identity,
    handler: {
      request: (request) =>
        Promise.resolve({ status: 200, headers: {}, body: `${String(request.peer)} ${request.peerError}` }),
    },
  })
  const expired = await issueCertificate(known.ca, {
    commonName: 'late',
    usages: ['client'],
    days: -0.5,
  })
  const client = network.httpClient({ tls: { ...known.identity, ...expired }, connectTimeoutMs: 30_000 })
  const response = await client.request({ method: 'GET', url: `https://127.0.0.1:${listener.address.port}/` })
  t.equal(new TextDecoder().decode(await response.body.read()), 'undefined CERT_HAS_EXPIRED')
  client.close()
  await listener.close()
})

/** Tests that every kind of client trusts the certificates that a Go client would. */
import t from 'tap'
import { messageOf } from '../../assert.ts'
import type { Address, TlsIdentity } from '../../network.ts'
import { createCa, issueCertificate } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'

const network = createNodeNetwork((error) => t.comment(String(error)))
const ca = await createCa({ commonName: 'CA' })
const subject = { commonName: 'server', ipAddresses: ['127.0.0.1'], usages: ['server'] } as const
const served = await issueCertificate(ca, subject)
const sibling = await issueCertificate(ca, subject)

type Client = (address: Address, tls: Partial<TlsIdentity>) => Promise<unknown>

function overHttp(prefersHttp2: boolean): Client {
  return async ({ host, port }, tls) => {
    const client = network.httpClient({ tls, connectTimeoutMs: 30_000, prefersHttp2 })
    await client.request({ method: 'GET', url: `https://${host}:${port}/` }).finally(() => client.close())
  }
}

const clients: Readonly<Record<string, Client>> = {
  'HTTP/1.1': overHttp(false),
  'HTTP/2': overHttp(true),
  frames: async (address, tls) => {
    const connection = await network.dialFrames({ address, tls, frameBytesMax: 1000, timeoutMs: 30_000 })
    connection.close()
  },
}

t.test('any certificate in the bundle is trusted, whether or not it is a root', async (t) => {
  const listener = await network.listenClients({
    address: { host: '127.0.0.1', port: 0 },
    tls: { certificateAuthority: '', ...served, clientCertificates: 'ignored' },
    frameBytesMax: 1000,
    messageBytesMax: 1000,
    onFrames: (connection) => connection.close(),
    http: { request: () => Promise.resolve({ status: 204, headers: {} }) },
    grpc: () => {},
  })
  t.teardown(() => listener.close())
  for (const [name, connect] of Object.entries(clients)) {
    const outcome = (certificateAuthority: string) =>
      connect(listener.address, { certificateAuthority }).then(() => 'trusted', messageOf)
    t.equal(await outcome(ca.certificate), 'trusted', `${name}: the root`)
    t.equal(await outcome(served.certificate), 'trusted', `${name}: the serving certificate`)
    t.match(await outcome(sibling.certificate), /issuer certificate/, `${name}: another one of the same CA`)
  }
})

t.test('an HTTP client follows a change of its identity', async (t) => {
  const listener = await network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: { certificateAuthority: '', ...served },
    handler: { request: () => Promise.resolve({ status: 204, headers: {} }) },
  })
  t.teardown(() => listener.close())
  for (const prefersHttp2 of [false, true]) {
    const tls = { certificateAuthority: sibling.certificate }
    const client = network.httpClient({ tls, connectTimeoutMs: 30_000, prefersHttp2 })
    const request = () =>
      client.request({ method: 'GET', url: `https://127.0.0.1:${listener.address.port}/` })
    await t.rejects(request(), /issuer certificate/)
    tls.certificateAuthority = ca.certificate
    t.equal((await request()).status, 204)
    client.close()
  }
})

import t from 'tap'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodeNetwork } from '../../lib/platform/node/network/index.ts'
import { openClientPorts } from './client-ports.ts'

void t.test(
  'an address with an http and an https URL serves both, and still verifies TLS clients',
  async (t) => {
    const network = createNodeNetwork((error) => t.fail(String(error)))
    const ca = await createCa({ commonName: 'CA' })
    const leaf = await issueCertificate(ca, {
      commonName: 'joe',
      ipAddresses: ['127.0.0.1'],
      usages: ['server', 'client'],
    })
    const tls = { certificateAuthority: ca.certificate, ...leaf }
    const address = { host: '127.0.0.1', port: 2379 }
    const http = { request: async () => ({ status: 204, headers: {} }) }
    const ports = await openClientPorts({
      network: {
        ...network,
        listenClients: (options) => network.listenClients({ ...options, address: { ...address, port: 0 } }),
      },
      clients: [
        { address, tls: undefined },
        { address, tls },
      ],
      monitors: [],
      onFrames: (connection) => connection.close(),
      grpc: (call) => call.reply(Buffer.from(call.peer?.commonName ?? 'anonymous')),
      http,
      monitorHttp: http,
      messageBytesMax: 1000,
    })
    t.teardown(() => ports.close())
    const callerWith = async (tls: Partial<TlsIdentity> | undefined) => {
      const channel = network.grpcChannel({
        address: ports.address,
        tls,
        connectTimeoutMs: 30_000,
        messageBytesMax: 1000,
      })
      return new TextDecoder().decode(
        await channel.unary('/a/b', new Uint8Array()).finally(() => channel.close()),
      )
    }
    t.equal(await callerWith(tls), 'joe')
    t.equal(await callerWith(undefined), 'anonymous')
    await t.rejects(callerWith({ certificateAuthority: ca.certificate }))
    const client = network.httpClient({ tls, connectTimeoutMs: 30_000 })
    for (const scheme of ['http', 'https'])
      t.match(await client.request({ method: 'GET', url: `${scheme}://127.0.0.1:${ports.address.port}/` }), {
        status: 204,
      })
    client.close()
  },
)

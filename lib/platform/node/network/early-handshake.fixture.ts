/**
 * A process that serves HTTPS, a CONNECT proxy to that server, and a tunnel at the path in its argument,
 * until its input ends. It prints the ports and the certificate.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { pipeline } from 'node:stream'
import { defined } from '../../assert.ts'
import { createSelfSigned } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'
import { serveTunnel } from './tunnel.ts'

const host = '127.0.0.1'
const network = createNodeNetwork((error) => {
  throw error
})
const identity = await createSelfSigned({ commonName: 'server', dnsNames: [], ipAddresses: [host], days: 1 })
const { address } = await network.listenHttp({
  address: { host, port: 0 },
  tls: { ...identity, certificateAuthority: identity.certificate },
  handler: { request: () => Promise.resolve({ status: 204, headers: {} }) },
})
const proxy = createServer().on('connect', (_request, client) => {
  client.write('HTTP/1.1 200 OK\r\n\r\n')
  pipeline(client, connect(address), client, () => {})
})
await once(proxy.listen(0, host), 'listening')
await serveTunnel(defined(process.argv[2], "the tunnel's path"))
const proxyPort = (proxy.address() as AddressInfo).port // unsafe: it listens on TCP
process.stdout.write(JSON.stringify({ port: address.port, proxyPort, certificate: identity.certificate }))
process.stdin.on('end', () => process.exit()).resume()

import { mkdirSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../testing/skip.ts'
import { createSelfSigned } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'
import { serveTunnel, withTunnel } from './tunnel.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')
const direct = createNodeNetwork((error) => t.error(error))
const directory = `${t.testdir()}/${'longer-than-a-socket-address-'.repeat(4)}`
mkdirSync(directory)
const socketPath = `${directory}/tunnel.sock`
const server = await serveTunnel(socketPath)
t.teardown(() => server.close())
const cidrs = ['127.0.0.1/32']
const network = withTunnel(direct, { socketPath, cidrs })
const address = { host: '127.0.0.1', port: 0 }
const timeoutMs = 10_000

void t.test('a stream keeps its first bytes and survives a half-close', async (t) => {
  const listener = await direct.listenBytes({
    address,
    onConnection: async (connection) => {
      await connection.write(Buffer.from('greeting '))
      let sizeBytes = 0
      for (let chunk = await connection.read(); chunk; chunk = await connection.read())
        sizeBytes += chunk.length
      await connection.write(Buffer.from(`${sizeBytes}`))
      connection.end()
    },
  })
  const client = await network.dialBytes({ address: listener.address, timeoutMs })
  await client.write(new Uint8Array(3_000_000))
  client.end()
  let text = ''
  for (let chunk = await client.read(); chunk; chunk = await client.read()) text += Buffer.from(chunk)
  t.equal(text, 'greeting 3000000')
  await listener.close()
  await t.rejects(network.dialBytes({ address: listener.address, timeoutMs }), {
    code: 'ECONNREFUSED',
    message: /through the tunnel/,
  })
})

void t.test('TLS is verified against the destination, and only listed ranges use the tunnel', async (t) => {
  const get = async (through: typeof network, certifiedIp: string): Promise<number> => {
    const identity = await createSelfSigned({
      commonName: 'a',
      dnsNames: [],
      ipAddresses: [certifiedIp],
      days: 1,
    })
    const tls = { ...identity, certificateAuthority: identity.certificate }
    const handler = { request: async () => ({ status: 204, headers: {}, body: '' }) }
    const listener = await direct.listenHttp({ address, tls, handler })
    const client = through.httpClient({ tls, connectTimeoutMs: timeoutMs })
    t.teardown(() => listener.close().then(client.close))
    return (await client.request({ method: 'GET', url: `https://127.0.0.1:${listener.address.port}/` }))
      .status
  }
  t.equal(await get(network, '127.0.0.1'), 204)
  await t.rejects(get(network, '127.0.0.2'), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  const absent = `${directory}/absent.sock`
  await t.rejects(get(withTunnel(direct, { socketPath: absent, cidrs }), '127.0.0.1'), { code: 'ENOENT' })
  t.equal(await get(withTunnel(direct, { socketPath: absent, cidrs: ['10.0.0.0/8'] }), '127.0.0.1'), 204)
})

void t.test('a datagram is forwarded, and its reply returns', async (t) => {
  const echo = await direct.openDatagrams({ address, onDatagram: (bytes, from) => echo.send(bytes, from) })
  let onReply: (text: string) => void
  const reply = new Promise((resolve) => {
    onReply = resolve
  })
  const client = await network.openDatagrams({
    address,
    onDatagram: (bytes, from) => onReply(`${Buffer.from(bytes)} ${from.port}`),
  })
  client.send(Buffer.from('a\nb'), echo.address)
  t.equal(await reply, `a\nb ${echo.address.port}`)
  await Promise.all([client.close(), echo.close()])
})

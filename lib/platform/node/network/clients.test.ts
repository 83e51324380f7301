/** Tests the multi-protocol client port with slow, idle, numerous and legacy clients. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import type { ClientListenOptions } from '../../network.ts'
import { createCa, issueCertificate } from '../certificates.ts'
import { listen } from './bytes.ts'
import { createNodeNetwork } from './index.ts'
import { transportOver } from './transport.ts'
import { skip } from '../../testing/skip.ts'

const network = createNodeNetwork((error) => t.fail(String(error)))
const served: Omit<ClientListenOptions, 'tls'> = {
  address: { host: '127.0.0.1', port: 0 },
  frameBytesMax: 1000,
  messageBytesMax: 1000,
  onFrames: (connection) => connection.close(),
  http: {
    request: async ({ method, url, body }) => {
      const bytes = await body.read()
      return { status: 200, headers: {}, body: `${method} ${url} ${new TextDecoder().decode(bytes)}` }
    },
  },
  grpc: () => {},
}

async function open(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1')
  socket.on('error', () => {}) // a reset is followed by `close`
  await once(socket, 'connect')
  return socket
}

t.test('connections are limited so that the server keeps enough file descriptors', async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs Linux')
  const program = fileURLToPath(new URL('clients.fixture.js', import.meta.url))
  const server = spawn('sh', ['-c', 'ulimit -n 300; exec "$0" "$1"', process.execPath, program])
  const [text] = (await once(server.stdout, 'data')) as [Buffer] // unsafe: no encoding is set
  const port = Number(text.toString())
  const sockets = await Promise.all(Array.from({ length: 75 }, () => open(port)))
  const late = await open(port)
  await once(late, 'close')
  for (const socket of sockets) socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
  const responses = await Promise.all(sockets.map(async (socket) => String(await once(socket, 'data'))))
  t.ok(responses.every((response) => response.startsWith('HTTP/1.1 204')))
  for (const socket of sockets) socket.destroy()
  server.stdin.end()
  await once(server, 'exit')
})

t.test('an unfinished TLS handshake does not delay shutdown', async (t) => {
  const ca = await createCa({ commonName: 'CA' })
  const leaf = await issueCertificate(ca, { commonName: 'server', usages: ['server'] })
  const listener = await network.listenClients({
    ...served,
    tls: { certificateAuthority: ca.certificate, ...leaf, clientCertificates: 'ignored' },
  })
  const silent = await open(listener.address.port)
  await Promise.all([listener.close(), once(silent, 'close')])
  t.pass('it was cut off')
})

t.test('on close, a slow reader receives all data, and a client that does not read is dropped', async (t) => {
  const piece = Buffer.alloc(1024 * 1024)
  const pieces = 40
  const server = createServer((socket) => {
    const transport = transportOver(socket)
    for (let count = 0; count < pieces; count += 1) transport.write(piece)
    transport.end()
  })
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 })
  const slow = await open(port)
  const stalled = await open(port)
  stalled.pause()
  let bytes = 0
  slow.on('data', (chunk) => {
    bytes += chunk.length
    if (bytes % piece.length >= chunk.length) return
    slow.pause()
    setTimeout(() => slow.resume(), 1500 / pieces)
  })
  await once(slow, 'close')
  t.equal(bytes, pieces * piece.length)
  await new Promise((resolve) => server.close(resolve))
  stalled.destroy()
})

t.test('an h2c upgrade is ignored, and the connection continues with HTTP/1.1', async (t) => {
  const listener = await network.listenClients({ ...served, tls: undefined })
  const socket = await open(listener.address.port)
  const requested = 'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n'
  for (const body of Array.from({ length: 20 }, (_, n) => `body ${n}`)) {
    socket.write(`POST /a?b HTTP/1.1\r\nHost: a\r\n${requested}Content-Length: ${body.length}\r\n\r\n${body}`)
    const response = String(await once(socket, 'data'))
    t.match(response, /^HTTP\/1\.1 200 /)
    t.ok(response.endsWith(`\r\n\r\nPOST /a?b ${body}`))
  }
  socket.destroy()
  await listener.close()
})

t.test('after the TCP connect, a dial is limited by its handshake timeout', async (t) => {
  const server = createServer((socket) => socket.resume())
  const address = await listen(server, { host: '127.0.0.1', port: 0 })
  const dial = { address, tls: undefined, frameBytesMax: 1000 }
  await t.rejects(network.dialFrames({ ...dial, timeoutMs: 60_000, handshakeTimeoutMs: 50 }), {
    code: 'ETIMEDOUT',
    message: /after 50 ms/,
  })
  await t.rejects(network.dialFrames({ ...dial, timeoutMs: 60 }), {
    code: 'ETIMEDOUT',
    message: /after 60 ms/,
  })
  await new Promise((resolve) => server.close(resolve))
})

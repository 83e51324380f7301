import { once } from 'node:events'
import { createServer } from 'node:https'
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import type { ByteSource, HttpHandler } from '../../network.ts'
import { createSelfSigned } from '../certificates.ts'
import { createHttpClient } from './http-client.ts'
import { listenHttp } from './http-server.ts'

const leaf = await createSelfSigned({ commonName: 'test', dnsNames: [], ipAddresses: ['127.0.0.1'], days: 1 })
const tls = { ...leaf, certificateAuthority: leaf.certificate }
const never = () => new Promise<never>(() => {})
const endless = (cancel = () => {}) => ({ status: 200, headers: {}, body: { read: never, cancel } })

function clientOf(t: Test) {
  const client = createHttpClient({ tls, connectTimeoutMs: 60_000, prefersHttp2: true })
  t.teardown(() => client.close())
  return client
}

async function serve(t: Test, request: HttpHandler['request']) {
  const address = { host: '127.0.0.1', port: 0 }
  const listener = await listenHttp({
    address,
    tls,
    handler: { request },
    onError: (error) => t.error(error),
  })
  t.teardown(() => listener.close())
  return { listener, client: clientOf(t), url: `https://127.0.0.1:${listener.address.port}/` }
}

async function textOf(body: ByteSource) {
  let text = ''
  for (let chunk = await body.read(); chunk; chunk = await body.read()) text += Buffer.from(chunk).toString()
  return text
}

t.test('150 simultaneous watches use two connections', async (t) => {
  const ports = new Set<number>()
  const { client, url } = await serve(t, async ({ remote }) => {
    ports.add(remote.port)
    return endless()
  })
  await Promise.all(Array.from({ length: 150 }, () => client.request({ method: 'GET', url })))
  t.equal(ports.size, 2)
})

t.test('after a response with `connection: close`, the client connects again', async (t) => {
  const { client, url } = await serve(t, async ({ remote }) => ({
    status: 503,
    headers: { connection: 'close' },
    body: `${remote.port}`,
  }))
  const port = async () => await textOf((await client.request({ method: 'GET', url })).body)
  t.not(await port(), await port())
})

t.test('large bodies pass in both directions while another response is unread', async (t) => {
  const { client, url } = await serve(t, async ({ body }) => {
    return { status: 201, headers: { a: 'b' }, body: (await textOf(body)).repeat(4) }
  })
  const call = { method: 'DELETE', url, body: 'x'.repeat(3_000_000) }
  await client.request(call)
  const { status, headers, body } = await client.request(call)
  t.same([status, headers['a'], (await textOf(body)).length], [201, 'b', 12_000_000])
})

t.test(
  'a lost server fails bodies and requests, which report whether they may have been delivered',
  async (t) => {
    const arrived = Promise.withResolvers<void>()
    const { client, url, listener } = await serve(t, async ({ method }) => {
      if (method === 'GET') return endless()
      arrived.resolve()
      return never()
    })
    const { body } = await client.request({ method: 'GET', url })
    const lost = { name: 'NetworkError', maybeDelivered: true }
    const failures = [t.rejects(body.read(), lost), t.rejects(client.request({ method: 'PUT', url }), lost)]
    await arrived.promise
    await Promise.all([listener.close(), ...failures])
    await t.rejects(client.request({ method: 'PUT', url }), { code: 'ECONNREFUSED', maybeDelivered: false })
  },
)

t.test('the server sees an aborted request and a cancelled body', async (t) => {
  const aborted = Promise.withResolvers<void>()
  const cancelled = Promise.withResolvers<void>()
  const controller = new AbortController()
  const { client, url } = await serve(t, async ({ method, signal }) => {
    if (method === 'GET') return endless(cancelled.resolve)
    signal.addEventListener('abort', () => aborted.resolve())
    controller.abort(new Error('enough'))
    return never()
  })
  await t.rejects(client.request({ method: 'PUT', url, signal: controller.signal }), /enough/)
  const { body } = await client.request({ method: 'GET', url })
  body.cancel()
  await t.resolves(Promise.all([aborted.promise, cancelled.promise]))
})

t.test('the client falls back to HTTP/1.1', async (t) => {
  const server = createServer({ cert: leaf.certificate, key: leaf.privateKey }, (request, response) => {
    response.end(request.httpVersion)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
  t.equal(await textOf((await clientOf(t).request({ method: 'GET', url })).body), '1.1')
})

t.test('a 100 KB query is accepted over both versions of HTTP', async (t) => {
  const { client, url } = await serve(t, async (request) => ({
    status: 200,
    headers: {},
    body: `${request.url.length}`,
  }))
  const http1 = createHttpClient({ tls, connectTimeoutMs: 60_000 })
  t.teardown(() => http1.close())
  for (const one of [client, http1])
    t.equal(
      await textOf((await one.request({ method: 'GET', url: `${url}?${'x'.repeat(100_000)}` })).body),
      '100002',
    )
})

t.test('the clients of one process have at most eight handshakes in progress with a server', async (t) => {
  const sockets: Socket[] = []
  let onSocket = () => {}
  const silent = createTcpServer((socket) => {
    sockets.push(socket)
    onSocket()
  })
  const accepted = (count: number) =>
    new Promise<void>((resolve) => {
      onSocket = () => sockets.length === count && resolve()
    })
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => silent.close())
  const url = `https://127.0.0.1:${(silent.address() as AddressInfo).port}/`
  const clients = Array.from({ length: 10 }, () => clientOf(t))
  const requests = clients.map((client) => client.request({ method: 'PUT', url }))
  const failures = requests.map((request) => t.rejects(request, { name: 'NetworkError' }))
  await accepted(8)
  clients[8]?.close()
  sockets[0]?.destroy()
  await accepted(9)
  for (const socket of sockets) socket.destroy()
  await Promise.all(failures)
  t.equal(sockets.length, 9, 'a client that is closed while it waits never dials')
})

t.test('after a handshake has timed out, the next one gets much longer', async (t) => {
  const server = createTcpServer((socket) => socket.resume()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = createHttpClient({ connectTimeoutMs: 20, prefersHttp2: true })
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
  await t.rejects(client.request({ method: 'GET', url }), { message: /within 20 ms/ })
  await t.rejects(client.request({ method: 'GET', url }), { message: /within 160 ms/ })
  client.close()
  await new Promise((resolve) => server.close(resolve))
})

for (const prefersHttp2 of [false, true])
  t.test(`a body that fails in mid-stream is reported over HTTP/${prefersHttp2 ? 2 : 1}`, async (t) => {
    const failure = new Error('broken')
    const errors = new Set<unknown>()
    const received = Promise.withResolvers<void>()
    const body = { read: () => received.promise.then(() => Promise.reject(failure)), cancel: () => {} }
    const listener = await listenHttp({
      address: { host: '127.0.0.1', port: 0 },
      tls,
      handler: { request: async () => ({ status: 200, headers: {}, body }) },
      onError: (error) => errors.add(error),
    })
    const client = createHttpClient({ tls, connectTimeoutMs: 60_000, prefersHttp2 })
    t.teardown(() => listener.close())
    t.teardown(() => client.close())
    const response = await client.request({
      method: 'GET',
      url: `https://127.0.0.1:${listener.address.port}/`,
    })
    received.resolve()
    await t.rejects(textOf(response.body))
    t.same([...errors], [failure])
  })

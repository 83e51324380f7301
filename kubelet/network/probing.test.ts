import t from 'tap'
import { grpcCodes } from '../../lib/platform/grpc.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { checkHealth } from './grpc-health.ts'
import { httpGet } from './http-get.ts'

const { clock, network } = createNodePlatform({ component: 'test', logLevel: 'error' })
const { signal } = new AbortController()
const address = { host: '127.0.0.1', port: 0 }

t.test('an HTTPS probe accepts any certificate', async (t) => {
  const ca = await createCa({ commonName: 'made by the container' })
  const leaf = await issueCertificate(ca, { commonName: 'elsewhere', usages: ['server'] })
  const listener = await network.listenHttp({
    address,
    tls: { certificateAuthority: ca.certificate, ...leaf },
    handler: {
      request: async ({ headers }) => ({
        status: headers['user-agent'] === 'kube-probe/1.33' ? 200 : 400,
        headers: {},
      }),
    },
  })
  const url = `https://127.0.0.1:${listener.address.port}/readyz`
  const request = { url, headers: { 'user-agent': 'kube-probe/1.33' }, timeoutMs: 5000, signal }
  t.same(await httpGet({ clock, network }, request), { status: 200 })
  await listener.close()
})

t.test('an HTTP probe takes the status of a server that breaks the rules', async (t) => {
  const responses = {
    'bare line feeds': 'HTTP/1.1 200 OK\nContent-Type: text/plain\n\nok\n',
    'a body that never comes': 'HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n',
    'more body than announced': 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokay\n',
    'a very large header': `HTTP/1.0 200 OK\r\nSet-Cookie: ${'a'.repeat(100_000)}\r\n\r\n`,
    'no reason phrase': 'HTTP/1.1 200\r\n\r\n',
  }
  for (const [name, text] of Object.entries(responses)) {
    const listener = await network.listenBytes({
      address,
      onConnection: (connection) => {
        void connection.write(new TextEncoder().encode(text))
      },
    })
    const request = {
      url: `http://127.0.0.1:${listener.address.port}/`,
      headers: {},
      timeoutMs: 30_000,
      signal,
    }
    t.same(await httpGet({ clock, network }, request).catch(String), { status: 200 }, name)
    await listener.close()
  }
})

t.test('a redirect to another host is not followed, and its body is kept for the warning', async (t) => {
  const text = 'HTTP/1.1 302 Found\r\nLocation: http://127.0.0.2:1/\r\nContent-Length: 5\r\n\r\nFound'
  const listener = await network.listenBytes({
    address,
    onConnection: (connection) => {
      void connection.write(new TextEncoder().encode(text))
    },
  })
  t.teardown(() => listener.close())
  const request = {
    url: `http://127.0.0.1:${listener.address.port}/`,
    headers: {},
    timeoutMs: 30_000,
    signal,
  }
  t.same(await httpGet({ clock, network }, request), { status: 302, body: 'Found' })
})

t.test('a gRPC probe distinguishes serving, not serving and unimplemented', async (t) => {
  const calls: string[] = []
  const listener = await network.listenClients({
    address,
    tls: undefined,
    frameBytesMax: 1000,
    messageBytesMax: 1000,
    onFrames: (connection) => connection.close(),
    http: { request: async () => ({ status: 404, headers: {} }) },
    grpc: (call) => {
      call.onMessage = (message) => {
        const service = new TextDecoder().decode(message.subarray(2))
        calls.push(`${call.path} ${service}`)
        if (service === 'plain') call.finish({ code: grpcCodes.unimplemented, message: 'no' })
        else call.reply(Uint8Array.from(service === 'ill' ? [8, 2] : [8, 1]))
      }
    },
  })
  const check = (service: string) =>
    checkHealth(network, {
      ...address,
      port: listener.address.port,
      service,
      userAgent: 'kube-probe/1.33',
      timeoutMs: 5000,
      signal,
    })
  await check('')
  await check('well')
  await t.rejects(check('ill'), /service unhealthy \(responded with "NOT_SERVING"\)/)
  await t.rejects(check('plain'), /does not implement the grpc health protocol/)
  t.equal(calls[1], '/grpc.health.v1.Health/Check well')
  await listener.close()
  await t.rejects(check(''), /health rpc probe failed/)
})

t.test('an endless redirect is an error', async (t) => {
  let requests = 0
  const handler = { request: async () => ({ status: 302, headers: { location: `/${++requests}` } }) }
  const listener = await network.listenHttp({ address, tls: undefined, handler })
  t.teardown(() => listener.close())
  const url = `http://127.0.0.1:${listener.address.port}/`
  await t.rejects(
    httpGet({ clock, network }, { url, headers: {}, timeoutMs: 30_000, signal }),
    /stopped after 10 redirects/,
  )
  t.equal(requests, 10)
})

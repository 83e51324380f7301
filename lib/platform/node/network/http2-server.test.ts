import { connect } from 'node:http2'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import type { HttpHandler } from '../../network.ts'
import { createCa, issueCertificate } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'

const ca = await createCa({ commonName: 'ca' })
const tls = {
  certificateAuthority: ca.certificate,
  ...(await issueCertificate(ca, {
    commonName: 'jane',
    ipAddresses: ['127.0.0.1'],
    usages: ['server', 'client'],
  })),
}

async function serving(request: HttpHandler['request']) {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  const listener = await network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls,
    handler: { request },
    gzipAboveBytes: 1_000,
  })
  const session = connect(`https://127.0.0.1:${listener.address.port}`, {
    ca: tls.certificateAuthority,
    cert: tls.certificate,
    key: tls.privateKey,
  })
  const call = (path: string, headers = {}, body?: Uint8Array) =>
    new Promise<{ headers: Record<string, unknown>; body: Buffer }>((resolve, reject) => {
      const stream = session.request({ ':path': path, ':method': body ? 'POST' : 'GET', ...headers })
      const chunks: Buffer[] = []
      let head: Record<string, unknown> = {}
      stream.on('response', (response) => {
        head = { ...response }
      })
      stream.on('data', (chunk: Buffer) => chunks.push(chunk))
      stream.on('end', () => resolve({ headers: head, body: Buffer.concat(chunks) }))
      stream.on('error', reject)
      stream.end(body)
    })
  return {
    call,
    session,
    close: async () => {
      session.destroy()
      await listener.close()
    },
  }
}

void t.test('HTTP/2 clients authenticate by certificate, and send and receive large bodies', async (t) => {
  const { call, close } = await serving(async ({ peer, body }) => {
    let length = 0
    for (let chunk = await body.read(); chunk; chunk = await body.read()) length += chunk.length
    return {
      status: 200,
      headers: { who: peer?.commonName ?? '' },
      body: `${length}${'x'.repeat(2_000_000)}`,
    }
  })
  const responses = await Promise.all(
    [1, 2, 3].map((times) => call('/', {}, new Uint8Array(times * 1_000_000))),
  )
  t.same(
    responses.map(({ headers, body }) => [headers[':status'], headers['who'], body.length]),
    responses.map(() => [200, 'jane', 2_000_007]),
  )
  await close()
})

void t.test('repeated HTTP/2 headers are available separately', async (t) => {
  const { call, close } = await serving(({ repeated }) =>
    Promise.resolve({ status: 200, headers: {}, body: JSON.stringify({ repeated }) }),
  )
  t.equal(
    String((await call('/', { 'x-group': ['a,b', 'c'], 'x-user': 'd' })).body),
    '{"repeated":{"x-group":["a,b","c"]}}',
  )
  t.equal(String((await call('/', { 'x-group': 'a,b' })).body), '{}')
  await close()
})

void t.test('a watch over HTTP/2 ends with its client', async (t) => {
  let isCancelled = false
  const { session, close } = await serving(async ({ signal }) => {
    signal.addEventListener('abort', () => {
      isCancelled = true
    })
    const event = new TextEncoder().encode('event\n')
    let sent = 0
    const read = () => (sent++ < 3 ? Promise.resolve(event) : new Promise<undefined>(() => {}))
    return { status: 200, headers: {}, body: { read, cancel: () => {} } }
  })
  const stream = session.request({ ':path': '/' })
  let text = ''
  await new Promise<void>((resolve) => {
    stream.on('data', (chunk: Buffer) => {
      text += String(chunk)
      if (text.length >= 18) resolve()
    })
  })
  stream.close()
  await new Promise((resolve) => stream.on('close', resolve))
  await new Promise((resolve) => session.ping(resolve))
  t.equal(text, 'event\nevent\nevent\n')
  t.equal(isCancelled, true)
  await close()
})

void t.test('large responses are compressed if the client accepts gzip', async (t) => {
  const { call, close } = await serving(({ url }) =>
    Promise.resolve({ status: 200, headers: {}, body: 'x'.repeat(url === '/large' ? 5_000 : 100) }),
  )
  const large = await call('/large', { 'accept-encoding': 'deflate, gzip' })
  t.equal(large.headers['content-encoding'], 'gzip')
  t.equal(gunzipSync(large.body).length, 5_000)
  t.equal((await call('/large')).body.length, 5_000)
  t.equal((await call('/large', { 'accept-encoding': 'gzip;q=0' })).body.length, 5_000)
  t.equal((await call('/small', { 'accept-encoding': 'gzip' })).headers['content-encoding'], undefined)
  await close()
})

/** Interoperability with Node's HTTP/2 (nghttp2), as client and as server. */
import { connect, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import type { GrpcServerCall } from '../../grpc.ts'
import { isRequestHead } from '../../connections/http2/request-head.ts'
import { createNodeNetwork } from './index.ts'

const network = createNodeNetwork((error) => t.fail(String(error)))
const loopback = { host: '127.0.0.1', port: 0 }
const large = new Uint8Array(3 * 1024 * 1024).fill(7)

function framed(message: Uint8Array): Buffer {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}

/** A gRPC echo server on `node:http2`. */
async function startNodeServer() {
  const server = createServer()
  const heads: IncomingHttpHeaders[] = []
  server.on('stream', (stream: ServerHttp2Stream, head) => {
    heads.push(head)
    const chunks: Buffer[] = []
    stream.on('data', (chunk: Buffer) => chunks.push(chunk))
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.on('end', () => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
      stream.end(Buffer.concat(chunks))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo // unsafe: it listens on TCP
  return { server, heads, address: { host: '127.0.0.1', port } }
}

t.test(
  'the channel works with Node’s server for small, large, sequential and concurrent calls',
  async (t) => {
    const { server, heads, address } = await startNodeServer()
    const channel = network.grpcChannel({ address, connectTimeoutMs: 30_000, messageBytesMax: 8e6 })
    t.same(await channel.unary('/a.B/C', Uint8Array.of(1, 2, 3)), Uint8Array.of(1, 2, 3))
    t.match(heads[0], { ':method': 'POST', ':scheme': 'http', ':path': '/a.B/C', te: 'trailers' })
    t.match(heads[0], { 'content-type': 'application/grpc' })
    t.equal((await channel.unary('/a.B/C', large)).length, large.length)
    const many = Array.from({ length: 200 }, (_, i) =>
      channel.unary(`/a.B/${i}`, Uint8Array.of(i), { metadata: { token: `t${i}` } }),
    )
    t.same(
      (await Promise.all(many)).map((response) => response[0]),
      many.map((_, i) => i),
    )
    t.equal(heads.at(-1)?.['token'], 't199')
    channel.close()
    server.close()
  },
)

interface NodeCall {
  readonly head: IncomingHttpHeaders
  readonly body: Buffer
  readonly trailers: IncomingHttpHeaders
}

async function startOurServer(grpc: (call: GrpcServerCall) => void) {
  const listener = await network.listenClients({
    address: loopback,
    tls: undefined,
    frameBytesMax: 1e6,
    messageBytesMax: 8e6,
    onFrames: (connection) => connection.close(),
    http: {
      request: () => Promise.resolve({ status: 404, headers: { kind: 'text' }, body: 'nothing here' }),
    },
    grpc,
  })
  const session = connect(`http://127.0.0.1:${listener.address.port}`)
  const call = (fields: Record<string, string>, body: Buffer): Promise<NodeCall> =>
    new Promise((resolve, reject) => {
      const head = {
        ':method': 'POST',
        ':path': '/a.B/C',
        'content-type': 'application/grpc',
        te: 'trailers',
      }
      const stream = session.request({ ...head, ...fields })
      const chunks: Buffer[] = []
      const reply: { head: IncomingHttpHeaders; trailers: IncomingHttpHeaders } = { head: {}, trailers: {} }
      stream.on('response', (response) => (reply.head = response))
      stream.on('trailers', (trailers) => (reply.trailers = trailers))
      stream.on('data', (chunk: Buffer) => chunks.push(chunk))
      stream.on('error', reject)
      stream.on('end', () => resolve({ ...reply, body: Buffer.concat(chunks) }))
      if (body.length > 0) stream.write(body)
      stream.end()
    })
  const close = async () => {
    session.close()
    await listener.close()
  }
  return { call, close, address: listener.address }
}

t.test('the server works with Node’s client for small and large messages', async (t) => {
  const { call, close } = await startOurServer((each) => {
    each.onMessage = (message) => each.reply(message)
  })
  const small = await call({}, framed(Uint8Array.of(9)))
  t.match(small.head, { ':status': 200, 'content-type': 'application/grpc' })
  t.same(small.body, framed(Uint8Array.of(9)))
  t.equal(small.trailers['grpc-status'], '0')
  t.equal((await call({}, framed(large))).body.length, large.length + 5)
  await close()
})

t.test('an error status keeps its code and its non-ASCII message', async (t) => {
  const { call, close } = await startOurServer((each) => {
    each.onMessage = () => each.finish({ code: 11, message: 'etcdserver: 100 % naïve\n' })
  })
  const { head, trailers } = await call({}, framed(Uint8Array.of(1)))
  const all = { ...head, ...trailers }
  t.equal(all['grpc-status'], '11')
  t.equal(decodeURIComponent(String(all['grpc-message'])), 'etcdserver: 100 % naïve\n')
  await close()
})

t.test('HEAD returns the headers of GET without a body', async (t) => {
  const { call, close } = await startOurServer(() => {})
  for (const [method, body] of [
    ['GET', 'nothing here'],
    ['HEAD', ''],
  ] as const) {
    const response = await call({ ':method': method, 'content-type': 'text/plain' }, Buffer.alloc(0))
    t.match(response.head, { ':status': 404, kind: 'text' })
    t.equal(response.body.toString(), body)
  }
  await close()
})

t.test('request headers are validated as RFC 9113 requires', (t) => {
  const head = [':method', 'POST', ':scheme', 'http', ':path', '/']
  const isTaken = (...rest: string[]) => isRequestHead([...head, ...rest])
  t.ok(isTaken())
  t.ok(isTaken(':authority', 'a', 'te', 'trailers'))
  t.notOk(isTaken('te', 'trailers', ':authority', 'a'), 'a pseudo-field after another field')
  t.notOk(isTaken(':path', '/other'), 'a pseudo-field twice')
  t.notOk(isTaken(':status', '200'), 'a response pseudo-header')
  t.notOk(isTaken('Token', 'x'), 'a name in upper case')
  t.notOk(isTaken('transfer-encoding', 'chunked'), 'a hop-by-hop header')
  t.notOk(isRequestHead(head.slice(2)), 'no method')
  t.end()
})

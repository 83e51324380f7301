import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { listen, listenBytes, wrapSocket } from '../node/network/bytes.ts'
import { joinConnections } from './join-connections.ts'

const loopback = { host: '127.0.0.1', port: 0 }
const block = Buffer.alloc(64 * 1024)

/** Connects a client to `serve` through a proxy. `joined` resolves when the proxy has finished. */
async function connectThroughProxy(t: Test, serve: (socket: Socket) => void) {
  const server = createServer((socket) => serve(socket.on('error', () => {})))
  const address = await listen(server, loopback)
  let finish = (): void => {}
  const joined = new Promise<void>((resolve) => (finish = resolve))
  const proxy = await listenBytes({
    address: loopback,
    // Like the socket of an upgraded request, this one does not stay half open.
    onConnection: (own) => {
      void joinConnections(own, wrapSocket(connect(address))).then(finish)
    },
  })
  t.teardown(() => Promise.all([proxy.close(), once(server.close(), 'close')]))
  return { client: connect({ ...proxy.address, allowHalfOpen: true }), joined }
}

function flood(socket: Socket): void {
  socket.write(block, (error) => {
    if (!error && socket.writable) setImmediate(flood, socket)
  })
}

await t.test(
  'a client that is still sending gets the whole response of a server that has closed',
  async (t) => {
    const response = Buffer.alloc(1024 * 1024)
    const { client, joined } = await connectThroughProxy(t, (socket) => socket.resume().end(response))
    let receivedBytes = 0
    client.on('data', (chunk) => (receivedBytes += chunk.length))
    flood(client)
    await once(client, 'end')
    t.equal(receivedBytes, response.length)
    await t.resolves(
      new Promise((resolve, reject) =>
        client.write(Buffer.alloc(32 * 1024 * 1024), (error) => (error ? reject(error) : resolve(undefined))),
      ),
      'the connection is not reset',
    )
    client.destroy()
    await joined
  },
)

await t.test("a server's reset disconnects a client that is still sending", async (t) => {
  const { client, joined } = await connectThroughProxy(t, (socket) =>
    socket.once('data', () => socket.resetAndDestroy()),
  )
  flood(client.resume())
  const [error] = await once(client, 'error')
  t.match(error.code, /^(ECONNRESET|EPIPE)$/)
  await joined
})

await t.test('a client that leaves disconnects a server that is still sending', async (t) => {
  let closed: Promise<unknown> | undefined
  const { client, joined } = await connectThroughProxy(t, (socket) => {
    closed = new Promise((resolve) => socket.on('close', resolve))
    flood(socket)
  })
  await once(client, 'data')
  client.destroy()
  await joined
  await t.resolves(closed ?? Promise.reject(new Error('the server had no connection')))
})

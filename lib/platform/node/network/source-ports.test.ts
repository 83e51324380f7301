import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { closeServer, listen, trackSockets } from './bytes.ts'
import { dialFrom } from './source-ports.ts'

async function serve() {
  const server = createServer((socket) => socket.on('error', () => socket.destroy()))
  const sockets = trackSockets(server)
  const address = await listen(server, { host: '127.0.0.1', port: 0 })
  return { address, close: () => closeServer(server, sockets) }
}

void t.test('a connection comes from the range, or from another port once the range is in use', async (t) => {
  const server = await serve()
  const former = await serve()
  t.teardown(server.close)
  await former.close()
  const { port } = former.address
  const dial = async () => {
    const socket = await dialFrom({ first: port, last: port }, server.address)
    t.teardown(() => socket.destroy())
    if (socket.connecting) await once(socket, 'connect')
    return socket.localPort
  }
  t.equal(await dial(), port)
  t.not(await dial(), port)
})

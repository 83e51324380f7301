import { once } from 'node:events'
import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { HandshakeQueue } from './handshake-queue.ts'

/** `started` resolves with what the first `count` handshakes read, in their order. */
function queueOf(count: number) {
  const hellos: string[] = []
  const started = Promise.withResolvers<string[]>()
  const queue = new HandshakeQueue((socket) => {
    if (hellos.push(String(socket.read())) === count) started.resolve(hellos)
  })
  const connect = (...chunks: string[]) => {
    const stream = Object.assign(new PassThrough(), { setTimeout: () => stream })
    queue.add(stream as unknown as Socket)
    for (const chunk of chunks) stream.write(chunk)
    return stream
  }
  return { connect, started: started.promise }
}

t.test('a new kind of client does not wait for a crowd, whose newest member goes first', async (t) => {
  const { connect, started } = queueOf(5)
  for (const hello of ['crowd 1', 'crowd 2', 'other', 'crowd 3', 'crowd 4']) connect(hello)
  t.same(await started, ['crowd 4', 'other', 'crowd 3', 'crowd 2', 'crowd 1'])
})

t.test('clients that are silent or have left cost no handshake', async (t) => {
  const { connect, started } = queueOf(1)
  connect('crowd ', 'in two parts')
  connect('crowd, gone').end()
  connect()
  t.same(await started, ['crowd in two parts'])
})

t.test('a client that sends more than a ClientHello is disconnected', async (t) => {
  const socket = queueOf(1).connect('x'.repeat(70_000))
  await t.resolves(once(socket, 'close'))
})

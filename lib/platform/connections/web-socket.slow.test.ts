import t from 'tap'
import { acceptHeaders, formatFrame, WebSocket } from './web-socket.ts'

function receiving(chunks: Uint8Array[], sent: number[] = []): WebSocket {
  return new WebSocket({
    remote: { host: '127.0.0.1', port: 1 },
    read: async () => chunks.shift(),
    write: async (bytes) => {
      sent.push(...bytes)
    },
    end: () => {},
    cancel: () => {},
  })
}

void t.test('the handshake matches the example in RFC 6455', async (t) => {
  t.equal(
    acceptHeaders('dGhlIHNhbXBsZSBub25jZQ==', '')['sec-websocket-accept'],
    's3pPLMBiTxaQ9kYGzzhZRbK+xOo=',
  )
})

void t.test('fragments are reassembled, a ping gets a pong, and a close frame ends the stream', async (t) => {
  const frame = (opcode: number, ...payload: number[]) =>
    formatFrame(opcode, Uint8Array.from(payload), 'client')
  const message = frame(2, 1, 2, 3)
  const sent = new Array<number>()
  const socket = receiving(
    [frame(9, 7), message.subarray(0, 7), message.subarray(7), frame(8), frame(2, 4)],
    sent,
  )
  t.same([...((await socket.read()) ?? [])], [1, 2, 3])
  t.same(sent, [0x8a, 1, 7])
  t.equal(await socket.read(), undefined)
})

void t.test('an unmasked frame and an oversized message are refused', async (t) => {
  await t.rejects(receiving([formatFrame(2, Uint8Array.of(1), 'server')]).read(), /MASK must be set/)
  await t.rejects(receiving([formatFrame(2, new Uint8Array(33 << 20), 'client')]).read(), /Max payload/)
})

void t.test('a message of countless tiny pieces is refused before it fills the memory', async (t) => {
  const fragment = (opcode: number) => Buffer.of(opcode, 0x81, 0, 0, 0, 0, 1)
  const fragments = [fragment(2), Buffer.concat(Array.from({ length: 20_000 }, () => fragment(0)))]
  await t.rejects(receiving(fragments).read(), /Too many message fragments/)
  const frame = formatFrame(2, new Uint8Array(100_000), 'client')
  await t.rejects(receiving(Array.from(frame, (byte) => Buffer.of(byte))).read(), /Too many buffered chunks/)
})

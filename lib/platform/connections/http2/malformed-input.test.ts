import { getHeapStatistics } from 'node:v8'
import t from 'tap'
import type { GrpcServerCall } from '../../grpc.ts'
import { checkDamagedInput } from '../../testing/damage.ts'
import type { Http2Connection } from './connection.ts'
import { createGrpcChannel } from './grpc-channel.ts'
import { serveHttp2 } from './grpc-server.ts'
import { HpackDecoder } from './hpack.ts'
import { frameTypes, Http2Error, preface } from './protocol.ts'

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')

/** A server whose output is collected in `sent`. `unread` sets the transport's buffered bytes. */
function server(options: {
  readonly onCall?: (call: GrpcServerCall) => void
  readonly unread?: () => number
}) {
  const sent: Uint8Array[] = []
  const bugs: unknown[] = []
  let isClosed = false
  const connection: Http2Connection = serveHttp2({
    transport: {
      write: (bytes) => {
        sent.push(bytes.slice())
      },
      bufferedBytes: () => options.unread?.() ?? 0,
      end: () => {},
      destroy: () => {},
    },
    peer: undefined,
    peerError: undefined,
    remote: { host: 'somewhere', port: 1 },
    grpc: (call) => {
      call.onMessage = (message) => call.reply(message)
      options.onCall?.(call)
    },
    http: { request: () => Promise.resolve({ status: 404, headers: {} }) },
    messageBytesMax: 100_000,
    onError: (error) => bugs.push(error),
    onClose: () => {
      isClosed = true
    },
  })
  return { connection, sent, bugs, isClosed: () => isClosed, bytes: () => Buffer.concat(sent) }
}

function frame(type: number, flags: number, id: number, payload: Uint8Array = new Uint8Array(0)): Buffer {
  const bytes = Buffer.alloc(9 + payload.length)
  bytes.writeUIntBE(payload.length, 0, 3)
  bytes[3] = type
  bytes[4] = flags
  bytes.writeUInt32BE(id, 5)
  bytes.set(payload, 9)
  return bytes
}

/** `:method POST, :scheme http, :path /, content-type application/grpc`. */
const head = Buffer.concat([hex('83 86 84 0f10 10'), Buffer.from('application/grpc')])
const greeting = Buffer.concat([Buffer.from(preface), frame(frameTypes.settings, 0, 0)])
const open = (id: number) => frame(frameTypes.headers, 0x4, id, head)

/** The bytes that Skedia's client sends for three calls, one of them large. */
async function conversation(): Promise<Buffer> {
  const sent: Uint8Array[] = []
  const channel = createGrpcChannel({
    dial: ({ onOpen }) => {
      queueMicrotask(() => {
        onOpen({
          write: (bytes) => {
            sent.push(bytes.slice())
          },
          bufferedBytes: () => 0,
          end: () => {},
          destroy: () => {},
        })
      })
      return { abort: () => {} }
    },
    setTimer: () => ({ cancel: () => {} }),
    isSecure: false,
    authority: 'somewhere:1',
    messageBytesMax: 100_000,
    keepAliveMs: 1000,
  })
  for (const size of [3, 0, 700]) void channel.unary('/a.B/C', new Uint8Array(size).fill(7)).catch(() => {})
  await new Promise((resolve) => setImmediate(resolve))
  return Buffer.concat(sent)
}

const turn = () => new Promise((resolve) => setImmediate(resolve))

void t.test('input can be split at any byte', async (t) => {
  const bytes = await conversation()
  const whole = server({})
  whole.connection.receive(bytes)
  await turn()
  t.ok(whole.bytes().length > 700)
  for (let at = 1; at < bytes.length; at += 1) {
    const calls: number[] = []
    const cut = server({ onCall: () => calls.push(1) })
    cut.connection.receive(bytes.subarray(0, at))
    cut.connection.receive(bytes.subarray(at))
    await turn()
    if (!cut.bytes().equals(whole.bytes()) || calls.length !== 3) t.fail(`cut at ${at}`)
  }
  const fragmented = server({})
  for (let at = 0; at < bytes.length; at += 1) fragmented.connection.receive(bytes.subarray(at, at + 1))
  await turn()
  t.ok(fragmented.bytes().equals(whole.bytes()))
})

void t.test('a flipped bit anywhere ends the connection or a call, and never the server', async (t) => {
  const bytes = await conversation()
  for (let at = 0; at < bytes.length; at += 1) {
    for (const bit of [0x01, 0x08, 0x80]) {
      const corrupted = Buffer.from(bytes)
      corrupted[at] = (corrupted[at] ?? 0) ^ bit
      const one = server({})
      one.connection.receive(corrupted)
      one.connection.transportClosed('gone')
      if (one.bugs.length > 0) t.fail(`bit ${bit} of byte ${at}: ${String(one.bugs[0])}`)
    }
  }
  t.pass('every one of them')
})

void t.test('a disconnection cancels each open call once', async (t) => {
  const cancels: number[] = []
  const { connection } = server({
    onCall: (call) => {
      call.onMessage = () => {}
      call.onCancel = () => cancels.push(1)
    },
  })
  connection.receive(await conversation())
  connection.transportClosed('gone')
  connection.transportClosed('gone again')
  t.equal(cancels.length, 3)
})

/** Each must close the connection, with this error code in GOAWAY. */
const attacks: readonly (readonly [what: string, error: number, bytes: () => Buffer])[] = [
  ['a frame that is too large', 6, () => frame(frameTypes.data, 0, 1, new Uint8Array(16_385))],
  ['data of an unopened stream', 1, () => frame(frameTypes.data, 0, 5, new Uint8Array(1))],
  ['an even stream id', 1, () => open(2)],
  ['a push', 1, () => frame(frameTypes.pushPromise, 0x4, 1, new Uint8Array(4))],
  ['a header block that is interrupted', 1, () => Buffer.concat([frame(1, 0, 1, head), open(3)])],
  ['an unexpected CONTINUATION', 1, () => frame(frameTypes.continuation, 0x4, 1, head)],
  [
    'an endless header block',
    11,
    () =>
      Buffer.concat([
        frame(1, 0, 1, head),
        ...Array.from({ length: 100 }, () => frame(frameTypes.continuation, 0, 1, new Uint8Array(1000))),
      ]),
  ],
  [
    'a header list that expands to megabytes',
    11,
    () => {
      const field = Buffer.concat([hex('40 01 61 7f a1 1e'), Buffer.alloc(4000, 0x62)]) // a: bbb…, kept
      return frame(1, 0x4, 1, Buffer.concat([field, Buffer.alloc(1000, 0xbe)]))
    },
  ],
  ['an invalid table index', 9, () => frame(1, 0x4, 1, hex('ff ff 03'))],
  ['a window beyond 2^31-1', 3, () => frame(frameTypes.windowUpdate, 0, 0, hex('7fffffff'))],
  ['a window update of 0', 1, () => frame(frameTypes.windowUpdate, 0, 0, hex('00000000'))],
  ['a ping of the wrong size', 6, () => frame(frameTypes.ping, 0, 0, new Uint8Array(7))],
  [
    'a rapid reset flood',
    11,
    () => {
      const takeBack = (id: number) =>
        Buffer.concat([open(id), frame(frameTypes.reset, 0, id, hex('00000008'))])
      return Buffer.concat(Array.from({ length: 10_001 }, (_, index) => takeBack(2 * index + 1)))
    },
  ],
  [
    'more data than the window allows',
    3,
    () =>
      Buffer.concat([
        frame(1, 0x4, 1, hex('83 86 84')), // plain HTTP, whose body nobody reads
        ...Array.from({ length: 65 }, () => frame(0, 0, 1, new Uint8Array(16_384))),
      ]),
  ],
]

for (const [what, error, bytes] of attacks) {
  void t.test(`${what} closes the connection`, (t) => {
    const { connection, bytes: sent, isClosed } = server({})
    connection.receive(Buffer.concat([greeting, bytes()]))
    t.ok(isClosed())
    const all = sent()
    let code: number | undefined
    for (let at = 0; at < all.length; at += 9 + all.readUIntBE(at, 3))
      if (all[at + 3] === frameTypes.goAway) code = all.readUInt32BE(at + 9 + 4)
    t.equal(code, error)
    t.end()
  })
}

void t.test('a client that sends pings and never reads is disconnected', (t) => {
  let unread = 0
  const { connection, isClosed } = server({ unread: () => (unread += 1024 * 1024) })
  connection.receive(greeting)
  for (let count = 0; count < 100 && !isClosed(); count += 1)
    connection.receive(frame(6, 0, 0, Buffer.alloc(8)))
  t.ok(isClosed())
  t.end()
})

void t.test('streams beyond the limit are refused, and the others continue', async (t) => {
  let calls = 0
  const { connection, isClosed, bytes } = server({ onCall: () => (calls += 1) })
  connection.receive(greeting)
  for (let id = 1; id < 2 * 16_390; id += 2) connection.receive(open(id))
  await turn()
  t.equal(calls, 16_384)
  t.notOk(isClosed())
  t.ok(bytes().includes(frame(frameTypes.reset, 0, 2 * 16_384 + 1, hex('00000007'))))
})

void t.test('header blocks as in RFC 7541, C.4: Huffman, and a table that fills', (t) => {
  const decoder = new HpackDecoder()
  const first = [':method', 'GET', ':scheme', 'http', ':path', '/', ':authority', 'www.example.com']
  t.same(decoder.decode(hex('828684418cf1e3c2e5f23a6ba0ab90f4ff')), first)
  t.same(decoder.decode(hex('828684be5886a8eb10649cbf')), [...first, 'cache-control', 'no-cache'])
  t.same(decoder.decode(hex('828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf')), [
    ...[':method', 'GET', ':scheme', 'https', ':path', '/index.html', ':authority', 'www.example.com'],
    ...['custom-key', 'custom-value'],
  ])
  t.throws(() => decoder.decode(hex('4188f1e3c2e5f23a6b')), Http2Error, 'a truncated string')
  t.throws(() => new HpackDecoder().decode(hex('00 81ff 00')), Http2Error, 'eight bits of padding')
  t.end()
})

/** Repeats `SETTINGS_INITIAL_WINDOW_SIZE` `times` times. */
const windowSetting = (bytes: number, times = 1) => {
  const entry = Buffer.alloc(6)
  entry.writeUInt16BE(4)
  entry.writeUInt32BE(bytes, 2)
  return frame(frameTypes.settings, 0, 0, Buffer.concat(Array.from({ length: times }, () => entry)))
}
const widen = (id: number, bytes: number) => {
  const payload = Buffer.alloc(4)
  payload.writeUInt32BE(bytes)
  return frame(frameTypes.windowUpdate, 0, id, payload)
}

void t.test('responses blocked by flow control cause no work while the window is closed', (t) => {
  const streams = 1000
  let checks = 0
  const { connection, bytes } = server({
    unread: () => {
      checks += 1
      return 0
    },
    onCall: (call) => call.reply(Uint8Array.of(1, 2, 3)),
  })
  connection.receive(Buffer.concat([greeting, windowSetting(0)]))
  for (let id = 1; id < 2 * streams; id += 2) connection.receive(open(id))
  connection.receive(windowSetting(0, 1000))
  for (let count = 0; count < streams; count += 1) connection.receive(widen(0, 1))
  t.ok(checks < 10 * streams, `${checks} checks of the transport`)
  connection.receive(windowSetting(8))
  connection.sender.flush()
  const end = frame(frameTypes.data, 0, 1, hex('00 00000003 010203'))
  t.ok(bytes().includes(end), 'they are sent when it opens')
  t.equal(connection.streamCount, 0)
  t.end()
})

void t.test(
  'a send queue overflow resets the stream, or closes the connection if the client reads nothing',
  async (t) => {
    const large = new Uint8Array(16 * 1024 * 1024)
    const cancelled: string[] = []
    const calls: GrpcServerCall[] = []
    const { connection, isClosed, bytes } = server({
      onCall: (call) => {
        calls.push(call)
        call.onCancel = () => cancelled.push(`call ${calls.indexOf(call)}`)
      },
    })
    connection.receive(greeting)
    for (let id = 1; id <= 39; id += 2) connection.receive(open(id))
    for (const call of calls.slice(0, 18)) call.send(large)
    calls[18]?.send(Uint8Array.of(1))
    await turn()
    t.same(cancelled, ['call 17'])
    t.ok(bytes().includes(frame(frameTypes.reset, 0, 35, hex('0000000b'))))
    t.notOk(isClosed())
    t.equal(connection.streamCount, 19)
    connection.receive(Buffer.concat([widen(0, 1000), widen(1, 1000)]))
    calls[18]?.send(large)
    await turn()
    t.same(cancelled, ['call 17', 'call 18'], 'the client kept reading')
    calls[19]?.send(large)
    await turn()
    t.ok(isClosed())
  },
)

void t.test('a client that accepts only the initial window of each stream is disconnected', async (t) => {
  const large = new Uint8Array(16 * 1024 * 1024)
  const { connection, isClosed } = server({ onCall: (call) => call.reply(large) })
  connection.receive(Buffer.concat([greeting, widen(0, 2 ** 30)]))
  let calls = 0
  for (; calls < 100 && !isClosed(); calls += 1) {
    connection.receive(open(2 * calls + 1))
    await turn()
  }
  t.equal(calls, 19, '17 responses fill the queue, and two overflow it')
})

void t.test('sending never calls onDrain synchronously', (t) => {
  const { connection } = server({
    onCall: (call) => {
      call.onDrain = () => t.fail('nothing had to wait')
      for (let count = 0; count < 5; count += 1) call.send(new Uint8Array(100_000))
      t.equal(call.bufferedBytes(), 0)
    },
  })
  connection.receive(Buffer.concat([greeting, windowSetting(2 ** 30), widen(0, 2 ** 30), open(1)]))
  t.end()
})

void t.test('a Huffman-decoded string uses one byte of memory per character', (t) => {
  const eight = hex('18c6318c63') // aaaaaaaa
  const block = Buffer.concat([hex('00 01 7a ff fd a3 02'), ...Array.from({ length: 7500 }, () => eight)])
  const decoder = new HpackDecoder()
  const before = getHeapStatistics().used_heap_size
  const lists = Array.from({ length: 20 }, () => decoder.decode(block))
  t.ok(getHeapStatistics().used_heap_size - before < 4 * 20 * 60_000)
  t.ok(lists.every(([name, value]) => name === 'z' && value === 'a'.repeat(60_000)))
  t.end()
})

void t.test('streams are refused when the total header size is exceeded', async (t) => {
  const calls: GrpcServerCall[] = []
  const { connection, isClosed, bytes } = server({ onCall: (call) => calls.push(call) })
  const kept = Buffer.concat([head, hex('40 01 61 7f a1 1e'), Buffer.alloc(4000, 0x62)]) // a: bbb…
  const again = Buffer.concat([head, Buffer.alloc(15, 0xbe)])
  connection.receive(Buffer.concat([greeting, frame(frameTypes.headers, 0x4, 1, kept)]))
  for (let id = 3; id < 2 * 600; id += 2) connection.receive(frame(frameTypes.headers, 0x4, id, again))
  await turn()
  const taken = calls.length
  t.ok(taken > 500 && taken < 600, `${taken} calls`)
  t.ok(bytes().includes(frame(frameTypes.reset, 0, 2 * taken + 1, hex('00000007'))))
  t.notOk(isClosed())
  calls[1]?.reply(new Uint8Array(0))
  connection.receive(open(1201))
  t.equal(calls.length, taken + 1, 'and accepted again once a stream has ended')
})

void t.test('a full dynamic table evicts entries', (t) => {
  const decoder = new HpackDecoder()
  const kept = (letter: string) => Buffer.concat([hex('40 01 61 7f d1 0e'), Buffer.alloc(2000, letter)]) // a: bbb…
  decoder.decode(Buffer.concat([kept('b'), kept('c')]))
  t.equal(decoder.decode(hex('bf'))[1]?.[0], 'b')
  decoder.decode(kept('d'))
  t.equal(decoder.decode(hex('bf'))[1]?.[0], 'c')
  t.throws(() => decoder.decode(hex('c0')), Http2Error)
  t.end()
})

void t.test('corrupted input at most closes the connection', async (t) => {
  const closed = new Error('the server closed the connection')
  const refused = await checkDamagedInput({
    samples: [await conversation()],
    parse: (bytes) => {
      const { connection, bugs, isClosed } = server({})
      connection.receive(bytes)
      const wasClosed = isClosed()
      connection.transportClosed('gone')
      if (bugs.length > 0) throw bugs[0]
      if (wasClosed) throw closed
    },
    isRefusal: (error) => error === closed,
  })
  t.ok(refused > 100, `${refused} refused`)
})

void t.test('a damaged HPACK block is decoded or refused', async (t) => {
  const refused = await checkDamagedInput({
    samples: [head, hex('3fe1 1f 8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff be 5886 a8eb 1064 9cbf')],
    parse: (bytes) => new HpackDecoder().decode(bytes),
    isRefusal: (error) => error instanceof Http2Error,
  })
  t.ok(refused > 100, `${refused} refused`)
})

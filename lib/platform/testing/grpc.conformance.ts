/** Conformance tests of gRPC and the multi-protocol client port, for every `Network` implementation. */
import t from 'tap'
import { type GrpcChannel, GrpcError, type GrpcHandler, type GrpcServerCall, grpcCodes } from '../grpc.ts'
import type { NetworkUnderTest } from './network.conformance.ts'
import type { FrameConnection, HttpHandler, ServerTls } from '../network.ts'

const encode = (text: string): Uint8Array => new TextEncoder().encode(text)
const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)
const messageBytesMax = 1_000_000
const frameBytesMax = 1 << 20

const refuseHttp: HttpHandler = { request: () => Promise.resolve({ status: 404, headers: {} }) }
const echo: GrpcHandler = (call) => {
  call.onMessage = (message) => call.reply(message)
}

interface ServerOptions {
  readonly grpc?: GrpcHandler
  readonly http?: HttpHandler
  readonly onFrames?: (connection: FrameConnection) => void
  readonly clientCertificates?: ServerTls['clientCertificates']
  readonly isPlain?: boolean
}

async function serve(under: NetworkUnderTest, requested: ServerOptions) {
  const { server, client, host, identity, settle } = under
  const isPlain = requested.isPlain ?? false
  const tls = isPlain
    ? undefined
    : { ...identity, clientCertificates: requested.clientCertificates ?? ('required' as const) }
  const listener = await server.listenClients({
    address: { host, port: 0 },
    tls,
    frameBytesMax,
    onFrames: requested.onFrames ?? (() => {}),
    http: requested.http ?? refuseHttp,
    grpc: requested.grpc ?? echo,
    messageBytesMax,
  })
  const open = (): GrpcChannel =>
    client.grpcChannel({
      address: listener.address,
      tls: isPlain ? undefined : identity,
      connectTimeoutMs: 30_000,
      messageBytesMax,
    })
  const channel = open()
  const close = async () => {
    channel.close()
    await settle(listener.close())
  }
  return { listener, channel, open, close }
}

async function failure(promise: Promise<unknown>): Promise<GrpcError> {
  try {
    await promise
  } catch (error) {
    if (error instanceof GrpcError) return error
    throw error
  }
  throw new Error('it succeeded')
}

function unaryCalls(name: string, create: () => Promise<NetworkUnderTest>): void {
  t.test(`${name}: a call carries path, metadata, deadline, identity and both messages`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        call.onMessage = (message) =>
          call.reply(
            encode(
              `${call.path} ${call.metadata['token']} ${call.timeoutMs} ${call.peer?.commonName} ${decode(message)}`,
            ),
          )
      },
    })
    const options = { metadata: { Token: 'abc' }, timeoutMs: 2500 }
    const response = await under.settle(channel.unary('/a.B/C', encode('hello'), options))
    t.equal(decode(response), '/a.B/C abc 2500 someone hello')
    await close()
  })

  t.test(`${name}: concurrent empty and 1 MB messages arrive intact`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, { isPlain: true })
    const sizes = [0, 1, 16_379, 16_380, 100_000, messageBytesMax, 3]
    const responses = sizes.map((size) => channel.unary('/a.B/C', new Uint8Array(size).fill(size % 251)))
    const echoed = await under.settle(Promise.all(responses))
    t.same(
      echoed.map((bytes) => bytes.length),
      sizes,
    )
    t.ok(echoed.every((bytes) => bytes.every((byte) => byte === bytes.length % 251)))
    await close()
  })

  t.test(`${name}: the status code, message and trailers arrive unchanged`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        call.onMessage = () =>
          call.finish({ code: grpcCodes.outOfRange, message: 'zu groß: 100 %\nnext' }, { why: 'because' })
      },
    })
    const error = await under.settle(failure(channel.unary('/a.B/C', encode('x'))))
    t.equal(error.code, grpcCodes.outOfRange)
    t.equal(error.message, 'zu groß: 100 %\nnext')
    t.equal(error.metadata['why'], 'because')
    t.ok(error.maybeDelivered)
    await close()
  })

  t.test(`${name}: an oversized message is rejected with grpc-go's error`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, { grpc: () => {} })
    const error = await under.settle(failure(channel.unary('/a.B/C', new Uint8Array(messageBytesMax + 1))))
    t.equal(error.code, grpcCodes.resourceExhausted)
    t.equal(error.message, 'grpc: received message larger than max (1000001 vs. 1000000)')
    await close()
  })

  t.test(`${name}: a handler that throws fails only its own call`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        if (call.path === '/a.B/Bad') throw new GrpcError({ code: 12, message: 'no', maybeDelivered: false })
        echo(call)
      },
    })
    const error = await under.settle(failure(channel.unary('/a.B/Bad', encode('x'))))
    t.equal(error.code, grpcCodes.unimplemented)
    t.equal(decode(await under.settle(channel.unary('/a.B/Good', encode('x')))), 'x')
    await close()
  })

  t.test(`${name}: a call that times out ends on both sides`, async (t) => {
    const under = await create()
    const cancelled = Promise.withResolvers<void>()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        if (call.path === '/a.B/Echo') echo(call)
        else call.onCancel = cancelled.resolve
      },
    })
    await under.settle(channel.unary('/a.B/Echo', encode('now it is connected')))
    const error = await under.settle(failure(channel.unary('/a.B/C', encode('x'), { timeoutMs: 30 })))
    t.equal(error.code, grpcCodes.deadlineExceeded)
    await under.settle(cancelled.promise)
    await close()
  })

  t.test(`${name}: an aborted call rejects with the signal's reason`, async (t) => {
    const under = await create()
    const controller = new AbortController()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        call.onMessage = () => controller.abort(new Error('changed my mind'))
      },
    })
    const options = { signal: controller.signal }
    await t.rejects(under.settle(channel.unary('/a.B/C', encode('x'), options)), {
      message: 'changed my mind',
    })
    await close()
  })
}

function streams(name: string, create: () => Promise<NetworkUnderTest>): void {
  t.test(`${name}: a stream carries messages both ways until each side ends it`, async (t) => {
    const under = await create()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        let count = 0
        call.onMessage = (message) => {
          count += 1
          call.send(message)
        }
        call.onEnd = () => {
          call.send(encode(`${count} in all`))
          call.finish({ code: grpcCodes.ok, message: '' })
        }
      },
    })
    const stream = channel.stream('/a.B/C')
    const received: string[] = []
    const ended = Promise.withResolvers<number>()
    stream.onMessage = (message) => received.push(decode(message))
    stream.onEnd = (status) => ended.resolve(status.code)
    for (const text of ['one', 'two', 'three']) stream.send(encode(text))
    stream.end()
    t.equal(await under.settle(ended.promise), grpcCodes.ok)
    t.same(received, ['one', 'two', 'three', '3 in all'])
    await close()
  })

  t.test(`${name}: a cancellation is reported once, and later messages are dropped`, async (t) => {
    const under = await create()
    let cancels = 0
    const cancelled = Promise.withResolvers<void>()
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        if (call.path === '/a.B/Echo') echo(call)
        else call.onMessage = () => call.send(encode('first'))
        call.onCancel = () => {
          cancels += 1
          call.send(encode('late'))
          call.finish({ code: grpcCodes.ok, message: '' })
          cancelled.resolve()
        }
      },
    })
    const stream = channel.stream('/a.B/C')
    stream.onMessage = () => stream.cancel()
    stream.onEnd = () => t.fail('a local cancel does not call onEnd')
    stream.send(encode('go'))
    await under.settle(cancelled.promise)
    await under.settle(channel.unary('/a.B/Echo', encode('all of it has arrived')))
    t.equal(cancels, 1)
    await close()
  })

  t.test(`${name}: a call cancelled before it is sent never reaches the server`, async (t) => {
    const under = await create()
    const paths: string[] = []
    const { channel, close } = await serve(under, {
      grpc: (call) => {
        paths.push(call.path)
        echo(call)
      },
    })
    await under.settle(channel.unary('/a.B/First', encode('x')))
    channel.stream('/a.B/Cancelled').cancel()
    await under.settle(channel.unary('/a.B/Last', encode('x')))
    t.same(paths, ['/a.B/First', '/a.B/Last'])
    await close()
  })

  t.test(`${name}: a slow reader causes buffering at the sender, and then onDrain`, async (t) => {
    const under = await create()
    const drained = Promise.withResolvers<number>()
    const big = new Uint8Array(900_000)
    const { channel, close } = await serve(under, {
      isPlain: true,
      grpc: (call) => {
        call.onMessage = () => {
          call.send(big)
          call.send(big)
          call.send(big)
          const waiting = call.bufferedBytes()
          call.onDrain = () => {
            drained.resolve(waiting)
            call.finish({ code: grpcCodes.ok, message: '' })
          }
        }
      },
    })
    const stream = channel.stream('/a.B/C')
    let bytes = 0
    const ended = Promise.withResolvers<void>()
    stream.onMessage = (message) => (bytes += message.length)
    stream.onEnd = () => ended.resolve()
    stream.send(encode('go'))
    t.ok((await under.settle(drained.promise)) > 900_000)
    await under.settle(ended.promise)
    t.equal(bytes, 2_700_000)
    await close()
  })
}

function connections(name: string, create: () => Promise<NetworkUnderTest>): void {
  t.test(`${name}: a channel reconnects after an outage, and reports undelivered calls`, async (t) => {
    const under = await create()
    const { listener, channel, open, close } = await serve(under, {})
    await under.settle(channel.unary('/a.B/C', encode('x')))
    const held: GrpcServerCall[] = []
    await under.settle(listener.close())
    const refused = await under.settle(failure(channel.unary('/a.B/C', encode('x'))))
    t.equal(refused.code, grpcCodes.unavailable)
    t.notOk(refused.maybeDelivered)
    const again = await under.server.listenClients({
      address: listener.address,
      tls: { ...under.identity, clientCertificates: 'required' },
      frameBytesMax,
      onFrames: () => {},
      http: refuseHttp,
      grpc: (call) => {
        if (call.path === '/a.B/Hold') held.push(call)
        else echo(call)
      },
      messageBytesMax,
    })
    t.equal(decode(await under.settle(channel.unary('/a.B/C', encode('back')))), 'back')
    const other = open()
    const lost = failure(other.unary('/a.B/Hold', encode('x')))
    await under.settle(other.unary('/a.B/C', encode('x')))
    other.close()
    const error = await under.settle(lost)
    t.equal(error.code, grpcCodes.unavailable)
    t.ok(error.maybeDelivered)
    t.equal(held.length, 1)
    channel.close()
    await under.settle(again.close())
    await close()
  })

  t.test(`${name}: a closing server lets an open call finish`, async (t) => {
    const under = await create()
    const arrived = Promise.withResolvers<GrpcServerCall>()
    const { listener, channel } = await serve(under, { grpc: (call) => arrived.resolve(call) })
    const response = channel.unary('/a.B/C', encode('x'))
    const call = await under.settle(arrived.promise)
    const closed = listener.close()
    call.reply(encode('just in time'))
    t.equal(decode(await under.settle(response)), 'just in time')
    await under.settle(closed)
    channel.close()
  })

  t.test(`${name}: one port serves frames, HTTP and gRPC, with TLS and without`, async (t) => {
    for (const isPlain of [true, false]) {
      const under = await create()
      const { client, identity, host, settle } = under
      const { listener, channel, close } = await serve(under, {
        isPlain,
        http: { request: (request) => Promise.resolve({ status: 200, headers: {}, body: request.url }) },
        onFrames: (connection) => {
          connection.onFrame = (frame) => connection.send(frame)
        },
      })
      const tls = isPlain ? undefined : identity
      const frames = await settle(
        client.dialFrames({ address: listener.address, tls, frameBytesMax, timeoutMs: 30_000 }),
      )
      const greeting = Promise.withResolvers<string>()
      frames.onFrame = (frame) => greeting.resolve(decode(frame))
      frames.send(encode('welcome'))
      t.equal(await settle(greeting.promise), 'welcome')
      const http = client.httpClient({ tls, connectTimeoutMs: 30_000 })
      const url = `${isPlain ? 'http' : 'https'}://${host}:${listener.address.port}/health`
      const response = await settle(http.request({ method: 'GET', url }))
      t.equal(decode((await settle(response.body.read())) ?? new Uint8Array()), '/health')
      t.equal(decode(await settle(channel.unary('/a.B/C', encode('grpc')))), 'grpc')
      frames.close()
      http.close()
      await close()
    }
  })

  t.test(
    `${name}: a client without a certificate is anonymous if it is optional, and rejected if required`,
    async (t) => {
      for (const clientCertificates of ['optional', 'required'] as const) {
        const under = await create()
        const { client, identity, settle } = under
        const { listener, close } = await serve(under, {
          clientCertificates,
          grpc: (call) => {
            call.onMessage = () => call.reply(encode(String(call.peer)))
          },
        })
        const anonymous = client.grpcChannel({
          address: listener.address,
          tls: { certificateAuthority: identity.certificateAuthority },
          connectTimeoutMs: 30_000,
          messageBytesMax,
        })
        const call = anonymous.unary('/a.B/C', encode('x'))
        if (clientCertificates === 'optional') t.equal(decode(await settle(call)), 'undefined')
        else t.equal((await settle(failure(call))).code, grpcCodes.unavailable)
        anonymous.close()
        await close()
      }
    },
  )

  t.test(`${name}: a server with an untrusted CA or without TLS is rejected`, async (t) => {
    const under = await create()
    const { client, untrusted: stranger, identity, settle } = under
    const secure = await serve(under, { clientCertificates: 'ignored' })
    const plain = await serve(under, { isPlain: true })
    for (const [served, tls] of [
      [secure, { certificateAuthority: stranger.certificateAuthority }],
      [plain, identity],
    ] as const) {
      const channel = client.grpcChannel({
        address: served.listener.address,
        tls,
        connectTimeoutMs: 30_000,
        messageBytesMax,
      })
      const error = await settle(failure(channel.unary('/a.B/C', encode('x'))))
      t.equal(error.code, grpcCodes.unavailable)
      t.notOk(error.maybeDelivered)
      channel.close()
    }
    await secure.close()
    await plain.close()
  })
}

export function grpcConformance(name: string, create: () => Promise<NetworkUnderTest>): void {
  unaryCalls(name, create)
  streams(name, create)
  connections(name, create)
}

/** Tests exec, port-forward and logs over each streaming protocol. */
import t from 'tap'
import type { HttpRequest, HttpUpgrade } from '../../lib/platform/network.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { PodConnection } from '../network/pod-network.ts'
import type { ExecSession } from '../runtime/oci-runtime.ts'
import { wantedStreams } from './command-streams.ts'
import { serveExec } from './remote-command.ts'
import { SpdyParser, SpdyWriter } from './spdy.ts'
import { maskedFrame, ScriptedConnection, synStream } from './stream-client.fixture.ts'
import { type UpgradeRefusal, upgradeCommand, upgradeLog, upgradePortForward } from './upgrades.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const textOf = (chunk: Uint8Array) => new TextDecoder().decode(chunk)
const clock = createNodeClock()

function requestWith(headers: Readonly<Record<string, string>>): HttpRequest {
  const signal = new AbortController().signal
  const body = { read: async () => undefined, cancel: () => {} }
  return {
    method: 'POST',
    url: '/',
    headers,
    body,
    peer: undefined,
    remote: { host: '127.0.0.1', port: 1 },
    signal,
  }
}

/** A process that prints "out" and "err", echoes its input after EOF, and exits with `code`. */
function session(code: number): ExecSession {
  let received = ''
  let finish = () => {}
  const inputEnded = new Promise<void>((resolve) => {
    finish = resolve
  })
  const chunks: (() => Promise<{ stream: 'stdout' | 'stderr'; bytes: Uint8Array }>)[] = [
    async () => ({ stream: 'stdout', bytes: bytes('out') }),
    async () => ({ stream: 'stderr', bytes: bytes('err') }),
    async () => {
      await inputEnded
      return { stream: 'stdout', bytes: bytes(received) }
    },
  ]
  return {
    read: async () => await chunks.shift()?.(),
    write: async (given) => {
      received += textOf(given)
    },
    endInput: () => finish(),
    resize: () => {},
    exitCode: async () => code,
    close: () => finish(),
  }
}

function taken(response: HttpUpgrade | UpgradeRefusal): HttpUpgrade {
  if ('message' in response) throw new Error(response.message)
  return response
}

function exec(
  headers: Readonly<Record<string, string>>,
  query: string,
  code = 0,
): HttpUpgrade | UpgradeRefusal {
  const { signal } = new AbortController()
  const wanted = wantedStreams(new URLSearchParams(query))
  return upgradeCommand(requestWith(headers), {
    query: new URLSearchParams(query),
    clock,
    signal,
    serve: (streams) => serveExec(streams, session(code), { wanted, signal }),
    abandon: () => {},
  })
}

/** What the client was sent, by stream or channel. */
function bySpdyStream(connection: ScriptedConnection): Readonly<Record<number, string>> {
  const parser = new SpdyParser()
  const received: Record<number, string> = {}
  for (const sent of connection.sent)
    for (const frame of parser.push(sent))
      if (frame.kind === 'data')
        received[frame.streamId] = (received[frame.streamId] ?? '') + textOf(frame.payload)
  return received
}

void t.test('exec over SPDY: input, output and exit code, each on its stream', async (t) => {
  const upgrade = taken(
    exec(
      { 'x-stream-protocol-version': 'v4.channel.k8s.io, channel.k8s.io' },
      'stdin=True&stdout=1&stderr=true',
      3,
    ),
  )
  t.match(upgrade.headers, { upgrade: 'SPDY/3.1', 'x-stream-protocol-version': 'v4.channel.k8s.io' })
  const writer = new SpdyWriter()
  const connection = new ScriptedConnection([
    synStream(1, { streamtype: 'error' }),
    synStream(3, { streamtype: 'stdin' }, false),
    // Sent before all streams are open, and not lost.
    writer.data(3, bytes('he'), false),
    synStream(5, { streamtype: 'stdout' }, false),
    synStream(7, { streamtype: 'stderr' }, false),
    writer.data(3, bytes('llo'), true),
  ])
  await upgrade.serve(connection)
  const received = bySpdyStream(connection)
  t.equal(received[5], 'outhello')
  t.equal(received[7], 'err')
  t.match(JSON.parse(received[1] ?? ''), {
    reason: 'NonZeroExitCode',
    details: { causes: [{ message: '3' }] },
  })
})

void t.test('the v1 SPDY protocol reports a failure as text and sends nothing on success', async (t) => {
  for (const [code, words] of [
    [0, ''],
    [2, 'command terminated with non-zero exit code: exit status 2'],
  ] as const) {
    const upgrade = taken(exec({}, 'stdout=true', code))
    const connection = new ScriptedConnection([
      synStream(1, { streamtype: 'error' }),
      synStream(3, { streamtype: 'stdout' }, false),
    ])
    const serving = upgrade.serve(connection)
    // Without stdin, the test process runs until the client disconnects.
    connection.end()
    await serving
    t.equal(bySpdyStream(connection)[1] ?? '', words)
  }
})

void t.test(
  'exec over WebSocket supports the binary and base64 subprotocols; v1 sends no status on success',
  async (t) => {
    const run = async (protocol: string, input: Uint8Array) => {
      const headers = {
        'sec-websocket-key': 'x',
        ...(protocol === '' ? {} : { 'sec-websocket-protocol': protocol }),
      }
      const upgrade = taken(exec(headers, 'stdin=true&stdout=true&stderr=true'))
      t.equal(upgrade.headers['sec-websocket-protocol'] ?? '', protocol)
      const connection = new ScriptedConnection([input, maskedFrame(8, Uint8Array.of(3, 232))])
      await upgrade.serve(connection)
      return connection.sent.map((frame) => textOf(frame.subarray(2)))
    }
    const plain = await run('channel.k8s.io', maskedFrame(2, bytes('\0hi')))
    t.ok(plain.includes('\u0001out') && plain.includes('\u0001hi') && plain.includes('\u0002err'))
    t.notOk(
      plain.some((message) => message.startsWith('\u0003') && message.length > 2),
      'no ending',
    )
    t.ok(
      (await run('', maskedFrame(2, bytes('\0hi')))).includes('\u0001hi'),
      'a client that offers no subprotocol gets v1',
    )
    const text = await run('v4.base64.channel.k8s.io', maskedFrame(1, bytes(`0${btoa('hi')}`)))
    t.ok(text.includes(`1${btoa('hi')}`))
  },
)

void t.test('an unknown subprotocol is rejected with the list of supported ones', async (t) => {
  const response = exec({ 'sec-websocket-key': 'x', 'sec-websocket-protocol': 'v9' }, 'stdout=true')
  t.match(response, { status: 400, message: /offered v9, served v5.channel.k8s.io/ })
})

/** A connection that echoes its input in upper case until the client closes it. */
function shoutingPort(): PodConnection {
  const responses: Uint8Array[] = []
  let wake = () => {}
  let isOver = false
  return {
    read: async () => {
      while (responses.length === 0 && !isOver)
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      return responses.shift()
    },
    write: async (given) => {
      responses.push(bytes(textOf(given).toUpperCase()))
      wake()
    },
    end: () => {
      isOver = true
      wake()
    },
    cancel: () => {
      isOver = true
      wake()
    },
  }
}

function forward(headers: Readonly<Record<string, string>>, query: string): HttpUpgrade | UpgradeRefusal {
  const tasks = new TaskGroup((error) => {
    throw error
  })
  const dial = async (port: number) => {
    if (port !== 80) throw new Error('connection refused')
    return shoutingPort()
  }
  return upgradePortForward(requestWith(headers), new URLSearchParams(query), {
    clock: createNodeClock(),
    dial,
    tasks,
  })
}

void t.test('port-forward over SPDY forwards data and reports dial errors', async (t) => {
  const upgrade = taken(forward({ 'x-stream-protocol-version': 'portforward.k8s.io' }, ''))
  const writer = new SpdyWriter()
  const connection = new ScriptedConnection([
    synStream(1, { streamtype: 'error', port: '80', requestid: '0' }),
    synStream(3, { streamtype: 'data', port: '80', requestid: '0' }, false),
    writer.data(3, bytes('hello'), true),
    synStream(5, { streamtype: 'error', port: '81', requestid: '1' }, false),
    synStream(7, { streamtype: 'data', port: '81', requestid: '1' }, false),
  ])
  const serving = upgrade.serve(connection)
  while (bySpdyStream(connection)[5] === undefined || bySpdyStream(connection)[1] === undefined)
    await new Promise((resolve) => setImmediate(resolve))
  connection.end()
  await serving
  t.equal(bySpdyStream(connection)[3], 'HELLO')
  t.match(bySpdyStream(connection)[5], /error forwarding port 81 to the pod: connection refused/)
})

void t.test(
  'legacy WebSocket port-forward has two channels per port, each starting with the port number',
  async (t) => {
    const headers = { 'sec-websocket-key': 'x', 'sec-websocket-protocol': 'v4.channel.k8s.io' }
    t.match(forward(headers, 'ports=none'), { status: 400, message: /ports=80&ports=443/ })
    const connection = new ScriptedConnection([maskedFrame(2, bytes('\0hi'))])
    const serving = taken(forward(headers, 'port=80&ports=81')).serve(connection)
    const sent = () => connection.sent.map((frame) => textOf(frame.subarray(2)))
    while (!sent().includes('\0HI')) await new Promise((resolve) => setImmediate(resolve))
    connection.end()
    await serving
    t.same(
      connection.sent.slice(0, 1).map((frame) => [...frame]),
      [[0x82, 3, 0, 80, 0]],
    )
    t.ok(sent().some((message) => message.startsWith('\u0003') && message.includes('connection refused')))
  },
)

void t.test('logs over WebSocket', async (t) => {
  const lines = [bytes('one\n'), bytes('two\n')]
  const log = { read: async () => lines.shift(), cancel: () => {} }
  const headers = { 'sec-websocket-key': 'x', 'sec-websocket-protocol': 'base64.binary.k8s.io' }
  const connection = new ScriptedConnection([])
  await taken(upgradeLog(requestWith(headers), log)).serve(connection)
  t.same(
    connection.sent.slice(0, 2).map((frame) => atob(textOf(frame.subarray(2)))),
    ['one\n', 'two\n'],
  )
})

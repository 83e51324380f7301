/**
 * The servers and clients of the table. It runs alone in a pod, so it imports only Node's modules. The test
 * commands it through a Unix socket, which no fault of the network affects.
 *
 *     node agent.mjs DIRECTORY NAME
 */
import { createSocket } from 'node:dgram'
import { readFileSync, rmSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'

export interface ExchangeProbe {
  readonly kind: 'exchange'
  readonly host: string
  readonly port: number
  readonly protocol: string
  readonly count: number
  /** `keep` opens new flows and leaves them open. A later exchange with `open` reuses those flows. */
  readonly flow: 'new' | 'keep' | 'open'
  readonly timeoutMs: number
  /** By default a datagram is repeated on the same socket, as TCP repeats a segment. */
  readonly isSentOnce?: boolean
}

export type AgentCommand =
  ExchangeProbe | { readonly kind: 'serve'; readonly echoPort: number; readonly tlsPort: number }

interface Flow {
  /** What the client sees if no answer arrives. */
  result: string
  onData: (data: Buffer) => void
  send(message: string): void
  close(): void
}

const repeatMs = 250
const [directory, name] = process.argv.slice(2)
const kept = new Map<string, readonly Flow[]>()
let isServing = false

rmSync(`${directory}/${name}.sock`, { force: true })
createHttpServer((request, response) => {
  void text(request).then(async (body) => {
    const command: AgentCommand = JSON.parse(body)
    if (command.kind === 'serve' && !isServing) serve(command.echoPort, command.tlsPort)
    response.end(JSON.stringify(command.kind === 'exchange' ? await exchange(command) : []))
  })
}).listen(`${directory}/${name}.sock`)

/** A restarted agent does not serve until it is told to, so its restart cannot race with a probe. */
function serve(echoPort: number, tlsPort: number): void {
  isServing = true
  createServer((socket) => socket.on('error', () => socket.destroy()).pipe(socket)).listen(echoPort)
  const echo = createSocket({ type: 'udp4', recvBufferSize: 1 << 20 }).bind(echoPort)
  echo.on('message', (bytes, from) => echo.send(bytes, from.port, from.address))
  const pem = readFileSync(`${directory}/server.pem`)
  createHttpsServer({ key: pem, cert: pem }, (request, response) => {
    void serveApi(request, response)
  }).listen(tlsPort)
  setInterval(() => process.stdout.write(`${Date.now()}\n`), repeatMs)
}

/** An admission webhook, and an extension server with a stream of the time. */
async function serveApi(request: IncomingMessage, response: ServerResponse): Promise<void> {
  response.setHeader('content-type', 'application/json')
  if (request.method === 'POST') {
    const { request: asked, ...review } = JSON.parse(await text(request).catch(() => '{}'))
    response.end(
      JSON.stringify({ ...review, response: { uid: asked?.uid, allowed: true, warnings: ['seen'] } }),
    )
  } else if (request.url?.includes('watch')) {
    const timer = setInterval(() => response.write(`${Date.now()}\n`), repeatMs)
    response.on('close', () => clearInterval(timer))
  } else {
    response.end(JSON.stringify({ kind: 'APIResourceList', groupVersion: 'effects.test/v1', resources: [] }))
  }
}

async function exchange(command: ExchangeProbe): Promise<readonly string[]> {
  const { host, port, protocol, count, flow } = command
  const key = `${protocol} ${host} ${port}`
  const open = () => (protocol === 'TCP' ? openTcp : openUdp)(host, port)
  const flows = flow === 'open' ? (kept.get(key) ?? []) : Array.from({ length: count }, open)
  const results = await Promise.all(flows.map((one) => ask(one, command)))
  for (const one of flow === 'keep' ? (kept.get(key) ?? []) : flows) one.close()
  if (flow === 'keep') kept.set(key, flows)
  if (flow === 'open') kept.delete(key)
  return results
}

/** Each question is unique, so that a late answer to an earlier one does not count. */
function ask(flow: Flow, { protocol, timeoutMs, isSentOnce }: ExchangeProbe): Promise<string> {
  const question = `${performance.now()}`
  const repeater =
    protocol === 'UDP' && !isSentOnce ? setInterval(() => flow.send(question), repeatMs) : undefined
  flow.send(question)
  return new Promise<string>((resolve) => {
    setTimeout(() => resolve(flow.result), timeoutMs)
    flow.onData = (data) => {
      if (String(data) !== question) return
      flow.result = 'silent'
      resolve('ok')
    }
  }).finally(() => clearInterval(repeater))
}

function openTcp(host: string, port: number): Flow {
  const socket = connect(port, host)
  const flow: Flow = {
    result: 'silent',
    onData: () => {},
    send: (message) => socket.write(message),
    close: () => socket.destroy(),
  }
  const names: Readonly<Record<string, string>> = {
    ECONNREFUSED: 'refused',
    ECONNRESET: 'closed',
    EPIPE: 'closed',
  }
  const note = (result: string): void => {
    flow.result = result
  }
  socket.on('connect', () => note('accepted')).on('end', () => note('closed'))
  socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => note(names[code] ?? code))
  socket.on('data', (data: Buffer) => flow.onData(data))
  return flow
}

/** The socket is not connected, so it ignores ICMP errors, of which a kernel sends only a few each second. */
function openUdp(host: string, port: number): Flow {
  const socket = createSocket('udp4', (data) => flow.onData(data))
  const onSent = (error: Error | null): void => {
    if (error) flow.result = error.message
  }
  const flow: Flow = {
    result: 'silent',
    onData: () => {},
    send: (message) => socket.send(message, port, host, onSent),
    close: () => socket.close(),
  }
  return flow
}

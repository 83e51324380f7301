import t from 'tap'
import type { GrpcHandler } from '../../platform/grpc.ts'
import { SimWorld } from '../../platform/sim/index.ts'
import { fetchText } from '../../platform/connections/http-text.ts'
import type { NetworkLink } from '../links.ts'
import { FaultPort } from './fault-port.ts'

const address = { host: 'a1', port: 1 }

/** With `member`, the server listens as a store member does. */
async function connected(member?: string) {
  const world = new SimWorld(1n)
  const start = (name: string) => {
    const { platform } = world.startProcess({ name, machine: world.machine(name) })
    const port = new FaultPort(platform, name === member ? member : undefined)
    return { ...port.platform, actions: port.actions }
  }
  const server = start('a1')
  const client = start('s1')
  const seen: string[] = []
  const request = async () => ({ status: 200, headers: {}, body: `${seen.push('request')}` })
  const grpc: GrpcHandler = (call) => {
    call.onMessage = (message) => call.reply(message)
  }
  const limits = { frameBytesMax: 1000, messageBytesMax: 1000, onFrames: () => {} }
  if (member)
    void server.network.listenClients({ address, tls: undefined, ...limits, http: { request }, grpc })
  else void server.network.listenHttp({ address, tls: undefined, handler: { request } })
  await world.run(10)
  const http = client.network.httpClient({ connectTimeoutMs: 1000 })
  return {
    server,
    client,
    seen,
    send: () => {
      void fetchText(client, http, { url: 'http://a1:1/', timeoutMs: 5000 }).then(
        () => seen.push('response'),
        () => seen.push('timeout'),
      )
    },
    cut: (...links: readonly NetworkLink[]) =>
      client.actions.get('impair')?.({ peers: { a1: 'a1:1' }, impairments: [{ kind: 'cut', links }] }),
    after: (timeMs: number) => world.run(timeMs).then(() => seen.splice(0)),
  }
}

void t.test('each direction of a link stalls by itself, and delivers late when it heals', async (t) => {
  const { send, cut, after } = await connected()
  cut(['s1', 'a1'])
  send()
  t.same(await after(1000), [])
  cut(['a1', 's1'])
  t.same(await after(1000), ['request'])
  cut()
  t.same(await after(1000), ['response'])
})

for (const side of ['server', 'client'] as const)
  void t.test(`requests time out while the ${side} is cut off`, async (t) => {
    const { send, after, [side]: port } = await connected()
    port.actions.get('cut')?.(undefined)
    send()
    t.same(await after(6000), ['timeout'])
    port.actions.get('heal')?.(undefined)
    send()
    t.same(await after(1000), ['request', 'response'])
  })

void t.test(
  "a member's calls and requests hang during a cut, and the calls fail when it heals",
  async (t) => {
    const { server, client, seen, send, after } = await connected('a1')
    const channel = client.network.grpcChannel({ address, connectTimeoutMs: 500, messageBytesMax: 1000 })
    const ask = (): void => {
      send()
      void channel.unary('/a.B/C', Uint8Array.of(1)).then(
        () => seen.push('reply'),
        (error: Error) => seen.push(error.message),
      )
    }
    server.actions.get('cut')?.(undefined)
    ask()
    t.same(await after(3000), [])
    server.actions.get('heal')?.(undefined)
    t.same((await after(1000)).sort(), ['request', 'response', 'the links were cut while the call was open'])
    ask()
    t.same((await after(1000)).sort(), ['reply', 'request', 'response'])
  },
)

for (const side of ['server', 'client'] as const)
  void t.test(`a quiet stream ends once the ${side} has been cut off for 45 s without a break`, async (t) => {
    const { server, client, seen, after, [side]: port } = await connected()
    const body = { read: () => new Promise<undefined>(() => {}), cancel: () => {} }
    const handler = { request: async () => ({ status: 200, headers: {}, body }) }
    void server.network.listenHttp({ address: { ...address, port: 2 }, tls: undefined, handler })
    await after(10)
    void client.network
      .httpClient({ connectTimeoutMs: 1000 })
      .request({ method: 'GET', url: 'http://a1:2/' })
      .then((response) => response.body.read())
      .catch(() => seen.push('failure'))
    for (const action of ['heal', 'cut', 'heal', 'cut']) {
      port.actions.get(action)?.(undefined)
      t.same(await after(44_000), [])
    }
    t.same(await after(2000), ['failure'])
  })

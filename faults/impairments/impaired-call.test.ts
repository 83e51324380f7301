import t from 'tap'
import { SimWorld } from '../../platform/sim/index.ts'
import { FaultPort } from './fault-port.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const text = (message: Uint8Array) => new TextDecoder().decode(message)

async function served() {
  const world = new SimWorld(7n)
  const server = world.startProcess({ name: 'm1', machine: world.machine('m1') }).platform
  const client = world.startProcess({ name: 'client', machine: world.machine('client') }).platform
  const port = new FaultPort(server, 'm1')
  const listener = await port.platform.network.listenClients({
    address: { host: 'm1', port: 2379 },
    tls: undefined,
    frameBytesMax: 1000,
    messageBytesMax: 1000,
    onFrames: () => {},
    http: { request: () => Promise.resolve({ status: 200, headers: {}, body: 'fine' }) },
    grpc: (call) => {
      call.onMessage = (message) => call.reply(message)
    },
  })
  const { address } = listener
  const channel = client.network.grpcChannel({ address, connectTimeoutMs: 500, messageBytesMax: 1000 })
  const http = client.network.httpClient({ connectTimeoutMs: 500 })
  const outcomes: string[] = []
  const ask = () => {
    const call = channel.unary('/a.B/C', bytes('hello'))
    void call.then(
      (response) => outcomes.push(`grpc ${text(response)}`),
      (error: Error) => outcomes.push(`grpc ${error.message}`),
    )
    const request = http.request({ method: 'GET', url: 'http://m1:2379/health' })
    void request.then((response) => outcomes.push(`http ${response.status}`))
  }
  return { world, port, outcomes, ask }
}

void t.test('calls and requests hang during a cut, and the calls fail when it heals', async (t) => {
  const { world, port, outcomes, ask } = await served()
  ask()
  await world.runUntil(() => outcomes.length === 2, 1000)
  t.same(outcomes.sort(), ['grpc hello', 'http 200'])
  port.actions.get('cut')?.(undefined)
  ask()
  await world.runUntil(() => outcomes.length > 2, 3000)
  t.equal(outcomes.length, 2)
  port.actions.get('heal')?.(undefined)
  await world.runUntil(() => outcomes.length === 4, 1000)
  t.same(outcomes.slice(2).sort(), ['grpc the links were cut while the call was open', 'http 200'])
  ask()
  await world.runUntil(() => outcomes.length === 6, 1000)
  t.same(outcomes.slice(4).sort(), ['grpc hello', 'http 200'])
})

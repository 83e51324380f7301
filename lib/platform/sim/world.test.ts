import t from 'tap'
import { grpcConformance } from '../testing/grpc.conformance.ts'
import { networkConformance, type NetworkUnderTest } from '../testing/network.conformance.ts'
import { simIdentity, SimWorld } from './index.ts'

const tls = simIdentity('ca', 'someone', ['people'])
const frameBytesMax = 1 << 20

function simulated(): Promise<NetworkUnderTest> {
  const world = new SimWorld(1n)
  const server = world.startProcess({ name: 'server', machine: world.machine('server') })
  const client = world.startProcess({ name: 'client', machine: world.machine('client') })
  return Promise.resolve({
    server: server.platform.network,
    client: client.platform.network,
    host: 'server',
    identity: tls,
    untrusted: simIdentity('other ca', 'untrusted'),
    settle: (promise) => world.settle(promise),
  })
}

networkConformance('the simulated network', simulated)
grpcConformance('the simulated network', simulated)

async function echoWorld(seed: bigint) {
  const world = new SimWorld(seed)
  const server = world.startProcess({ name: 'a', machine: world.machine('a') })
  const client = world.startProcess({ name: 'b', machine: world.machine('b') })
  const received: string[] = []
  await server.platform.network.listenFrames({
    address: { host: 'a', port: 1 },
    tls,
    frameBytesMax,
    onConnection: (connection) => {
      connection.onFrame = (frame) => connection.send(frame)
    },
  })
  const dialled = client.platform.network.dialFrames({
    address: { host: 'a', port: 1 },
    tls,
    frameBytesMax,
    timeoutMs: 1000,
  })
  await world.run(100)
  const connection = await dialled
  connection.onFrame = (frame) =>
    received.push(`${world.nowMs.toFixed(0)} ${new TextDecoder().decode(frame)}`)
  connection.onClose = () => received.push(`${world.nowMs.toFixed(0)} closed`)
  return { world, server, client, connection, received }
}

const frame = (text: string): Uint8Array => new TextEncoder().encode(text)

t.test('a partitioned link holds messages and delivers them after healing', async (t) => {
  const { world, connection, received } = await echoWorld(1n)
  world.network.links.cut('a', 'b')
  connection.send(frame('x'))
  await world.run(5000)
  t.same(received, [])
  world.network.links.heal('a', 'b')
  await world.run(10)
  t.same(received, ['5100 x'])
})

t.test('a request that was served may have been delivered, although no reply arrived', async (t) => {
  const { world, server, client } = await echoWorld(1n)
  let served = 0
  const request = async () => ({ status: 200, headers: {}, body: String((served += 1)) })
  await server.platform.network.listenHttp({ address: { host: 'a', port: 2 }, tls, handler: { request } })
  world.network.links.cut('a', 'b')
  const http = client.platform.network.httpClient({ tls, connectTimeoutMs: 1000 })
  const failure = http.request({ method: 'POST', url: 'https://a:2/' }).catch((error: unknown) => error)
  await world.run(2000)
  t.equal(served, 1)
  t.match(await failure, { maybeDelivered: true })
})

t.test('a killed process closes its connections, but a power loss notifies no peer', async (t) => {
  const killed = await echoWorld(1n)
  killed.world.kill(killed.server)
  await killed.world.run(10)
  t.same(killed.received.length, 1)
  const cut = await echoWorld(1n)
  cut.world.cutPower(cut.server.machine)
  cut.connection.send(frame('x'))
  await cut.world.run(10_000)
  t.same(cut.received, [])
})

t.test(
  'a machine that comes back after a power cut resets the connections that it no longer knows',
  async (t) => {
    const { world, server, connection, received } = await echoWorld(1n)
    world.cutPower(server.machine)
    world.startProcess({ name: 'a', machine: server.machine })
    connection.send(frame('x'))
    await world.run(10)
    t.match(received, [/closed$/])
  },
)

t.test('a machine without power refuses no connection until it boots', async (t) => {
  const { world, server, client } = await echoWorld(1n)
  world.cutPower(server.machine)
  const codes: unknown[] = []
  for (const timeoutMs of [1000, 5000])
    client.platform.network
      .dialFrames({ address: { host: 'a', port: 1 }, tls, frameBytesMax, timeoutMs })
      .catch(({ code }) => codes.push(code))
  await world.run(2000)
  t.same(codes, ['ETIMEDOUT'])
  world.startProcess({ name: 'a', machine: server.machine })
  await world.run(10)
  t.same(codes, ['ETIMEDOUT', 'ECONNREFUSED'])
})

t.test('a paused process does nothing, then everything that piled up, in order', async (t) => {
  const { world, server, connection, received } = await echoWorld(1n)
  world.pause(server)
  connection.send(frame('x'))
  connection.send(frame('y'))
  await world.run(1000)
  t.same(received, [])
  world.resume(server)
  await world.run(10)
  t.same(
    received.map((line) => line.split(' ')[1]),
    ['x', 'y'],
  )
})

t.test('timers of a dead process never fire', async (t) => {
  const world = new SimWorld(1n)
  const process = world.startProcess({ name: 'p', machine: world.machine('p') })
  let fired = 0
  process.platform.clock.setTimer(10, () => (fired += 1))
  process.platform.clock.setTimer(100, () => (fired += 1))
  await world.run(50)
  world.kill(process)
  await world.run(1000)
  t.equal(fired, 1)
})

t.test('the trace is determined by the seed', async (t) => {
  const trace = async (seed: bigint): Promise<string> => {
    const { world, connection } = await echoWorld(seed)
    for (let index = 0; index < 20; index += 1) connection.send(frame(`frame ${index}`))
    await world.run(1000)
    return world.loop.traceHash
  }
  t.equal(await trace(1n), await trace(1n))
  t.not(await trace(1n), await trace(2n))
})

t.test('an error that an event throws is a violation that ends the run', async (t) => {
  const world = new SimWorld(1n)
  const process = world.startProcess({ name: 'p', machine: world.machine('p') })
  process.platform.clock.setTimer(10, () => {
    throw new Error('boom')
  })
  await world.run(1000)
  t.equal(world.violations.length, 1)
  t.match(world.violations[0]?.message, /boom/)
})

t.test('a zero-delay timer loop fails the run and names the timer', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'p', machine: world.machine('m') }).platform
  const again = (): void => {
    clock.setTimer(0, again)
  }
  again()
  await t.rejects(world.run(10), { message: /virtual time is stuck at \d+ µs .* of p/ })
})

void t.test('a deadline has expired after sleeping for its remainder, however small', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'a', machine: world.machine('a') }).platform
  const deadlineMs = clock.monotonicMs() + 5.0004
  let waits = 0
  const wait = () => {
    const leftMs = deadlineMs - clock.monotonicMs()
    if (leftMs <= 0 || waits > 10) return
    waits += 1
    clock.setTimer(Math.min(leftMs, 5), wait)
  }
  wait()
  await world.run(20)
  t.equal(waits, 2)
})

t.test('an empty fact does not reset the trace hash', async (t) => {
  const hashAfter = (first: string): string => {
    const { loop } = new SimWorld(1n)
    for (const fact of [first, new Uint8Array(new ArrayBuffer(0)), new TextEncoder().encode(''), ''])
      loop.trace(fact)
    return loop.traceHash
  }
  t.not(hashAfter('one'), hashAfter('other'))
})

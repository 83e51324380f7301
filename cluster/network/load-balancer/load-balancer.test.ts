import t from 'tap'
import { sleep } from '../../../lib/platform/clock.ts'
import { deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { Address, ByteConnection } from '../../../lib/platform/network.ts'
import { type SimProcess, SimWorld, simIdentity } from '../../../lib/platform/sim/index.ts'
import { AdaptiveTimeout } from './adaptive-timeout.ts'
import { type LoadBalancer, startLoadBalancer } from './load-balancer.ts'
import type { Activity } from './stopped-backend.ts'

const tls = simIdentity('ca', 'kube-apiserver')
const frontAddress = { host: 'front', port: 6443 }

/** A fake apiserver that serves `/readyz` over TLS and identifies itself by name. */
async function startBackend(
  process: SimProcess,
  name: string,
  port: number,
  state: { ready: boolean; silent: boolean; storeSilent: boolean; checks: number },
) {
  return process.platform.network.listenHttp({
    address: { host: name, port },
    tls,
    handler: {
      request: async ({ url }) => {
        state.checks += 1
        // Like a busy or frozen process, it responds once it can.
        while (state.silent || (state.storeSilent && url === '/readyz'))
          await sleep(process.platform.clock, 50)
        return { status: state.ready ? 200 : 503, headers: {}, body: name }
      },
    },
  })
}

async function world({ isLocal = true, openFilesMax = 65_536 } = {}) {
  const sim = new SimWorld(7n)
  const machines = ['a1', 'a2', 'front', 'kubectl'].map((name) => sim.machine(name))
  const [a1, a2, front, kubectl] = machines.map((machine) =>
    sim.startProcess({ name: machine.name, machine }),
  )
  if (!a1 || !a2 || !front || !kubectl) throw new Error('no processes')
  const healthy = { ready: true, silent: false, storeSilent: false, checks: 0, activity: 'idle' as Activity }
  const states = { a1: { ...healthy }, a2: { ...healthy } }
  const backends: Address[] = [
    { host: 'a1', port: 1 },
    { host: 'a2', port: 1 },
  ]
  let running: LoadBalancer | undefined
  void startBackend(a1, 'a1', 1, states.a1)
  void startBackend(a2, 'a2', 1, states.a2)
  front.platform.files.makeDirectory('/proc/self')
  front.platform.files.write('/proc/self/limits', `Max open files  ${openFilesMax}  ${openFilesMax}  files\n`)
  void startLoadBalancer(front.platform, {
    listen: frontAddress,
    backends,
    activityOf: ({ host }) => (isLocal ? states[host === 'a1' ? 'a1' : 'a2'].activity : undefined),
    tls: simIdentity('ca', 'skedia-front'),
  }).then((one) => {
    running = one
  })
  await sim.run(2_000)
  if (running === undefined) throw new Error('the load balancer did not start')
  const started: LoadBalancer = running
  const connect = async (waitMs = 500): Promise<ByteConnection> => {
    let connection: ByteConnection | undefined
    void kubectl.platform.network.dialBytes({ address: frontAddress, timeoutMs: 1_000 }).then((one) => {
      connection = one
    })
    await sim.run(waitMs)
    if (connection === undefined) throw new Error('not connected')
    return connection
  }
  const counts = () => Object.fromEntries(started.describe().map((one) => [one.backend, one.connections]))
  return { sim, states, front: started, connect, counts, kill: () => sim.kill(a1) }
}

void t.test('connections spread evenly over the ready apiservers', async (t) => {
  const { front, connect, counts } = await world()
  t.equal(front.isReady(), true)
  for (let i = 0; i < 4; i += 1) await connect()
  t.same(counts(), { 'a1:1': 2, 'a2:1': 2 })
})

void t.test('an unready backend loses its connections', async (t) => {
  const { sim, states, connect, counts } = await world()
  for (let i = 0; i < 2; i += 1) await connect()
  states.a1.ready = false
  await sim.run(2_500)
  t.same(counts(), { 'a1:1': 0, 'a2:1': 1 })
  for (let i = 0; i < 3; i += 1) await connect()
  t.same(counts(), { 'a1:1': 0, 'a2:1': 4 })
})

void t.test('a slow backend gets no new connections but keeps its existing ones', async (t) => {
  const { sim, states, front, connect, counts } = await world()
  for (let i = 0; i < 4; i += 1) await connect()
  states.a1.silent = true
  states.a1.activity = 'busy'
  await sim.run(6_000)
  t.match(front.describe(), [{ state: 'silent' }, { state: 'ready' }])
  await connect()
  t.same(counts(), { 'a1:1': 2, 'a2:1': 3 })
  states.a1.silent = false
  await sim.run(6_000)
  t.same(counts(), { 'a1:1': 2, 'a2:1': 3 })
})

void t.test('a frozen backend loses its connections, so that clients fail over', async (t) => {
  const { sim, states, front, connect, counts } = await world()
  for (let i = 0; i < 4; i += 1) await connect()
  states.a1.silent = true
  await sim.run(2_500)
  t.same(counts(), { 'a1:1': 0, 'a2:1': 2 })
  t.match(front.describe(), [{ state: 'dead' }, { state: 'ready' }])
  states.a1.silent = false
  await sim.run(2_000)
  t.match(front.describe(), [{ state: 'ready' }, { state: 'ready' }])
})

void t.test('a client that waits leaves a frozen backend within 0.7 s, whenever it freezes', async (t) => {
  for (const frozenAfterMs of [1200, 1500, 1800, 2100]) {
    const { sim, states, connect, counts } = await world()
    const clients = [await connect(), await connect()]
    for (let elapsedMs = 0; elapsedMs < frozenAfterMs + 700; elapsedMs += 100) {
      states.a1.silent = elapsedMs >= frozenAfterMs
      // Nothing reads these bytes, so more frequent writes would fill the window before the freeze.
      if (elapsedMs % 200 === 0) for (const client of clients) client.write(Uint8Array.of(0)).catch(() => {})
      await sim.run(100)
    }
    t.same(counts(), { 'a1:1': 0, 'a2:1': 1 })
  }
})

for (const [others, delayUs, stallMs] of [
  ['near', 100, 800],
  ['100 ms away', 100_000, 2_800],
] as const)
  void t.test(
    `a backend keeps its connections for ${stallMs} ms without its store, if the others are ${others}`,
    async (t) => {
      const { sim, states, connect, counts } = await world()
      for (let i = 0; i < 4; i += 1) await connect()
      sim.network.links.faults('front', 'a2').delayUs = [delayUs, delayUs + 1]
      sim.network.links.faults('a2', 'front').delayUs = [delayUs, delayUs + 1]
      await sim.run(10_000)
      const checks = states.a1.checks
      states.a1.storeSilent = true
      await sim.runUntil(() => states.a1.checks > checks, 2_000)
      await sim.run(stallMs)
      t.same(counts(), { 'a1:1': 2, 'a2:1': 2 })
      await sim.run(1_500)
      t.same(counts(), { 'a1:1': 0, 'a2:1': 2 }, 'but not much longer')
    },
  )

void t.test('a backend that waits for a disk, or mostly computes, gets the whole timeout', async (t) => {
  for (const activities of [['blocked'], ['busy', 'idle']] as const) {
    const { sim, states, connect, counts } = await world()
    for (let i = 0; i < 4; i += 1) await connect()
    states.a1.silent = true
    const checks = states.a1.checks
    await sim.runUntil(() => states.a1.checks > checks, 2_000)
    for (let look = 0; look < 18; look += 1) {
      states.a1.activity = activities[look % activities.length] ?? 'idle'
      await sim.run(50)
    }
    t.same(counts(), { 'a1:1': 2, 'a2:1': 2 }, activities.join())
  }
})

void t.test('a silent backend on another machine gets the time of a busy one', async (t) => {
  const { sim, states, connect, counts } = await world({ isLocal: false })
  for (let i = 0; i < 4; i += 1) await connect()
  states.a1.silent = true
  await sim.run(10_000)
  t.same(counts(), { 'a1:1': 2, 'a2:1': 2 })
  await sim.run(2_500)
  t.same(counts(), { 'a1:1': 0, 'a2:1': 2 })
})

void t.test('a backend whose machine is cut off does not get that time', async (t) => {
  const { sim, connect, counts } = await world({ isLocal: false })
  for (let i = 0; i < 4; i += 1) await connect()
  sim.network.links.cut('front', 'a1')
  await sim.run(2_500)
  t.same(counts(), { 'a1:1': 0, 'a2:1': 2 })
})

void t.test(
  'connections that would take the last file descriptors are refused, until others close',
  async (t) => {
    // Of 240 descriptors, 210 are reserved. The others are for 15 clients and their backends.
    const { sim, connect, counts } = await world({ openFilesMax: 240 })
    const total = () => Object.values(counts()).reduce((sum, count) => sum + count)
    for (let i = 0; i < 20; i += 1) await connect()
    t.equal(total(), 15)
    t.equal(sim.logLines.filter((line) => line.includes('refuses new connections')).length, 1)
    for (const peer of ['kubectl', 'a1', 'a2']) sim.network.resetBetween('front', peer)
    await sim.run(500)
    await connect()
    t.equal(total(), 1)
  },
)

void t.test('a frozen backend keeps its connections if no other is ready', async (t) => {
  const { sim, states, connect, counts } = await world()
  for (let i = 0; i < 4; i += 1) await connect()
  states.a1.silent = true
  states.a2.silent = true
  await sim.run(15_000)
  t.same(counts(), { 'a1:1': 2, 'a2:1': 2 })
})

void t.test(
  'without clients no backend is checked, and the next client still avoids a frozen one',
  async (t) => {
    const { sim, states, connect, counts } = await world()
    await sim.run(10_000)
    const before = states.a1.checks + states.a2.checks
    await sim.run(60_000)
    t.equal(states.a1.checks + states.a2.checks, before)
    states.a1.silent = true
    for (let i = 0; i < 3; i += 1) await connect()
    t.same(counts(), { 'a1:1': 0, 'a2:1': 3 })
  },
)

void t.test('the timeout grows with latency and decays slowly', (t) => {
  const timeout = new AdaptiveTimeout()
  timeout.record(5)
  t.equal(timeout.ms, deadlinesMs.ping)
  timeout.record(800)
  t.equal(timeout.ms, 3_200)
  for (let i = 0; i < 2; i += 1) timeout.record(5)
  t.ok(timeout.ms > 1_500)
  for (let i = 0; i < 50; i += 1) timeout.record(5)
  t.equal(timeout.ms, deadlinesMs.ping)
  t.end()
})

void t.test(
  'without a quorum, apiservers keep their connections so that they can report errors',
  async (t) => {
    const { sim, states, front, connect, counts } = await world()
    for (let i = 0; i < 2; i += 1) await connect()
    states.a1.storeSilent = true
    states.a2.storeSilent = true
    await sim.run(5_000)
    t.match(front.describe(), [{ state: 'silent' }, { state: 'silent' }])
    for (let i = 0; i < 2; i += 1) await connect()
    states.a1.storeSilent = false
    await sim.run(500)
    states.a2.storeSilent = false
    await sim.run(5_000)
    t.same(counts(), { 'a1:1': 2, 'a2:1': 2 })
  },
)

void t.test('after an idle period, a frozen backend does not delay the first connection', async (t) => {
  const { sim, states, connect, counts } = await world()
  await sim.run(20_000)
  states.a1.silent = true
  await connect(deadlinesMs.ping / 2)
  t.same(counts(), { 'a1:1': 0, 'a2:1': 1 })
})

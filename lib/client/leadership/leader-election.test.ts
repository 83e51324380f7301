import t from 'tap'
import { leases } from '../../api/coordination/lease.ts'
import type { SimProcess } from '../../platform/sim/index.ts'
import { conflict } from '../../api/meta/status.ts'
import { seededRandom } from '../../platform/random.ts'
import type { ComponentClient } from '../api-client.ts'
import { type LeaderElection, runLeaderElection } from './leader-election.ts'
import { TestWorld } from '../testing/world.ts'

t.setTimeout(240_000)

interface Candidate {
  readonly name: string
  readonly process: SimProcess
  readonly election: LeaderElection
  /** True between onStartedLeading and the abort of its signal. */
  isActing: boolean
}

function candidate(world: TestWorld, name: string, wrap = (client: ComponentClient) => client): Candidate {
  const { process, client } = world.client(name)
  const self: Candidate = {
    name,
    process,
    isActing: false,
    election: runLeaderElection(process.platform, {
      client: wrap(client),
      leaseName: 'test',
      identity: name,
      onStartedLeading: ({ signal }) => {
        self.isActing = true
        signal.addEventListener('abort', () => {
          self.isActing = false
        })
      },
    }),
  }
  return self
}

const holder = (world: TestWorld) => world.api.get(leases, 'kube-system', 'test')?.spec.holderIdentity

t.test(
  'one of two candidates leads, and the other takes over as soon as it releases the Lease',
  async (t) => {
    const world = await new TestWorld(1n).serve()
    const candidates = [candidate(world, 'c1'), candidate(world, 'c2')]
    await world.until(() => candidates.some(({ isActing }) => isActing), 'a leader')
    t.equal(candidates.filter(({ isActing }) => isActing).length, 1)
    const leader = candidates.find(({ isActing }) => isActing)
    const other = candidates.find(({ isActing }) => !isActing)
    const sinceMs = world.nowMs
    await world.settle(leader?.election.close() ?? Promise.resolve())
    await world.until(() => other?.isActing === true, 'the other to lead')
    t.ok(world.nowMs - sinceMs < 6000)
    t.equal(holder(world), other?.name)
    t.equal(world.api.get(leases, 'kube-system', 'test')?.spec.leaseTransitions, 1)
  },
)

t.test('a killed leader is replaced after the lease duration, not before', async (t) => {
  const world = await new TestWorld(2n).serve()
  const first = candidate(world, 'c1')
  await world.until(() => first.isActing, 'a leader')
  const second = candidate(world, 'c2')
  await world.run(20_000)
  t.notOk(second.isActing)
  world.kill(first.process)
  const sinceMs = world.nowMs
  await world.until(() => second.isActing, 'the second to lead')
  const tookMs = world.nowMs - sinceMs
  t.ok(tookMs > 12_000 && tookMs < 21_000, `took ${tookMs} ms`)
})

t.test('a partitioned leader stops before another can lead', async (t) => {
  const world = await new TestWorld(3n).serve()
  const first = candidate(world, 'c1')
  await world.until(() => first.isActing, 'a leader')
  const second = candidate(world, 'c2')
  await world.run(5000)
  for (const server of ['a1', 'a2']) {
    world.network.links.cut('c1', server)
    world.network.links.cut(server, 'c1')
  }
  await world.until(() => !first.isActing, 'the first to stop')
  t.notOk(second.isActing)
  await world.until(() => second.isActing, 'the second to lead')
  world.network.links.healAll()
  await world.run(60_000)
  t.notOk(first.isActing)
})

t.test('a leader that was paused stops before any work that was due after its deadline', async (t) => {
  const world = await new TestWorld(7n).serve()
  const first = candidate(world, 'c1')
  await world.until(() => first.isActing, 'a leader')
  const seen: boolean[] = []
  first.process.platform.clock.setTimer(12_000, () => seen.push(first.isActing))
  world.pause(first.process)
  await world.run(20_000)
  world.resume(first.process)
  await world.run(1)
  t.same(seen, [false])
})

const leaseSeconds = (world: TestWorld) =>
  world.api.get(leases, 'kube-system', 'test')?.spec.leaseDurationSeconds ?? 0

t.test('a starved leader lengthens its Lease, which a healthy candidate honours', async (t) => {
  const world = await new TestWorld(4n).serve()
  const first = candidate(world, 'c1')
  await world.until(() => first.isActing, 'a leader')
  const second = candidate(world, 'c2')
  first.process.machine.busyLoops = 120
  await world.run(120_000)
  t.ok(first.isActing)
  t.ok(leaseSeconds(world) > 30, `${leaseSeconds(world)} s`)
  for (const server of ['a1', 'a2']) world.network.links.cut('c1', server)
  await world.until(() => !first.isActing || second.isActing, 'the first to stop', 120_000)
  t.notOk(second.isActing)
  await world.until(() => second.isActing, 'the second to lead')
  t.equal(leaseSeconds(world), 15)
})

t.test('a slow renewal lengthens the Lease only on a machine that is short of CPU', async (t) => {
  for (const slowdown of [1, 2]) {
    const world = await new TestWorld(6n).serve()
    const first = candidate(world, 'c1')
    first.process.platform.clock.slowdown = () => slowdown
    await world.run(5000)
    for (const server of world.servers) world.pause(server)
    await world.run(4000)
    for (const server of world.servers) world.resume(server)
    await world.run(3000)
    t.equal(leaseSeconds(world) > 25, slowdown > 1, `${leaseSeconds(world)} s at a slowdown of ${slowdown}`)
  }
})

t.test('a leader whose Lease was shortened without its knowledge stops in time', async (t) => {
  const world = await new TestWorld(5n).serve()
  const first = candidate(world, 'c1')
  await world.until(() => first.isActing, 'a leader')
  const { clock } = first.process.platform
  clock.slowdown = () => 30
  await world.until(() => leaseSeconds(world) > 60, 'a long Lease')
  const second = candidate(world, 'c2')
  await world.run(1000)
  clock.slowdown = () => 1
  // Its next renewal is written, but the response is lost.
  for (const server of ['a1', 'a2']) world.network.links.cut(server, 'c1')
  await world.until(() => leaseSeconds(world) === 15, 'a short Lease')
  await world.until(() => second.isActing, 'the second to lead')
  t.notOk(first.isActing)
})

t.test('a renewal that ends in a conflict extends the term only if its hedge was applied', async (t) => {
  for (const isApplied of [true, false]) {
    const world = await new TestWorld(8n).serve()
    const conflicting = (client: ComponentClient): ComponentClient => ({
      ...client,
      resource: (resource, namespace) => {
        const inner = client.resource(resource, namespace)
        const update: typeof inner.update = async (object, options) => {
          if (isApplied) await inner.update(object, options)
          throw conflict(leases, 'test')
        }
        return { ...inner, update }
      },
    })
    const first = candidate(world, 'c1', conflicting)
    await world.until(() => first.isActing, 'a leader')
    await world.run(12_000)
    t.equal(first.isActing, isApplied)
  }
})

for (const seed of [21n, 22n, 23n, 24n, 25n, 26n, 27n, 28n]) {
  t.test(
    `partitions and kills never cause two leaders, and one is eventually elected, seed ${seed}`,
    async (t) => {
      const world = await new TestWorld(seed).serve()
      const random = seededRandom(seed)
      const candidates = ['c1', 'c2', 'c3'].map((name) => candidate(world, name))
      let worst = 0
      let healFromStep = 0
      let takeovers = 0
      for (let step = 0; step < 300; step += 1) {
        const { links } = world.network
        const server = `a${random.int(2) + 1}`
        const index = random.int(3)
        const name = `c${index + 1}`
        if (random.int(6) === 0) links.cut(name, server)
        if (random.int(6) === 0) links.cut(server, name)
        if (random.int(5) === 0 && step >= healFromStep) links.healAll()
        // Only a partition that outlasts the Lease lets another candidate replace a running leader.
        const leader = candidates.find(({ isActing }) => isActing)
        if (step % 50 === 10 && leader) {
          links.healAll()
          for (const each of ['a1', 'a2']) links.cut(leader.name, each)
          healFromStep = step + 25
        }
        const known = candidates[index]
        if (random.int(40) === 0 && known) {
          world.kill(known.process)
          known.isActing = false
          candidates[index] = candidate(world, name)
        }
        for (let look = 0; look < 10; look += 1) {
          await world.run(random.int(200))
          worst = Math.max(worst, candidates.filter(({ isActing }) => isActing).length)
        }
        if (step < healFromStep && !leader && candidates.some(({ isActing }) => isActing)) takeovers += 1
      }
      t.ok(takeovers > 0, 'another took over while the leader was cut off')
      t.ok(worst <= 1, `${worst} acted at once`)
      world.network.links.healAll()
      await world.until(() => candidates.some(({ isActing }) => isActing), 'a leader in the end')
      t.same(world.violations, [])
    },
  )
}

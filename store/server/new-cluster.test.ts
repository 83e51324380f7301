/** Tests `--force-new-cluster`. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { MembershipWorld } from './membership.fixture.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

void t.test('the last of three members forces a new cluster with all acknowledged writes', async (t) => {
  const world = new MembershipWorld({ seed: 1n, members: 3 })
  const { cluster } = world
  await world.start()
  world.beginLoad()
  await cluster.world.run(10_000)
  await world.pauseLoad()
  const leader = await cluster.waitForLeader()
  const survivor = defined(
    cluster.members.find((member) => member !== leader),
    'follower',
  )
  const id = survivor.member?.id
  for (const member of cluster.members) cluster.kill(member)
  survivor.config = { forceNewCluster: true }
  await cluster.restart(survivor)
  await cluster.waitForLeader()
  t.match(await world.list(), [{ id, name: survivor.name }])
  await world.put('after', '1')
  const logged = cluster.world.logLines.filter((line) => line.includes('force-new-cluster'))
  t.match(logged, [
    /keeps its cluster id.*revision \d+ with \d+ keys/,
    /committed/,
    /permanently removing m\d \([0-9a-f]{16}\), m\d \([0-9a-f]{16}\)/,
  ])
  // Old members that come back learn of their removal and are rejected.
  const lost = cluster.members.filter((member) => member !== survivor)
  for (const member of lost) await cluster.restart(member)
  for (const member of lost) {
    const error = await cluster.settle(defined(member.member, 'lost member').removed)
    t.match(error.message, /was removed from the cluster/)
    cluster.kill(member)
  }
  // Forcing again is a no-op, and the new cluster can grow.
  cluster.kill(survivor)
  await cluster.restart(survivor)
  await cluster.waitForLeader()
  t.ok(cluster.world.logLines.some((line) => line.includes('is already the only member')))
  for (const name of ['m8', 'm9']) {
    await world.untilHealthy()
    await world.join(name)
  }
  t.same(await world.names(), [survivor.name, 'm8', 'm9'].sort())
  await world.endLoad(t)
})

void t.test('a learner can force a new cluster', async (t) => {
  const world = new MembershipWorld({ seed: 2n, members: 3 })
  const { cluster } = world
  await world.start()
  await world.untilHealthy()
  await world.change((service, respond) =>
    service.members.add({ peerUrls: ['https://m4:2380'], isLearner: true }, respond),
  )
  await world.startJoining('m4')
  await world.put('a', '1')
  await cluster.world.run(1000)
  for (const member of cluster.members) cluster.kill(member)
  const learner = world.at('m4')
  learner.config = { forceNewCluster: true, initialCluster: [] }
  await cluster.restart(learner)
  await cluster.waitForLeader()
  t.match(await world.list(), [{ name: 'm4', isLearner: false }])
  await world.put('a', '2')
  world.check(t)
})

void t.test('a member that missed the commit of a removal can force a new cluster', async (t) => {
  const world = new MembershipWorld({ seed: 4n, members: 2 })
  const { cluster } = world
  await world.start()
  await world.put('a', '1')
  await world.untilHealthy()
  const leader = await cluster.waitForLeader()
  const survivor = defined(
    cluster.members.find((member) => member !== leader),
    'follower',
  )
  const { inspect, id } = defined(leader.member, 'leader')
  const committed = () => inspect.raft.status().commitIndex
  const before = committed()
  inspect.service.members.remove(id, () => {})
  await cluster.world.runUntil(() => committed() > before, 1000, 0.05)
  cluster.kill(leader)
  t.equal(
    survivor.member?.inspect.raft.status().commitIndex,
    before,
    'it has the removal entry but not its commit',
  )
  cluster.kill(survivor)
  survivor.config = { forceNewCluster: true }
  await cluster.restart(survivor)
  await cluster.waitForLeader()
  t.match(await world.list(), [{ name: survivor.name }])
  await world.put('a', '2')
  t.same(cluster.world.violations, [])
})

void t.test('forcing a new cluster can be repeated after power loss at any point', async (t) => {
  for (let seed = 10n; seed < 18n; seed += 1n) {
    const world = new MembershipWorld({ seed, members: 3 })
    const { cluster } = world
    await world.start()
    await world.put('a', '1')
    const [survivor] = cluster.members
    if (!survivor) return
    for (const member of cluster.members) cluster.kill(member)
    survivor.config = { forceNewCluster: true }
    survivor.process = cluster.world.startProcess({ name: survivor.name, machine: survivor.process.machine })
    const starting = cluster.startMember(survivor).catch(() => {})
    await cluster.world.run(Number(seed - 10n))
    cluster.cutPower(survivor, seed)
    void starting
    await cluster.restart(survivor)
    await cluster.waitForLeader()
    await world.put('a', '2')
    t.match(await world.list(), [{ name: 'm1' }])
    world.check(t)
  }
})

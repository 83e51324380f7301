/** What is left of a cluster goes on alone, when told to. */
import t from 'tap'
import { defined } from '../../platform/assert.ts'
import { MembershipWorld } from './membership.fixture.ts'

// Whole clusters: a busy machine takes its time.
t.setTimeout(120_000)

void t.test('the last of three members starts the cluster over with all that was acknowledged', async (t) => {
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
  const said = cluster.world.logLines.filter((line) => line.includes('force-new-cluster'))
  t.match(said, [
    /keeps its cluster id.*revision \d+ with \d+ keys/,
    /committed/,
    /dropped for ever: m\d \([0-9a-f]{16}\), m\d \([0-9a-f]{16}\)/,
  ])
  // Those that were not lost after all are told so, and let in no more.
  const lost = cluster.members.filter((member) => member !== survivor)
  for (const member of lost) await cluster.restart(member)
  for (const member of lost) {
    const error = await cluster.settle(defined(member.member, 'lost member').removed)
    t.match(error.message, /was removed from the cluster/)
    cluster.kill(member)
  }
  // Told again, it does nothing; and it grows anew.
  cluster.kill(survivor)
  await cluster.restart(survivor)
  await cluster.waitForLeader()
  t.ok(cluster.world.logLines.some((line) => line.includes('is alone already')))
  for (const name of ['m8', 'm9']) {
    await world.untilHealthy()
    await world.join(name)
  }
  t.same(await world.names(), [survivor.name, 'm8', 'm9'].sort())
  await world.endLoad(t)
})

void t.test('a learner can start the cluster over', async (t) => {
  const world = new MembershipWorld({ seed: 2n, members: 3 })
  const { cluster } = world
  await world.start()
  await world.untilHealthy()
  await world.change((service, answer) =>
    service.members.add({ peerUrls: ['https://m4:2380'], isLearner: true }, answer),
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

void t.test('who had not heard that the other one was gone for good starts over, too', async (t) => {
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
    'it has the removal, and no word of the commit',
  )
  cluster.kill(survivor)
  survivor.config = { forceNewCluster: true }
  await cluster.restart(survivor)
  await cluster.waitForLeader()
  t.match(await world.list(), [{ name: survivor.name }])
  await world.put('a', '2')
  t.same(cluster.world.violations, [])
})

void t.test('a power cut at any moment of it leaves a member that can be told again', async (t) => {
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

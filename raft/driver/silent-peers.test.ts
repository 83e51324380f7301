import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { SimCluster } from './cluster.fixture.ts'

async function setUp() {
  const cluster = new SimCluster({ seed: 3n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.load(1500, 50)
  const follower = defined(
    cluster.members.find((member) => member !== leader),
    'a follower',
  )
  const reports = () => cluster.members.flatMap(({ silentPeers }) => silentPeers)
  return { cluster, leader, follower, reports }
}

void t.test('each silence of a follower is reported once, after one election timeout', async (t) => {
  const { cluster, follower, reports } = await setUp()
  for (const count of [1, 2, 3]) {
    cluster.isolate(follower)
    await cluster.load(200, 50)
    t.equal(reports().length, count - 1)
    await cluster.load(150, 50)
    t.equal(reports().length, count)
    await cluster.load(3000, 50)
    cluster.heal()
    await cluster.load(2000, 50)
    t.same(reports(), Array(count).fill(follower.member.id))
  }
})

void t.test('an idle leader reports a silent follower within 1.1 s, and no other', async (t) => {
  const { cluster, follower, reports } = await setUp()
  await cluster.world.run(20_000)
  t.same(reports(), [])
  follower.cutPower()
  await cluster.world.run(1100)
  t.same(reports(), [follower.member.id])
})

void t.test('a silent leader is reported once, as soon as its successor is elected', async (t) => {
  const { cluster, leader, reports } = await setUp()
  leader.cutPower()
  await cluster.awaitLeader()
  t.same(reports(), [leader.member.id])
  await cluster.load(3000, 50)
  t.same(reports(), [leader.member.id])
})

void t.test('a member that is killed, or hands over its leadership, is not reported', async (t) => {
  const { cluster, leader, follower, reports } = await setUp()
  void leader.node?.transferLeadership(follower.member.id)
  await cluster.load(1000, 50)
  t.equal(cluster.leader(), follower)
  follower.kill()
  await cluster.load(2000, 50)
  t.same(reports(), [])
})

void t.test('a leader that was paused briefly does not take its peers for silent', async (t) => {
  const cluster = new SimCluster({ seed: 3n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.load(1500, 50)
  const processes = cluster.members.map(({ process }) => defined(process, 'a process'))
  for (const process of processes) cluster.world.pause(process)
  await cluster.world.run(300)
  for (const process of processes) cluster.world.resume(process)
  await cluster.load(1000, 50)
  t.same(leader.silentPeers, [])
})

/** Complete members that are idle, starved, distant, or beside members of an earlier release. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import { expectList, packValue, unpackValue } from '../transport/codec.ts'
import { SimCluster, type SimRaftMember } from './cluster.fixture.ts'

t.setTimeout(120_000)

function termOf(cluster: SimCluster): number {
  return Math.max(...cluster.members.map(({ node }) => node?.status().term ?? 0))
}

/** The heartbeats per second that one follower is sent while `during` runs. */
async function heartbeatRate(leader: SimRaftMember, during: () => Promise<void>): Promise<number> {
  const { world } = leader.cluster
  const count = () => Object.values(leader.node?.activity().sent ?? {})[0]?.heartbeat ?? 0
  const before = count()
  const startMs = world.nowMs
  await during()
  return ((count() - before) * 1000) / (world.nowMs - startMs)
}

/** Freezes the leader until another is elected, and returns how long that took. */
async function failOver(cluster: SimCluster): Promise<number> {
  const { world } = cluster
  const process = defined(cluster.leader()?.process, 'a leader')
  const startMs = world.nowMs
  world.pause(process)
  await world.runUntil(() => cluster.leader() !== undefined, 60_000, 1)
  world.resume(process)
  return world.nowMs - startMs
}

function setDelay(cluster: SimCluster, delayMs: number): void {
  const names = cluster.members.map(({ member }) => member.name)
  for (const from of names)
    for (const to of names)
      cluster.world.network.links.faults(from, to).delayUs = [delayMs * 1000, delayMs * 1000 + 500]
}

/** Makes a connection carry heartbeats and their responses as 0.3.0 sends and reads them: without timing. */
function withoutTiming(connection: FrameConnection): FrameConnection {
  const send = connection.send.bind(connection)
  const strip = (cells: unknown) =>
    Array.isArray(cells) && (cells[0] === 4 || cells[0] === 5) ? cells.slice(0, 4) : cells
  connection.send = (frame) => send(packValue(expectList(unpackValue(frame)).map(strip)))
  return connection
}

void t.test('heartbeats slow down without traffic, and resume with it', async (t) => {
  const cluster = new SimCluster({ seed: 1n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.world.run(1000)
  t.equal(await heartbeatRate(leader, () => cluster.world.run(10_000)), 2.5)
  t.ok(
    (await heartbeatRate(leader, () => cluster.load(10_000, 500))) < 3,
    'two writes a second are no traffic',
  )
  t.ok((await heartbeatRate(leader, () => cluster.load(10_000, 100))) > 18, 'ten are')
  t.equal(termOf(cluster), 1)
})

void t.test('failover under traffic stays fast, however often members were frozen before', async (t) => {
  const cluster = new SimCluster({ seed: 2n, size: 3 })
  await cluster.awaitLeader()
  for (let round = 0; round < 12; round += 1) {
    await cluster.load(500, 10)
    const tookMs = await failOver(cluster)
    t.ok(tookMs < 420, `took ${tookMs} ms`)
  }
})

void t.test('failover is fast although the only other voter has just resumed', async (t) => {
  for (const isLeaderNew of [false, true])
    for (let pauseMs = 3000; pauseMs < 3100; pauseMs += 10) {
      const cluster = new SimCluster({ seed: 2n, size: 3 })
      const { world } = cluster
      const first = await cluster.awaitLeader()
      const [follower, other] = cluster.members.filter((member) => member !== first)
      const process = defined(follower?.process, 'a follower')
      await cluster.load(500, 10)
      world.pause(process)
      if (isLeaderNew) first.node?.transferLeadership(other?.member.id).catch(t.error)
      await cluster.load(pauseMs, 10)
      t.equal(cluster.leader(), isLeaderNew ? other : first)
      world.resume(process)
      await world.run(10)
      // A read makes the leader send a heartbeat, with the slowdown that it has measured.
      cluster.leader()?.node?.readIndex(() => {})
      const tookMs = await failOver(cluster)
      t.ok(tookMs < 800, `took ${tookMs} ms, after a pause of ${pauseMs} ms`)
    }
})

void t.test('an idle leader that is partitioned steps down, and is replaced, within a second', async (t) => {
  for (let offsetMs = 0; offsetMs < 400; offsetMs += 80) {
    const cluster = new SimCluster({ seed: 3n, size: 3 })
    const first = await cluster.awaitLeader()
    await cluster.world.run(2000 + offsetMs)
    cluster.isolate(first)
    await cluster.world.run(800)
    t.not(cluster.leader(), first)
    await cluster.world.run(400)
    t.notOk(first.isLeader)
  }
})

void t.test('a follower that cannot hear an idle leader does not depose it', async (t) => {
  const cluster = new SimCluster({ seed: 4n, size: 3 })
  const leader = await cluster.awaitLeader()
  const deaf = defined(
    cluster.members.find((member) => member !== leader),
    'a follower',
  )
  await cluster.world.run(2000)
  cluster.world.network.links.cut(leader.member.name, deaf.member.name)
  await cluster.world.run(10_000)
  t.equal(termOf(cluster), 1)
})

void t.test('a follower that hears every heartbeat still times out a read', async (t) => {
  const cluster = new SimCluster({ seed: 4n, size: 3, tuning: { readTimeoutMs: 1000 } })
  const leader = await cluster.awaitLeader()
  const mute = defined(
    cluster.members.find((member) => member !== leader),
    'a follower',
  )
  cluster.world.network.links.cut(mute.member.name, leader.member.name)
  const results: unknown[] = []
  mute.node?.readIndex((result) => results.push(result))
  await cluster.world.run(1200)
  t.same(results, [{ ok: false, reason: 'timeout' }])
})

void t.test(
  'members elect a leader and keep it when a round trip exceeds the election timeout',
  async (t) => {
    for (const seed of [1n, 2n, 3n]) {
      const cluster = new SimCluster({ seed, size: 3 })
      setDelay(cluster, 200)
      await cluster.awaitLeader(30_000)
      await cluster.load(3000, 100)
      const term = termOf(cluster)
      await cluster.load(20_000, 100)
      t.equal(termOf(cluster), term)
      t.ok(cluster.acknowledged.length > 200)
      setDelay(cluster, 0)
      await cluster.load(1000, 10)
      t.ok((await failOver(cluster)) < 420, 'failover is fast again once the network is')
    }
  },
)

void t.test('the timeouts follow a network that has become slow within three round trips', async (t) => {
  const cluster = new SimCluster({ seed: 1n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.load(1000, 10)
  setDelay(cluster, 100)
  await cluster.load(600, 10)
  // TCP holds back all messages for this long when it has to repeat a packet twice.
  cluster.isolate(leader)
  await cluster.load(900, 10)
  t.equal(termOf(cluster), 1)
  t.ok(leader.isLeader)
})

void t.test('a starved member costs a healthy cluster at most one election', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3 })
  const first = await cluster.awaitLeader()
  first.machine.busyLoops = 120
  await cluster.load(120_000, 1000)
  t.ok(termOf(cluster) <= 2, `term ${termOf(cluster)}`)
  t.ok(cluster.acknowledged.length > 110)
})

void t.test('starved members keep their leader, and still replace one that freezes', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3 })
  await cluster.awaitLeader()
  for (const { machine } of cluster.members) machine.busyLoops = 120
  await cluster.load(10_000, 1000)
  const term = termOf(cluster)
  await cluster.load(300_000, 1000)
  t.equal(termOf(cluster), term)
  t.ok((await failOver(cluster)) < 30_000)
})

void t.test('a leader keeps the configured interval while a member ignores its timing', async (t) => {
  const cluster = new SimCluster({ seed: 6n, size: 3 })
  const leader = await cluster.awaitLeader()
  const older = defined(
    cluster.members.find((member) => member !== leader),
    'a follower',
  )
  older.kill()
  older.start()
  const { network } = defined(older.process, 'a process').platform
  const dial = network.dialFrames.bind(network)
  network.dialFrames = async (options) => withoutTiming(await dial(options))
  await cluster.world.run(2000)
  t.equal(await heartbeatRate(leader, () => cluster.world.run(5000)), 20)
  older.kill()
  older.start()
  await cluster.world.run(2000)
  t.equal(await heartbeatRate(leader, () => cluster.world.run(10_000)), 2.5, 'until it is upgraded')
})

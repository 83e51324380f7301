/** Scenarios that do not threaten safety but could stall a cluster indefinitely. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import { RawCluster } from '../raw-cluster.fixture.ts'
import { toMemberId } from '../types.ts'
import { SimCluster, type SimRaftMember } from './cluster.fixture.ts'

t.setTimeout(120_000)

function others(cluster: SimCluster, than: SimRaftMember): readonly SimRaftMember[] {
  return cluster.members.filter((member) => member !== than)
}

void t.test('a leader is elected when each fdatasync takes 150 ms', async (t) => {
  for (const seed of [1n, 2n, 3n]) {
    const cluster = new SimCluster({ seed, size: 3 })
    const first = await cluster.awaitLeader()
    for (const { machine } of cluster.members) machine.disk.faults.syncUs = [150_000, 150_100]
    await cluster.world.run(1000)
    first.cutPower()
    t.ok(await cluster.world.runUntil(() => cluster.leader() !== undefined, 3000), cluster.describe())
  }
})

void t.test('members that pause repeatedly still elect a leader', async (t) => {
  for (const { runsMs, pausedMs } of [
    { runsMs: 90, pausedMs: 110 },
    { runsMs: 10, pausedMs: 95 },
  ]) {
    const cluster = new SimCluster({ seed: 5n, size: 3 })
    const first = await cluster.awaitLeader()
    await cluster.world.run(1000)
    first.cutPower()
    const left = others(cluster, first)
    for (let i = 0; i < 30 && !left.some((member) => member.isLeader); i += 1) {
      for (const { process } of left) cluster.world.pause(defined(process, 'process'))
      await cluster.world.run(pausedMs)
      for (const { process } of left) cluster.world.resume(defined(process, 'process'))
      await cluster.world.run(runsMs)
    }
    t.ok(cluster.leader(), cluster.describe())
  }
})

void t.test('the only member that reaches a quorum wins, even against lower ids', async (t) => {
  for (const seed of [1n, 2n, 3n]) {
    const cluster = new SimCluster({ seed, size: 5 })
    const [, , , m4, m5] = cluster.members
    const first = await cluster.awaitLeader()
    await cluster.world.run(1000)
    if (first !== m5) first.node?.transferLeadership(m5?.member.id).catch(() => {})
    await cluster.world.runUntil(() => cluster.leader() === m5, 1000)
    await cluster.world.run(1000)
    const { links } = cluster.world.network
    links.cut('m1', 'm3')
    links.cut('m3', 'm1')
    m4?.cutPower()
    m5?.cutPower()
    t.ok(await cluster.world.runUntil(() => cluster.leader() !== undefined, 10_000), cluster.describe())
  }
})

void t.test('follower reads complete when link latency exceeds the heartbeat interval', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3 })
  await cluster.awaitLeader()
  for (const { member: from } of cluster.members)
    for (const { member: to } of cluster.members)
      if (from !== to) cluster.world.network.links.faults(from.name, to.name).delayUs = [30_000, 30_500]
  await cluster.world.run(2000)
  const follower = others(cluster, defined(cluster.leader(), 'leader'))[0]
  const outcomes: string[] = []
  for (let i = 0; i < 10; i += 1) {
    follower?.node?.readIndex((result) => outcomes.push(result.ok ? 'ok' : result.reason))
    await cluster.world.run(50)
  }
  await cluster.world.run(5000)
  t.same(
    outcomes,
    Array.from({ length: 10 }, () => 'ok'),
  )
})

void t.test('forwarded commands back off during a leadership transfer', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.world.run(1000)
  const [target, requester] = others(cluster, leader)
  const node = defined(leader.node, 'leader')
  // The target lacks an entry and is paused, so the transfer stalls.
  cluster.world.pause(defined(target?.process, 'target'))
  node.propose(new Uint8Array(10))
  node.transferLeadership(target?.member.id).catch(() => {})
  await cluster.world.run(1)
  let placed = 0
  for (let i = 0; i < 100; i += 1)
    requester?.node?.proposeOrForward(new Uint8Array(1000), ({ accepted }) => {
      if (accepted) placed += 1
    })
  await cluster.world.run(1000)
  t.equal(placed, 100)
  t.ok(leader.forwardedCount < 5000, `they arrived ${leader.forwardedCount} times`)
})

void t.test('a snapshot is installed even if sending it outlasts every leader', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3, tuning: { snapshotBytesPerSecond: 1000 } })
  const leader = await cluster.awaitLeader()
  const away = defined(others(cluster, leader)[0], 'follower')
  away.kill()
  await cluster.load(6000, 5)
  away.start()
  const hasCaughtUp = () => (away.node?.status().appliedIndex ?? 0) > 1000
  for (let i = 0; i < 8 && !hasCaughtUp(); i += 1) {
    await cluster.world.runUntil(hasCaughtUp, 5000)
    const from = cluster.leader()
    const to = cluster.members.find((member) => member !== away && member !== from)
    from?.node?.transferLeadership(to?.member.id).catch(() => {})
  }
  t.ok(hasCaughtUp(), cluster.describe())
})

void t.test('a read completes when the member it is waiting for is removed', (t) => {
  const core = {
    heartbeatMs: 50,
    electionTimeoutMs: 200,
    maxMessageBytes: 1000,
    maxInflightMessages: 9,
    maxInflightBytes: 10_000,
    maxUncommittedBytes: 10_000,
    maxApplyBytes: 1000,
  }
  const one = toMemberId('1')
  const two = toMemberId('2')
  const cluster = new RawCluster({ seed: 1n, core, voters: [one, two] })
  const leader = cluster.member(one)
  const other = cluster.member(two)
  const work = (member: typeof leader) => {
    while (cluster.process(member));
    cluster.sync(member)
    while (cluster.process(member));
  }
  const deliver = () => cluster.network.splice(0).forEach((message) => cluster.deliver(message))
  const turns = () => {
    for (let i = 0; i < 10; i += 1) {
      deliver()
      work(leader)
      work(other)
    }
  }
  leader.core.campaign(0)
  turns()
  leader.core.proposeConfChange({ transition: 'auto', changes: [{ type: 'remove', id: other.id }] })
  work(leader)
  deliver()
  work(other)
  const acks = cluster.network.splice(0)
  cluster.read(leader)
  work(leader)
  t.match(cluster.network.splice(0), [{ type: 'heartbeat' }], 'the heartbeat to the peer is lost')
  acks.forEach((message) => cluster.deliver(message))
  work(leader)
  t.same(leader.core.status().confState.voters, ['1'])
  t.equal(leader.confirmedReads.length, 1)
  t.end()
})

void t.test('a leader may pause for longer during bulk work, and only then', async (t) => {
  for (const { bytes, afterMs, isKept } of [
    { bytes: 1e9, afterMs: 500, isKept: true },
    { bytes: 1e7, afterMs: 500, isKept: false },
    { bytes: 1e9, afterMs: 12_000, isKept: false },
  ]) {
    const cluster = new SimCluster({ seed: 5n, size: 3 })
    const leader = await cluster.awaitLeader()
    leader.node?.bulkWork.add(bytes)
    await cluster.world.run(afterMs)
    cluster.world.pause(defined(leader.process, 'process'))
    await cluster.world.run(1500)
    cluster.world.resume(defined(leader.process, 'process'))
    await cluster.world.run(1000)
    t.equal(cluster.leader() === leader, isKept, `${afterMs} ms after ${bytes} bytes`)
  }
})

void t.test(
  'a member that still has frames of a killed leader to read campaigns without a timeout',
  async (t) => {
    for (const seed of [1n, 2n, 3n]) {
      const cluster = new SimCluster({ seed, size: 3, tuning: { electionTimeoutMs: 4000 } })
      const first = await cluster.awaitLeader(20_000)
      const behind = defined(others(cluster, first)[0], 'a follower')
      behind.kill()
      behind.start()
      const { network, clock } = defined(behind.process, 'a process').platform
      const listen = network.listenFrames.bind(network)
      network.listenFrames = (options) =>
        listen({
          ...options,
          onConnection: (connection) => options.onConnection(readLate(connection, clock)),
        })
      await cluster.load(1000, 5)
      first.kill()
      t.ok(await cluster.world.runUntil(() => cluster.leader() !== undefined, 1500), cluster.describe())
    }
  },
)

/** Hands over each frame, and the end of the connection, 60 ms late. */
function readLate(inner: FrameConnection, clock: Clock): FrameConnection {
  const late: FrameConnection = {
    peer: inner.peer,
    remote: inner.remote,
    onFrame: () => {},
    onClose: () => {},
    send: (frame) => inner.send(frame),
    bufferedBytes: () => inner.bufferedBytes(),
    close: () => inner.close(),
  }
  inner.onFrame = (frame) => clock.setTimer(60, () => late.onFrame(frame))
  inner.onClose = (reason) => clock.setTimer(60, () => late.onClose(reason))
  return late
}

/** Tests membership changes on complete simulated members. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { MembershipWorld } from './membership.fixture.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

void t.test('a cluster grows from one member to three and five, and shrinks again, under load', async (t) => {
  const world = new MembershipWorld({ seed: 1n, members: 1 })
  await world.start()
  world.beginLoad()
  for (const name of ['m2', 'm3', 'm4', 'm5']) {
    await world.untilHealthy()
    const added = await world.join(name)
    t.match(added, { isLearner: false })
  }
  t.same(await world.names(), ['m1', 'm2', 'm3', 'm4', 'm5'])
  for (const name of ['m1', 'm2', 'm3', 'm4']) {
    await world.untilHealthy()
    await world.leave(name)
  }
  t.same(await world.names(), ['m5'])
  await world.endLoad(t)
})

void t.test('every member of three is replaced, one by one, and no acknowledged write is lost', async (t) => {
  const world = new MembershipWorld({ seed: 2n, members: 3 })
  await world.start()
  world.beginLoad()
  for (const [old, next] of [
    ['m1', 'm4'],
    ['m2', 'm5'],
    ['m3', 'm6'],
  ] as const) {
    await world.untilHealthy()
    await world.replace(old, next)
  }
  t.same(await world.names(), ['m4', 'm5', 'm6'])
  // The client was configured with only the original three members.
  await world.endLoad(t)
})

void t.test('the next leader completes a replacement', async (t) => {
  const world = new MembershipWorld({ seed: 3n, members: 3 })
  await world.start()
  await world.untilHealthy()
  const leader = await world.cluster.waitForLeader()
  const victim = defined(
    world.cluster.members.find((member) => member !== leader),
    'follower',
  )
  await world.change((service, respond) =>
    service.members.replace({ remove: world.idOf(victim), peerUrls: ['https://m4:2380'] }, respond),
  )
  t.match(await world.list(), [{}, {}, {}, {}], 'there are temporarily four members')
  world.cluster.kill(leader)
  await world.startJoining('m4')
  const isDone = () => world.listNow()?.length === 3
  t.ok(await world.cluster.world.runUntil(isDone, 20_000), JSON.stringify(world.listNow()))
  await world.cluster.restart(leader)
  await world.cluster.world.run(2000)
  t.same(
    (await world.list()).map(({ name }) => name).sort(),
    world.cluster.members.filter((each) => each !== victim).map(({ name }) => name),
  )
  t.match(
    victim.member === undefined || (await world.cluster.settle(victim.member.removed)).message,
    /m\d was removed/,
  )
  world.check(t)
})

void t.test('a joined member restarts from its directory alone', async (t) => {
  const world = new MembershipWorld({ seed: 4n, members: 1 })
  await world.start()
  await world.put('a', '1')
  const added = await world.join('m2')
  const joined = world.at('m2')
  world.cluster.kill(joined)
  joined.config = { initialCluster: [] }
  await world.cluster.restart(joined)
  t.equal(joined.member?.id, added.id)
  await world.put('a', '2')
  await world.cluster.world.run(1000)
  t.equal(joined.member?.status().revision, world.at('m1').member?.status().revision)
  world.check(t)
})

void t.test('a joining member that crashes before catching up resumes after a restart', async (t) => {
  const world = new MembershipWorld({ seed: 5n, members: 1 })
  await world.start()
  await world.put('a', '1')
  await world.change((service, respond) =>
    service.members.add({ peerUrls: ['https://m2:2380'], isLearner: true }, respond),
  )
  world.cluster.world.network.links.cut('m1', 'm2')
  const machine = world.cluster.addMachine('m2', ['m1'])
  const starting = world.cluster.startMember(machine)
  await world.cluster.world.run(500)
  world.cluster.world.network.links.healAll()
  await world.cluster.settle(starting)
  world.cluster.kill(machine)
  machine.config = { initialCluster: [] }
  await world.cluster.restart(machine)
  await world.cluster.world.run(2000)
  t.equal(machine.member?.status().revision, world.at('m1').member?.status().revision)
  t.match(await world.list(), [{}, {}])
  world.check(t)
})

void t.test("unsafe and invalid changes are rejected with etcd's codes", async (t) => {
  const world = new MembershipWorld({ seed: 6n, members: 3 })
  await world.start()
  await world.untilHealthy()
  const add = (url: string, isLearner = false) =>
    world.change((service, respond) => service.members.add({ peerUrls: [url], isLearner }, respond))
  await t.rejects(add('https://m1:2380'), { code: 'peer-url-exists' })
  await t.rejects(add('m9:2380'), { code: 'member-bad-urls' })
  await t.rejects(add('https://m9:2380/path'), { code: 'member-bad-urls' })
  const unknown = '00000000000000aa'
  const one = (requestType: 'remove' | 'promote', id: string) =>
    world.change((service, respond) => service.members[requestType](id, respond))
  await t.rejects(one('remove', unknown), { code: 'member-not-found' })
  await t.rejects(one('promote', unknown), { code: 'member-not-found' })
  await t.rejects(one('promote', world.idOf(world.at('m1'))), { code: 'member-not-learner' })
  const learner = await add('https://m4:2380', true)
  await t.rejects(add('https://m5:2380', true), { code: 'too-many-learners' })
  await t.rejects(one('promote', defined(learner.member, 'learner').id), {
    code: 'learner-not-ready',
  })
  await one('remove', defined(learner.member, 'learner').id)
  const update = (id: string, url: string) =>
    world.change((service, respond) => service.members.update(id, [url], respond))
  await t.rejects(update(unknown, 'https://m7:2380'), { code: 'member-not-found' })
  await t.rejects(update(world.idOf(world.at('m1')), 'https://m2:2380'), { code: 'peer-url-exists' })
  // With one of three members down, a fourth voter would raise the quorum above the running members.
  const leader = await world.cluster.waitForLeader()
  const [down, up] = world.cluster.members.filter((each) => each !== leader && each.name !== 'm4')
  world.cluster.kill(defined(down, 'follower'))
  await world.cluster.world.run(3000)
  await t.rejects(add('https://m8:2380'), { code: 'unhealthy' })
  await t.rejects(one('remove', world.idOf(defined(up, 'follower'))), { code: 'unhealthy' })
  const after = await one('remove', world.idOf(defined(down, 'follower')))
  t.equal(after.members.length, 2, 'the dead member can be removed')
  world.check(t)
})

void t.test('removing the last voter fails immediately, even without the strict check', async (t) => {
  const world = new MembershipWorld({ seed: 10n, members: 1, config: { strictReconfigCheck: false } })
  await world.start()
  const { clock } = defined(world.at('m1').process, 'process').platform
  const startMs = clock.monotonicMs()
  const removed = world.change((service, respond) =>
    service.members.remove(world.idOf(world.at('m1')), respond),
  )
  await t.rejects(removed, { code: 'member-not-enough-started', message: /no voter would be left/ })
  t.ok(clock.monotonicMs() - startMs < 100)
  t.same(await world.names(), ['m1'])
})

void t.test('a change requested right after the first election succeeds', async (t) => {
  const world = new MembershipWorld({ seed: 13n, members: 3, config: { strictReconfigCheck: false } })
  await world.cluster.start()
  await world.cluster.waitForLeader()
  const { members } = await world.change((service, respond) =>
    service.members.add({ peerUrls: ['https://m4:2380'], isLearner: true }, respond),
  )
  t.equal(members.length, 4)
  world.check(t)
})

void t.test('a single member with peer port 0 becomes leader', async (t) => {
  const listenPeer = { host: '127.0.0.1', port: 0 }
  const config = { listenPeer, initialCluster: [{ name: 'm1', address: listenPeer }] }
  const world = new MembershipWorld({ seed: 14n, members: 1, config })
  await world.start()
  await world.put('a', '1')
  world.check(t)
})

void t.test('an unstarted voter blocks adding another', async (t) => {
  const world = new MembershipWorld({ seed: 7n, members: 1 })
  await world.start()
  const add = (url: string) =>
    world.change((service, respond) => service.members.add({ peerUrls: [url], isLearner: false }, respond))
  await add('https://m2:2380')
  await t.rejects(add('https://m3:2380'), { code: /unavailable|timeout|member-not-enough-started|no-leader/ })
})

void t.test('a removed member reports it, exits and cannot rejoin, even with a wiped disk', async (t) => {
  const world = new MembershipWorld({ seed: 8n, members: 3 })
  await world.start()
  await world.untilHealthy()
  const leader = await world.cluster.waitForLeader()
  const [victim, other] = world.cluster.members.filter((each) => each !== leader)
  const removed = defined(victim, 'follower')
  world.cluster.world.network.links.cut(leader.name, removed.name)
  await world.cluster.world.run(200)
  const id = world.idOf(removed)
  await world.change((service, respond) => service.members.remove(id, respond))
  world.cluster.world.network.links.healAll()
  const error = await world.cluster.settle(defined(removed.member, 'removed member').removed)
  t.match(error.message, /was removed from the cluster.*cannot be reused.*--initial-cluster-state existing/)
  removed.process = world.cluster.world.startProcess({ name: removed.name, machine: removed.process.machine })
  await world.cluster.startMember(removed)
  const again = await world.cluster.settle(defined(removed.member, 'removed member').removed)
  t.match(again.message, /was removed from the cluster/)
  // Restart with an empty directory and the old flags: same member id, new store UUID.
  removed.process.machine.disk.wipe()
  removed.host.wipe()
  removed.process = world.cluster.world.startProcess({ name: removed.name, machine: removed.process.machine })
  await world.cluster.startMember(removed)
  await world.cluster.settle(defined(removed.member, 'wiped member').removed)
  t.equal(other?.member?.status().leaderId, leader.member?.id, 'it did not disrupt the cluster')
  world.check(t)
})

void t.test('joining fails with a reason if the member was not added or has the wrong token', async (t) => {
  const world = new MembershipWorld({ seed: 9n, members: 1 })
  await world.start()
  const stranger = world.cluster.addMachine('m9', ['m1'])
  await t.rejects(world.cluster.startMember(stranger), {
    message: /m9 cannot join the cluster.*lists no member with the peer URL m9:2380.*member add/,
  })
  stranger.config = { ...stranger.config, initialClusterToken: 'other' }
  await t.rejects(world.cluster.startMember(stranger), { message: /cannot join cluster/ })
  stranger.config = { initialCluster: [], initialClusterState: 'existing' }
  await t.rejects(world.cluster.startMember(stranger), { message: /names no other member/ })
})

void t.test("a member joins and restarts without the cluster's token, as in etcd", async (t) => {
  const world = new MembershipWorld({ seed: 9n, members: 1 })
  await world.start()
  const { cluster } = world
  await world.change((service, respond) =>
    service.members.add({ peerUrls: ['https://m2:2380'], isLearner: true }, respond),
  )
  const joining = cluster.addMachine('m2', ['m1'])
  joining.config = { ...joining.config, initialClusterToken: 'etcd-cluster' }
  await cluster.startMember(joining)
  cluster.kill(joining)
  await cluster.restart(joining)
  await cluster.waitUntilFormed()
  t.same(await world.names(), ['m1', 'm2'])
})

void t.test('a member that moves is dialled at its new address', async (t) => {
  const world = new MembershipWorld({ seed: 10n, members: 3 })
  await world.start()
  await world.untilHealthy()
  const leader = await world.cluster.waitForLeader()
  const moving = defined(
    world.cluster.members.find((each) => each !== leader),
    'follower',
  )
  await world.change((service, respond) =>
    service.members.update(world.idOf(moving), [`https://${moving.name}:7777`], respond),
  )
  world.cluster.kill(moving)
  moving.config = { listenPeer: { host: moving.name, port: 7777 } }
  await world.cluster.restart(moving)
  await world.put('a', '1')
  await world.cluster.world.run(1000)
  t.equal(moving.member?.status().revision, leader.member?.status().revision)
  world.check(t)
})

void t.test('a restart with another initial cluster does not change the voters', async (t) => {
  const world = new MembershipWorld({ seed: 11n, members: 3 })
  const { cluster } = world
  await world.start()
  const m1 = world.at('m1')
  cluster.cutPower(m1, 1n)
  m1.config = { initialCluster: [{ name: 'm1', address: { host: 'm1', port: 2380 } }] }
  await cluster.restart(m1)
  t.equal(m1.member?.inspect.raft.status().confState.voters.length, 3)
  await world.put('a', '1')
  await cluster.world.run(2000)
  t.equal(new Set(cluster.members.map(({ member }) => member?.status().revision)).size, 1)
  world.check(t)
})

void t.test('a member that joined finds a moved member through its flags', async (t) => {
  const world = new MembershipWorld({ seed: 13n, members: 1 })
  const { cluster } = world
  await world.start()
  await world.untilHealthy()
  await world.change((service, respond) =>
    service.members.add({ peerUrls: ['https://m2:2380'], isLearner: false }, respond),
  )
  await world.startJoining('m2')
  await world.put('a', '1')
  for (const member of cluster.members) cluster.kill(member)
  const addressOf = (name: string) => ({ host: name, port: 7777 })
  const initialCluster = ['m1', 'm2'].map((name) => ({ name, address: addressOf(name) }))
  world.at('m1').config = { initialCluster: initialCluster.slice(0, 1), listenPeer: addressOf('m1') }
  world.at('m2').config = { ...world.at('m2').config, initialCluster, listenPeer: addressOf('m2') }
  for (const member of cluster.members) await cluster.restart(member)
  await cluster.waitForLeader()
  await world.put('a', '2')
  world.check(t)
})

void t.test('a member that was down while the others moved catches up', async (t) => {
  const world = new MembershipWorld({ seed: 11n, members: 3 })
  const { cluster } = world
  await world.start()
  await world.untilHealthy()
  const behind = world.at('m3')
  cluster.kill(behind)
  for (const moving of [world.at('m1'), world.at('m2')]) {
    const address = { host: moving.name, port: 7777 }
    await cluster.waitForLeader()
    await world.change((service, respond) =>
      service.members.update(world.idOf(moving), [`https://${moving.name}:7777`], respond),
    )
    cluster.kill(moving)
    moving.config = { listenPeer: address, initialCluster: [{ name: moving.name, address }] }
    await cluster.restart(moving)
  }
  const leader = await cluster.waitForLeader()
  await world.put('a', '1')
  await cluster.restart(behind)
  await cluster.world.run(2000)
  t.equal(behind.member?.status().revision, leader.member?.status().revision)
  world.check(t)
})

void t.test(
  'a member is reached at any of its peer URLs, or at its configured address if the log is outdated',
  async (t) => {
    const world = new MembershipWorld({ seed: 12n, members: 3 })
    const { cluster } = world
    await world.start()
    await world.untilHealthy()
    const wrong = ['https://nowhere:1', 'https://m3:2380']
    await world.change((service, respond) =>
      service.members.update(world.idOf(world.at('m3')), wrong, respond),
    )
    await cluster.world.run(1000)
    // Restart all members on new ports, so that no quorum exists to record them in the log.
    for (const member of cluster.members) cluster.kill(member)
    const initialCluster = cluster.members.map(({ name }) => ({ name, address: { host: name, port: 7777 } }))
    for (const member of cluster.members)
      member.config = { initialCluster, listenPeer: { host: member.name, port: 7777 } }
    for (const member of cluster.members) await cluster.restart(member)
    await cluster.waitForLeader()
    await world.put('a', '1')
    await cluster.world.run(1000)
    t.equal(new Set(cluster.members.map(({ member }) => member?.status().revision)).size, 1)
    world.check(t)
  },
)

void t.test('leadership moves only to the named member', async (t) => {
  const world = new MembershipWorld({ seed: 11n, members: 3 })
  await world.start()
  const leader = await world.cluster.waitForLeader()
  const next = defined(
    world.cluster.members.find((each) => each !== leader),
    'follower',
  )
  const move = (id: string) =>
    world.invoke<true>((service, respond) => service.members.moveLeader(id, respond), leader)
  await t.rejects(move('00000000000000aa'), { code: 'not-leader-transferee' })
  t.equal(await move(world.idOf(next)), true)
  t.equal(next.member?.status().role, 'leader')
  await t.rejects(move(world.idOf(leader)), { code: 'not-leader' })
  t.match(leader.member?.inspect.raft.status().history.at(-1), { role: 'follower' })
  world.check(t)
})

async function twoMembers() {
  const world = new MembershipWorld({ seed: 7n, members: 2 })
  const { cluster } = world
  await world.start()
  await world.untilHealthy()
  const leader = await cluster.waitForLeader()
  const other = defined(
    cluster.members.find((member) => member !== leader),
    'follower',
  )
  return { world, cluster, leader, other }
}

void t.test('the remaining member of two becomes leader again after being killed', async (t) => {
  const { world, cluster, leader, other } = await twoMembers()
  await world.leave(other.name)
  await cluster.world.run(1000)
  cluster.kill(leader)
  await cluster.restart(leader)
  t.equal(await cluster.waitForLeader(), leader)
  await world.put('a', '1')
})

void t.test('a removed leader stays until the others know of its removal', async (t) => {
  const { world, cluster, leader, other } = await twoMembers()
  const commitOf = ({ member }: typeof leader) => member?.inspect.raft.status().commitIndex ?? 0
  const before = commitOf(leader)
  leader.member?.inspect.service.members.remove(world.idOf(leader), () => {})
  await cluster.world.runUntil(() => commitOf(leader) > before, 1000, 0.02)
  t.equal(commitOf(other), before, 'it has acknowledged the removal but does not know that it is committed')
  cluster.kill(other)
  await cluster.world.run(1000)
  await cluster.restart(other)
  await cluster.settle(defined(leader.member, 'leader').removed)
  t.equal(await cluster.waitForLeader(), other)
  await world.put('a', '1')
})

void t.test('removing a member clears its nospace alarm', async (t) => {
  const world = new MembershipWorld({ seed: 11n, members: 3 })
  const { cluster } = world
  const full = defined(cluster.members[2], 'm3')
  full.config = { quotaBackendBytes: 100_000 }
  await world.start()
  await cluster.waitUntilFormed()
  const isRaised = () => (cluster.leader()?.member?.status().alarms.length ?? 0) > 0
  for (let i = 0; i < 20 && !isRaised(); i += 1) await world.put(`k${i}`, 'x'.repeat(10_000)).catch(() => {})
  await cluster.world.runUntil(isRaised, 5000)
  await t.rejects(world.put('a', '1'), { code: 'no-space' })
  await world.untilHealthy()
  await world.leave(full.name)
  await cluster.world.runUntil(() => !isRaised(), 5000)
  await world.put('a', '2')
})

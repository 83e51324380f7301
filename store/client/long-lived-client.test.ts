/** Tests that a long-lived client survives restores and partitions. */
import t from 'tap'
import { MemoryBackendHost } from '../backend/memory/memory-backend.ts'
import { utf8Bytes, ClusterFixture, putTransaction } from '../cluster.fixture.ts'

t.setTimeout(120_000)

void t.test('a client can write to a cluster restored at the same addresses', async (t) => {
  const cluster = new ClusterFixture({ seed: 9n })
  const { world } = cluster
  await cluster.start()
  const client = cluster.client()
  await cluster.settle(client.txn(putTransaction('a', '1')))
  // Force elections so that the old cluster has the higher term.
  for (let i = 0; i < 3; i += 1) {
    const leader = await cluster.waitForLeader()
    leader.member?.transferLeadership().catch(() => {})
    await world.run(1500)
  }
  const oldTerm = cluster.leader()?.member?.status().term ?? 0
  for (const member of cluster.members) cluster.kill(member)
  for (const member of cluster.members) {
    member.config = { dataDir: '/restored', initialClusterToken: 'restored' }
    const disk = world.startProcess({
      name: `${member.name}-disk`,
      machine: world.machine(`${member.name}-disk`),
    })
    Object.assign(member, { host: new MemoryBackendHost({ clock: disk.platform.clock }) })
  }
  await Promise.all(cluster.members.map((member) => cluster.restart(member)))
  const leader = await cluster.waitForLeader()
  t.ok((leader.member?.status().term ?? 0) < oldTerm)
  await cluster.settle(client.txn(putTransaction('b', '1')))
  t.equal((await cluster.settle(client.range({ key: utf8Bytes('a') }))).count, 0)
})

void t.test('a client partitioned from only the leader writes through another member', async (t) => {
  const cluster = new ClusterFixture({ seed: 14n })
  const { links } = cluster.world.network
  await cluster.start()
  const client = cluster.client('far')
  await cluster.settle(client.txn(putTransaction('a', '1')))
  const leader = await cluster.waitForLeader()
  links.cut('far', leader.name)
  links.cut(leader.name, 'far')
  // A write in flight when the link is cut has an unknown outcome.
  await t.rejects(cluster.settle(client.txn(putTransaction('a', '2'))), { code: 'unknown-outcome' })
  for (let i = 0; i < 3; i += 1) await cluster.settle(client.txn(putTransaction('a', '3')))
  t.equal(cluster.leader(), leader)
  links.healAll()
  await cluster.world.run(3000)
  await cluster.settle(client.txn(putTransaction('a', '4')))
  t.same(cluster.world.violations, [])
})

void t.test('a past outage does not affect the routing of later writes', async (t) => {
  const cluster = new ClusterFixture({ seed: 15n })
  const { links } = cluster.world.network
  await cluster.start()
  const client = cluster.client('far')
  const leader = await cluster.waitForLeader()
  // Long enough for the client to lose the leader, but too short for it to start forwarding.
  links.cut('far', leader.name)
  links.cut(leader.name, 'far')
  await cluster.world.run(2100)
  const missing = client.txn(putTransaction('a', '1'))
  await cluster.world.run(200)
  links.healAll()
  await cluster.settle(missing)
  for (const { name: from } of cluster.members)
    for (const { name: to } of cluster.members)
      if (from !== to) links.faults(from, to).delayUs = [25_000, 25_100]
  await cluster.world.run(3000)
  t.equal(cluster.leader(), leader)
  cluster.kill(leader)
  await cluster.world.run(5)
  // These writes wait for the next leader.
  const writes = Array.from({ length: 5 }, (_, i) => client.txn(putTransaction(`k${i}`, '2')))
  await t.resolves(cluster.settle(Promise.all(writes)))
})

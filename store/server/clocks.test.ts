/** Tests that the store ignores wall-clock jumps and tolerates process stalls. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { utf8Bytes, ClusterFixture, putTransaction } from '../cluster.fixture.ts'
import type { LeaseGranted } from './leases.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const yearMs = 365 * 86_400_000

void t.test('a wall-clock jump of years does not affect leases, leadership or writes', async (t) => {
  const offsetsMs = new Map<string, number>()
  const cluster = new ClusterFixture({
    seed: 31n,
    platform: (platform, name) => {
      const { clock } = platform
      const wallMs = () => clock.wallMs() + (offsetsMs.get(name) ?? 0)
      return { ...platform, clock: { ...clock, wallMs } }
    },
  })
  await cluster.start()
  const client = cluster.client()
  const lease = await cluster.settle(client.leaseGrant(8))
  await cluster.settle(client.txn(putTransaction('leased', '1', { lease })))
  const leader = await cluster.waitForLeader()
  const grantedAtMs = cluster.world.nowMs
  const exists = async () => (await cluster.settle(client.range({ key: utf8Bytes('leased') }))).count === 1
  for (const [round, jumpMs] of [yearMs, -yearMs, 0, -2 * yearMs, 5 * yearMs].entries()) {
    for (const [i, { name }] of cluster.members.entries()) offsetsMs.set(name, jumpMs * (1 - i))
    await cluster.world.run(1000)
    await cluster.settle(client.txn(putTransaction('written', `${round}`)))
    t.ok(
      await exists(),
      `${cluster.world.nowMs - grantedAtMs} ms after the grant, with a jump of ${jumpMs} ms`,
    )
  }
  t.equal(cluster.leader(), leader)
  await cluster.world.run(grantedAtMs + 9500 - cluster.world.nowMs)
  t.notOk(await exists(), 'it expires after its eight seconds')
  t.same(cluster.world.violations, [])
})

void t.test('a leader that stalls for ten seconds becomes a follower without expiring leases', async (t) => {
  const cluster = new ClusterFixture({ seed: 32n })
  await cluster.start()
  const client = cluster.client()
  const lease = await cluster.settle(client.leaseGrant(12))
  await cluster.settle(client.txn(putTransaction('leased', '1', { lease })))
  const stalled = await cluster.waitForLeader()
  const others = cluster.members.filter((member) => member !== stalled)
  cluster.world.pause(stalled.process)
  await cluster.world.run(10_000)
  const [first] = others
  const renewed = new Promise((resolve) =>
    defined(first?.member, 'another').inspect.service.leases.keepAlive(lease, resolve),
  )
  t.match(await cluster.settle(renewed), { ttlSeconds: 12 })
  cluster.world.resume(stalled.process)
  await cluster.world.run(4000)
  t.equal(stalled.member?.status().role, 'follower')
  const elsewhere = cluster.client('reader', [stalled.name])
  const { count } = await cluster.settle(elsewhere.range({ key: utf8Bytes('leased') }))
  t.equal(count, 1, 'fourteen seconds after the grant, four after the renewal')
  t.same(cluster.world.violations, [])
})

void t.test(
  'a lease granted or renewed on any member lasts its full TTL, even after an idle period',
  async (t) => {
    const cluster = new ClusterFixture({ seed: 34n })
    await cluster.start()
    const leader = await cluster.waitForLeader()
    const away = defined(
      cluster.members.find((member) => member !== leader),
      'follower',
    )
    const { service } = defined(away.member, 'member').inspect
    const client = cluster.client()
    const exists = async () => (await cluster.settle(client.range({ key: utf8Bytes('leased') }))).count === 1
    const until = (ms: number) => cluster.world.run(ms - cluster.world.nowMs)
    await cluster.world.run(60_000)

    const grantedAtMs = cluster.world.nowMs
    const lease = await cluster.settle(
      new Promise<LeaseGranted>((resolve, reject) =>
        service.leases.grant({ ttlSeconds: 5 }, (result) =>
          result instanceof Error ? reject(result) : resolve(result),
        ),
      ),
    )
    await cluster.settle(client.txn(putTransaction('leased', '1', { lease: lease.id })))
    await until(grantedAtMs + 4950)
    t.ok(await exists(), '5 s after the grant')

    const renewedAtMs = cluster.world.nowMs
    const renewed = new Promise((resolve) => service.leases.keepAlive(lease.id, resolve))
    t.match(await cluster.settle(renewed), { ttlSeconds: 5 })
    await until(renewedAtMs + 4950)
    t.ok(await exists(), '5 s after the renewal')
    await until(renewedAtMs + 6500)
    t.notOk(await exists(), 'then it expires')
    t.same(cluster.world.violations, [])
  },
)

void t.test('members resume normally after all stall at once', async (t) => {
  const cluster = new ClusterFixture({ seed: 33n })
  await cluster.start()
  const client = cluster.client()
  await cluster.settle(client.txn(putTransaction('a', '1')))
  for (const { process } of cluster.members) cluster.world.pause(process)
  await cluster.world.run(60_000)
  for (const { process } of cluster.members) cluster.world.resume(process)
  await cluster.world.run(1500)
  const later = cluster.client('later')
  await cluster.settle(later.txn(putTransaction('b', '2')))
  t.equal((await cluster.settle(later.range({ key: utf8Bytes('a') }))).count, 1)
  t.same(cluster.world.violations, [])
})

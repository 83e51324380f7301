import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import type { AuthAction } from '../../auth/actions.ts'
import { permit } from '../../auth/auth.fixture.ts'
import { utf8Bytes, ClusterFixture, deleteOf, putTransaction } from '../../cluster.fixture.ts'

/** Starts a cluster with auth enabled and the users root and joe, who may read and write `a`. */
async function start(seed: bigint) {
  const cluster = new ClusterFixture({ seed, members: 1 })
  await cluster.start()
  const leader = defined((await cluster.waitForLeader()).member, 'leader')
  await cluster.waitUntilFormed()
  const { service } = leader.inspect
  const actions: readonly AuthAction[] = [
    { type: 'user-add', user: 'root', passwordHash: undefined },
    { type: 'user-grant-role', user: 'root', role: 'root' },
    { type: 'user-add', user: 'joe', passwordHash: undefined },
    { type: 'role-add', role: 'r' },
    { type: 'role-grant-permission', role: 'r', permission: permit('readwrite', 'a') },
    { type: 'user-grant-role', user: 'joe', role: 'r' },
    { type: 'enable' },
  ]
  for (const action of actions) {
    await cluster.settle(
      new Promise<void>((resolve) => service.replica.propose({ kind: 'auth', action }, () => resolve())),
    )
  }
  return cluster
}

void t.test("the native protocol's user is the name in the client's certificate", async (t) => {
  const cluster = await start(1n)
  const joe = cluster.client('joe')
  const root = cluster.client('root')
  const stranger = cluster.client('stranger')
  if (!joe || !root || !stranger) return
  const denied = { code: 'permission-denied' }
  t.ok((await cluster.settle(joe.txn(putTransaction('a', '1')))).succeeded)
  await t.rejects(cluster.settle(joe.txn(putTransaction('b', '1'))), denied)
  await t.rejects(cluster.settle(joe.txn(deleteOf('a', 'c'))), denied)
  await t.rejects(cluster.settle(joe.range({ key: utf8Bytes('a'), rangeEnd: utf8Bytes('\0') })), denied)
  t.equal((await cluster.settle(joe.range({ key: utf8Bytes('a') }))).count, 1)
  t.ok((await cluster.settle(root.txn(putTransaction('b', '1')))).succeeded)
  await t.rejects(cluster.settle(stranger.range({ key: utf8Bytes('a') })), denied)
  await t.rejects(cluster.settle(stranger.leaseGrant(60)), { code: 'user-not-found' })
})

void t.test('permission on one key does not allow an open-ended native watch from it', async (t) => {
  const cluster = await start(2n)
  const joe = cluster.client('joe')
  const refused = joe.watch({ key: utf8Bytes('a'), rangeEnd: utf8Bytes('\0'), startRevision: 1 })
  await t.rejects(cluster.settle(refused.read()), { code: 'permission-denied' })
  const watch = joe.watch({ key: utf8Bytes('a') })
  const first = watch.read()
  await cluster.world.run(500)
  await cluster.settle(joe.txn(putTransaction('a', '1')))
  t.match(await cluster.settle(first), { events: [{ type: 'put' }] })
})

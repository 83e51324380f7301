import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { ClusterFixture, type FixtureMember, putTransaction } from '../cluster.fixture.ts'
import { SpaceHash } from '../mvcc/space-hash.ts'
import type { Responder } from './responder.ts'
import { findDiverged } from './corruption.ts'
import type { KeySpaceHash } from './hashes.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const serviceOf = (at: FixtureMember | undefined) => defined(at?.member, 'member that runs').inspect.service

async function invoke<T>(cluster: ClusterFixture, requestType: (respond: Responder<T>) => void) {
  return cluster.settle<Parameters<Responder<T>>[0]>(new Promise((resolve) => requestType(resolve)))
}

/** Three members with a few keys. */
async function started(seed: bigint): Promise<{ cluster: ClusterFixture; follower: FixtureMember }> {
  const cluster = new ClusterFixture({ seed })
  await cluster.start()
  const leader = await cluster.waitForLeader()
  await cluster.waitUntilFormed()
  for (let i = 0; i < 20; i += 1) await put(cluster, leader, `k${i % 7}`, `${i}`)
  const follower = defined(
    cluster.members.find((member) => member !== leader),
    'follower',
  )
  return { cluster, follower }
}

const put = (cluster: ClusterFixture, at: FixtureMember, key: string, value: string) =>
  invoke(cluster, (respond) => serviceOf(at).kv.txn(putTransaction(key, value), respond))

/** Perturbs a member's hash, as if one of its records had diverged. */
function corruptHash(at: FixtureMember): void {
  const { hash } = defined(at.member, 'member').inspect.machine.state.mvcc
  if (hash instanceof SpaceHash) hash.remove(7)
}

const same = (id: string, hash = 1, compactRevision = 5) => ({ id, hash, compactRevision })

void t.test('a member is identified as diverged only if a majority of all members agrees', (t) => {
  t.same(findDiverged(same('a'), [same('b'), same('c')], 3), [])
  t.same(findDiverged(same('a'), [same('b', 2), same('c')], 3), ['b'])
  t.same(findDiverged(same('a', 2), [same('b'), same('c')], 3), ['a'])
  t.same(findDiverged(same('a'), [same('b', 2), same('c', 3)], 3), ['0000000000000000'])
  t.same(findDiverged(same('a'), [same('b', 2)], 2), ['0000000000000000'])
  t.same(findDiverged(same('a'), [same('b', 2)], 3), undefined, 'undecided without the third member')
  t.same(
    findDiverged(same('a'), [same('b', 2, 6), same('c')], 3),
    [],
    'different compact revisions are not comparable',
  )
  t.same(findDiverged(same('a'), [same('b', 2), same('c')], 5), undefined, 'two of five')
  t.end()
})

void t.test('members agree on the hash at every revision, across restarts and compaction', async (t) => {
  const { cluster, follower } = await started(51n)
  const hashes = async (revision: number) => {
    await cluster.world.run(500)
    const responses: unknown[] = []
    for (const member of cluster.members) {
      const found = await invoke<KeySpaceHash>(cluster, (respond) =>
        serviceOf(member).hashes.hashKv(revision, respond),
      )
      responses.push(found instanceof Error ? found.code : `${found.hash} ${found.compactRevision}`)
    }
    return new Set(responses)
  }
  const [at10] = await hashes(10)
  const [now] = await hashes(0)
  t.not(at10, now)
  cluster.kill(follower)
  await cluster.restart(follower)
  await cluster.world.run(1_000)
  t.same([...(await hashes(10))], [at10], 'loaded from records, then read backwards')
  const leader = defined(cluster.leader(), 'leader')
  await invoke(cluster, (respond) =>
    serviceOf(leader).compaction.compact({ revision: 15, isPhysical: true }, respond),
  )
  t.equal((await hashes(0)).size, 1)
  t.same([...(await hashes(10))], ['compacted'])
  t.same([...(await hashes(99))], ['future-revision'])
  const whole = await Promise.all(
    cluster.members.map((member) => invoke(cluster, (respond) => serviceOf(member).hashes.hash(respond))),
  )
  t.match(whole, [whole[0], whole[0], whole[0]])
  t.same(cluster.world.violations, [])
})

void t.test('the leader detects a diverged member, which stops serving', async (t) => {
  const { cluster, follower } = await started(52n)
  const id = defined(follower.member, 'member').id
  await cluster.world.run(70_000)
  t.same(follower.member?.status().alarms, [], 'no alarm is raised while the data is consistent')
  corruptHash(follower)
  await cluster.world.run(70_000)
  t.same(follower.member?.status().alarms, [`corrupt ${id}`])
  const get = { key: Uint8Array.of(1), serializable: true }
  t.match(await invoke(cluster, (respond) => serviceOf(follower).kv.range(get, respond)), { code: 'corrupt' })
  const leader = defined(cluster.leader(), 'leader')
  t.match(await put(cluster, leader, 'a', '1'), { succeeded: true })
  t.same(cluster.world.violations, [])
})

void t.test('a compaction triggers a check, and a diverged leader transfers leadership', async (t) => {
  const { cluster } = await started(53n)
  const old = defined(cluster.leader(), 'leader')
  corruptHash(old)
  await invoke(cluster, (respond) =>
    serviceOf(old).compaction.compact({ revision: 5, isPhysical: false }, respond),
  )
  await cluster.world.run(10_000)
  t.same(old.member?.status().alarms, [`corrupt ${old.member?.id}`])
  t.not(cluster.leader(), old)
  t.match(await put(cluster, defined(cluster.leader(), 'leader'), 'a', '1'), { succeeded: true })
})

void t.test('a member that restarts with different data is detected within seconds', async (t) => {
  const { cluster, follower } = await started(54n)
  await cluster.world.run(5_000)
  cluster.kill(follower)
  await cluster.restart(follower)
  corruptHash(follower)
  await cluster.world.run(5_000)
  t.same(follower.member?.status().alarms, [`corrupt ${follower.member?.id}`])
})

void t.test(
  'a member whose revision falls behind is detected, although it cannot apply its alarm',
  async (t) => {
    const { cluster, follower } = await started(55n)
    const { id, inspect } = defined(follower.member, 'member')
    const { state } = inspect.machine
    const apply = state.apply.bind(state)
    state.apply = ({ entry }, ...rest) => apply({ entry: { ...entry, kind: 'empty' } }, ...rest)
    await put(cluster, defined(cluster.leader(), 'leader'), 'a', '1')
    await cluster.world.run(65_000)
    for (const { member } of cluster.members) t.same(member?.status().alarms, [`corrupt ${id}`])
    t.same(state.alarms.list(), [])
    t.match(await put(cluster, follower, 'a', '2'), { code: 'corrupt' })
  },
)

void t.test('disarming an alarm also ends the direct report', async (t) => {
  const { cluster, follower } = await started(56n)
  corruptHash(follower)
  await cluster.world.run(65_000)
  t.match(await put(cluster, follower, 'a', '1'), { code: 'corrupt' })
  const alarm = { action: 'deactivate', alarm: 'corrupt', memberId: `${follower.member?.id}` } as const
  await invoke(cluster, (respond) => serviceOf(follower).alarms.alarm(alarm, respond))
  t.match(await put(cluster, follower, 'a', '1'), { succeeded: true })
})

void t.test('at one applied index, a different revision or compact revision is a mismatch', (t) => {
  const at = (id: string, revision = 9, compactRevision = 5) => ({ id, hash: 1, revision, compactRevision })
  t.same(findDiverged(at('a'), [at('b', 10), at('c')], 3), ['b'])
  t.same(findDiverged(at('a'), [at('b', 9, 4), at('c')], 3), ['b'])
  t.same(findDiverged(at('a'), [same('b'), same('c')], 3), [], 'older releases report no revision')
  t.end()
})

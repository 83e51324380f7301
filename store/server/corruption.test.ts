import t from 'tap'
import { defined } from '../../platform/assert.ts'
import { ClusterFixture, type FixtureMember, putOf } from '../cluster.fixture.ts'
import { SpaceHash } from '../mvcc/space-hash.ts'
import type { Answer } from './answer.ts'
import { whoDiffers } from './corruption.ts'
import type { KeySpaceHash } from './hashes.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const serviceOf = (at: FixtureMember | undefined) => defined(at?.member, 'member that runs').inspect.service

async function ask<T>(cluster: ClusterFixture, verb: (answer: Answer<T>) => void) {
  return cluster.settle<Parameters<Answer<T>>[0]>(new Promise((resolve) => verb(resolve)))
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
  ask(cluster, (answer) => serviceOf(at).kv.txn(putOf(key, value), answer))

/** Perturbs a member's hash, as if one of its records had diverged. */
function spoil(at: FixtureMember): void {
  const { hash } = defined(at.member, 'member').inspect.machine.state.mvcc
  if (hash instanceof SpaceHash) hash.remove(7)
}

const same = (id: string, hash = 1, compactRevision = 5) => ({ id, hash, compactRevision })

void t.test('a member is identified as diverged only if a majority of all members agrees', (t) => {
  t.same(whoDiffers(same('a'), [same('b'), same('c')], 3), [])
  t.same(whoDiffers(same('a'), [same('b', 2), same('c')], 3), ['b'])
  t.same(whoDiffers(same('a', 2), [same('b'), same('c')], 3), ['a'])
  t.same(whoDiffers(same('a'), [same('b', 2), same('c', 3)], 3), ['0000000000000000'])
  t.same(whoDiffers(same('a'), [same('b', 2)], 2), ['0000000000000000'])
  t.same(whoDiffers(same('a'), [same('b', 2)], 3), undefined, 'undecided without the third member')
  t.same(
    whoDiffers(same('a'), [same('b', 2, 6), same('c')], 3),
    [],
    'different compact revisions are not comparable',
  )
  t.same(whoDiffers(same('a'), [same('b', 2), same('c')], 5), undefined, 'two of five')
  t.end()
})

void t.test('members agree on the hash at every revision, across restarts and compaction', async (t) => {
  const { cluster, follower } = await started(51n)
  const hashes = async (revision: number) => {
    await cluster.world.run(500)
    const answers: unknown[] = []
    for (const member of cluster.members) {
      const found = await ask<KeySpaceHash>(cluster, (answer) =>
        serviceOf(member).hashes.hashKv(revision, answer),
      )
      answers.push(found instanceof Error ? found.code : `${found.hash} ${found.compactRevision}`)
    }
    return new Set(answers)
  }
  const [at10] = await hashes(10)
  const [now] = await hashes(0)
  t.not(at10, now)
  cluster.kill(follower)
  await cluster.restart(follower)
  await cluster.world.run(1_000)
  t.same([...(await hashes(10))], [at10], 'loaded from records, then read backwards')
  const leader = defined(cluster.leader(), 'leader')
  await ask(cluster, (answer) =>
    serviceOf(leader).compaction.compact({ revision: 15, isPhysical: true }, answer),
  )
  t.equal((await hashes(0)).size, 1)
  t.same([...(await hashes(10))], ['compacted'])
  t.same([...(await hashes(99))], ['future-revision'])
  const whole = await Promise.all(
    cluster.members.map((member) => ask(cluster, (answer) => serviceOf(member).hashes.hash(answer))),
  )
  t.match(whole, [whole[0], whole[0], whole[0]])
  t.same(cluster.world.violations, [])
})

void t.test('the leader detects a diverged member, which stops serving', async (t) => {
  const { cluster, follower } = await started(52n)
  const id = defined(follower.member, 'member').id
  await cluster.world.run(70_000)
  t.same(follower.member?.status().alarms, [], 'no alarm is raised while the data is consistent')
  spoil(follower)
  await cluster.world.run(70_000)
  t.same(follower.member?.status().alarms, [`corrupt ${id}`])
  const get = { key: Uint8Array.of(1), serializable: true }
  t.match(await ask(cluster, (answer) => serviceOf(follower).kv.range(get, answer)), { code: 'corrupt' })
  const leader = defined(cluster.leader(), 'leader')
  t.match(await put(cluster, leader, 'a', '1'), { succeeded: true })
  t.same(cluster.world.violations, [])
})

void t.test('a compaction triggers a check, and a diverged leader transfers leadership', async (t) => {
  const { cluster } = await started(53n)
  const old = defined(cluster.leader(), 'leader')
  spoil(old)
  await ask(cluster, (answer) =>
    serviceOf(old).compaction.compact({ revision: 5, isPhysical: false }, answer),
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
  spoil(follower)
  await cluster.world.run(5_000)
  t.same(follower.member?.status().alarms, [`corrupt ${follower.member?.id}`])
})

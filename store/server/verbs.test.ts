import t from 'tap'
import { defined } from '../../platform/assert.ts'
import type { StoreError } from '../client/index.ts'
import { bytes, ClusterFixture, deleteOf, type FixtureMember, putOf, text } from '../cluster.fixture.ts'
import { toKeyValue } from '../mvcc/record.ts'
import type { Answer, NotLeader } from './answer.ts'
import type { RangeAnswer } from './key-values.ts'
import type { StoreService } from './service.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const serviceOf = (at: FixtureMember | undefined): StoreService =>
  defined(at?.member, 'member that runs').inspect.service

/** Runs an operation and returns its result or error. */
async function ask<T>(
  cluster: ClusterFixture,
  verb: (answer: Answer<T>) => void,
): Promise<T | StoreError | NotLeader> {
  return cluster.settle(new Promise((resolve) => verb(resolve)))
}

async function started(options: Omit<ConstructorParameters<typeof ClusterFixture>[0], 'seed'>, seed: bigint) {
  const cluster = new ClusterFixture({ ...options, seed })
  await cluster.start()
  await cluster.waitForLeader()
  await cluster.world.run(1_000)
  const follower = cluster.members.find((member) => member !== cluster.leader())
  const leader = serviceOf(cluster.leader())
  return { cluster, leader, follower: follower ? serviceOf(follower) : leader }
}

void t.test(
  'a new cluster accepts every request type immediately, even if a member has never started',
  async (t) => {
    const cluster = new ClusterFixture({ seed: 31n })
    await Promise.all(cluster.members.slice(0, 2).map((member) => cluster.startMember(member)))
    const first = serviceOf(cluster.members[0])
    const nested = { compare: [], success: [{ type: 'txn' as const, request: putOf('a', '1') }], failure: [] }
    t.equal(first.status().level, 2)
    t.match(await ask(cluster, (answer) => first.auth.roleAdd('reader', undefined, answer)), { revision: 1 })
    t.match(await ask(cluster, (answer) => first.kv.txn(nested, answer)), { revision: 2 })
  },
)

void t.test('any member grants a lease with the requested id and TTL', async (t) => {
  const { cluster, follower, leader } = await started({}, 32n)
  const id = '00000000000000aa'
  t.match(await ask(cluster, (answer) => follower.leases.grant({ id, ttlSeconds: 10 }, answer)), {
    id,
    ttlSeconds: 10,
  })
  t.match(await ask(cluster, (answer) => leader.leases.grant({ id, ttlSeconds: 10 }, answer)), {
    code: 'lease-exists',
  })
  t.match(await ask(cluster, (answer) => leader.leases.grant({ ttlSeconds: 9e9 + 1 }, answer)), {
    code: 'lease-ttl-too-large',
  })
  t.match(
    await ask(cluster, (answer) => leader.leases.grant({ ttlSeconds: 0 }, answer)),
    { id: /^[0-7][0-9a-f]{15}$/, ttlSeconds: 2 },
    'a short TTL is raised to two seconds',
  )
  const key = putOf('a', '1', { lease: id })
  await ask(cluster, (answer) => follower.kv.txn(key, answer))
  t.match(await ask(cluster, (answer) => follower.leases.timeToLive({ id, withKeys: true }, answer)), {
    grantedTtlSeconds: 10,
    ttlSeconds: 9,
    keys: [bytes('a')],
  })
  t.match(await ask(cluster, (answer) => follower.leases.list(answer)), [/./, id])
})

void t.test('renew after revoke: every member reports a revoked lease as missing', async (t) => {
  const { cluster, leader, follower } = await started({}, 33n)
  const id = '00000000000000aa'
  await ask(cluster, (answer) => leader.leases.grant({ id, ttlSeconds: 10 }, answer))
  t.match(await ask(cluster, (answer) => follower.leases.keepAlive(id, answer)), { ttlSeconds: 10 })
  const revoked = ask(cluster, (answer) => leader.leases.revoke(id, answer))
  const renewed = ask(cluster, (answer) => leader.leases.keepAlive(id, answer))
  t.match([await revoked, await renewed], [{ revision: 1 }, { ttlSeconds: 0 }])
  t.match(await ask(cluster, (answer) => follower.leases.keepAlive(id, answer)), { ttlSeconds: 0 })
  t.match(await ask(cluster, (answer) => follower.leases.timeToLive({ id, withKeys: true }, answer)), {
    ttlSeconds: -1,
    grantedTtlSeconds: 0,
    keys: [],
  })
  t.match(await ask(cluster, (answer) => follower.leases.revoke(id, answer)), { code: 'lease-not-found' })
})

void t.test('a physical compaction responds after its records are removed', async (t) => {
  const { cluster, leader } = await started({}, 34n)
  for (let i = 0; i < 50; i += 1) await ask(cluster, (answer) => leader.kv.txn(putOf('a', `${i}`), answer))
  const before = defined(cluster.leader()?.member, 'leader').inspect.machine.state.mvcc.sizeBytes
  t.match(
    await ask(cluster, (answer) => leader.compaction.compact({ revision: 51, isPhysical: true }, answer)),
    {
      revision: 51,
    },
  )
  const { sizeBytes } = defined(cluster.leader()?.member, 'leader').inspect.machine.state.mvcc
  t.ok(sizeBytes < before / 10, `${sizeBytes} of ${before} bytes are left`)
  t.match(
    await ask(cluster, (answer) => leader.compaction.compact({ revision: 51, isPhysical: true }, answer)),
    {
      code: 'compacted',
    },
  )
})

void t.test('compacted records are removed on every member', async (t) => {
  const { cluster, leader } = await started({}, 41n)
  for (let i = 0; i < 50; i += 1) await ask(cluster, (answer) => leader.kv.txn(putOf('a', `${i}`), answer))
  await ask(cluster, (answer) => leader.compaction.compact({ revision: 51, isPhysical: false }, answer))
  const isRemoved = ({ member }: FixtureMember) =>
    member?.inspect.machine.state.mvcc.garbage.pendingCount === 0
  t.ok(await cluster.world.runUntil(() => cluster.members.every(isRemoved), 2_000))
})

void t.test(
  'a multi-page range is one response at one revision, with or without sorting and filters',
  async (t) => {
    const { cluster, leader } = await started({ members: 1 }, 35n)
    for (let i = 0; i < 25; i += 1) {
      const puts = Array.from({ length: 100 }, (_, j) => {
        const name = String(i * 100 + j).padStart(4, '0')
        return { type: 'put' as const, key: bytes(`k${name}`), value: bytes(`${9999 - (i * 100 + j)}`) }
      })
      await ask(cluster, (answer) => leader.kv.txn({ compare: [], success: puts, failure: [] }, answer))
    }
    const all = { key: bytes('k'), rangeEnd: bytes('l'), isWhole: true }
    const whole = ask(cluster, (answer) => leader.kv.range(all, answer))
    await ask(cluster, (answer) => leader.kv.txn(deleteOf('k', 'l'), answer))
    t.match(await whole, { revision: 26, count: 2500, more: false, records: { length: 2500 } })
    const sorted = await ask<RangeAnswer>(cluster, (answer) =>
      leader.kv.range(
        { ...all, revision: 26, limit: 2, minModRevision: 20, sort: { order: 'ascend', target: 'value' } },
        answer,
      ),
    )
    t.match(sorted, { count: 2500, more: true, records: { length: 2 } })
    const keys = 'records' in sorted ? sorted.records.map((record) => text(toKeyValue(record).key)) : []
    t.same(keys, ['k2499', 'k2498'])
  },
)

void t.test(
  'etcd 21636: an entry rejected by the nospace alarm still advances the applied index',
  async (t) => {
    const { cluster, leader, follower } = await started({}, 37n)
    const memberId = defined(cluster.members[0]?.member, 'member').id
    const alarm = { memberId, alarm: 'nospace' as const }
    t.same(await ask(cluster, (answer) => follower.alarms.alarm({ action: 'activate', ...alarm }, answer)), [
      { ...alarm, isAutomatic: false },
    ])
    const before = leader.status().appliedIndex
    t.match(await ask(cluster, (answer) => follower.kv.txn(putOf('a', '1'), answer)), {
      code: 'no-space',
    })
    t.match(await ask(cluster, (answer) => leader.leases.grant({ ttlSeconds: 5 }, answer)), {
      code: 'no-space',
    })
    t.match(await ask(cluster, (answer) => leader.kv.txn(deleteOf('a'), answer)), { succeeded: true })
    await cluster.world.run(500)
    for (const { member } of cluster.members) t.ok((member?.status().appliedIndex ?? 0) >= before + 3)
    t.match(leader.status().alarms, [`nospace ${memberId}`])
    t.match(
      await ask(cluster, (answer) =>
        leader.alarms.alarm({ action: 'get', memberId: '', alarm: 'none' }, answer),
      ),
      [alarm],
    )
    t.match(await ask(cluster, (answer) => leader.alarms.alarm({ action: 'deactivate', ...alarm }, answer)), [
      alarm,
    ])
    t.match(await ask(cluster, (answer) => leader.kv.txn(putOf('a', '1'), answer)), {
      succeeded: true,
    })
  },
)

void t.test('the nospace alarm is raised at the quota and clears below 90%', async (t) => {
  const { cluster, leader } = await started({ config: { quotaBackendBytes: 20_000 } }, 38n)
  const put = (key: string) => ask(cluster, (answer) => leader.kv.txn(putOf(key, 'x'.repeat(4_000)), answer))
  for (const key of ['a', 'b', 'c', 'd']) t.match(await put(key), { succeeded: true })
  t.match(await put('e'), { code: 'no-space', message: /quota/ })
  await cluster.world.run(1_000)
  t.match(leader.status().alarms, [/^nospace /])
  t.match(
    await ask(cluster, (answer) => leader.kv.txn(putOf('small', 'x'), answer)),
    { code: 'no-space' },
    'the alarm also rejects puts that would fit',
  )
  await ask(cluster, (answer) => leader.kv.txn(deleteOf('a'), answer))
  const { revision } = leader.status()
  await ask(cluster, (answer) => leader.compaction.compact({ revision, isPhysical: true }, answer))
  await cluster.world.run(15_000)
  t.same(leader.status().alarms, [])
  t.match(await put('small'), { succeeded: true })
})

void t.test(
  'an oversized put raises the alarm before failing, and the alarm stays until disarmed',
  async (t) => {
    const { cluster, follower } = await started({ config: { quotaBackendBytes: 20_000 } }, 42n)
    const alarm = { memberId: follower.status().id, alarm: 'nospace' as const }
    const atRefusal = await ask(cluster, (answer) =>
      follower.kv.txn(putOf('a', 'x'.repeat(30_000)), (result) =>
        answer([result, follower.status().alarms.length]),
      ),
    )
    t.match(atRefusal, [{ code: 'no-space' }, 1])
    await cluster.world.run(1_000)
    t.same(follower.status().alarms, [`nospace ${alarm.memberId}`])
    await ask(cluster, (answer) => follower.alarms.alarm({ action: 'deactivate', ...alarm }, answer))
    await cluster.world.run(1_000)
    t.same(follower.status().alarms, [])
    t.match(await ask(cluster, (answer) => follower.kv.txn(putOf('a', 'x'), answer)), { succeeded: true })
  },
)

void t.test('the members of a new cluster publish their names as soon as there is a leader', async (t) => {
  const cluster = new ClusterFixture({ seed: 43n })
  await cluster.start()
  const leader = serviceOf(await cluster.waitForLeader())
  await cluster.world.run(100)
  t.same(
    leader.members
      .members()
      .map(({ name }) => name)
      .sort(),
    ['m1', 'm2', 'm3'],
  )
})

void t.test('a corrupt alarm stops only the named member from serving', async (t) => {
  const { cluster, leader, follower } = await started({}, 39n)
  const memberId = follower.status().id
  const alarm = { memberId, alarm: 'corrupt' as const }
  await ask(cluster, (answer) => leader.alarms.alarm({ action: 'activate', ...alarm }, answer))
  await cluster.world.run(500)
  const get = { key: bytes('a'), serializable: true }
  t.match(await ask(cluster, (answer) => follower.kv.range(get, answer)), { code: 'corrupt' })
  t.match(await ask(cluster, (answer) => follower.kv.txn(putOf('a', '1'), answer)), {
    code: 'corrupt',
  })
  t.match(await ask(cluster, (answer) => leader.kv.txn(putOf('a', '1'), answer)), { succeeded: true })
  await ask(cluster, (answer) => leader.alarms.alarm({ action: 'deactivate', ...alarm }, answer))
  await cluster.world.run(500)
  t.match(await ask(cluster, (answer) => follower.kv.range(get, answer)), { count: 1 })
})

void t.test(
  'defragmentation responds on completion, and requests during a run share the next one',
  async (t) => {
    const { cluster, leader } = await started({ members: 1 }, 40n)
    for (let i = 0; i < 5; i += 1) await ask(cluster, (answer) => leader.kv.txn(putOf('a', `${i}`), answer))
    const all = Promise.all(
      [1, 2, 3].map(() => ask(cluster, (answer) => leader.compaction.defragment(answer))),
    )
    t.match(await all, [{ sizeBytesBefore: Number }, { sizeBytesBefore: Number }, { sizeBytesAfter: Number }])
    t.match(await ask(cluster, (answer) => leader.kv.range({ key: bytes('a') }, answer)), { count: 1 })
  },
)

import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { StoreError } from '../client/index.ts'
import {
  utf8Bytes,
  ClusterFixture,
  deleteOf,
  type FixtureMember,
  putTransaction,
  utf8Text,
} from '../cluster.fixture.ts'
import { decodeKeyValue } from '../mvcc/record.ts'
import type { Responder, NotLeader } from './responder.ts'
import type { RangeOutcome } from './key-values.ts'
import type { StoreService } from './service.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const serviceOf = (at: FixtureMember | undefined): StoreService =>
  defined(at?.member, 'member that runs').inspect.service

/** Runs an operation and returns its result or error. */
async function invoke<T>(
  cluster: ClusterFixture,
  requestType: (respond: Responder<T>) => void,
): Promise<T | StoreError | NotLeader> {
  return cluster.settle(new Promise((resolve) => requestType(resolve)))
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
    const nested = {
      compare: [],
      success: [{ type: 'txn' as const, request: putTransaction('a', '1') }],
      failure: [],
    }
    t.equal(first.status().level, 2)
    t.match(await invoke(cluster, (respond) => first.auth.roleAdd('reader', undefined, respond)), {
      revision: 1,
    })
    t.match(await invoke(cluster, (respond) => first.kv.txn(nested, respond)), { revision: 2 })
  },
)

void t.test('any member grants a lease with the requested id and TTL', async (t) => {
  const { cluster, follower, leader } = await started({}, 32n)
  const id = '00000000000000aa'
  t.match(await invoke(cluster, (respond) => follower.leases.grant({ id, ttlSeconds: 10 }, respond)), {
    id,
    ttlSeconds: 10,
  })
  t.match(await invoke(cluster, (respond) => leader.leases.grant({ id, ttlSeconds: 10 }, respond)), {
    code: 'lease-exists',
  })
  t.match(await invoke(cluster, (respond) => leader.leases.grant({ ttlSeconds: 9e9 + 1 }, respond)), {
    code: 'lease-ttl-too-large',
  })
  t.match(
    await invoke(cluster, (respond) => leader.leases.grant({ ttlSeconds: 0 }, respond)),
    { id: /^[0-7][0-9a-f]{15}$/, ttlSeconds: 2 },
    'a short TTL is raised to two seconds',
  )
  const key = putTransaction('a', '1', { lease: id })
  await invoke(cluster, (respond) => follower.kv.txn(key, respond))
  t.match(await invoke(cluster, (respond) => follower.leases.timeToLive({ id, withKeys: true }, respond)), {
    grantedTtlSeconds: 10,
    ttlSeconds: 9,
    keys: [utf8Bytes('a')],
  })
  t.match(await invoke(cluster, (respond) => follower.leases.list(respond)), [/./, id])
})

void t.test('renew after revoke: every member reports a revoked lease as missing', async (t) => {
  const { cluster, leader, follower } = await started({}, 33n)
  const id = '00000000000000aa'
  await invoke(cluster, (respond) => leader.leases.grant({ id, ttlSeconds: 10 }, respond))
  t.match(await invoke(cluster, (respond) => follower.leases.keepAlive(id, respond)), { ttlSeconds: 10 })
  const revoked = invoke(cluster, (respond) => leader.leases.revoke(id, respond))
  const renewed = invoke(cluster, (respond) => leader.leases.keepAlive(id, respond))
  t.match([await revoked, await renewed], [{ revision: 1 }, { ttlSeconds: 0 }])
  t.match(await invoke(cluster, (respond) => follower.leases.keepAlive(id, respond)), { ttlSeconds: 0 })
  t.match(await invoke(cluster, (respond) => follower.leases.timeToLive({ id, withKeys: true }, respond)), {
    ttlSeconds: -1,
    grantedTtlSeconds: 0,
    keys: [],
  })
  t.match(await invoke(cluster, (respond) => follower.leases.revoke(id, respond)), {
    code: 'lease-not-found',
  })
})

void t.test('a physical compaction responds after its records are removed', async (t) => {
  const { cluster, leader } = await started({}, 34n)
  for (let i = 0; i < 50; i += 1)
    await invoke(cluster, (respond) => leader.kv.txn(putTransaction('a', `${i}`), respond))
  const before = defined(cluster.leader()?.member, 'leader').inspect.machine.state.mvcc.sizeBytes
  t.match(
    await invoke(cluster, (respond) =>
      leader.compaction.compact({ revision: 51, isPhysical: true }, respond),
    ),
    {
      revision: 51,
    },
  )
  const { sizeBytes } = defined(cluster.leader()?.member, 'leader').inspect.machine.state.mvcc
  t.ok(sizeBytes < before / 10, `${sizeBytes} of ${before} bytes are left`)
  t.match(
    await invoke(cluster, (respond) =>
      leader.compaction.compact({ revision: 51, isPhysical: true }, respond),
    ),
    {
      code: 'compacted',
    },
  )
})

void t.test('compacted records are removed on every member', async (t) => {
  const { cluster, leader } = await started({}, 41n)
  for (let i = 0; i < 50; i += 1)
    await invoke(cluster, (respond) => leader.kv.txn(putTransaction('a', `${i}`), respond))
  await invoke(cluster, (respond) => leader.compaction.compact({ revision: 51, isPhysical: false }, respond))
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
        return {
          type: 'put' as const,
          key: utf8Bytes(`k${name}`),
          value: utf8Bytes(`${9999 - (i * 100 + j)}`),
        }
      })
      await invoke(cluster, (respond) => leader.kv.txn({ compare: [], success: puts, failure: [] }, respond))
    }
    const all = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), isWhole: true }
    const whole = invoke(cluster, (respond) => leader.kv.range(all, respond))
    await invoke(cluster, (respond) => leader.kv.txn(deleteOf('k', 'l'), respond))
    t.match(await whole, { revision: 26, count: 2500, more: false, records: { length: 2500 } })
    const sorted = await invoke<RangeOutcome>(cluster, (respond) =>
      leader.kv.range(
        { ...all, revision: 26, limit: 2, minModRevision: 20, sort: { order: 'ascend', target: 'value' } },
        respond,
      ),
    )
    t.match(sorted, { count: 2500, more: true, records: { length: 2 } })
    const keys =
      'records' in sorted ? sorted.records.map((record) => utf8Text(decodeKeyValue(record).key)) : []
    t.same(keys, ['k2499', 'k2498'])
  },
)

void t.test(
  'etcd 21636: an entry rejected by the nospace alarm still advances the applied index',
  async (t) => {
    const { cluster, leader, follower } = await started({}, 37n)
    const memberId = defined(cluster.members[0]?.member, 'member').id
    const alarm = { memberId, alarm: 'nospace' as const }
    t.same(
      await invoke(cluster, (respond) => follower.alarms.alarm({ action: 'activate', ...alarm }, respond)),
      [{ ...alarm, isAutomatic: false }],
    )
    const before = leader.status().appliedIndex
    t.match(await invoke(cluster, (respond) => follower.kv.txn(putTransaction('a', '1'), respond)), {
      code: 'no-space',
    })
    t.match(await invoke(cluster, (respond) => leader.leases.grant({ ttlSeconds: 5 }, respond)), {
      code: 'no-space',
    })
    t.match(await invoke(cluster, (respond) => leader.kv.txn(deleteOf('a'), respond)), { succeeded: true })
    await cluster.world.run(500)
    for (const { member } of cluster.members) t.ok((member?.status().appliedIndex ?? 0) >= before + 3)
    t.match(leader.status().alarms, [`nospace ${memberId}`])
    t.match(
      await invoke(cluster, (respond) =>
        leader.alarms.alarm({ action: 'get', memberId: '', alarm: 'none' }, respond),
      ),
      [alarm],
    )
    t.match(
      await invoke(cluster, (respond) => leader.alarms.alarm({ action: 'deactivate', ...alarm }, respond)),
      [alarm],
    )
    t.match(await invoke(cluster, (respond) => leader.kv.txn(putTransaction('a', '1'), respond)), {
      succeeded: true,
    })
  },
)

void t.test('the nospace alarm is raised at the quota and clears below 90%', async (t) => {
  const { cluster, leader } = await started({ config: { quotaBackendBytes: 20_000 } }, 38n)
  const put = (key: string) =>
    invoke(cluster, (respond) => leader.kv.txn(putTransaction(key, 'x'.repeat(4_000)), respond))
  for (const key of ['a', 'b', 'c', 'd']) t.match(await put(key), { succeeded: true })
  t.match(await put('e'), { code: 'no-space', message: /quota/ })
  await cluster.world.run(1_000)
  t.match(leader.status().alarms, [/^nospace /])
  t.match(
    await invoke(cluster, (respond) => leader.kv.txn(putTransaction('small', 'x'), respond)),
    { code: 'no-space' },
    'the alarm also rejects puts that would fit',
  )
  await invoke(cluster, (respond) => leader.kv.txn(deleteOf('a'), respond))
  const { revision } = leader.status()
  await invoke(cluster, (respond) => leader.compaction.compact({ revision, isPhysical: true }, respond))
  await cluster.world.run(15_000)
  t.same(leader.status().alarms, [])
  t.match(await put('small'), { succeeded: true })
})

void t.test(
  'an oversized put raises the alarm before failing, and the alarm stays until disarmed',
  async (t) => {
    const { cluster, follower } = await started({ config: { quotaBackendBytes: 20_000 } }, 42n)
    const alarm = { memberId: follower.status().id, alarm: 'nospace' as const }
    const atRefusal = await invoke(cluster, (respond) =>
      follower.kv.txn(putTransaction('a', 'x'.repeat(30_000)), (result) =>
        respond([result, follower.status().alarms.length]),
      ),
    )
    t.match(atRefusal, [{ code: 'no-space' }, 1])
    await cluster.world.run(1_000)
    t.same(follower.status().alarms, [`nospace ${alarm.memberId}`])
    await invoke(cluster, (respond) => follower.alarms.alarm({ action: 'deactivate', ...alarm }, respond))
    await cluster.world.run(1_000)
    t.same(follower.status().alarms, [])
    t.match(await invoke(cluster, (respond) => follower.kv.txn(putTransaction('a', 'x'), respond)), {
      succeeded: true,
    })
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
  await invoke(cluster, (respond) => leader.alarms.alarm({ action: 'activate', ...alarm }, respond))
  await cluster.world.run(500)
  const get = { key: utf8Bytes('a'), serializable: true }
  t.match(await invoke(cluster, (respond) => follower.kv.range(get, respond)), { code: 'corrupt' })
  t.match(await invoke(cluster, (respond) => follower.kv.txn(putTransaction('a', '1'), respond)), {
    code: 'corrupt',
  })
  t.match(await invoke(cluster, (respond) => leader.kv.txn(putTransaction('a', '1'), respond)), {
    succeeded: true,
  })
  await invoke(cluster, (respond) => leader.alarms.alarm({ action: 'deactivate', ...alarm }, respond))
  await cluster.world.run(500)
  t.match(await invoke(cluster, (respond) => follower.kv.range(get, respond)), { count: 1 })
})

void t.test(
  'defragmentation responds on completion, and requests during a run share the next one',
  async (t) => {
    const { cluster, leader } = await started({ members: 1 }, 40n)
    for (let i = 0; i < 5; i += 1)
      await invoke(cluster, (respond) => leader.kv.txn(putTransaction('a', `${i}`), respond))
    const all = Promise.all(
      [1, 2, 3].map(() => invoke(cluster, (respond) => leader.compaction.defragment(respond))),
    )
    t.match(await all, [{ sizeBytesBefore: Number }, { sizeBytesBefore: Number }, { sizeBytesAfter: Number }])
    t.match(await invoke(cluster, (respond) => leader.kv.range({ key: utf8Bytes('a') }, respond)), {
      count: 1,
    })
  },
)

void t.test('a routine compaction does not delay the replacement of a frozen leader', async (t) => {
  const { cluster, leader, follower } = await started({}, 41n)
  // Write as many revisions as an apiserver compacts after five minutes of 80 writes a second.
  const success = Array.from({ length: 100 }, (_, key) => putTransaction(`${key}`, '').success).flat()
  for (let count = 0; count < 240; count += 1)
    await invoke(cluster, (respond) => leader.kv.txn({ compare: [], success, failure: [] }, respond))
  const { revision } = leader.status()
  t.match(
    await invoke(cluster, (respond) => leader.compaction.compact({ revision, isPhysical: true }, respond)),
    { revision },
  )
  await cluster.world.run(1_000)
  const { term } = follower.status()
  cluster.world.pause(defined(cluster.leader(), 'leader').process)
  t.ok(await cluster.world.runUntil(() => follower.status().term > term, 1_500))
  t.equal(leader.replica.raft.slowdown, 1, 'which is what its clients stretch their timeouts by')
})

import { createHash } from 'node:crypto'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { CrashPoints } from '../../lib/platform/sim/index.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { permit } from '../auth/auth.fixture.ts'
import { utf8Bytes, ClusterFixture, deleteOf, putTransaction, utf8Text } from '../cluster.fixture.ts'
import { crashingHost } from '../crash-backend.fixture.ts'
import type { StoreState } from '../machine/apply.ts'
import { toKeyText } from '../mvcc/key.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { backendKeyOf } from '../mvcc/record.ts'
import type { RandomAccessFile } from './bolt-reader.ts'
import { restoreSnapshot, type RestoreOptions } from './snapshot-restore.ts'
import { readSnapshotStatus } from './snapshot-status.ts'
import { writeSnapshot } from './snapshot-writer.ts'

const lease = '00000000000000aa'
const bump = 1_000_000

/** A store with history: versions, tombstones, a lease, a compaction, users. */
function someStore(): Real {
  const real = new Real()
  real.command({ kind: 'lease-grant', id: lease, ttlMs: 60_000 })
  for (let index = 0; index < 300; index += 1) real.txn(putTransaction(`k${index % 100}`, `v${index}`))
  real.txn(deleteOf('k7'))
  real.txn(putTransaction('leased', 'x', { lease }))
  const both = [...putTransaction('both1', '1').success, ...putTransaction('both2', '2').success]
  real.txn({ compare: [], success: both, failure: [] })
  real.command({ kind: 'compact', revision: 150 })
  const users = [
    { type: 'user-add', user: 'root', passwordHash: 'hash' },
    { type: 'user-add', user: 'cert', passwordHash: undefined },
    { type: 'role-add', role: 'r' },
    { type: 'role-grant-permission', role: 'r', permission: permit('readwrite', 'a', '\0') },
    { type: 'user-grant-role', user: 'cert', role: 'r' },
  ] as const
  for (const action of users) real.command({ kind: 'auth', action })
  return real
}

function fileOf(real: Real, corruption: (bytes: Uint8Array) => void = () => {}): RandomAccessFile {
  let data = new Uint8Array(0)
  const steps = writeSnapshot(
    {
      state: real.state,
      path: 'test',
      snapshot: { read: (recordId) => real.records.get(toKeyText(backendKeyOf(recordId))), close: () => {} },
    },
    {
      write: (chunk, position) => {
        const grown = new Uint8Array(Math.max(data.length, position + chunk.length))
        grown.set(data)
        grown.set(chunk, position)
        data = grown
      },
    },
  )
  for (let step = steps.next(); !step.done; step = steps.next());
  const whole = new Uint8Array(Buffer.concat([data, createHash('sha256').update(data).digest()]))
  corruption(whole)
  return {
    path: '/snap.db',
    sizeBytes: whole.length,
    read: (position, length) => whole.slice(position, position + length),
  }
}

function optionsOf(cluster: ClusterFixture, source: RandomAccessFile, at = 0): RestoreOptions {
  const member = defined(cluster.members[at], 'member')
  return {
    source,
    directory: '/data',
    host: member.host,
    name: member.name,
    memberNames: cluster.members.map(({ name }) => name),
    clusterToken: 'token',
    bumpRevision: bump,
    skipHashCheck: false,
  }
}

async function restoreAll(cluster: ClusterFixture, source: RandomAccessFile): Promise<void> {
  for (const [at, { process }] of cluster.members.entries()) {
    await cluster.settle(restoreSnapshot(process.platform, optionsOf(cluster, source, at)))
  }
}

const liveKeys = (state: StoreState) => state.mvcc.keysIn({ start: '', end: undefined })

void t.test('three restored members form a new cluster with the same data', async (t) => {
  const real = someStore()
  const cluster = new ClusterFixture({ seed: 1n })
  await restoreAll(cluster, fileOf(real))
  await cluster.start()
  const leader = await cluster.waitForLeader()
  const client = cluster.client()
  const all = await cluster.settle(client.range({ key: utf8Bytes('\0'), rangeEnd: utf8Bytes('\0') }))
  t.strictSame(
    all.kvs.map(({ key, value, modRevision, createRevision, version }) => [
      utf8Text(key),
      utf8Text(value),
      modRevision,
      createRevision,
      version,
    ]),
    liveKeys(real.state).map((key) => {
      const head = real.state.mvcc.head(key)
      const found = real.range(utf8Bytes(key), undefined, 0).lines[0] ?? ''
      const value = found.slice(key.length + 1, found.indexOf(' create'))
      return [key, value, head.modRevision, head.createRevision, head.version]
    }),
  )
  t.equal(all.revision, real.state.mvcc.revision + bump)
  const { state } = defined(leader.member, 'leader').inspect.machine
  t.strictSame(state.auth.contents(), real.state.auth.contents())
  t.strictSame(state.keysOfLease(lease), ['leased'])
  const put = await cluster.settle(client.txn(putTransaction('new', 'x')))
  t.equal(put.revision, all.revision + 1)
})

void t.test('revisions from the old cluster are reported as compacted', async (t) => {
  const real = someStore()
  const cluster = new ClusterFixture({ seed: 2n, members: 1 })
  await restoreAll(cluster, fileOf(real))
  await cluster.start()
  await cluster.waitForLeader()
  const client = cluster.client()
  // Include revisions that the old cluster wrote after the snapshot.
  for (const startRevision of [real.state.mvcc.revision, real.state.mvcc.revision + 500]) {
    const watch = client.watch({ key: utf8Bytes('k1'), startRevision })
    await t.rejects(cluster.settle(watch.read()), { code: 'compacted' })
  }
  const old = client.range({ key: utf8Bytes('k1'), revision: real.state.mvcc.revision })
  await t.rejects(cluster.settle(old), { code: 'compacted' })
})

void t.test('a watch from the reported revision receives later changes', async (t) => {
  const cluster = new ClusterFixture({ seed: 5n, members: 1 })
  await restoreAll(cluster, fileOf(someStore()))
  await cluster.start()
  await cluster.waitForLeader()
  const client = cluster.client()
  const { revision } = await cluster.settle(client.range({ key: utf8Bytes('k1') }))
  const watch = client.watch({ key: utf8Bytes('k1'), startRevision: revision })
  await cluster.world.run(100)
  await cluster.settle(client.txn(putTransaction('k1', 'later')))
  const batch = await cluster.settle(watch.read())
  t.match(batch?.events, [{ kv: { modRevision: revision + 1 } }])
  t.equal(batch?.events.length, 1)
  t.same(cluster.world.violations, [])
})

void t.test('a restored lease expires with its keys, and the state survives a restart', async (t) => {
  const cluster = new ClusterFixture({ seed: 3n, members: 1 })
  await restoreAll(cluster, fileOf(someStore()))
  await cluster.start()
  const leader = await cluster.waitForLeader()
  cluster.kill(leader)
  await cluster.restart(leader)
  await cluster.waitForLeader()
  const client = cluster.client()
  t.equal((await cluster.settle(client.range({ key: utf8Bytes('leased') }))).count, 1)
  await cluster.world.run(75_000)
  t.equal((await cluster.settle(client.range({ key: utf8Bytes('leased') }))).count, 0)
  t.equal((await cluster.settle(client.range({ key: utf8Bytes('k1') }))).count, 1)
})

void t.test(
  'a digest mismatch is rejected before anything is written, unless the check is skipped',
  async (t) => {
    const source = fileOf(someStore(), (bytes) => {
      bytes[bytes.length - 40] = 0xff
    })
    const cluster = new ClusterFixture({ seed: 4n, members: 1 })
    const { process } = defined(cluster.members[0], 'member')
    const restore = (more: Partial<RestoreOptions>) =>
      cluster.settle(restoreSnapshot(process.platform, { ...optionsOf(cluster, source), ...more }))
    await t.rejects(restore({}), { message: /\/snap\.db at offset \d+: the SHA-256 of the data is/ })
    t.strictSame(process.platform.disk.list('/data'), [])
    const bare = { ...source, sizeBytes: source.sizeBytes - 32 }
    await t.rejects(restore({ source: bare }), { message: /no SHA-256 at the end.*--skip-hash-check/ })
    t.match(await restore({ source: bare, skipHashCheck: true }), { records: 304 })
  },
)

void t.test('a directory that is not empty is refused', async (t) => {
  const cluster = new ClusterFixture({ seed: 5n, members: 1 })
  const { process } = defined(cluster.members[0], 'member')
  process.platform.disk.makeDirectory('/data')
  process.platform.disk.replaceFile('/data/precious', utf8Bytes('x'))
  const restored = restoreSnapshot(process.platform, optionsOf(cluster, fileOf(someStore())))
  await t.rejects(cluster.settle(restored), { message: /\/data: it is not empty \(it holds precious\)/ })
})

void t.test('a member cannot start from an interrupted restore', async (t) => {
  const cluster = new ClusterFixture({ seed: 6n, members: 1 })
  const member = defined(cluster.members[0], 'member')
  void restoreSnapshot(member.process.platform, optionsOf(cluster, fileOf(someStore())))
  await cluster.world.runUntil(() => member.process.platform.disk.exists('/data/checkpoint'), 10_000)
  cluster.kill(member)
  await t.rejects(cluster.restart(member), { message: /no identity file but holds/ })
})

void t.test('status reports revision, keys and size, and rejects a corrupt file', (t) => {
  const { platform } = defined(new ClusterFixture({ seed: 7n }).members[0], 'member').process
  const real = someStore()
  const source = fileOf(real)
  t.match(complete(readSnapshotStatus(platform.crypto, source)), {
    revision: real.state.mvcc.revision,
    // 304 records, 1 lease, 2 auth keys, 2 users, 1 role, the cluster version and 5 meta keys.
    totalKeys: 304 + 1 + 2 + 2 + 1 + 1 + 5,
    totalBytes: source.sizeBytes - 32,
    hasDigest: true,
  })
  for (let at = 100; at < source.sizeBytes; at += 4_999) {
    const damaged = fileOf(real, (bytes) => {
      bytes[at] = (bytes[at] ?? 0) ^ 1
    })
    t.throws(
      () => complete(readSnapshotStatus(platform.crypto, damaged)),
      { name: 'SnapshotFileError' },
      `byte ${at}`,
    )
  }
  t.end()
})

/** Restores a member, cuts power at crash point `crashAt`, and describes the outcome of the next start. */
async function restoreAndCrash(
  source: RandomAccessFile,
  crashAt: number | undefined,
): Promise<{ readonly effects: readonly string[]; readonly outcome: string }> {
  const cluster = new ClusterFixture({ seed: 9n, members: 1 })
  const member = defined(cluster.members[0], 'member')
  const points = new CrashPoints(crashAt, () => cluster.cutPower(member, BigInt(crashAt ?? 0)))
  points.arm()
  const { platform } = member.process
  let isEnded = false
  restoreSnapshot(
    { ...platform, disk: points.disk(platform.disk) },
    { ...optionsOf(cluster, source), host: crashingHost(member.host, points) },
  )
    .catch((error: unknown) => {
      if (!points.isDown) throw error
    })
    .finally(() => {
      isEnded = true
    })
  await cluster.world.runUntil(() => isEnded || points.isDown, 20_000, 1)
  if (!points.isDown) cluster.cutPower(member, 0n)
  try {
    await cluster.restart(member)
    await cluster.waitForLeader()
    const { kvs, revision } = await cluster.settle(
      cluster.client().range({ key: utf8Bytes('\0'), rangeEnd: utf8Bytes('\0') }),
    )
    return { effects: points.effects, outcome: `${kvs.length} keys at ${revision}` }
  } catch (error) {
    return { effects: points.effects, outcome: error instanceof Error ? error.message : String(error) }
  }
}

void t.test(
  'power loss at any step of a restore leaves a complete, rejected or empty directory',
  async (t) => {
    const source = fileOf(someStore())
    const { effects, outcome: whole } = await restoreAndCrash(source, undefined)
    t.match(whole, /^102 keys at 1000\d+$/)
    t.ok(effects.length > 15, `${effects.length} effects`)
    let refused = 0
    for (const [i, effect] of effects.entries()) {
      const { outcome } = await restoreAndCrash(source, i + 1)
      if (/it has no identity file but holds .*Use an empty directory/.test(outcome)) refused += 1
      // An empty directory starts as a new member.
      else if (outcome !== whole && outcome !== '0 keys at 1')
        t.fail(`before effect ${i + 1}, ${effect}: ${outcome}`)
    }
    t.ok(refused > effects.length / 2, `${refused} of ${effects.length} were refused`)
  },
)

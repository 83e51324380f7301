/**
 * From release 0.1.0 to this one: its data directories, its frames, and a cluster that is restarted member by
 * member. What goes, and what does not go back, is said in docs/decisions/upgrades.md.
 */
import { unpack } from 'msgpackr'
import t from 'tap'
import { defined } from '../platform/assert.ts'
import { silentLog } from '../platform/log.ts'
import { createNodeClock } from '../platform/node/clock.ts'
import { createNodeCrypto } from '../platform/node/crypto.ts'
import { createNodeDisk } from '../platform/node/disk.ts'
import type { WireMessage } from '../raft/message.ts'
import { decodeMessages, encodeMessages } from '../raft/transport/codec.ts'
import { decodeAnswer, decodeHello, encodeHello } from '../raft/transport/handshake.ts'
import { toMemberId } from '../raft/types.ts'
import { createLevelHost } from './backend/level/level-backend.ts'
import { type KeyValue, type StoreClient, StoreError } from './client/index.ts'
import { bytes, ClusterFixture, type FixtureMember, putOf } from './cluster.fixture.ts'
import { decodeFrame, encodeFrame } from './command.ts'
import { openStoreMachine } from './machine-boot.ts'
import { toKeyValue } from './mvcc/record.ts'
import { appliedKey } from './state-on-backend.ts'
import { backendOf, type Ending, filesOf, fromHex, layOut, release, toHex } from './release.fixture.ts'

// Whole clusters: a busy machine takes its time.
t.setTimeout(120_000)

const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }

function lineOf(kv: KeyValue): string {
  const { createRevision, modRevision, version, lease } = kv
  return [toHex(kv.key), toHex(kv.value), createRevision, modRevision, version, lease ?? '-'].join(' ')
}

const wanted = release.picture.kvs.map(({ key, value, create, mod, version, lease }) =>
  [key, value, create, mod, version, lease ?? '-'].join(' '),
)

/** The three members of the old cluster on pretended machines, not started yet. */
async function oldCluster(seed: bigint, ending: Ending): Promise<ClusterFixture> {
  const cluster = new ClusterFixture({
    seed,
    config: { initialClusterToken: 'upgrade', raftTuning: { snapshotEntries: 40, catchUpEntries: 20 } },
    // Member ids are digests: the pretended ones are others.
    powers: (powers) => ({ ...powers, crypto: createNodeCrypto() }),
  })
  for (const member of cluster.members) {
    for (const [path, content] of filesOf(ending, member.name)) {
      if (!path.startsWith('db-')) member.process.powers.disk.replaceFile(`/data/${path}`, content)
    }
    const { generation, entries } = await backendOf(ending, member.name)
    const backend = await member.host.open(generation, { onFailure: () => {} })
    backend.write(entries.map(([key, value]) => ({ key, value })))
    await cluster.settle(new Promise((resolve) => backend.checkpoint(resolve)))
    await backend.close()
  }
  return cluster
}

async function linesOf(cluster: ClusterFixture, member: FixtureMember): Promise<readonly string[]> {
  const client = cluster.client(`reader ${member.name}`, [member.name])
  const { kvs } = await cluster.settle(client.range(everything))
  await client.close()
  return kvs.map(lineOf)
}

/** Puts the same again for as long as the outcome is not known. */
async function putUntilKnown(client: StoreClient, key: string): Promise<void> {
  for (let tries = 0; tries < 3; tries += 1) {
    try {
      await client.txn(putOf(key, 'written while one is away'))
      return
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'unknown-outcome') throw error
    }
  }
}

for (const ending of ['clean', 'killed'] as const) {
  void t.test(
    `three ${ending} data directories of 0.1.0 are opened without loss, and written to`,
    async (t) => {
      const cluster = await oldCluster(1n, ending)
      await cluster.start()
      for (const member of cluster.members) t.same(await linesOf(cluster, member), wanted, member.name)
      const client = cluster.client()
      const put = await cluster.settle(client.txn(putOf('new', '1')))
      t.equal(put.revision, release.picture.revision + 1)
      const history = client.range({ ...everything, revision: release.picture.compactRevision - 1 })
      await t.rejects(cluster.settle(history), { code: 'compacted' }, 'what was compacted stays so')
      await cluster.settle(client.leaseRevoke(release.picture.lease))
      const after = await cluster.settle(client.range({ key: bytes('leased/'), rangeEnd: bytes('leased0') }))
      t.same(after.kvs, [], 'a lease of the old release still holds its keys, and lets them go')
      t.same(cluster.world.violations, [])
    },
  )
}

void t.test('a member opens its own LevelDB of 0.1.0 in place', async (t) => {
  const { directory, remove } = layOut('clean', 'm1')
  const host = createLevelHost({ directory, clock: createNodeClock() })
  const powers = { disk: createNodeDisk(), log: silentLog, fatal: () => {} }
  const machine = await openStoreMachine(powers, { directory, host })
  const { records } = machine.state.mvcc.range({
    range: { start: '', end: undefined },
    limit: 0,
    revision: 0,
    isKeysOnly: false,
    isCountOnly: false,
    skipsCount: false,
  })
  t.same(
    records.map((record) => lineOf(toKeyValue(record))),
    wanted,
  )
  t.equal(machine.state.mvcc.revision, release.picture.revision)
  await machine.close()
  remove()
})

void t.test(
  'restarted one by one, with power cuts in between, the cluster keeps everything and serves',
  async (t) => {
    const cluster = await oldCluster(2n, 'killed')
    await cluster.start()
    const client = cluster.client()
    for (const [round, member] of cluster.members.entries()) {
      cluster.cutPower(member, BigInt(round))
      await cluster.settle(putUntilKnown(client, `round ${round}`))
      await cluster.restart(member)
      await cluster.world.run(1000)
    }
    const found = await cluster.settle(client.range(everything))
    t.same(
      found.kvs.map(lineOf).filter((line) => wanted.includes(line)),
      wanted,
    )
    t.equal(found.count, wanted.length + 3)
    t.same(cluster.world.violations, [])
  },
)

const ends = { from: toMemberId('00000000000000aa'), to: toMemberId('00000000000000bb') }
/** Messages that 0.1.0 knows: what is sent to it must be these bytes. */
void t.test('every message of 0.1.0 is understood, and is written as 0.1.0 would write it', async (t) => {
  for (const [type, hex] of Object.entries(release.frames.messages)) {
    const decoded: readonly WireMessage[] = decodeMessages(fromHex(hex), ends)
    t.equal(decoded[0]?.type, type)
    t.equal(toHex(encodeMessages(decoded)), hex, `${type}, again`)
  }
})

void t.test('a greeting of 0.1.0 is understood as level 1, and ours begins with what it reads', async (t) => {
  for (const [hex, channel] of [
    [release.frames.hello, 'raft'],
    [release.frames.helloSnapshot, 'snapshot'],
  ] as const) {
    const hello = decodeHello(fromHex(hex))
    t.match(hello, { clusterId: 'c0ffee', ...ends, storeUuid: 's-1', channel, level: 1 })
    // msgpack: an array of seven cells becomes one of eight; the seven stay as they were, and 0.1.0 reads seven.
    t.ok(toHex(encodeHello(hello)).slice(2).startsWith(hex.slice(2)))
  }
  t.throws(() => decodeAnswer(fromHex(release.frames.refusal)), { message: 'no' })
})

void t.test('every command of 0.1.0 is read, and written so that its msgpack reads the same', async (t) => {
  for (const [kind, hex] of Object.entries(release.frames.commands)) {
    const frame = decodeFrame(fromHex(hex))
    t.equal(frame.commands[0]?.kind, kind)
    // Lengths and numbers may take wider forms of msgpack than 0.1.0 chose; it reads them by the same library.
    t.same(unpack(encodeFrame(frame)), unpack(fromHex(hex)), `${kind}, again`)
  }
})

/** The format that release 0.1.0 looks at before anything else, in the state that goes with each batch. */
async function formatOf(cluster: ClusterFixture, member: FixtureMember): Promise<unknown> {
  await cluster.settle(defined(member.member, member.name).close())
  member.member = undefined
  const [generation = ''] = await member.host.list()
  const backend = await member.host.open(generation, { onFailure: () => {} })
  const point = defined(backend.get(appliedKey), 'the applied state')
  await backend.close()
  // A CRC32C, then msgpack.
  const cells: unknown = unpack(point.subarray(4))
  return Array.isArray(cells) ? cells[0] : undefined
}

/** What 0.1.0 could not apply. */
const nested = {
  compare: [],
  success: [{ type: 'txn' as const, request: putOf('nested', '1') }],
  failure: [],
}

void t.test(
  'once all members are of this release, 0.1.0 would refuse their data by the format’s number',
  async (t) => {
    const cluster = new ClusterFixture({ seed: 9n })
    await cluster.start()
    const client = cluster.client()
    await cluster.settle(client.txn(putOf('a', '1')))
    await cluster.world.run(3000)
    await cluster.settle(client.txn(nested))
    await cluster.world.run(200)
    // In the words of 0.1.0: "the applied state in … has format 2, which is not known here".
    for (const member of cluster.members) t.equal(await formatOf(cluster, member), 2, member.name)
    t.same(cluster.world.violations, [])
  },
)

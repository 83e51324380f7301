/**
 * Tests compatibility with cluster level 1 data and frames, and level upgrades (docs/decisions/upgrades.md).
 */
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { toHex } from '../lib/platform/encoding/hex.ts'
import { silentLog } from '../lib/platform/log.ts'
import { createNodeClock } from '../lib/platform/node/clock.ts'
import { createNodeCrypto } from '../lib/platform/node/crypto.ts'
import { createNodeDisk } from '../lib/platform/node/disk.ts'
import { CrashPoints } from '../lib/platform/sim/index.ts'
import type { WireMessage } from '../raft/message.ts'
import { decodeRaftMessages, encodeRaftMessages } from '../raft/transport/codec.ts'
import { toMemberId } from '../raft/types.ts'
import { createLevelHost } from './backend/level/level-backend.ts'
import { type KeyValue, type StoreClient, StoreError } from './client/index.ts'
import { utf8Bytes, ClusterFixture, type FixtureMember, putTransaction } from './cluster.fixture.ts'
import { crashingHost } from './crash-backend.fixture.ts'
import {
  releasedBackendOf,
  type ShutdownKind,
  filesOf,
  fromHex,
  layOut,
  releasedData,
} from './level-1.fixture.ts'
import { openStoreMachine } from './machine/boot.ts'
import { levelOfRelease, levelToRaise } from './machine/cluster-level.ts'
import { decodeFrame, encodeFrame } from './machine/command.ts'
import type { StoreMachine } from './machine/state-machine.ts'
import { apply, MachineFixture, fixtureConfState, entryOf } from './machine/state-machine.fixture.ts'
import { allRecordKeys, decodeKeyValue } from './mvcc/record.ts'
import { isBlock } from './records/block.ts'
import { readRange } from './txn/read-range.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }

function lineOf(kv: KeyValue): string {
  const { createRevision, modRevision, version, lease } = kv
  return [toHex(kv.key), toHex(kv.value), createRevision, modRevision, version, lease ?? '-'].join(' ')
}

const wanted = releasedData.picture.kvs.map(({ key, value, create, mod, version, lease }) =>
  [key, value, create, mod, version, lease ?? '-'].join(' '),
)

/** Loads the old cluster's three members onto simulated machines, without starting them. */
async function oldCluster(seed: bigint, ending: ShutdownKind): Promise<ClusterFixture> {
  const cluster = new ClusterFixture({
    seed,
    config: { initialClusterToken: 'upgrade', raftTuning: { snapshotEntries: 40, catchUpEntries: 20 } },
    // Member ids are hashes, so they match the old data only with real crypto.
    platform: (platform) => ({ ...platform, crypto: createNodeCrypto() }),
  })
  for (const member of cluster.members) {
    for (const [path, content] of filesOf(ending, member.name)) {
      if (!path.startsWith('db-')) member.process.platform.disk.replaceFile(`/data/${path}`, content)
    }
    const { database, entries } = await releasedBackendOf(ending, member.name)
    const backend = await member.host.open(database, { onFailure: () => {} })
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

function linesIn({ state }: StoreMachine): readonly string[] {
  return readRange(state.mvcc, everything).records.map((record) => lineOf(decodeKeyValue(record)))
}

/** Retries a put while its outcome is unknown. */
async function putUntilKnown(client: StoreClient, key: string): Promise<void> {
  for (let tries = 0; tries < 3; tries += 1) {
    try {
      await client.txn(putTransaction(key, 'written while one is away'))
      return
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'unknown-outcome') throw error
    }
  }
}

for (const ending of ['clean', 'killed'] as const) {
  void t.test(`three ${ending} level 1 data directories open without loss and accept writes`, async (t) => {
    const cluster = await oldCluster(1n, ending)
    await cluster.start()
    for (const member of cluster.members) t.same(await linesOf(cluster, member), wanted, member.name)
    const client = cluster.client()
    const put = await cluster.settle(client.txn(putTransaction('new', '1')))
    t.equal(put.revision, releasedData.picture.revision + 1)
    const history = client.range({ ...everything, revision: releasedData.picture.compactRevision - 1 })
    await t.rejects(cluster.settle(history), { code: 'compacted' }, 'the compaction is preserved')
    await cluster.settle(client.leaseRevoke(releasedData.picture.lease))
    const after = await cluster.settle(
      client.range({ key: utf8Bytes('leased/'), rangeEnd: utf8Bytes('leased0') }),
    )
    t.same(after.kvs, [], 'a lease from the old release still owns and deletes its keys')
    t.same(cluster.world.violations, [])
  })
}

void t.test('a member opens its own LevelDB of level 1 in place', async (t) => {
  const { directory, remove } = layOut('clean', 'm1')
  const host = createLevelHost({ directory, clock: createNodeClock() })
  const platform = { disk: createNodeDisk(), log: silentLog, fatal: () => {} }
  const machine = await openStoreMachine(platform, { directory, host })
  t.same(linesIn(machine), wanted)
  t.equal(machine.state.mvcc.revision, releasedData.picture.revision)
  await machine.close()
  remove()
})

void t.test('the cluster keeps its data and serves through rolling restarts and power loss', async (t) => {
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
})

const ends = { from: toMemberId('00000000000000aa'), to: toMemberId('00000000000000bb') }
void t.test('every level 1 message decodes and re-encodes to the same bytes', async (t) => {
  for (const [type, hex] of Object.entries(releasedData.frames.messages)) {
    const decoded: readonly WireMessage[] = decodeRaftMessages(fromHex(hex), ends)
    t.equal(decoded[0]?.type, type)
    t.equal(toHex(encodeRaftMessages(decoded)), hex, `${type}, again`)
  }
})

void t.test('every level 1 command decodes and re-encodes to the same bytes', async (t) => {
  for (const [kind, hex] of Object.entries(releasedData.frames.commands)) {
    const frame = decodeFrame(fromHex(hex))
    const isRetired = kind === 'announce'
    t.equal(frame.commands[0]?.kind, isRetired ? 'tick' : kind)
    if (!isRetired) t.equal(toHex(encodeFrame(frame)), hex, `${kind}, again`)
  }
})

void t.test('power loss at any step of the conversion loses no data', async (t) => {
  const { database, entries } = await releasedBackendOf('clean', 'm1')
  const checkpoint = defined(filesOf('clean', 'm1').get('checkpoint'), 'checkpoint file')
  const convert = async (crashAt: number | undefined, seed: number) => {
    const fixture = new MachineFixture(BigInt(seed))
    const { platform } = fixture.process
    platform.disk.makeDirectory('/data')
    platform.disk.syncDirectory('/')
    platform.disk.replaceFile('/data/checkpoint', checkpoint)
    const backend = await fixture.host.open(database, { onFailure: () => {} })
    backend.write(entries.map(([key, value]) => ({ key, value })))
    backend.checkpoint(() => {})
    await fixture.world.run(100)
    fixture.host.kill()
    const points = new CrashPoints(crashAt, () => {})
    points.arm()
    const options = { directory: '/data', host: crashingHost(fixture.host, points) }
    openStoreMachine({ ...platform, disk: points.disk(platform.disk) }, options).catch((error: unknown) => {
      if (!points.isDown) t.error(error)
    })
    await fixture.world.run(100)
    const machine = await fixture.crash(seed)
    t.same(linesIn(machine), wanted, `before effect ${crashAt}`)
    return { machine, effects: points.effects }
  }
  const { machine, effects } = await convert(undefined, 0)
  t.ok(effects.length >= 4, effects.join('; '))
  for await (const batch of machine.backend.scan(allRecordKeys))
    t.ok(batch.every(([, value]) => isBlock(value)))
  for (let crashAt = 1; crashAt <= effects.length + 1; crashAt += 1) {
    for (const seed of [1, 2, 3]) await convert(crashAt, seed)
  }
})

void t.test(
  'the leader raises the level once all members, including learners, have announced it',
  async (t) => {
    const before = levelOfRelease - 1
    const status = (peerLevels: Readonly<Record<string, number>>) => ({
      role: 'leader' as const,
      confState: { ...fixtureConfState, voters: [ends.from], learners: [ends.to] },
      peerLevels: { [ends.from]: levelOfRelease, ...peerLevels },
    })
    const ready = status({ [ends.to]: levelOfRelease })
    t.equal(levelToRaise(before, status({})), undefined)
    t.equal(levelToRaise(before, status({ [ends.to]: before })), undefined)
    t.equal(levelToRaise(before, { ...ready, role: 'follower' }), undefined)
    t.equal(levelToRaise(before, ready), levelOfRelease)
    t.equal(levelToRaise(levelOfRelease, ready), undefined)
  },
)

void t.test('a member halts on an unsupported level in the log or on disk', async (t) => {
  const fixture = new MachineFixture(1n)
  const machine = await fixture.open()
  const level = levelOfRelease + 1
  t.throws(() => apply(machine, [entryOf(1, [{ kind: 'raise-level', level }])]), { message: /newer release/ })
  const restarted = await fixture.kill()
  apply(restarted, [entryOf(1, [{ kind: 'tick' }])])
  restarted.state.level = level
  await fixture.checkpoint(restarted)
  await t.rejects(fixture.kill(), { message: /newer release/ })
})

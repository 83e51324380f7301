/** Tests for past etcd bugs involving snapshots, stalled disks and leases. See store/README.md. */
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { SimWorld } from '../lib/platform/sim/index.ts'
import { complete } from '../lib/platform/async/slices.ts'
import { type ConfState, toLogIndex, toMemberId, toTerm } from '../raft/index.ts'
import { MemoryBackendHost } from './backend/memory/memory-backend.ts'
import { utf8Bytes, ClusterFixture, type FixtureMember, putTransaction } from './cluster.fixture.ts'
import { openStoreMachine } from './machine/boot.ts'
import { encodeFrame } from './machine/command.ts'
import type { StoreMachine } from './machine/state-machine.ts'
import { showKeyValue } from './mvcc/real.fixture.ts'
import { decodeKeyValue } from './mvcc/record.ts'
import { encodeTxn } from './txn/txn-codec.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

/** With only four appends in flight, a member cannot catch up from those buffered during a partition. */
const smallLogs = {
  raftTuning: { snapshotEntries: 20, catchUpEntries: 10, walSegmentBytes: 4096, maxInflightMessages: 4 },
}

/** Partitions a member from its peers but not from its clients. */
function isolate(cluster: ClusterFixture, member: FixtureMember): void {
  for (const { name } of cluster.members) {
    if (name === member.name) continue
    cluster.world.network.links.cut(name, member.name)
    cluster.world.network.links.cut(member.name, name)
  }
}

async function follower(cluster: ClusterFixture): Promise<FixtureMember> {
  const leader = await cluster.waitForLeader()
  return defined(
    cluster.members.find((member) => member !== leader),
    'follower',
  )
}

void t.test(
  'etcd 8411: a watcher receives all missed events after its member installs a snapshot',
  async (t) => {
    const cluster = new ClusterFixture({ seed: 21n, config: smallLogs })
    await cluster.start()
    const away = await follower(cluster)
    const others = cluster.members.filter((member) => member !== away).map(({ name }) => name)
    const writer = cluster.client('writer', others)
    const watcher = cluster.client('watcher', [away.name])
    const watch = watcher.watch({ key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), startRevision: 2 })
    const seen: number[] = []
    const reading = (async () => {
      for (let batch = await watch.read(); batch; batch = await watch.read()) {
        seen.push(...batch.events.map(({ kv }) => kv.modRevision))
      }
    })()
    await cluster.settle(writer.txn(putTransaction('k0', '0')))
    await cluster.world.run(300)
    isolate(cluster, away)
    for (let i = 1; i < 80; i += 1) await cluster.settle(writer.txn(putTransaction(`k${i % 5}`, `${i}`)))

    cluster.world.network.links.healAll()
    await cluster.world.runUntil(() => away.member?.status().revision === 81, 10_000)
    await cluster.world.run(1000)
    t.same(await away.host.list(), ['db-2'], 'a snapshot was installed during the watch')
    watch.cancel()
    await cluster.settle(reading)
    t.same(
      seen,
      Array.from({ length: 80 }, (_, i) => i + 2),
    )
    t.same(cluster.world.violations, [])
  },
)

void t.test(
  'etcd 15247, 13527, 14338: a leader with a stalled disk cannot expire leases renewed elsewhere',
  async (t) => {
    const cluster = new ClusterFixture({ seed: 22n })
    await cluster.start()
    const client = cluster.client()
    const lease = await cluster.settle(client.leaseGrant(5))
    await cluster.settle(client.txn(putTransaction('leased', '1', { lease })))
    const old = await cluster.waitForLeader()
    old.process.machine.disk.faults.syncUs = [600_000_000, 600_000_001]
    const stalledAtMs = cluster.world.nowMs
    const moved = await cluster.world.runUntil(() => {
      const leader = cluster.leader()
      return leader !== undefined && leader !== old
    }, 3000)
    t.ok(moved, `a new leader took over ${cluster.world.nowMs - stalledAtMs} ms after the disk stalled`)
    t.not(old.member?.status().role, 'leader')
    const others = cluster.members.filter((member) => member !== old)
    for (let second = 0; second < 9; second += 1) {
      await cluster.world.run(1000)
      for (const { member } of others) member?.inspect.service.leases.keepAlive(lease, () => {})
    }
    const away = cluster.client(
      'reader',
      others.map(({ name }) => name),
    )
    const found = await cluster.settle(away.range({ key: utf8Bytes('leased') }))
    t.equal(found.count, 1, 'the lease survives although its TTL has passed on the old leader')
    t.same(cluster.world.violations, [])
  },
)

const confState: ConfState = {
  voters: [toMemberId('00000000000000aa')],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

/** A state machine on a simulated machine, driven directly by the test. */
class Fixture {
  readonly world = new SimWorld(1n)
  readonly host = new MemoryBackendHost({
    clock: this.world.startProcess({ name: 'disk', machine: this.world.machine('disk') }).platform.clock,
  })
  #startCount = 0

  open(): Promise<StoreMachine> {
    this.#startCount += 1
    this.host.kill()
    const { platform } = this.world.startProcess({
      name: `life ${this.#startCount}`,
      machine: this.world.machine('m'),
    })
    return openStoreMachine(platform, { directory: '/data', host: this.host })
  }

  fill(machine: StoreMachine, to: number, value: string): void {
    for (let index = machine.state.index + 1; index <= to; index += 1) {
      const request = encodeTxn(putTransaction(`k${index % 5}`, `${value} ${index}`))
      const data = encodeFrame({ leaseClockMs: index, commands: [{ kind: 'txn', request }] })
      const entry = { index: toLogIndex(index), term: toTerm(1), kind: 'normal' as const, data }
      complete(machine.apply([index === 1 ? { entry, confState } : { entry }]))
    }
  }

  /** Starts installing a snapshot of `from`. `ended` receives the outcome. */
  install(machine: StoreMachine, from: StoreMachine): { ended: Error | 'well' | undefined } {
    const outcome: { ended: Error | 'well' | undefined } = { ended: undefined }
    const reader = from.openSnapshot()
    const writer = machine.beginInstall(reader.meta)
    for (let chunk = reader.read(300); chunk; chunk = reader.read(300)) writer.write(chunk)
    reader.close()
    writer.finish((error) => {
      outcome.ended = error ?? 'well'
    })
    return outcome
  }
}

function dumpState({ state }: StoreMachine): string {
  const all = { range: { start: '', end: undefined }, limit: 0, revision: 0 }
  const { records } = state.mvcc.range({ ...all, isKeysOnly: false, isCountOnly: false, skipsCount: false })
  return `${state.index} ${state.mvcc.revision}: ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`
}

void t.test(
  'etcd 18055: a second snapshot right after the first replaces it and survives a crash',
  async (t) => {
    const source = new Fixture()
    const from = await source.open()
    source.fill(from, 20, 'first')
    const fixture = new Fixture()
    const machine = await fixture.open()
    fixture.fill(machine, 3, 'own')
    const first = fixture.install(machine, from)
    await fixture.world.runUntil(() => first.ended !== undefined, 1000, 1)
    source.fill(from, 40, 'second')
    const second = fixture.install(machine, from)
    await fixture.world.runUntil(() => second.ended !== undefined, 1000, 1)
    t.same([first.ended, second.ended], ['well', 'well'])
    t.equal(dumpState(machine), dumpState(from))
    t.equal(dumpState(await fixture.open()), dumpState(from))
    t.same(await fixture.host.list(), ['db-3'])
    t.same(fixture.world.violations, [])
  },
)

void t.test('etcd 20271: a checkpoint concurrent with a snapshot install corrupts neither', async (t) => {
  const source = new Fixture()
  const from = await source.open()
  source.fill(from, 30, 'theirs')
  // A checkpoint takes 5 ms here, so these start before, during and after the install's checkpoint.
  for (const startMs of [0, 1, 2, 4, 6, 9]) {
    const fixture = new Fixture()
    const machine = await fixture.open()
    fixture.fill(machine, 5, 'own')
    const checkpoints: (Error | undefined)[] = []
    if (startMs === 0) machine.checkpoint((error) => checkpoints.push(error))
    const install = fixture.install(machine, from)
    await fixture.world.run(startMs)
    if (startMs > 0) machine.checkpoint((error) => checkpoints.push(error))
    await fixture.world.runUntil(() => install.ended !== undefined && checkpoints.length > 0, 1000, 1)
    t.same([install.ended, checkpoints], ['well', [undefined]], `${startMs} ms after the install began`)
    t.ok(machine.durableIndex() >= 30, `durable up to ${machine.durableIndex()}`)
    t.equal(dumpState(await fixture.open()), dumpState(from))
    t.same(await fixture.host.list(), ['db-2'])
    t.same(fixture.world.violations, [])
  }
})

/**
 * Cuts power before each disk operation of a snapshot install (receiving, verifying, writing the WAL marker,
 * switching, removing the old state) and checks that the member recovers.
 */
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { CrashPoints } from '../lib/platform/sim/index.ts'
import { ClusterFixture, type FixtureMember, putTransaction } from './cluster.fixture.ts'
import { crashingHost } from './crash-backend.fixture.ts'
import { showKeyValue } from './mvcc/real.fixture.ts'
import { decodeKeyValue } from './mvcc/record.ts'

// Dozens of cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

class InstallRun {
  readonly points: CrashPoints
  readonly cluster: ClusterFixture
  #points: CrashPoints | undefined

  constructor(crashAt: number | undefined) {
    this.points = new CrashPoints(crashAt, () => this.cluster.cutPower(this.away, BigInt(crashAt ?? 0)))
    this.points.arm()
    this.cluster = new ClusterFixture({
      seed: 7n,
      config: {
        raftTuning: { snapshotEntries: 8, catchUpEntries: 2, walSegmentBytes: 1024, snapshotChunkBytes: 512 },
      },
      platform: (platform, name) =>
        name === 'm3' && this.#points ? { ...platform, disk: this.#points.disk(platform.disk) } : platform,
      backend: (host, name) => (name === 'm3' && this.#points ? crashingHost(host, this.#points) : host),
    })
  }

  get away(): FixtureMember {
    return defined(this.cluster.members[2], 'm3')
  }

  /** Stops m3 and writes until it is behind the compacted log. */
  async prepare(): Promise<void> {
    const { cluster } = this
    await cluster.start()
    const client = cluster.client('client', ['m1', 'm2'])
    for (let i = 0; i < 4; i += 1) await cluster.settle(client.txn(putTransaction(`k${i}`, 'before')))
    await cluster.world.run(100)
    cluster.kill(this.away)
    for (let i = 0; i < 25; i += 1) await cluster.settle(client.txn(putTransaction(`k${i % 5}`, `${i}`)))
    await client.close()
    await cluster.world.run(300)
  }

  /** Restarts m3 and runs until it catches up or loses power. */
  async begin(): Promise<void> {
    this.#points = this.points
    const { world } = this.cluster
    this.away.process = world.startProcess({ name: 'm3', machine: this.away.process.machine })
    this.cluster.startMember(this.away).catch((error: unknown) => {
      if (!this.points.isDown) throw error
    })
    await world.runUntil(() => this.points.isDown || this.hasAll, 5000, 1)
    // The old state is removed a little later.
    if (!this.points.isDown) await world.run(20)
  }

  /** Restarts m3 without faults. */
  async again(): Promise<void> {
    this.#points = undefined
    await this.cluster.restart(this.away)
    await this.cluster.world.runUntil(() => this.hasAll, 5000, 1)
    await this.cluster.world.run(20)
  }

  get hasAll(): boolean {
    const [first, , third] = this.cluster.members.map(({ member }) => member?.status().appliedIndex)
    return first !== undefined && first === third
  }

  dumpOf(at: FixtureMember): string {
    const { mvcc } = defined(at.member, at.name).inspect.machine.state
    const all = { range: { start: '', end: undefined }, limit: 0, revision: 0 }
    const { records } = mvcc.range({ ...all, isKeysOnly: false, isCountOnly: false, skipsCount: false })
    return `${mvcc.revision}: ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`
  }

  /** Describes any inconsistency on m3. */
  async problem(): Promise<string | undefined> {
    if (this.cluster.world.violations.length > 0) return JSON.stringify(this.cluster.world.violations)
    const [first, , third] = this.cluster.members
    const wanted = this.dumpOf(defined(first, 'm1'))
    const found = this.dumpOf(defined(third, 'm3'))
    if (found !== wanted) return `${found} instead of ${wanted}`
    const databases = await this.away.host.list()
    return databases.length === 1 ? undefined : `it keeps ${databases.join(', ')}`
  }
}

void t.test(
  'etcd 14685, 20271: a member recovers from power loss at every step of a snapshot install',
  async (t) => {
    const counting = new InstallRun(undefined)
    await counting.prepare()
    await counting.begin()
    t.equal(await counting.problem(), undefined)
    const { effects } = counting.points
    t.comment(`${effects.length} effects: ${effects.join(', ')}`)
    for (const [i, effect] of effects.entries()) {
      const run = new InstallRun(i + 1)
      await run.prepare()
      await run.begin()
      if (!run.points.isDown) t.fail(`effect ${i + 1}, ${effect}, was not reached`)
      await run.again()
      const problem = await run.problem()
      if (problem !== undefined) t.fail(`before effect ${i + 1}, ${effect}: ${problem}`)
    }
    for (const [what, pattern] of [
      ['a fresh database', /^open db-2/],
      ['received records', /^batch to db-2/],
      ['its flush', /^checkpointed db-2/],
      ['the switch', /rename .*checkpoint.new/],
      ['the removal of the old state', /^remove db-1/],
      ['the WAL reset', /^write .*wal$/],
    ] as const) {
      t.ok(
        effects.some((effect) => pattern.test(effect)),
        `${what} was covered`,
      )
    }
  },
)

void t.test('a member with a full disk installs its snapshot once space is available', async (t) => {
  const run = new InstallRun(undefined)
  await run.prepare()
  run.away.host.setFull(true)
  await run.again()
  t.notOk(run.hasAll)
  run.away.host.setFull(false)
  await run.cluster.world.runUntil(() => run.hasAll, 10_000, 10)
  await run.cluster.world.run(20)
  t.equal(await run.problem(), undefined)
})

/**
 * Cuts power before each storage operation of a workload: every disk write, sync, rename and removal, and
 * every backend batch and checkpoint. Any data that is not durable may be lost. After restarting, the member
 * must match one that ran the same commands without crashing.
 */
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { CrashPoints } from '../lib/platform/sim/index.ts'
import type { StoreClient } from './client/index.ts'
import { utf8Bytes, ClusterFixture, deleteOf, putTransaction } from './cluster.fixture.ts'
import { crashingHost } from './crash-backend.fixture.ts'
import { showKeyValue } from './mvcc/real.fixture.ts'
import { decodeKeyValue } from './mvcc/record.ts'

// Hundreds of simulated runs can be slow on a busy machine.
t.setTimeout(240_000)

/** Long enough for background checkpoints and garbage collection to finish. */
const backgroundWorkMs = 400
/** Maximum number of concurrent commands. */
const concurrencyMax = 3

type Step = (client: StoreClient) => Promise<unknown>

const puts = (count: number, from: number): readonly Step[] =>
  Array.from(
    { length: count },
    (_, i) => (client) => client.txn(putTransaction(`k${(from + i) % 3}`, `${from + i}`)),
  )

/** Fills segments, triggers checkpoints, ends a key's history with a delete, and compacts. */
const workload: readonly Step[] = [
  ...puts(9, 0),
  (client) => client.txn(deleteOf('k1')),
  (client) => client.compact(8),
  ...puts(3, 20),
  (client) => client.txn(deleteOf('k0', 'k9')),
  (client) => client.compact(14),
  ...puts(1, 40),
]

/** A single simulated member that can lose power at a chosen crash point. */
class CrashRun {
  readonly points: CrashPoints
  readonly cluster: ClusterFixture
  client: StoreClient
  #points: CrashPoints

  constructor(crashAt: number | undefined) {
    this.points = new CrashPoints(crashAt, () => this.cluster.cutPower(this.#member, BigInt(crashAt ?? 0)))
    this.#points = this.points
    this.cluster = new ClusterFixture({
      seed: 1n,
      members: 1,
      config: { raftTuning: { snapshotEntries: 3, catchUpEntries: 1, walSegmentBytes: 768 } },
      platform: (platform) => ({ ...platform, disk: this.#points.disk(platform.disk) }),
      backend: (host) => crashingHost(host, this.#points),
    })
    this.client = this.cluster.client()
  }

  get #member() {
    return defined(this.cluster.members[0], 'the member')
  }

  /** Starts the member. A start that is interrupted by the crash never completes. */
  async start(): Promise<void> {
    const member = this.#member
    let isEnded = false
    const starting = this.cluster.startMember(member).then(
      () => {
        isEnded = true
      },
      (error: unknown) => {
        if (!this.points.isDown) throw error
      },
    )
    await this.cluster.world.runUntil(() => isEnded || this.points.isDown, 20_000, 1)
    if (!this.points.isDown) await starting
  }

  /**
   * Runs the steps from `from` on, several at a time. Returns the number acknowledged before the crash and
   * the last revision seen.
   */
  async live(from: number): Promise<{ readonly done: number; readonly revision: number }> {
    const { world } = this.cluster
    const hasLeader = () => this.cluster.leader() !== undefined
    await world.runUntil(() => hasLeader() || this.#points.isDown, 20_000, 1)
    let done = from
    let revision = 0
    const onAcknowledged = () => {
      if (this.#points.isDown) return
      done += 1
      revision = this.#member.member?.status().revision ?? revision
    }
    for (let sent = from; sent < workload.length; sent += 1) {
      defined(workload[sent], 'step')(this.client).then(onAcknowledged, () => {}) // failures show up in the state dump
      await world.runUntil(() => sent - done < concurrencyMax - 1 || this.#points.isDown, 20_000, 1)
      await world.run(2)
    }
    await world.run(backgroundWorkMs)
    return { done, revision }
  }

  /** Restarts the member after the power loss. */
  async recover(): Promise<void> {
    this.#points = new CrashPoints(undefined, () => {})
    // Close the old client so that it cannot send its queued requests.
    await this.client.close()
    await this.cluster.restart(this.#member)
    this.client = this.cluster.client('client after restart')
    // A linearizable read waits until the whole log is committed and applied.
    await this.cluster.settle(this.client.range({ key: utf8Bytes('k') }))
  }

  /** Returns all observable state as text. */
  dumpState(): string {
    const { state } = defined(this.#member.member, 'member').inspect.machine
    const { mvcc } = state
    const lines = [`${mvcc.revision}`]
    for (let revision = Math.max(1, mvcc.compactRevision); revision <= mvcc.revision; revision += 1) {
      const range = { start: '', end: undefined }
      const { records } = mvcc.range({
        range,
        revision,
        limit: 0,
        isKeysOnly: false,
        isCountOnly: false,
        skipsCount: false,
      })
      lines.push(`${revision}: ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`)
    }
    return lines.join('\n')
  }
}

/** Returns the state dump after each step of a run without crashes. */
async function expectedDumps(): Promise<readonly string[]> {
  const crashRun = new CrashRun(undefined)
  await crashRun.start()
  await crashRun.cluster.waitForLeader()
  const dumps = [crashRun.dumpState()]
  for (const step of workload) {
    await crashRun.cluster.settle(step(crashRun.client))
    dumps.push(crashRun.dumpState())
  }
  return dumps
}

async function effectsOf(): Promise<readonly string[]> {
  const crashRun = new CrashRun(undefined)
  crashRun.points.arm()
  await crashRun.start()
  await crashRun.live(0)
  return crashRun.points.effects
}

async function crashAt(step: number, dumps: readonly string[]): Promise<string | undefined> {
  const crashRun = new CrashRun(step)
  crashRun.points.arm()
  await crashRun.start()
  const { done, revision } = crashRun.points.isDown ? { done: 0, revision: 0 } : await crashRun.live(0)
  if (!crashRun.points.isDown) return undefined
  await crashRun.recover()
  const found = crashRun.dumpState()
  const at = dumps.indexOf(found)
  if (at < done) return `after ${done} acknowledged steps:\n${found}\ninstead of\n${dumps[done]}`
  if (Number(found.split('\n')[0]) < revision) return `the revision shrank from ${revision}`
  await crashRun.live(at)
  const last = crashRun.dumpState()
  if (last !== dumps.at(-1)) return `in the end:\n${last}\ninstead of\n${dumps.at(-1)}`
  return crashRun.cluster.world.violations.length > 0
    ? JSON.stringify(crashRun.cluster.world.violations)
    : undefined
}

void t.test(
  'etcd 13766, 14685, 17780: power loss at any step loses no acknowledged write and never lowers the revision',
  async (t) => {
    const dumps = await expectedDumps()
    const effects = await effectsOf()
    t.comment(`${effects.length} effects`)
    for (const [i, effect] of effects.entries()) {
      const problem = await crashAt(i + 1, dumps)
      if (problem !== undefined) t.fail(`before effect ${i + 1}, ${effect}: ${problem}`)
    }
    for (const [what, pattern] of [
      ['WAL append', /write .*wal$/],
      ['WAL sync', /^sync .*wal$/],
      ['new WAL segment', /rename .*spare$/],
      ['release of WAL segments', /rename .*wal$/],
      ['apply', /^batch to/],
      ['removal of compacted records', /^removal from/],
      ['checkpoint', /^checkpoint of/],
      ['checkpoint file', /rename .*checkpoint\.(new|next)/],
      ['identity', /rename .*identity.new/],
    ] as const) {
      t.ok(
        effects.some((effect) => pattern.test(effect)),
        `${what} was covered`,
      )
    }
  },
)

/**
 * The power fails before each single effect of a member's life: every write, sync, rename and removal of its
 * disk, every batch and checkpoint of its backend. What was not durable is lost, from the middle too. Then
 * the member starts again, and must stand where a member that never crashed stood after the same commands.
 */
import t from 'tap'
import { defined } from '../platform/assert.ts'
import { CrashPoints } from '../platform/sim/index.ts'
import type { StoreClient } from './client/index.ts'
import { bytes, ClusterFixture, deleteOf, putOf } from './cluster.fixture.ts'
import { crashingHost } from './crash-backend.fixture.ts'
import { showKeyValue } from './mvcc/model.fixture.ts'
import { toKeyValue } from './mvcc/record.ts'

// Hundreds of short lives: a busy machine takes its time.
t.setTimeout(240_000)

/** As long as the chores of a store take: checkpoints, the removal of what was compacted. */
const choresMs = 400
/** So many commands are under way at once. */
const togetherMax = 3

type Step = (client: StoreClient) => Promise<unknown>

const puts = (count: number, from: number): readonly Step[] =>
  Array.from({ length: count }, (_, i) => (client) => client.txn(putOf(`k${(from + i) % 3}`, `${from + i}`)))

/** Writes that fill segments and cause checkpoints, a delete as the last of its revisions, a compaction. */
const story: readonly Step[] = [
  ...puts(9, 0),
  (client) => client.txn(deleteOf('k1')),
  (client) => client.compact(8),
  ...puts(3, 20),
  (client) => client.txn(deleteOf('k0', 'k9')),
  (client) => client.compact(14),
  ...puts(1, 40),
]

/** One member in a world of its own, whose power may fail at an effect. */
class Life {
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

  /** Starts the member; a start that the crash interrupts never ends. */
  async start(): Promise<void> {
    const member = this.#member
    let isOver = false
    const starting = this.cluster.startMember(member).then(
      () => void (isOver = true),
      (error: unknown) => {
        if (!this.points.isDown) throw error
      },
    )
    await this.cluster.world.runUntil(() => isOver || this.points.isDown, 20_000, 1)
    if (!this.points.isDown) await starting
  }

  /**
   * Does the steps from `from` on, some at once; how many were acknowledged before the crash, and the
   * revision seen then.
   */
  async live(from: number): Promise<{ readonly done: number; readonly revision: number }> {
    const { world } = this.cluster
    const hasLeader = () => this.cluster.leader() !== undefined
    await world.runUntil(() => hasLeader() || this.#points.isDown, 20_000, 1)
    let done = from
    let revision = 0
    const heard = () => {
      if (this.#points.isDown) return
      done += 1
      revision = this.#member.member?.status().revision ?? revision
    }
    for (let sent = from; sent < story.length; sent += 1) {
      defined(story[sent], 'step')(this.client).then(heard, () => {}) // a failure shows in the picture
      await world.runUntil(() => sent - done < togetherMax - 1 || this.#points.isDown, 20_000, 1)
      await world.run(2)
    }
    await world.run(choresMs)
    return { done, revision }
  }

  /** The power is back. */
  async recover(): Promise<void> {
    this.#points = new CrashPoints(undefined, () => {})
    // What the old client had not sent yet must not be sent now.
    await this.client.close()
    await this.cluster.restart(this.#member)
    this.client = this.cluster.client('client of the next life')
    // A read waits until all that the log holds is committed and applied.
    await this.cluster.settle(this.client.range({ key: bytes('k') }))
  }

  /** Everything that can be seen of the state, as text. */
  picture(): string {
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
      lines.push(`${revision}: ${records.map((record) => showKeyValue(toKeyValue(record))).join('; ')}`)
    }
    return lines.join('\n')
  }
}

/** What a member that never crashes shows after each step. */
async function picturesOf(): Promise<readonly string[]> {
  const life = new Life(undefined)
  await life.start()
  await life.cluster.waitForLeader()
  const pictures = [life.picture()]
  for (const step of story) {
    await life.cluster.settle(step(life.client))
    pictures.push(life.picture())
  }
  return pictures
}

async function effectsOf(): Promise<readonly string[]> {
  const life = new Life(undefined)
  life.points.arm()
  await life.start()
  await life.live(0)
  return life.points.effects
}

async function crashAt(step: number, pictures: readonly string[]): Promise<string | undefined> {
  const life = new Life(step)
  life.points.arm()
  await life.start()
  const { done, revision } = life.points.isDown ? { done: 0, revision: 0 } : await life.live(0)
  if (!life.points.isDown) return undefined
  await life.recover()
  const found = life.picture()
  const at = pictures.indexOf(found)
  if (at < done) return `after ${done} acknowledged steps:\n${found}\ninstead of\n${pictures[done]}`
  if (Number(found.split('\n')[0]) < revision) return `the revision shrank from ${revision}`
  await life.live(at)
  const last = life.picture()
  if (last !== pictures.at(-1)) return `in the end:\n${last}\ninstead of\n${pictures.at(-1)}`
  return life.cluster.world.violations.length > 0 ? JSON.stringify(life.cluster.world.violations) : undefined
}

void t.test(
  'etcd 13766, 14685, 17780: whatever effect a power cut comes before, no acknowledged write is lost and no revision shrinks',
  async (t) => {
    const pictures = await picturesOf()
    const effects = await effectsOf()
    t.comment(`${effects.length} effects`)
    for (const [i, effect] of effects.entries()) {
      const problem = await crashAt(i + 1, pictures)
      if (problem !== undefined) t.fail(`before effect ${i + 1}, ${effect}: ${problem}`)
    }
    for (const [what, pattern] of [
      ['WAL append', /write .*wal$/],
      ['WAL sync', /^sync .*wal$/],
      ['new WAL segment', /rename .*spare$/],
      ['release of WAL segments', /rename .*wal$/],
      ['apply', /^batch to/],
      ['removal of what was compacted', /^removal from/],
      ['checkpoint', /^checkpoint of/],
      ['checkpoint file', /rename .*checkpoint\.(new|next)/],
      ['identity', /rename .*identity.new/],
    ] as const) {
      t.ok(
        effects.some((effect) => pattern.test(effect)),
        `${what} was among them`,
      )
    }
  },
)

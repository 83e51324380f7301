/**
 * Simulated forks. `behind` is down while `intact` and `reverted` commit writes. `reverted` is then put back
 * from an older copy, and goes on with `behind`. Finally `intact` returns.
 */
import t, { type Test } from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { utf8Bytes, ClusterFixture, type FixtureMember, putTransaction, utf8Text } from './cluster.fixture.ts'
import { decodeKeyValue } from './mvcc/record.ts'

t.setTimeout(120_000)

interface Shape {
  /** How often the members of the old history restart, and so elect a leader, before they write. */
  readonly oldElections: number
  readonly oldWrites: number
  readonly newWrites: number
}

const key = utf8Bytes('key')
const running = (at: FixtureMember) => defined(at.member, `running member ${at.name}`)

async function write(cluster: ClusterFixture, value: string, count: number): Promise<void> {
  const client = cluster.client()
  for (let done = 0; done < count; done += 1)
    await cluster.settle(client.txn(putTransaction('key', value), { timeoutMs: 1_500 }))
  await cluster.settle(client.close())
  await cluster.world.run(50)
}

/** The value of the key, or the code of the error. */
function read(cluster: ClusterFixture, at: FixtureMember, serializable = false): Promise<string> {
  const { kv } = running(at).inspect.service
  return cluster.settle(
    new Promise((resolve) =>
      kv.range({ key, serializable }, (result) =>
        resolve(
          result instanceof Error
            ? result.code
            : result.records.map((record) => utf8Text(decodeKeyValue(record).value)).join(),
        ),
      ),
    ),
  )
}

async function restart(cluster: ClusterFixture, ...members: readonly FixtureMember[]): Promise<void> {
  for (const at of members) if (at.member) cluster.kill(at)
  for (const at of members) await cluster.restart(at)
}

/**
 * Runs the first part of a fork. Afterwards `reverted` has been restored from its older copy, and only
 * `intact` is running.
 */
async function revert(seed: number, { oldElections, oldWrites }: Omit<Shape, 'newWrites'>) {
  const raftTuning = { snapshotEntries: 20, catchUpEntries: 5 }
  const cluster = new ClusterFixture({ seed: BigInt(seed), config: { raftTuning } })
  await cluster.start()
  await cluster.waitUntilFormed()
  await write(cluster, 'common', 1)
  const intact = await cluster.waitForLeader()
  const followers = cluster.members.filter((at) => at !== intact)
  const reverted = defined(followers[0], 'follower')
  const behind = defined(followers[1], 'follower')
  const copies = [reverted.process.machine.disk.saveCopy('/data'), reverted.host.saveCopy()]
  cluster.kill(behind)
  for (let count = 0; count < oldElections; count += 1) {
    await restart(cluster, intact, reverted)
    await cluster.waitForLeader()
  }
  await write(cluster, 'old', oldWrites)
  cluster.kill(reverted)
  for (const putBack of copies) putBack()
  return { cluster, intact, reverted, behind }
}

type Reverted = Awaited<ReturnType<typeof revert>>

/** Each takes `intact` away, and returns a function that brings it back. */
const absences: Readonly<Record<string, (parts: Reverted) => () => Promise<void>>> = {
  'is restarted': ({ cluster, intact }) => {
    cluster.kill(intact)
    return () => restart(cluster, intact)
  },
  'is resumed': ({ cluster, intact }) => {
    cluster.world.pause(intact.process)
    return async () => cluster.world.resume(intact.process)
  },
  'campaigns as all restart': ({ cluster, intact, reverted, behind }) => {
    cluster.kill(intact)
    return async () => {
      cluster.kill(behind)
      await restart(cluster, intact, reverted)
      await cluster.world.run(1_000)
      if (!running(reverted).stall()?.includes(`differs from that of ${intact.name}`))
        cluster.world.violate('two members with different histories do not say why they have no leader')
      await restart(cluster, behind)
    }
  },
}

const shapes: Readonly<Record<string, Shape>> = {
  'one write in an earlier term': { oldElections: 0, oldWrites: 1, newWrites: 4 },
  "a commit index beyond the leader's log": { oldElections: 0, oldWrites: 50, newWrites: 1 },
  'the same terms and length': { oldElections: 1, oldWrites: 3, newWrites: 3 },
  'the same terms, and a leader that would send a snapshot': { oldElections: 1, oldWrites: 3, newWrites: 60 },
  'a later term than the leader': { oldElections: 4, oldWrites: 3, newWrites: 3 },
}

async function checkHalted(t: Test, { cluster, intact, reverted, behind }: Reverted): Promise<void> {
  t.match(await read(cluster, intact), /^(no-leader|corrupt)$/, 'not even its first read succeeds')
  await cluster.world.run(1_000)
  t.equal(await read(cluster, intact, true), 'corrupt')
  t.same(running(intact).status().alarms, [`corrupt ${running(intact).id}`])
  await write(cluster, 'newer', 1)
  for (const at of [reverted, behind]) t.equal(await read(cluster, at), 'newer')

  cluster.kill(behind)
  await restart(cluster, intact)
  t.equal(await read(cluster, intact, true), 'corrupt', 'it remembers the fork')
  await t.rejects(write(cluster, 'unacknowledged', 1), 'it is no part of a quorum')

  // Even the others' leader, which should have been stopped, must not halt it again.
  await restart(cluster, behind)
  await cluster.waitForLeader()
  intact.config = { forceNewCluster: true }
  await restart(cluster, intact)
  t.equal(await read(cluster, intact), 'old', 'it has kept its history')
  t.same(cluster.world.violations, [])
}

for (const [row, [what, shape]] of Object.entries(shapes).entries()) {
  for (const [column, [how, takeAway]] of Object.entries(absences).entries()) {
    void t.test(`a forked member with ${what} halts when it ${how}`, async (t) => {
      const parts = await revert(10 * row + column, shape)
      const { cluster, intact, reverted, behind } = parts
      const oldTerm = running(intact).status().term
      const bringBack = takeAway(parts)
      await restart(cluster, reverted, behind)
      await write(cluster, 'new', shape.newWrites)
      t.equal(
        Math.sign(oldTerm - running(behind).status().term),
        Math.sign(shape.oldElections - 1),
        'the terms are as named',
      )
      await bringBack()
      await checkHalted(t, parts)
    })
  }
}

void t.test('an older copy that meets the intact member first catches up without an alarm', async (t) => {
  const { cluster, intact, reverted, behind } = await revert(100, { oldElections: 2, oldWrites: 50 })
  await restart(cluster, intact, reverted)
  t.equal(await read(cluster, reverted), 'old')
  await restart(cluster, behind)
  await cluster.world.run(5_000)
  for (const at of cluster.members)
    t.same([await read(cluster, at), running(at).status().alarms], ['old', []])
  t.same(cluster.world.violations, [])
})

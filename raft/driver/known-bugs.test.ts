/** Tests complete members for disk, snapshot and network bugs of other implementations (store/README.md). */
import t from 'tap'
import { seededRandom } from '../../lib/platform/random.ts'
import { SimCluster, type SimRaftMember } from './cluster.fixture.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

function cutBetween(cluster: SimCluster, a: number, b: number): void {
  cluster.world.network.links.cut(`m${a}`, `m${b}`)
  cluster.world.network.links.cut(`m${b}`, `m${a}`)
}

/** Counts the elections won by these members. */
function electionsWon(members: readonly SimRaftMember[]): number {
  return members.flatMap(({ changes }) => changes.filter(({ role }) => role === 'leader')).length
}

/** Lets the partitioned cluster settle, then checks for five seconds of writes with no leader change. */
async function checkStable(cluster: SimCluster): Promise<string | undefined> {
  await cluster.load(3000, 10)
  const leads = electionsWon(cluster.members)
  const written = cluster.acknowledged.length
  await cluster.load(5000, 10)
  const more = electionsWon(cluster.members) - leads
  const acknowledged = cluster.acknowledged.length - written
  if (more > 0) return `the leader changed ${more} times: ${cluster.describe()}`
  return acknowledged > 450 ? undefined : `${acknowledged} writes in 5 s: ${cluster.describe()}`
}

void t.test(
  'Cloudflare 2020: a partition between two of three members leaves leadership stable',
  async (t) => {
    for (const [a, b] of [
      [1, 2],
      [1, 3],
      [2, 3],
    ] as const) {
      const cluster = new SimCluster({ seed: BigInt(a * 10 + b), size: 3 })
      await cluster.awaitLeader()
      cutBetween(cluster, a, b)
      t.equal(await checkStable(cluster), undefined, `m${a} and m${b}`)
      await cluster.settle()
      cluster.check()
    }
  },
)

void t.test(
  'Cloudflare 2020: a one-way link failure among three members causes no repeated elections',
  async (t) => {
    for (const from of [1, 2, 3]) {
      for (const to of [1, 2, 3]) {
        if (from === to) continue
        const cluster = new SimCluster({ seed: BigInt(from * 10 + to), size: 3 })
        await cluster.awaitLeader()
        cluster.world.network.links.cut(`m${from}`, `m${to}`)
        t.equal(await checkStable(cluster), undefined, `m${from} cannot reach m${to}`)
        await cluster.settle()
        cluster.check()
      }
    }
  },
)

void t.test(
  'Cloudflare 2020: chains of three and five members elect a leader that reaches a majority',
  async (t) => {
    for (const size of [3, 5]) {
      const cluster = new SimCluster({ seed: BigInt(size), size })
      await cluster.awaitLeader()
      for (let a = 1; a <= size; a += 1) {
        for (let b = a + 2; b <= size; b += 1) cutBetween(cluster, a, b)
      }
      t.equal(await checkStable(cluster), undefined, `${size} in a chain`)
      const leader = cluster.leader()?.member.name
      // In a chain of five, an end member reaches only one peer, which is not a majority.
      if (size === 5) t.ok(leader !== 'm1' && leader !== 'm5', `${leader} leads`)
      await cluster.settle()
      cluster.check()
    }
  },
)

void t.test('Cloudflare 2020: a leader that reaches only one of four followers steps down', async (t) => {
  const cluster = new SimCluster({ seed: 55n, size: 5 })
  const leader = await cluster.awaitLeader()
  const others = cluster.members.filter((member) => member !== leader)
  for (const { member } of others.slice(1)) cluster.world.network.links.cut(leader.member.name, member.name)
  t.equal(await checkStable(cluster), undefined)
  t.not(cluster.leader(), leader)
  await cluster.settle()
  cluster.check()
})

void t.test(
  'etcd 10219: no WAL segment is removed before the checkpoint that covers it is durable',
  async (t) => {
    let released = 0
    for (let seed = 0n; seed < 25n; seed += 1n) {
      const tuning = { walSegmentBytes: 2048, snapshotEntries: 15, catchUpEntries: 3 }
      const cluster = new SimCluster({ seed, size: 1, tuning })
      await cluster.awaitLeader()
      await cluster.load(200 + seededRandom(seed).int(100), 1)
      const [only] = cluster.members
      if ((only?.node?.status().firstIndex ?? 0) > 1) released += 1
      // A checkpoint takes 3 ms here, so the runs lose power before, during and after the flush and release.
      only?.cutPower()
      await cluster.settle()
      cluster.check()
    }
    t.ok(released > 20, `${released} runs had released segments`)
  },
)

void t.test('etcd 18055: snapshots in quick succession are installed one after the other', async (t) => {
  let installs = 0
  for (let seed = 300n; seed < 312n; seed += 1n) {
    const cluster = new SimCluster({ seed, size: 3, tuning: { snapshotEntries: 20, catchUpEntries: 5 } })
    const leader = await cluster.awaitLeader()
    const away = cluster.members.find((member) => member !== leader)
    for (let round = 0; round < 4; round += 1) {
      away?.kill()
      await cluster.load(300, 3)
      away?.start()
      // Long enough to start an install but not always to finish it, and to fall behind again.
      await cluster.load(40 + 15 * round, 1)
      installs += away?.stateMachine?.installs ?? 0
    }
    await cluster.settle()
    cluster.check()
  }
  t.ok(installs > 5, `${installs} installs`)
})

void t.test('etcd 20426, 22028: a state machine ahead of the end of the log is rejected', async (t) => {
  const cluster = new SimCluster({ seed: 13n, size: 3 })
  const leader = await cluster.awaitLeader()
  await cluster.load(100, 5)
  const member = cluster.members.find((each) => each !== leader)
  if (!member) return
  const { disk } = cluster.world.startProcess({ name: 'surgeon', machine: member.machine }).platform
  const segments = () => member.machine.disk.paths().filter((path) => path.endsWith('.wal'))
  const old = new Map(segments().map((path) => [path, disk.readFile(path)]))
  await cluster.load(1500, 5)
  member.kill()
  // Combine an early copy of the WAL with a state machine that was flushed much later.
  for (const path of segments()) disk.remove(path)
  for (const [path, content] of old) disk.replaceFile(path, content)
  member.start()
  await cluster.world.run(50)
  t.match(member.refusal, {
    code: 'E_WAL_BEHIND',
    message: /has applied entry \d+, but the WAL ends at \d+/,
  })
})

/**
 * Leases while the disks of all members stall. Each run renews a lease through random members, adds a second
 * fault, and is judged by what its client saw.
 */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { pick, type Random, seededRandom } from '../../lib/platform/random.ts'
import { packCells, unpackCells } from '../cells.ts'
import { utf8Bytes, ClusterFixture, type FixtureMember, putTransaction } from '../cluster.fixture.ts'

t.setTimeout(120_000)

const ttlSeconds = 5
const stepMs = 50
/** The store counts whole milliseconds, and each leader rounds again. */
const roundingMs = 10

interface Renewal {
  readonly callMs: number
  readonly returnMs: number
  readonly ttlSeconds: number
}

class LeaseRun {
  readonly cluster: ClusterFixture
  readonly random: Random
  /** Those that succeeded, in the order of their responses. */
  readonly renewals: Renewal[] = []
  lease = ''
  /** When any member first had applied the end of the lease. */
  endedMs = Infinity
  isRenewing = true
  #renewalDueMs = 0

  constructor(seed: number, members = 3) {
    this.cluster = new ClusterFixture({ seed: BigInt(seed), members })
    this.random = seededRandom(BigInt(seed))
  }

  async start(): Promise<void> {
    const { cluster } = this
    await cluster.start()
    const client = cluster.client()
    this.lease = await cluster.settle(client.leaseGrant(ttlSeconds))
    await cluster.settle(client.txn(putTransaction('lock', 'mine', { lease: this.lease })))
    await this.run(3000 + this.random.int(2000))
  }

  /** Returns the function that ends the stall. */
  stallDisks(): () => void {
    const releases = this.cluster.members.map(({ process }) => process.machine.disk.hang())
    return () => releases.forEach((release) => release())
  }

  /** Renews after a third of the last TTL, as etcd's client does, and watches for the end of the lease. */
  async run(durationMs: number): Promise<void> {
    const { world, members } = this.cluster
    for (let spentMs = 0; spentMs < durationMs; spentMs += stepMs) {
      if (this.isRenewing && world.nowMs >= this.#renewalDueMs) this.#renew(pick(this.random, members))
      await world.run(stepMs)
      if (members.some((member) => this.#hasEnded(member))) this.endedMs = Math.min(this.endedMs, world.nowMs)
    }
  }

  /** Revision 2 puts the key, and revision 3 deletes it. */
  #hasEnded({ member }: FixtureMember): boolean {
    return member !== undefined && member.inspect.machine.state.mvcc.revision > 2
  }

  #renew({ member }: FixtureMember): void {
    const { world } = this.cluster
    const callMs = world.nowMs
    if (member === undefined) return
    this.#renewalDueMs = callMs + (ttlSeconds * 1000) / 3
    member.inspect.service.leases.keepAlive(this.lease, (result) => {
      if (result instanceof Error || result.ttlSeconds === 0) return
      this.renewals.push({ callMs, returnMs: world.nowMs, ttlSeconds: result.ttlSeconds })
      this.#renewalDueMs = world.nowMs + (result.ttlSeconds * 1000) / 3
    })
  }

  /** The renewals that came too late: the client had already given the lease up. */
  get lapses(): readonly Renewal[] {
    return this.renewals.filter(({ returnMs }, index) => {
      const previous = this.renewals[index - 1]
      return previous !== undefined && returnMs > previous.returnMs + previous.ttlSeconds * 1000
    })
  }

  /** The renewals that promised a time which the lease did not last. */
  get brokenPromises(): readonly Renewal[] {
    return this.renewals.filter(
      ({ callMs, ttlSeconds }) => this.endedMs < callMs + ttlSeconds * 1000 - roundingMs,
    )
  }
}

const seeds = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)

for (const members of [1, 3])
  void t.test(
    `a lease that is being renewed survives a stall of ${members} of ${members} disks`,
    async (t) => {
      for (const seed of seeds(3)) {
        const run = new LeaseRun(seed, members)
        await run.start()
        const release = run.stallDisks()
        await run.run(20_000)
        release()
        await run.run(8000)
        t.same([run.lapses, run.endedMs], [[], Infinity], `seed ${seed}`)
        t.equal(run.renewals.at(-1)?.ttlSeconds, ttlSeconds, 'a renewal gives the whole TTL again')
        run.isRenewing = false
        await run.run(ttlSeconds * 1000 + 1000)
        const { count } = await run.cluster.settle(
          run.cluster.client('reader').range({ key: utf8Bytes('lock') }),
        )
        t.same([count, run.brokenPromises, run.cluster.world.violations], [0, [], []], 'then it expires')
      }
    },
  )

/** Each happens during the stall, and ends it. */
const secondFaults: Readonly<Record<string, (run: LeaseRun, release: () => void) => Promise<void>>> = {
  async 'the leader is killed'({ cluster }, release) {
    cluster.kill(defined(cluster.leader(), 'a leader'))
    release()
  },
  async 'all members lose power'({ cluster, random }, release) {
    for (const member of cluster.members) cluster.cutPower(member, BigInt(random.int(1000)))
    release()
    await Promise.all(cluster.members.map((member) => cluster.restart(member)))
  },
  async 'the leader is cut off, and its client goes on renewing'(run, release) {
    const { cluster } = run
    const leader = defined(cluster.leader(), 'a leader')
    for (const { name } of cluster.members.filter((member) => member !== leader)) {
      cluster.world.network.links.cut(name, leader.name)
      cluster.world.network.links.cut(leader.name, name)
    }
    release()
    for (let count = 0; count < 40; count += 1) {
      const callMs = cluster.world.nowMs
      leader.member?.inspect.service.leases.keepAlive(run.lease, (result) => {
        if (!(result instanceof Error))
          run.renewals.push({ callMs, returnMs: cluster.world.nowMs, ...result })
      })
      await run.run(100)
    }
  },
}

for (const [name, fault] of Object.entries(secondFaults))
  void t.test(`a lease lasts as long as each renewal said, if ${name}`, async (t) => {
    for (const seed of seeds(6)) {
      const run = new LeaseRun(seed)
      await run.start()
      const release = run.stallDisks()
      await run.run(1000 + run.random.int(8000))
      // The fault is hardest on a renewal that has only just succeeded.
      const count = run.renewals.length
      for (let waitedMs = 0; run.renewals.length === count && waitedMs < 3000; waitedMs += stepMs)
        await run.run(stepMs)
      t.ok(run.renewals.length > count, 'a renewal succeeds during the stall')
      run.isRenewing = false
      await fault(run, release)
      await run.run(12_000)
      t.same(
        [run.brokenPromises, run.endedMs < Infinity, run.cluster.world.violations],
        [[], true, []],
        `seed ${seed}`,
      )
    }
  })

void t.test('a lease whose time runs out during the stall is not renewed', async (t) => {
  for (const seed of seeds(3)) {
    const run = new LeaseRun(seed)
    await run.start()
    const release = run.stallDisks()
    run.isRenewing = false
    await run.run(ttlSeconds * 1000 + 1500)
    const count = run.renewals.length
    run.isRenewing = true
    await run.run(4000)
    release()
    await run.run(3000)
    t.same([run.renewals.slice(count), run.endedMs < Infinity], [[], true], `seed ${seed}`)
  }
})

void t.test(
  'a revoked lease is not renewed during a stall, even by a member that has not heard of it',
  async (t) => {
    const run = new LeaseRun(1)
    await run.start()
    const { cluster } = run
    const leader = defined(cluster.leader(), 'a leader')
    const behind = defined(
      cluster.members.find((member) => member !== leader),
      'a follower',
    )
    behind.process.machine.disk.hang()
    await cluster.settle(cluster.client('revoker', [leader.name]).leaseRevoke(run.lease))
    const revokedMs = cluster.world.nowMs
    run.stallDisks()
    await run.run(15_000)
    t.ok(behind.member?.inspect.machine.state.leases.has(run.lease))
    t.same(
      run.renewals.filter(({ callMs }) => callMs >= revokedMs),
      [],
    )
  },
)

void t.test(
  'a leader that has been replaced does not renew a lease that its successor has revoked',
  async (t) => {
    const run = new LeaseRun(1)
    await run.start()
    const { cluster } = run
    const replaced = defined(cluster.leader(), 'a leader')
    const others = cluster.members.filter((member) => member !== replaced)
    const { service } = defined(replaced.member, 'its member').inspect
    await cluster.settle(new Promise((resolve) => service.leases.keepAlive(run.lease, resolve)))
    for (const { name } of others) cluster.world.network.links.cut(name, replaced.name)
    cluster.world.pause(replaced.process)
    await cluster.world.runUntil(() => others.some(({ member }) => member?.status().role === 'leader'), 3000)
    const revoker = cluster.client(
      'revoker',
      others.map(({ name }) => name),
    )
    await cluster.settle(revoker.leaseRevoke(run.lease))
    cluster.world.resume(replaced.process)
    t.equal(replaced.member?.status().role, 'leader', 'it has not noticed yet')
    const response = new Promise<Uint8Array>((resolve) =>
      service.peerRequests.dispatch(packCells(['renew-lease', run.lease]), resolve),
    )
    t.same(unpackCells(await cluster.settle(response), 'a response'), ['ok'], 'it promises nothing')
  },
)

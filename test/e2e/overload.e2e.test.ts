/**
 * Asserts order and progress, not speed, so it also holds on a busy machine. The nightly test checks times.
 */
import t from 'tap'
import { BenchWorkload } from '../bench/cluster/workload.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { Flood, reportsOverload } from './flood.ts'

t.setTimeout(testTimeoutMs)

t.test(
  'an overloaded apiserver sheds the excess, serves others and recovers',
  { timeout: testTimeoutMs },
  async (t) => {
    const cluster = new E2eCluster('overload', 22_400)
    t.teardown(() => cluster.purge())
    await cluster.create('--members=1', '--apiservers=1', '--nodes=0', '--runtime=fake')
    const workload = new BenchWorkload(cluster)
    const flood = new Flood(cluster)
    t.teardown(() => flood.stop())

    flood.raiseTo(3_000)
    await cluster.waitFor('a 429 with Retry-After', 60_000, async () => flood.rejected > 0)
    await cluster.waitFor('status to report overload', 60_000, () => reportsOverload(cluster))
    const sinceMs = cluster.platform.clock.wallMs()
    const before = flood.created
    await workload.responseMs()
    const overtaken = flood.created - before
    t.ok(
      overtaken < 1_500,
      `a new client does not wait for the 2,000 queued requests: ${overtaken} went first`,
    )
    await cluster.waitFor(
      'both leaders to renew',
      60_000,
      async () => (await workload.leaderLeases()).renewedMs > sinceMs,
    )
    t.ok(flood.created > before, 'the flood itself makes progress')

    await flood.stop()
    await cluster.waitFor('the overload to end', 60_000, async () => !(await reportsOverload(cluster)))
    t.equal((await workload.leaderLeases()).transitions, 0)
  },
)

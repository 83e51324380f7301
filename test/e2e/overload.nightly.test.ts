/** Needs two otherwise idle cores. */
import t, { type Test } from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { BenchWorkload } from '../bench/cluster/workload.ts'
import { memoryOf } from '../bench/memory.ts'
import { E2eCluster } from './cluster.ts'
import { Flood, reportsOverload } from './flood.ts'

const nodes = 500
const pods = 10_000
const options = { timeout: 900_000 }
t.setTimeout(3 * options.timeout)

const cluster = new E2eCluster('overload-large', 22_600, 330_000)
const { clock } = cluster.platform
t.teardown(() => cluster.purge())
await cluster.create('--nodes=0', '--runtime=fake', `--fake-nodes=${nodes}`, '--timeout=110')
const workload = new BenchWorkload(cluster)
const readySinceMs = clock.wallMs()

/**
 * A shell times the whole command, because the flood delays each iteration of this process's event loop. It
 * has its own session, as in another terminal: Linux would otherwise give it and the flood one CPU share.
 */
async function kubectlMs(): Promise<number> {
  const script = 'TIMEFORMAT=%R; time kubectl get --raw /api/v1/namespaces/default'
  const { code, stderr } = await cluster.run('env', ['LC_ALL=C', 'setsid', '--wait', 'bash', '-c', script])
  if (code !== 0) throw new Error(`kubectl exited with ${code}: ${stderr}`)
  return 1000 * Number(stderr.trim().split('\n').at(-1))
}

async function staysAvailable(
  t: Test,
  isDone: (elapsedMs: number) => Promise<boolean> | boolean,
): Promise<void> {
  const startMs = clock.monotonicMs()
  let slowest = { tookMs: 0, atMs: 0 }
  do {
    const probe = { atMs: Math.round(clock.monotonicMs() - startMs), tookMs: Math.round(await kubectlMs()) }
    if (probe.tookMs > slowest.tookMs) slowest = probe
    await sleep(clock, 1_000)
  } while (!(await isDone(clock.monotonicMs() - startMs)))
  t.ok(slowest.tookMs < 2_000, `the slowest new connection took ${slowest.tookMs} ms, at ${slowest.atMs} ms`)
  t.equal((await workload.leaderLeases()).transitions, 0, 'no leader lost its Lease')
  t.equal(await workload.nodesReadySince(readySinceMs), nodes, 'no node was ever NotReady')
  for (const { name, pid } of (await cluster.status()).processes)
    if (pid !== null && /^a\d/.test(name))
      t.ok(memoryOf(pid).pssMb < 1_000, `the memory of ${name} is bounded`)
}

t.test('the control plane stays available while all pods start at once', { ...options }, async (t) => {
  await workload.deploy(pods)
  await staysAvailable(t, async () => (await workload.readyPods()) === pods)
})

t.test('a flood and the loss of an apiserver stop neither heartbeats nor work', { ...options }, async (t) => {
  // All components move to a1, so a2 has warm caches only if it starts them by itself.
  await cluster.mustSkedia('kill', 'a2', '--no-measure')
  await cluster.mustSkedia('start', 'a2')
  const flood = new Flood(cluster)
  t.teardown(() => flood.stop())
  const rateOver = async (durationMs: number): Promise<number> => {
    const before = flood.created
    const startMs = clock.monotonicMs()
    await staysAvailable(t, (elapsedMs) => elapsedMs > durationMs)
    return Math.round((1000 * (flood.created - before)) / (clock.monotonicMs() - startMs))
  }
  flood.raiseTo(200)
  await rateOver(25_000) // a2 warms up
  const peak = await rateOver(10_000)
  flood.raiseTo(6_000)
  await cluster.waitFor('status to report overload', 60_000, () => reportsOverload(cluster))
  const overloaded = await rateOver(15_000)
  t.ok(overloaded > 0.6 * peak, `${overloaded} creates per second under overload, ${peak} at the peak`)

  await cluster.mustSkedia('kill', 'a1', '--no-measure')
  // Measure for longer than the grace period of nodes. `peak` was measured with two apiservers, so it is
  // halved below.
  const alone = await rateOver(55_000)
  t.ok(alone > 0.6 * (peak / 2), `${alone} creates per second on the remaining apiserver`)
  t.ok(flood.rejected > 0, 'the excess gets 429 with Retry-After')
  await flood.stop()
  await cluster.waitFor('the overload to end', 60_000, async () => !(await reportsOverload(cluster)))
  t.equal(await workload.readyPods(), pods)
})

t.test('the full cluster restarts, although all nodes list their pods at once', { ...options }, async (t) => {
  await cluster.mustSkedia('down')
  const downMs = clock.wallMs()
  await cluster.up('--timeout=300')
  t.ok((await workload.leaderLeases()).renewedMs > downMs, 'both leaders hold their Lease')
  t.equal(await workload.nodesReadySince(Infinity), nodes)
})

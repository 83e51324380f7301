import { readFileSync } from 'node:fs'
import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import type { HttpHandler, Network } from '../../lib/platform/network.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { type AnyObject, type Cluster, resources, startCluster } from '../../cli/exports/index.ts'
import { MemoryCluster } from './memory-cluster.ts'
import { librarySettingsOf } from './settings.ts'
import { completedJobs, dayMs, hourlyCronJob, hourMs, livenessOf, minuteMs } from './time-skip.fixture.ts'

t.setTimeout(600_000)

const epochMs = Date.parse('2026-01-01T00:00:00Z')
const secondsAt = (time: string | undefined): number => (Date.parse(time ?? '') - epochMs) / 1000
const pod = (name: string, container = {}, spec = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: { containers: [{ name: 'main', image: 'example:1', ...container }], ...spec },
})
const podOf = (cluster: Cluster, name: string) => cluster.client.resource(resources.pods, 'default').get(name)

t.test("the guide's controller with a daily timer prints what the guide shows", async (t) => {
  const section = readFileSync('docs/guides/testing.md', 'utf8').split('## Skip time')[1] ?? ''
  const [, code, output] = /```js\n(.*?)```\n\n```\n(.*?)\n```/s.exec(section) ?? []
  const source = `export default async (startCluster, resources, console) => {${code}}`
  const example = await import(`data:text/javascript,${encodeURIComponent(source)}`)
  const lines: string[] = []
  await example.default(startCluster, resources, { log: (...words: string[]) => lines.push(words.join(' ')) })
  t.equal(lines.join('\n'), output)
})

t.test(
  'schedules, TTLs, backoffs and Event expiry keep their times, and no heartbeat is missed',
  async (t) => {
    const ending = { restartPolicy: 'Never', containers: [{ name: 'main', image: 'example:1' }] }
    const manifests = [
      hourlyCronJob,
      pod('crashing', { command: ['false'] }),
      pod('probed', { readinessProbe: { httpGet: { port: 80 } }, livenessProbe: { httpGet: { port: 80 } } }),
      pod('limited', {}, { activeDeadlineSeconds: 10_000 }),
      {
        apiVersion: 'batch/v1',
        kind: 'Job',
        metadata: { name: 'ttl' },
        spec: { ttlSecondsAfterFinished: 8000, template: { spec: ending } },
      },
    ]
    await using cluster = await startCluster({ isolation: 'sim', apiservers: 2, nodes: 2, manifests })
    const jobs = await completedJobs(cluster)
    const goneAt = new Map<string, number>()
    await cluster.runController('deletions', async ({ client, informer }) => {
      const note = async (name: string) => {
        const map = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'now-' } }
        const { metadata } = await client
          .resource(resources.configMaps, 'default')
          .create(map, { dryRun: true })
        goneAt.set(name, secondsAt(metadata.creationTimestamp))
      }
      const allJobs = await informer(resources.jobs)
      const events = await informer(resources.events)
      allJobs.onChange({
        delete: ({ metadata }) => {
          void note(`${metadata.name}`)
        },
      })
      events.onChange({
        delete: ({ involvedObject, reason }) => {
          void note(`${involvedObject.name} ${reason}`)
        },
      })
    })
    await cluster.sleep(20_000)
    const before = await livenessOf(cluster)
    await cluster.sleep(4 * hourMs)

    const hourly = [...jobs].filter(([name]) => name !== 'ttl').map(([, time]) => secondsAt(time))
    t.same(hourly, [3600, 7200, 10_800, 14_400])
    const isNear = (found = 0, wanted = 0) => found >= wanted && found <= wanted + 3
    t.ok(isNear(goneAt.get('ttl'), 8000), `the Job was deleted at ${goneAt.get('ttl')} s`)
    // Events share a store lease, which lasts three minutes longer than their hour.
    t.ok(isNear(goneAt.get('probed Started'), 3780), `the Event expired at ${goneAt.get('probed Started')} s`)
    const limited = (await podOf(cluster, 'limited')).status?.containerStatuses?.[0]?.state?.terminated
    t.ok(isNear(secondsAt(limited?.finishedAt), 10_000), `the pod ended at ${limited?.finishedAt}`)
    // The container restarts at 0, 10, 30, 70, 150 and 310 s, and then every 300 s.
    t.equal((await podOf(cluster, 'crashing')).status?.containerStatuses?.[0]?.restartCount, 53)
    t.match((await podOf(cluster, 'probed')).status?.containerStatuses, [{ ready: true, restartCount: 0 }])
    t.same(await livenessOf(cluster), before)
    for (const { metadata, spec } of (await cluster.client.resource(resources.leases).list()).items)
      t.ok(secondsAt(spec?.renewTime) > 4 * 3600 + 9, `${metadata.name} is current`)
    const stale = cluster.client
      .resource(resources.secrets, 'default')
      .list({ resourceVersion: '1', resourceVersionMatch: 'Exact' })
    await t.rejects(stale, { code: 410 }, 'the store was compacted')
  },
)

t.test(
  'under faults, failures are detected and work is done at the usual times',
  { ...nightly },
  async (t) => {
    const manifests = [hourlyCronJob, pod('stranded', {}, { nodeName: 'n2' })]
    await using cluster = await startCluster({ isolation: 'sim', apiservers: 2, nodes: 2, manifests })
    const jobs = await completedJobs(cluster)
    await cluster.sleep(hourMs + minuteMs)
    await cluster.faults.powerOff('n2')
    await cluster.faults.cut('leader')
    await cluster.faults.pause('controller-manager')
    await cluster.faults.kill('scheduler')
    await cluster.faults.kill('a1')
    await cluster.sleep(3 * hourMs)
    t.same([...jobs.values()].map(secondsAt), [3600, 7200, 10_800, 14_400])
    const { spec } = await cluster.client.resource(resources.nodes).get('n2')
    const taintedAt = secondsAt(spec?.taints?.find(({ effect }) => effect === 'NoExecute')?.timeAdded)
    t.ok(taintedAt > 3660 + 40 && taintedAt < 3660 + 70, `the node was tainted at ${taintedAt} s`)
    const { deletionTimestamp, deletionGracePeriodSeconds = 0 } = (await podOf(cluster, 'stranded')).metadata
    t.equal(secondsAt(deletionTimestamp) - deletionGracePeriodSeconds, taintedAt + 300)

    await cluster.faults.heal()
    await cluster.faults.kill('m1')
    await cluster.faults.kill('m2')
    await cluster.sleep(dayMs)
    await cluster.faults.heal()
    await cluster.sleep(hourMs)
    t.equal(jobs.size, 6, 'the last run that the outage prevented, and the next one')
  },
)

t.test(
  "a user's own heartbeats and short timers run on time, and their end is noticed",
  { ...nightly },
  async (t) => {
    await using cluster = await startCluster({ isolation: 'sim', members: 1 })
    let ticks = 0
    await cluster.runController('ticker', async ({ sleep }) => {
      for (; ; ticks += 1) await sleep(700)
    })
    await cluster.runController('kubelet', async ({ client, sleep }) => {
      await sleep(hourMs)
      await client
        .resource(resources.nodes)
        .create({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'silent' } })
    })
    const renewals: number[] = []
    await cluster.runController('elected', async ({ client, sleep }) => {
      const leases = client.resource(resources.leases, 'default')
      const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'own' } }
      for (await leases.create(lease); ; await sleep(10_000)) {
        await leases.patch('own', { spec: { leaseTransitions: renewals.length } }, { type: 'merge' })
        renewals.push(ticks)
      }
    })
    await cluster.sleep(70 * minuteMs + 100)
    t.equal(ticks, 6000)
    t.ok(renewals.length >= 420 && renewals.every((at, index) => at - (renewals[index - 1] ?? 0) <= 15))
    const { status } = await cluster.client.resource(resources.nodes).get('silent')
    const unknownAt = secondsAt(status?.conditions?.[0]?.lastTransitionTime)
    t.ok(unknownAt >= 3660 && unknownAt <= 3671, `the node became Unknown at ${unknownAt} s`)
  },
)

t.test('a new cluster skips time as soon as it is Ready, and a fault still gets its 90 s', async (t) => {
  for (const layout of [{}, { machines: 3 }] as const) {
    await using cluster = await startCluster({ isolation: 'sim', ...layout })
    // The Lease is renewed twice a second while heartbeats run.
    const renewals = { count: 0 }
    await cluster.runController('renewals', async ({ informer }) => {
      const leases = await informer(resources.leases)
      leases.onChange({
        update: (_, { metadata }) => {
          if (metadata.name === 'kube-scheduler') renewals.count += 1
        },
      })
    })
    await cluster.apply(pod('early'))
    await cluster.sleep(5 * minuteMs)
    const { status } = await cluster.client.resource(resources.pods, 'default').get('early')
    t.match(status, { phase: 'Running', startTime: /T00:00:0/ }, 'a pod does not wait for a heartbeat')
    t.ok(renewals.count > 20 && renewals.count < 40, `${renewals.count} renewals after the start`)
    renewals.count = 0
    await cluster.faults.kill('m1')
    await cluster.sleep(5 * minuteMs)
    t.ok(renewals.count > 180, `${renewals.count} renewals after a fault`)
  }
})

t.test('a call that is made during a long sleep does not wait for its end', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1 })
  await cluster.runController('caller', async ({ sleep }) => {
    await sleep(hourMs)
    await cluster.apply(pod('first'))
    await cluster.sleep(hourMs)
    await cluster.apply(pod('second'))
  })
  await cluster.sleep(dayMs)
  t.equal(secondsAt((await podOf(cluster, 'second')).metadata.creationTimestamp), 7200)
})

t.test('a watch that is read during a long sleep delivers each event at its time', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1, manifests: [hourlyCronJob] })
  const watch = await cluster.client.resource(resources.jobs).watch()
  const react = async () => {
    let added = 0
    for await (const { type } of watch) {
      if (type === 'ADDED') await cluster.apply(pod(`after-${(added += 1)}`))
      if (added === 3) break
    }
  }
  await Promise.all([react(), cluster.sleep(3 * hourMs + minuteMs)])
  t.equal(secondsAt((await podOf(cluster, 'after-3')).metadata.creationTimestamp), 3 * 3600)
})

t.test("a watch's timeout counts skipped time", async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1 })
  const watch = await cluster.client.resource(resources.secrets).watch({ timeoutSeconds: 3600 })
  await Promise.all([watch.read().then(() => cluster.apply(pod('after'))), cluster.sleep(2 * hourMs)])
  t.equal(secondsAt((await podOf(cluster, 'after')).metadata.creationTimestamp), 3600)
})

t.test('time passes during a long sleep even if other calls settle at once', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1 })
  const watch = await cluster.client.resource(resources.secrets).watch({ timeoutSeconds: 1 })
  const sleeping = cluster.sleep(hourMs)
  const short = { hasEnded: false }
  void cluster.sleep(2000).then(() => (short.hasEnded = true))
  for (let reads = 0; reads < 10_000 && !short.hasEnded; reads += 1) await watch.read()
  t.ok(short.hasEnded)
  await sleeping
})

t.test("the harness can skip too, and a pod's token is renewed at 80% of its hour", async (t) => {
  const world = new SimWorld(1n)
  const renewalsMs: number[] = []
  const noting = (inner: Network): Network => ({
    ...inner,
    listenHttp: ({ handler, ...options }) => {
      const request: HttpHandler['request'] = (http) => {
        if (http.url.includes('/default/serviceaccounts/default/token')) renewalsMs.push(world.nowMs)
        return handler.request(http)
      }
      return inner.listenHttp({ ...options, handler: { ...handler, request } })
    },
  })
  const cluster = new MemoryCluster(world, librarySettingsOf({ isolation: 'sim', members: 1 }), {
    apiserverNetwork: noting,
  })
  cluster.start()
  await world.run(5000)
  await Promise.all([cluster.client.resource(pods, 'default').create(pod('web')), world.skip(dayMs)])
  cluster.throwIfFailed()
  const gaps = renewalsMs
    .slice(1)
    .map((atMs, index) => Math.round((atMs - (renewalsMs[index] ?? 0)) / minuteMs))
  t.same(gaps, Array(29).fill(48))
})

t.test('a seed replays exactly', { ...nightly }, async (t) => {
  const run = async (seed: number) => {
    await using cluster = await startCluster({ isolation: 'sim', seed, manifests: [hourlyCronJob] })
    await cluster.sleep(2 * hourMs + minuteMs)
    const all = [resources.pods, resources.events, resources.leases] as const
    return JSON.stringify([
      await cluster.status(),
      await Promise.all(all.map((kind) => cluster.client.resource<AnyObject>(kind).list())),
    ])
  }
  t.equal(await run(7), await run(7))
})

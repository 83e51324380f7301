import t from 'tap'
import { resources, startCluster } from '../../cli/exports/index.ts'
import { completedJobs, dayMs, hourlyCronJob, livenessOf, minuteMs } from './time-skip.fixture.ts'

t.setTimeout(900_000)

async function cpuSecondsOf(work: () => Promise<void>): Promise<number> {
  const start = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(start)
  return (user + system) / 1e6
}

for (const manifests of [[], [hourlyCronJob]])
  t.test(
    `a week with ${manifests.length} hourly CronJobs costs less than two hours that do not skip`,
    async (t) => {
      await using cluster = await startCluster({ isolation: 'sim', manifests })
      const jobs = await completedJobs(cluster)
      await cluster.sleep(10_000)
      const before = await livenessOf(cluster)
      const week = await cpuSecondsOf(() => cluster.sleep(7 * dayMs))
      t.equal(jobs.size, 168 * manifests.length)
      t.same(await livenessOf(cluster), before)
      const tenMinutes = await cpuSecondsOf(async () => {
        for (let minute = 0; minute < 10; minute += 1) await cluster.sleep(minuteMs)
      })
      t.ok(week < 12 * tenMinutes, `${week} s, and ${tenMinutes} s for ten minutes`)
    },
  )

t.test('a run that skips has the Events of one that does not, at the same times', async (t) => {
  const container = { name: 'main', image: 'example:1' }
  const pod = (name: string, more: object, spec = {}) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { nodeName: 'n1', containers: [{ ...container, ...more }], ...spec },
  })
  const manifests = [
    { ...hourlyCronJob, spec: { ...hourlyCronJob.spec, schedule: '*/20 * * * *' } },
    pod('crashing', { command: ['false'] }),
    pod('unhealthy', { livenessProbe: { exec: { command: ['false'] }, initialDelaySeconds: 1500 } }),
    pod('limited', {}, { activeDeadlineSeconds: 2000 }),
    pod('stranded', {}, { nodeName: 'n2' }),
  ]
  const eventsOf = async (sleepMs: number) => {
    await using cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 2, manifests })
    await cluster.sleep(10_000)
    await cluster.faults.powerOff('n2')
    for (let sleptMs = 0; sleptMs < 50 * minuteMs; sleptMs += sleepMs) await cluster.sleep(sleepMs)
    const { items } = await cluster.client.resource(resources.events).list()
    const events = items.map(({ involvedObject: { kind, name = '' }, reason, count, metadata }) => ({
      what: `${kind} ${name.replace(/(\d)-\w{5}$/, '$1')} ${reason} ${count}`,
      atMs: Date.parse(metadata.creationTimestamp ?? ''),
    }))
    return events.sort((a, b) => a.what.localeCompare(b.what) || a.atMs - b.atMs)
  }
  const skipped = await eventsOf(50 * minuteMs)
  const full = await eventsOf(minuteMs)
  t.ok(full.length > 30)
  t.same(
    skipped.map(({ what }) => what),
    full.map(({ what }) => what),
  )
  t.same(
    skipped.filter(({ atMs }, index) => Math.abs(atMs - (full[index]?.atMs ?? 0)) > 1000),
    [],
  )
})

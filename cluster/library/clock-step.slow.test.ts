import t from 'tap'
import { resources, startCluster } from '../../cli/exports/index.ts'
import { completedJobs, dayMs, hourlyCronJob, minuteMs } from './time-skip.fixture.ts'

t.setTimeout(240_000)

for (const days of [-400, 400])
  void t.test(`after a step of ${days} days, CronJobs run and new pods become available`, async (t) => {
    await using cluster = await startCluster({ isolation: 'sim', members: 1, manifests: [hourlyCronJob] })
    const jobs = await completedJobs(cluster)
    const labels = { app: 'web' }
    const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'example:1' }] } }
    const deployments = cluster.client.resource(resources.deployments, 'default')
    await deployments.create({
      metadata: { name: 'web' },
      spec: { minReadySeconds: 20, selector: { matchLabels: labels }, template },
    })
    await cluster.waitFor('a ready pod', async () => (await deployments.get('web')).status?.readyReplicas)

    await cluster.faults.stepClock(days * dayMs)
    await cluster.sleep(minuteMs)
    t.equal((await deployments.get('web')).status?.availableReplicas, 1)
    const before = jobs.size
    t.equal(before, 1, 'the run that is due by the new time starts at once')
    await cluster.sleep(60 * minuteMs)
    t.equal(jobs.size, before + 1)
  })

void t.test('only a simulated clock can step', async (t) => {
  await using cluster = await startCluster({ isolation: 'inproc', members: 1 })
  await t.rejects(cluster.faults.stepClock(1000), /use isolation: 'sim'/)
  await t.rejects(cluster.faults.stepClock(Number.NaN), /expected whole milliseconds/)
})

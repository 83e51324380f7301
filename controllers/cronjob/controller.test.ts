import t from 'tap'
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { CronJob } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'

const minutely: CronJob = {
  apiVersion: 'batch/v1',
  kind: 'CronJob',
  metadata: { name: 'cj', namespace: 'default' },
  spec: {
    schedule: '* * * * *',
    successfulJobsHistoryLimit: 0,
    failedJobsHistoryLimit: 1,
    jobTemplate: {
      spec: {
        completions: 1,
        parallelism: 1,
        backoffLimit: 6,
        template: {
          metadata: { labels: { app: 'cj' } },
          spec: { restartPolicy: 'Never', containers: [{ name: 'c', image: 'web:1' }] },
        },
      },
    },
  },
}

t.test(
  'exactly one Job runs per minute, despite leader crashes and immediate deletion of finished Jobs',
  async (t) => {
    const names = ['cronjob-controller', 'job-controller']
    const world = await ClusterWorld.start(1n, { managers: 2, controllers: names })
    world.outcomeOf = () => 'Succeeded'
    const made: string[] = []
    world.api.objects.onChangeOf(jobs, ({ before, after }) => {
      if (after && !before) made.push(after.metadata.name)
    })
    world.api.set(cronJobs, minutely)
    for (let minute = 0; minute < 4; minute += 1) {
      await world.run(58_000 + minute * 1000)
      const leader = world.managers.find(({ manager }) => manager.isLeading())
      if (!leader) continue
      world.killManager(leader)
      await world.startManager(`c${minute + 10}`)
    }
    await world.run(10_000)
    const minutes = made.map((name) => Number(name.slice('cj-'.length)))
    t.ok(minutes.length >= 4, `${minutes.length} Jobs`)
    t.same(
      minutes,
      Array.from(minutes, (_, index) => (minutes[0] ?? 0) + index),
      'in consecutive minutes',
    )
    t.equal(world.api.all(jobs).length, 0, 'the history limit is zero')
    t.equal(world.api.get(cronJobs, 'default', 'cj')?.status.active, undefined)
  },
)

for (const end of ['finishes', 'is deleted'])
  t.test(`a Job that has lost its owner reference forbids other runs only until it ${end}`, async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['cronjob-controller', 'job-controller'] })
    const { api } = world
    api.set(cronJobs, { ...minutely, spec: { ...minutely.spec, concurrencyPolicy: 'Forbid' } } as CronJob)
    await world.run(65_000)
    const name = api.all(jobs)[0]?.metadata.name ?? ''
    const others = () => api.all(jobs).filter(({ metadata }) => metadata.name !== name)
    api.change(jobs, 'default', name, (job) => ({
      ...job,
      metadata: { ...job.metadata, ownerReferences: [] },
    }))
    await world.run(120_000)
    t.same(others(), [])
    if (end === 'is deleted') api.remove(jobs, 'default', name)
    world.outcomeOf = ({ metadata }) => (metadata.name.startsWith(name) ? 'Succeeded' : undefined)
    await world.run(120_000)
    t.equal(others().length, 1)
  })

t.test('the next run replaces an active Job that has lost its owner reference', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['cronjob-controller'], nodes: 0 })
  const { api } = world
  api.set(cronJobs, { ...minutely, spec: { ...minutely.spec, concurrencyPolicy: 'Replace' } } as CronJob)
  await world.run(65_000)
  const name = api.all(jobs)[0]?.metadata.name ?? ''
  api.change(jobs, 'default', name, (job) => ({
    ...job,
    metadata: { ...job.metadata, ownerReferences: [] },
  }))
  await world.run(60_000)
  t.equal(api.get(jobs, 'default', name), undefined)
  t.equal(api.all(jobs).length, 1)
})

for (const isLeaderReplaced of [false, true])
  t.test(
    `a time before the edit of a schedule is not due${isLeaderReplaced ? ', for a new leader either' : ''}`,
    async (t) => {
      const world = await ClusterWorld.start(1n, { controllers: ['cronjob-controller'], nodes: 0 })
      const { api } = world
      const minuteOf = (afterMinutes: number) =>
        new Date(world.store.platform.clock.wallMs() + afterMinutes * 60_000).getUTCMinutes()
      const edit = (schedule: string, labels = {}) => {
        const time = formatApiTime(world.store.platform.clock.wallMs())
        const managedFields = [{ manager: 'user', time, fieldsV1: { 'f:spec': { 'f:schedule': {} } } }]
        api.change(cronJobs, 'default', 'cj', (known) => ({
          ...known,
          metadata: { ...known.metadata, labels, managedFields },
          spec: { jobTemplate: {}, ...known.spec, schedule },
        }))
      }
      api.set(cronJobs, minutely)
      const edited = `${minuteOf(2)},${minuteOf(5)} * * * *`
      edit(`${minuteOf(1)} * * * *`)
      await world.run(180_000)
      edit(edited)
      await world.run(5000)
      if (isLeaderReplaced) {
        for (const manager of [...world.managers]) world.killManager(manager)
        await world.startManager('c2')
      }
      edit(edited, { a: 'b' })
      await world.run(30_000)
      t.equal(api.all(jobs).length, 1)
      await world.run(90_000)
      t.equal(api.all(jobs).length, 2)
    },
  )

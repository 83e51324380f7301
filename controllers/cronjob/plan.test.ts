import * as fc from 'fast-check'
import t from 'tap'
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { nextCronTime, parseCron } from '../../lib/api/batch/cron-schedule.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { CronJob, Job, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { CronJobSpec } from '../../lib/api/types.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs } from '../testing/objects.ts'
import { planCronJob } from './plan.ts'

const minuteMs = 60_000

function cronJobOf(spec: Partial<CronJobSpec> = {}, status: CronJob['status'] = {}): CronJob {
  return persisted<Unsaved<CronJob>>({
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: persistedMeta({
      name: 'cj',
      namespace: 'default',
      uid: 'uid-cj',
      creationTimestamp: formatApiTime(epochMs),
    }),
    spec: {
      schedule: '* * * * *',
      concurrencyPolicy: 'Allow',
      successfulJobsHistoryLimit: 3,
      failedJobsHistoryLimit: 1,
      jobTemplate: { metadata: { labels: { a: 'b' } }, spec: { template: {} } },
      ...spec,
    },
    status,
  })
}

function jobOf(name: string, ended?: 'Complete' | 'Failed', startMs = epochMs): Job {
  const startTime = formatApiTime(startMs)
  const conditions = ended ? [{ type: ended, status: 'True', lastTransitionTime: startTime }] : []
  return persisted<Unsaved<Job>>({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: persistedMeta({
      name,
      uid: `uid-${name}`,
      ownerReferences: [ownerReferenceFor(cronJobOf(), cronJobs)],
    }),
    status: { startTime, conditions },
  })
}

const plan = (
  cronJob: CronJob,
  afterMs: number,
  jobs: readonly Job[] = [],
  missing: readonly string[] = [],
) => planCronJob({ cronJob, jobs, missing: new Set(missing), nowMs: epochMs + afterMs })
const activeJob = { name: 'cj-1', uid: 'uid-cj-1' }
const reasons = ({ events }: ReturnType<typeof plan>) => events.map(({ reason }) => reason)

t.test('a Job is named after its scheduled minute and annotated with the time in its zone', (t) => {
  const { run, requeueAfterMs } = plan(cronJobOf({ timeZone: 'Asia/Kolkata' }), 2 * minuteMs + 500)
  t.equal(run?.scheduledMs, epochMs + 2 * minuteMs)
  t.match(run?.job.metadata, {
    name: `cj-${epochMs / minuteMs + 2}`,
    labels: { a: 'b' },
    annotations: { 'batch.kubernetes.io/cronjob-scheduled-timestamp': '2026-01-01T05:32:00+05:30' },
  })
  t.equal(requeueAfterMs, minuteMs - 400, 'a little after the next minute')
  t.end()
})

t.test(
  'nothing is due before the first scheduled time, while suspended, or after the run was created',
  (t) => {
    t.equal(plan(cronJobOf(), minuteMs - 1).run, undefined)
    t.equal(plan(cronJobOf({ suspend: true }), 5 * minuteMs).run, undefined)
    const lastScheduleTime = formatApiTime(epochMs + minuteMs)
    t.equal(plan(cronJobOf({}, { lastScheduleTime }), minuteMs + 1).run, undefined)
    t.end()
  },
)

t.test('only the latest missed run is started, with a warning if there are over 100', (t) => {
  t.same(reasons(plan(cronJobOf(), 50 * minuteMs)), [])
  const late = plan(cronJobOf(), 5000 * minuteMs + 1)
  t.equal(late.run?.scheduledMs, epochMs + 5000 * minuteMs)
  t.same(reasons(late), ['TooManyMissedTimes'])
  t.end()
})

t.test('a run that is later than its starting deadline is missed', (t) => {
  const hourly = cronJobOf({ schedule: '0 * * * *', startingDeadlineSeconds: 30 })
  t.equal(plan(hourly, 60 * minuteMs + 20_000).run?.scheduledMs, epochMs + 60 * minuteMs)
  t.equal(plan(hourly, 60 * minuteMs + 31_000).run, undefined)
  t.end()
})

t.test('Forbid waits for the running Job, Replace deletes it, and Allow does neither', (t) => {
  const running = (concurrencyPolicy: string) =>
    plan(cronJobOf({ concurrencyPolicy }, { active: [activeJob] }), minuteMs, [jobOf('cj-1')])
  t.equal(running('Forbid').run, undefined)
  t.same(reasons(running('Forbid')), ['JobAlreadyActive'])
  t.match([running('Replace').replace, running('Replace').status.active], [[activeJob], undefined])
  t.match([running('Allow').replace, running('Allow').status.active], [[], [activeJob]])
  t.ok(running('Replace').run && running('Allow').run)
  t.end()
})

t.test('finished and missing Jobs leave the active list, and the last success is recorded', (t) => {
  const ended = {
    ...jobOf('cj-1', 'Complete'),
    status: { ...jobOf('cj-1', 'Complete').status, completionTime: formatApiTime(epochMs + 9000) },
  }
  const status = { active: [activeJob, { name: 'cj-0', uid: 'uid-cj-0' }] }
  const found = plan(cronJobOf({ suspend: true }, status), 0, [ended], ['uid-cj-0'])
  t.same(reasons(found), ['SawCompletedJob', 'MissingJob'])
  t.match(found.status, { active: undefined, lastSuccessfulTime: formatApiTime(epochMs + 9000) })
  t.end()
})

t.test('the newest finished Jobs are kept, up to each history limit', (t) => {
  const good = [5, 1, 4, 2, 3].map((at) => jobOf(`good-${at}`, 'Complete', epochMs + at * 1000))
  const bad = [1, 2].map((at) => jobOf(`bad-${at}`, 'Failed', epochMs + at * 1000))
  const names = (spec: Partial<CronJobSpec>) =>
    plan(cronJobOf({ suspend: true, ...spec }), 0, [...good, ...bad]).forget.map(
      ({ metadata }) => metadata.name,
    )
  t.same(names({}), ['good-1', 'good-2', 'bad-1'])
  t.same(names({ successfulJobsHistoryLimit: 0, failedJobsHistoryLimit: 2 }), [
    'good-1',
    'good-2',
    'good-3',
    'good-4',
    'good-5',
  ])
  t.end()
})

t.test('an invalid schedule or time zone is reported in an event', (t) => {
  t.same(reasons(plan(cronJobOf({ schedule: 'x' }), 0)), ['UnparseableSchedule'])
  t.same(reasons(plan(cronJobOf({ timeZone: 'Mars/Olympus' }), 0)), ['UnknownTimeZone'])
  t.end()
})

t.test(
  'whenever syncs happen, each scheduled time runs at most once, and the latest always runs',
  async (t) => {
    const schedules = ['* * * * *', '*/7 * * * *', '@every 90s', '0 3 * * 1-5']
    const steps = fc.array(fc.integer({ min: 1, max: 400_000 }), { minLength: 1, maxLength: 40 })
    await t.resolves(
      fc.assert(
        fc.property(fc.constantFrom(...schedules), steps, (schedule, delays) => {
          const made = new Set<number>()
          let cronJob = cronJobOf({ schedule })
          let nowMs = 0
          for (const delayMs of delays) {
            nowMs += delayMs
            const { run, requeueAfterMs } = plan(cronJob, nowMs)
            if (requeueAfterMs === undefined || requeueAfterMs <= 0) throw new Error('no requeue')
            if (!run) continue
            if (made.has(run.scheduledMs) || run.scheduledMs > epochMs + nowMs)
              throw new Error('twice, or early')
            made.add(run.scheduledMs)
            cronJob = cronJobOf({ schedule }, { lastScheduleTime: formatApiTime(run.scheduledMs) })
            if (plan(cronJob, nowMs).run) throw new Error('one more run was due')
          }
        }),
        { numRuns: runs(100) },
      ),
    )
  },
)

t.test('the due run of any schedule is its last time, however long the pause', async (t) => {
  const schedules = ['0 9 * * 1-5', '*/30 9-17 * * *', '0,1 0 1 * *', '* 3 * 2 *', '5 4 * * 0']
  await t.resolves(
    fc.assert(
      fc.property(fc.constantFrom(...schedules), fc.nat(200_000), (schedule, minutes) => {
        const next = (afterMs: number) => nextCronTime(parseCron(schedule), afterMs) ?? Infinity
        const nowMs = epochMs + minutes * minuteMs
        const dueMs = plan(cronJobOf({ schedule }), minutes * minuteMs).run?.scheduledMs
        if (dueMs === undefined) return next(epochMs) > nowMs
        return dueMs <= nowMs && next(dueMs - 1) === dueMs && next(dueMs) > nowMs
      }),
      { numRuns: runs(100) },
    ),
  )
})

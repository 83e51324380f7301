/**
 * CronJob (batch/v1): creates Jobs on a schedule.
 *
 * Source: kubernetes pkg/apis/batch/v1/defaults.go, pkg/apis/batch/validation/validation.go.
 */
import { hostnameWarnings } from '../core/pod-warnings.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn, none, workloadColumns } from '../meta/columns.ts'
import {
  checkEnum,
  checkBounds,
  checkText,
  collect,
  forbidFields,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { age } from '../meta/time.ts'
import type { CronJob, CronJobSpec } from '../types.ts'
import { CronError, parseCron } from './cron-schedule.ts'
import { setJobTemplateDefaults, validateJobSpec } from './job-spec.ts'
import { isIanaName } from './time-zone.ts'

/** Longer names leave no room for the job's suffix. */
const nameMax = 52

function setDefaults(cronJob: CronJob): CronJob {
  const given: CronJobSpec = cronJob.spec ?? { schedule: '', jobTemplate: {} }
  const spec = withDefaults(given, {
    concurrencyPolicy: 'Allow',
    suspend: false,
    successfulJobsHistoryLimit: 3,
    failedJobsHistoryLimit: 1,
  })
  const template = withDefaults(spec.jobTemplate ?? {}, { metadata: {} })
  return withFields(cronJob, {
    spec: withFields(spec, {
      jobTemplate: withFields(template, { spec: setJobTemplateDefaults(template.spec) }),
    }),
  })
}

function scheduleProblems(schedule: string): readonly string[] {
  if (schedule.includes('TZ')) return ['cannot use TZ or CRON_TZ in schedule, use timeZone field instead']
  try {
    parseCron(schedule)
    return []
  } catch (error) {
    if (error instanceof CronError) return [error.message]
    throw error
  }
}

function zoneProblems(zone: string): readonly string[] {
  if (zone === '') return ['timeZone must be nil or non-empty string']
  if (zone.toLowerCase() === 'local')
    return ['timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones']
  return isIanaName(zone) ? [] : [`unknown time zone ${zone}`]
}

function validate({ spec, metadata: { name = '' } }: CronJob, features: Features): FieldErrors {
  if (spec === undefined) return [required('spec.schedule')]
  const at = 'spec.jobTemplate.spec'
  const jobSpec = spec.jobTemplate?.spec
  return collect(
    requireText('spec.schedule', spec.schedule, scheduleProblems),
    checkText('spec.timeZone', spec.timeZone, zoneProblems),
    checkBounds('spec.startingDeadlineSeconds', spec.startingDeadlineSeconds, 0),
    checkBounds('spec.successfulJobsHistoryLimit', spec.successfulJobsHistoryLimit, 0),
    checkBounds('spec.failedJobsHistoryLimit', spec.failedJobsHistoryLimit, 0),
    checkEnum('spec.concurrencyPolicy', spec.concurrencyPolicy ?? '', ['Allow', 'Forbid', 'Replace']),
    jobSpec ? validateJobSpec(jobSpec, at, features) : required(at),
    forbidFields(
      at,
      jobSpec,
      jobSpec?.manualSelector ? ['selector', 'manualSelector'] : ['selector'],
      '`selector` will be auto-generated',
    ),
    name.length > nameMax &&
      invalidValue('metadata.name', name, `must be no more than ${nameMax} characters`),
  )
}

export const cronJobs = defineKind<CronJob>({
  group: 'batch',
  version: 'v1',
  kind: 'CronJob',
  resource: 'cronjobs',
  namespaced: true,
  definition: 'io.k8s.api.batch.v1.CronJob',
  shortNames: ['cj'],
  categories: ['all'],
  hasStatus: true,
  hasGeneration: true,
  setDefaults,
  validate,
  warnings: hostnameWarnings,
  columns: [
    nameColumn(),
    column('Schedule', 'The schedule in cron format.', ({ spec }) => spec?.schedule ?? ''),
    column('Timezone', 'Time zone of the schedule.', ({ spec }) => spec?.timeZone ?? none),
    column('Suspend', 'Whether scheduling is suspended.', ({ spec }) =>
      spec?.suspend === true ? 'True' : 'False',
    ),
    column('Active', 'Number of running jobs.', ({ status }) => (status?.active ?? []).length, {
      type: 'integer',
    }),
    column('Last Schedule', 'Time since a job was last scheduled.', ({ status }, nowMs) =>
      status?.lastScheduleTime === undefined ? none : age(status.lastScheduleTime, nowMs),
    ),
    ageColumn(),
    ...workloadColumns<CronJob>(
      ({ spec }) => spec?.jobTemplate?.spec?.template?.spec?.containers,
      ({ spec }) => spec?.jobTemplate?.spec?.selector,
    ),
  ],
})

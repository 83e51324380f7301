/**
 * Job (batch/v1): pods that run to completion.
 *
 * Source: kubernetes pkg/registry/batch/job/strategy.go (selector generation), printers.go (printJob).
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import { hostnameWarnings } from '../core/pod-warnings.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn, workloadColumns } from '../meta/columns.ts'
import { isConditionTrue } from '../meta/conditions.ts'
import { collect, type FieldErrors } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1123LabelProblems } from '../meta/names.ts'
import { matchesLabels, tryLabelSelectorFrom } from '../meta/selector.ts'
import { humanDuration, parseApiTime } from '../meta/time.ts'
import type { Job, JobSpec, PodTemplateSpec } from '../types.ts'
import { setJobSpecDefaults, validateJobSpec } from './job-spec.ts'
import { validateJobStatus } from './job-status.ts'

/** The label that holds the owning Job's UID. The generated selector matches on it. */
const controllerUidLabel = 'batch.kubernetes.io/controller-uid'
/** Label with the owning job's name. */
const jobNameLabel = 'batch.kubernetes.io/job-name'

function setDefaults(job: Job): Job {
  const spec = setJobSpecDefaults(job.spec)
  const labels = job.metadata.labels ?? spec.template?.metadata?.labels
  return withFields(job, { spec, metadata: withDefaults(job.metadata, { labels }) })
}

function generatedLabels({ metadata: { uid = '', name = '' } }: Job): Readonly<Record<string, string>> {
  return { [controllerUidLabel]: uid, 'controller-uid': uid, [jobNameLabel]: name, 'job-name': name }
}

/** Generates the selector and pod labels, unless the Job uses a manual selector. */
function withGeneratedSelector(job: Job, spec: JobSpec): JobSpec {
  if (spec.manualSelector === true) return spec
  const template = spec.template ?? {}
  const labels = withDefaults(template.metadata?.labels ?? {}, generatedLabels(job))
  const matchLabels = { [controllerUidLabel]: job.metadata.uid ?? '', ...spec.selector?.matchLabels }
  return {
    ...spec,
    selector: { ...spec.selector, matchLabels },
    template: { ...template, metadata: { ...template.metadata, labels } },
  }
}

function prepareForCreate(job: Job): Job {
  const spec = withGeneratedSelector(job, job.spec ?? { template: {} })
  // As in Kubernetes, a Job whose labels were defaulted from its template also gets the generated labels.
  const isShared = job.metadata.labels && job.metadata.labels === job.spec?.template?.metadata?.labels
  const metadata = isShared ? { ...job.metadata, labels: spec.template.metadata?.labels } : job.metadata
  return { ...job, metadata, status: {}, spec }
}

function validate(job: Job, features: Features): readonly FieldError[] {
  const { spec } = job
  if (spec === undefined) return [required('spec.template')]
  const selector = spec.selector && tryLabelSelectorFrom(spec.selector)
  const labels = spec.template?.metadata?.labels
  const text = '`selector` does not match template `labels`'
  const problems = collect(
    validateJobSpec(spec, 'spec', features),
    spec.selector ? validateLabelSelector(spec.selector, 'spec.selector') : required('spec.selector'),
    selector &&
      !matchesLabels(selector, labels) &&
      invalidValue('spec.template.metadata.labels', labels, text),
  )
  if (spec.manualSelector) return problems
  const generated = generatedLabels(job)
  return collect(
    problems,
    Object.entries(generated)
      .filter(([key, value]) => labels?.[key] !== value)
      .map(([key, value]) =>
        invalidValue(`spec.template.metadata.labels[${key}]`, labels?.[key] ?? '', `must be '${value}'`),
      ),
    selector &&
      !matchesLabels(selector, generated) &&
      invalidValue('spec.selector', spec.selector, '`selector` not auto-generated'),
  )
}

function validateUpdate(next: Job, previous: Job, { gates }: Features): readonly FieldError[] {
  const after = next.spec
  const before = previous.spec
  const { startTime, conditions, active } = previous.status ?? {}
  const isUnstarted = before?.suspend === true && startTime === undefined
  const isIdle =
    before?.suspend === true && !active && (isUnstarted || isConditionTrue(conditions, 'Suspended'))
  let template = before?.template
  const canChangeScheduling = gates.MutableSchedulingDirectivesForSuspendedJobs ? isIdle : isUnstarted
  if (canChangeScheduling) template = withSchedulingOf(template, after?.template)
  if (gates.MutablePodResourcesForSuspendedJobs && isIdle)
    template = withResourcesOf(template, after?.template)
  const isElastic = before?.completionMode === 'Indexed' && after?.completions === after?.parallelism
  return [
    ...(isElastic ? [] : immutableProblems(after?.completions, before?.completions, 'spec.completions')),
    ...immutableProblems(after?.selector, before?.selector, 'spec.selector'),
    ...immutableProblems(after?.template, template, 'spec.template'),
    ...immutableProblems(after?.completionMode, before?.completionMode, 'spec.completionMode'),
    ...immutableProblems(after?.podFailurePolicy, before?.podFailurePolicy, 'spec.podFailurePolicy'),
    ...immutableProblems(
      after?.backoffLimitPerIndex,
      before?.backoffLimitPerIndex,
      'spec.backoffLimitPerIndex',
    ),
    ...immutableProblems(after?.successPolicy, before?.successPolicy, 'spec.successPolicy'),
    ...immutableProblems(after?.managedBy, before?.managedBy, 'spec.managedBy'),
  ]
}

function withResourcesOf(
  template: PodTemplateSpec | undefined,
  other: PodTemplateSpec | undefined,
): PodTemplateSpec | undefined {
  const spec = template?.spec
  if (spec === undefined) return template
  const resized = (list: 'containers' | 'initContainers') =>
    mapList(spec[list], (container, index) =>
      withFields(container, { resources: other?.spec?.[list]?.[index]?.resources }),
    )
  return {
    ...template,
    spec: withFields(spec, {
      containers: resized('containers') ?? [],
      initContainers: resized('initContainers'),
    }),
  }
}

/** Returns `template` with the scheduling directives, labels and annotations of `other`. */
function withSchedulingOf(
  template: PodTemplateSpec | undefined,
  other: PodTemplateSpec | undefined,
): PodTemplateSpec | undefined {
  if (template?.spec === undefined || other?.spec === undefined) return template
  const { nodeSelector, schedulingGates, tolerations } = other.spec
  // Of the affinities, only the node affinity can change.
  const kept = withFields(template.spec.affinity ?? {}, { nodeAffinity: other.spec.affinity?.nodeAffinity })
  const affinity = other.spec.affinity || Object.keys(kept).length > 0 ? kept : undefined
  const { annotations, labels } = other.metadata ?? {}
  const metadata = withFields(template.metadata ?? {}, { annotations, labels })
  return {
    ...template,
    ...(Object.keys(metadata).length > 0 || other.metadata ? { metadata } : { metadata: undefined }),
    spec: withFields(template.spec, { affinity, nodeSelector, schedulingGates, tolerations }),
  }
}

function statusText(job: Job): string {
  const types: readonly (readonly [string, string])[] = [
    ['Complete', 'Complete'],
    ['Failed', 'Failed'],
  ]
  const ended = types.find(([type]) => isConditionTrue(job.status?.conditions, type))
  if (ended !== undefined) return ended[1]
  if (job.metadata?.deletionTimestamp !== undefined) return 'Terminating'
  const pending = ['Suspended', 'FailureTarget', 'SuccessCriteriaMet']
  return pending.find((type) => isConditionTrue(job.status?.conditions, type)) ?? 'Running'
}

function completionsText({ spec, status }: Job): string {
  const succeeded = status?.succeeded ?? 0
  if (spec?.completions !== undefined) return `${succeeded}/${spec.completions}`
  const parallelism = spec?.parallelism ?? 0
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`
}

function durationText({ status }: Job, nowMs: number): string {
  const start = parseApiTime(status?.startTime)
  return start === undefined ? '' : humanDuration((parseApiTime(status?.completionTime) ?? nowMs) - start)
}

function validateCreate({ metadata, spec }: Job): FieldErrors {
  const lastHostname = `${metadata.name}-${(spec?.completions ?? 0) - 1}`
  return collect(
    spec?.completionMode === 'Indexed' &&
      (spec.completions ?? 0) > 0 &&
      dns1123LabelProblems(lastHostname).length > 0 &&
      invalidValue(
        'metadata.name',
        metadata.name,
        `will not able to create pod with invalid DNS label: ${lastHostname}`,
      ),
  )
}

export const jobs = defineKind<Job>({
  group: 'batch',
  version: 'v1',
  kind: 'Job',
  resource: 'jobs',
  namespaced: true,
  definition: 'io.k8s.api.batch.v1.Job',
  categories: ['all'],
  hasStatus: true,
  orphansByDefault: {
    warning:
      'child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning',
  },
  validateStatusUpdate: validateJobStatus,
  hasGeneration: true,
  setDefaults,
  prepareForCreate,
  validate,
  validateCreate,
  warnings: hostnameWarnings,
  validateUpdate,
  columns: [
    nameColumn(),
    column('Status', 'Status of the job.', statusText),
    column('Completions', 'Succeeded pods out of the desired completions.', completionsText),
    column('Duration', 'Time from start to completion, or to now.', durationText),
    ageColumn(),
    ...workloadColumns<Job>(
      ({ spec }) => spec?.template?.spec?.containers,
      ({ spec }) => spec?.selector,
    ),
  ],
  selectableFields: { 'status.successful': ({ status }) => String(status?.succeeded ?? 0) },
})

/** APIService (apiregistration.k8s.io/v1): a group version served locally or by an extension API server. */
import { validateServiceReference } from '../admissionregistration/client-validation.ts'
import { allMetadata, type TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { findCondition } from '../meta/conditions.ts'
import { checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { type FieldError, forbiddenField, invalidValue } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1035LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import type { APIService, APIServiceSpec } from '../types.ts'

const groupPriorityMax = 20_000
const versionPriorityMax = 1000

function setDefaults(service: APIService): APIService {
  const reference = service.spec?.service
  if (service.spec === undefined || reference === undefined) return service
  return withFields(service, {
    spec: withFields(service.spec, { service: withDefaults(reference, { port: 443 }) }),
  })
}

function rangeProblems(value: number | undefined, max: number, field: string): FieldError[] {
  if (value !== undefined && value > 0 && value <= max) return []
  return [invalidValue(field, value ?? 0, `must be positive and less than ${max}`)]
}

function validate({ metadata, spec }: APIService): readonly FieldError[] {
  const problems: FieldError[] = []
  const name = `${spec?.version ?? ''}.${spec?.group ?? ''}`
  if (metadata.name !== name) {
    problems.push(
      invalidValue(
        'metadata.name',
        metadata.name,
        'must be `spec.version+"."+spec.group`: ' + JSON.stringify(name),
      ),
    )
  }
  return [
    ...problems,
    ...requireText('spec.version', spec?.version, dns1035LabelProblems),
    // Only the core API has no group.
    ...(spec?.version === 'v1' ? checkText : requireText)(
      'spec.group',
      spec?.group,
      dns1123SubdomainProblems,
    ),
    ...(spec ? serverProblems(spec) : []),
    ...rangeProblems(spec?.groupPriorityMinimum, groupPriorityMax, 'spec.groupPriorityMinimum'),
    ...rangeProblems(spec?.versionPriority, versionPriorityMax, 'spec.versionPriority'),
  ]
}

function availableText({ status }: APIService): string {
  const available = findCondition(status?.conditions, 'Available')
  if (available === undefined) return 'Unknown'
  return available.status === 'True' ? 'True' : `${available.status} (${available.reason ?? ''})`
}

const columns: readonly TableColumn<APIService>[] = [
  nameColumn(),
  column('Service', 'The Service that hosts the API.', ({ spec }) =>
    spec?.service === undefined ? 'Local' : `${spec.service.namespace ?? ''}/${spec.service.name ?? ''}`,
  ),
  column('Available', 'Whether the API is available.', availableText),
  ageColumn(),
]

function serverProblems({
  service,
  caBundle,
  insecureSkipTLSVerify: isUnverified,
}: APIServiceSpec): FieldErrors {
  if (!service)
    return collect(
      caBundle !== undefined && forbiddenField('spec.caBundle', 'local APIServices may not have a caBundle'),
      isUnverified &&
        invalidValue(
          'spec.insecureSkipTLSVerify',
          true,
          'local APIServices may not have insecureSkipTLSVerify',
        ),
    )
  return collect(
    validateServiceReference('spec.service', service),
    isUnverified &&
      caBundle !== undefined &&
      invalidValue('spec.insecureSkipTLSVerify', true, 'may not be true if caBundle is present'),
  )
}

export const apiServices = defineKind<APIService>({
  group: 'apiregistration.k8s.io',
  version: 'v1',
  kind: 'APIService',
  resource: 'apiservices',
  namespaced: false,
  definition: 'io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIService',
  statusKeeps: allMetadata,
  categories: ['api-extensions'],
  storagePath: 'apiregistration.k8s.io/apiservices',
  nameFormat: 'path-segment',
  hasStatus: true,
  updatesUnconditionally: false,
  setDefaults,
  validate,
  columns,
})

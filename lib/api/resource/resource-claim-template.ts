/** ResourceClaimTemplate (resource.k8s.io/v1): gives each pod that names it a claim of its own. */
import type { Features } from '../features.ts'
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, nameColumn } from '../meta/columns.ts'
import { collect, forbidFields, type FieldErrors } from '../meta/field-checks.ts'
import { withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { annotationProblems, labelProblems } from '../meta/labels.ts'
import type { ObjectMeta, ResourceClaimTemplate } from '../types.ts'
import { claimSpecProblems, setClaimSpecDefaults } from './claim-spec.ts'

const notCopied: readonly (keyof ObjectMeta)[] = [
  'creationTimestamp',
  'deletionGracePeriodSeconds',
  'deletionTimestamp',
  'finalizers',
  'generateName',
  'generation',
  'managedFields',
  'name',
  'namespace',
  'ownerReferences',
  'resourceVersion',
  'selfLink',
  'uid',
]

function validate({ spec: { metadata, spec } }: ResourceClaimTemplate, features: Features): FieldErrors {
  return collect(
    labelProblems(metadata?.labels, 'spec.metadata.labels'),
    annotationProblems(metadata?.annotations, 'spec.metadata.annotations'),
    forbidFields('spec.metadata', metadata, notCopied, 'cannot be set'),
    claimSpecProblems('spec.spec', spec, features),
  )
}

export const resourceClaimTemplates = defineKind<ResourceClaimTemplate>({
  group: 'resource.k8s.io',
  version: 'v1',
  gate: 'DynamicResourceAllocation',
  kind: 'ResourceClaimTemplate',
  resource: 'resourceclaimtemplates',
  namespaced: true,
  definition: 'io.k8s.api.resource.v1.ResourceClaimTemplate',
  deletionReturnsObject: true,
  setDefaults: (template) =>
    withFields(template, {
      spec: withFields(template.spec ?? {}, { spec: setClaimSpecDefaults(template.spec?.spec) }),
    }),
  validate,
  validateUpdate: (next, previous) => immutableProblems(next.spec, previous.spec, 'spec'),
  columns: [nameColumn(), ageColumn()],
})

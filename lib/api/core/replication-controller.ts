/**
 * ReplicationController (v1): the predecessor of ReplicaSet, without set-based selectors.
 *
 * Source: kubernetes pkg/apis/core/v1/defaults.go (SetDefaults_ReplicationController), validation.go.
 */
import type { Features } from '../features.ts'
import { ageColumn, column, formatLabels, nameColumn, workloadColumns } from '../meta/columns.ts'
import { checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind, replicaScale } from '../meta/kind-definition.ts'
import { labelProblems } from '../meta/labels.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { ReplicationController, ReplicationControllerSpec } from '../types.ts'
import { setPodTemplateDefaults } from './pod-spec-defaults.ts'
import { validateWorkloadTemplate } from './pod-spec-validation.ts'
import { hostnameWarnings } from './pod-warnings.ts'

function setDefaults(controller: ReplicationController): ReplicationController {
  const given: ReplicationControllerSpec = controller.spec ?? {}
  const labels = given.template?.metadata?.labels
  const spec = withDefaults(given, { replicas: 1, selector: labels })
  return withFields(controller, {
    metadata: withDefaults(controller.metadata, { labels }),
    spec: withFields(spec, { template: spec.template && setPodTemplateDefaults(spec.template) }),
  })
}

function validate({ spec = {} }: ReplicationController, features: Features): FieldErrors {
  const { selector = {}, template } = spec
  return collect(
    checkBounds('spec.replicas', spec.replicas, 0),
    checkBounds('spec.minReadySeconds', spec.minReadySeconds, 0),
    labelProblems(selector, 'spec.selector'),
    Object.keys(selector).length === 0 && required('spec.selector'),
    template
      ? validateWorkloadTemplate(template, { matchLabels: selector }, 'spec.template', features)
      : required('spec.template'),
  )
}

const integer = { type: 'integer' } as const

export const replicationControllers = defineKind<ReplicationController>({
  group: '',
  version: 'v1',
  kind: 'ReplicationController',
  resource: 'replicationcontrollers',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.ReplicationController',
  shortNames: ['rc'],
  categories: ['all'],
  storagePath: 'controllers',
  hasStatus: true,
  orphansByDefault: {},
  zeroStatus: { replicas: 0 },
  warnings: hostnameWarnings,
  validateStatusUpdate: validateCounts({
    counts: ['observedGeneration', 'replicas', 'fullyLabeledReplicas', 'readyReplicas', 'availableReplicas'],
    parts: {
      replicas: ['readyReplicas', 'availableReplicas', 'fullyLabeledReplicas'],
      readyReplicas: ['availableReplicas'],
    },
  }),
  hasGeneration: true,
  scale: replicaScale,
  setDefaults,
  validate,
  columns: [
    nameColumn(),
    column('Desired', 'Desired number of pods.', ({ spec }) => spec?.replicas ?? 0, integer),
    column('Current', 'Current number of pods.', ({ status }) => status?.replicas ?? 0, integer),
    column('Ready', 'Number of pods that are ready.', ({ status }) => status?.readyReplicas ?? 0, integer),
    ageColumn(),
    ...workloadColumns<ReplicationController>(({ spec }) => spec?.template?.spec?.containers),
    column('Selector', 'Labels of the pods.', ({ spec }) => formatLabels(spec?.selector), { wide: true }),
  ],
  selectableFields: { 'status.replicas': ({ status }) => String(status?.replicas ?? 0) },
})

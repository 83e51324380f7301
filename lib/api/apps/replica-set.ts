/**
 * ReplicaSet (apps/v1): keeps a given number of identical pods running.
 *
 * Source: kubernetes pkg/apis/apps/v1/defaults.go, validation, pkg/registry/apps/replicaset/strategy.go.
 */
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import { hostnameWarnings } from '../core/pod-warnings.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn, workloadColumns } from '../meta/columns.ts'
import { checkBounds, type FieldErrors } from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind, replicaScale } from '../meta/kind-definition.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { ReplicaSet, ReplicaSetSpec } from '../types.ts'
import { immutableProblems, validateSelectorAndTemplate } from './workload-validation.ts'

function setDefaults(replicaSet: ReplicaSet): ReplicaSet {
  const spec = withDefaults<ReplicaSetSpec>(replicaSet.spec ?? { selector: {} }, { replicas: 1 })
  return withFields(replicaSet, {
    spec: withFields(spec, { template: setPodTemplateDefaults(spec.template) }),
  })
}

function validate({ spec }: ReplicaSet, features: Features): FieldErrors {
  if (spec === undefined) return [required('spec.selector')]
  return [
    ...checkBounds('spec.replicas', spec.replicas, 0),
    ...checkBounds('spec.minReadySeconds', spec.minReadySeconds, 0),
    ...validateSelectorAndTemplate(spec, 'replicaset', features),
  ]
}

const integer = { type: 'integer' } as const

export const replicaSets = defineKind<ReplicaSet>({
  group: 'apps',
  version: 'v1',
  kind: 'ReplicaSet',
  resource: 'replicasets',
  namespaced: true,
  definition: 'io.k8s.api.apps.v1.ReplicaSet',
  shortNames: ['rs'],
  categories: ['all'],
  hasStatus: true,
  zeroStatus: { replicas: 0 },
  warnings: hostnameWarnings,
  validateStatusUpdate: validateCounts({
    counts: [
      'observedGeneration',
      'replicas',
      'fullyLabeledReplicas',
      'readyReplicas',
      'availableReplicas',
      'terminatingReplicas',
    ],
    parts: {
      replicas: ['readyReplicas', 'availableReplicas', 'fullyLabeledReplicas'],
      readyReplicas: ['availableReplicas'],
    },
  }),
  hasGeneration: true,
  scale: replicaScale,
  setDefaults,
  validate,
  validateUpdate: (next, previous) =>
    immutableProblems(next.spec?.selector, previous.spec?.selector, 'spec.selector'),
  columns: [
    nameColumn(),
    column('Desired', 'Desired number of pods.', ({ spec }) => spec?.replicas ?? 0, integer),
    column('Current', 'Current number of pods.', ({ status }) => status?.replicas ?? 0, integer),
    column('Ready', 'Number of pods that are ready.', ({ status }) => status?.readyReplicas ?? 0, integer),
    ageColumn(),
    ...workloadColumns<ReplicaSet>(
      ({ spec }) => spec?.template?.spec?.containers,
      ({ spec }) => spec?.selector,
    ),
  ],
})

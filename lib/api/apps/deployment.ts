/**
 * Deployment (apps/v1): declarative updates for pods and ReplicaSets.
 *
 * Source: kubernetes pkg/apis/apps/v1/defaults.go, validation, pkg/registry/apps/deployment/strategy.go.
 */
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import { hostnameWarnings } from '../core/pod-warnings.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn, workloadColumns } from '../meta/columns.ts'
import { checkEnum, checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind, replicaScale } from '../meta/kind-definition.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { Deployment, DeploymentSpec, DeploymentStrategy } from '../types.ts'
import {
  countOrPercentProblems,
  immutableProblems,
  isZeroCount,
  shareProblems,
  validateSelectorAndTemplate,
} from './workload-validation.ts'

function setStrategyDefaults(strategy: DeploymentStrategy | undefined): DeploymentStrategy {
  const typed = withDefaults(strategy ?? {}, { type: 'RollingUpdate' })
  if (typed.type !== 'RollingUpdate') return typed
  const rollingUpdate = withDefaults(typed.rollingUpdate ?? {}, { maxUnavailable: '25%', maxSurge: '25%' })
  return withFields(typed, { rollingUpdate })
}

function setDefaults(deployment: Deployment): Deployment {
  const given = deployment.spec ?? { selector: {}, template: {} }
  const spec = withDefaults<DeploymentSpec>(given, {
    replicas: 1,
    revisionHistoryLimit: 10,
    progressDeadlineSeconds: 600,
  })
  return withFields(deployment, {
    spec: withFields(spec, {
      strategy: setStrategyDefaults(spec.strategy),
      template: setPodTemplateDefaults(spec.template),
    }),
  })
}

function validateStrategy({ type = '', rollingUpdate }: DeploymentStrategy = {}): FieldErrors {
  const at = 'spec.strategy.rollingUpdate'
  if (type === 'Recreate' && rollingUpdate)
    return [forbiddenField(at, "may not be specified when strategy `type` is 'Recreate'")]
  if (type !== 'RollingUpdate') return checkEnum('spec.strategy.type', type, ['Recreate', 'RollingUpdate'])
  if (!rollingUpdate) return [required(at, 'this should be defaulted and never be nil')]
  const { maxUnavailable, maxSurge } = rollingUpdate
  return collect(
    shareProblems(maxUnavailable, `${at}.maxUnavailable`),
    countOrPercentProblems(maxSurge, `${at}.maxSurge`),
    isZeroCount(maxUnavailable) &&
      isZeroCount(maxSurge) &&
      invalidValue(`${at}.maxUnavailable`, maxUnavailable, 'may not be 0 when `maxSurge` is 0'),
  )
}

function validate({ spec }: Deployment, features: Features): FieldErrors {
  if (spec === undefined) return [required('spec.selector')]
  const { progressDeadlineSeconds: deadline, minReadySeconds = 0 } = spec
  return collect(
    checkBounds('spec.replicas', spec.replicas, 0),
    validateSelectorAndTemplate(spec, 'deployment', features),
    validateStrategy(spec.strategy),
    checkBounds('spec.minReadySeconds', minReadySeconds, 0),
    checkBounds('spec.revisionHistoryLimit', spec.revisionHistoryLimit, 0),
    checkBounds('spec.progressDeadlineSeconds', deadline, 0),
    (deadline ?? Infinity) <= minReadySeconds &&
      invalidValue('spec.progressDeadlineSeconds', deadline, 'must be greater than minReadySeconds'),
  )
}

export const deployments = defineKind<Deployment>({
  group: 'apps',
  version: 'v1',
  kind: 'Deployment',
  resource: 'deployments',
  namespaced: true,
  definition: 'io.k8s.api.apps.v1.Deployment',
  generationCounts: 'annotations',
  statusKeeps: ['labels'],
  shortNames: ['deploy'],
  categories: ['all'],
  hasStatus: true,
  validateStatusUpdate: validateCounts({
    counts: [
      'observedGeneration',
      'replicas',
      'updatedReplicas',
      'readyReplicas',
      'availableReplicas',
      'unavailableReplicas',
      'terminatingReplicas',
      'collisionCount',
    ],
    parts: {
      replicas: ['readyReplicas', 'availableReplicas', 'updatedReplicas'],
      readyReplicas: ['availableReplicas'],
    },
  }),
  hasGeneration: true,
  scale: replicaScale,
  setDefaults,
  validate,
  warnings: hostnameWarnings,
  validateUpdate: (next, previous) =>
    immutableProblems(next.spec?.selector, previous.spec?.selector, 'spec.selector'),
  columns: [
    nameColumn(),
    column(
      'Ready',
      'Number of the pod with ready state',
      ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec?.replicas ?? 0}`,
    ),
    column(
      'Up-to-date',
      'Number of pods with the current template.',
      ({ status }) => status?.updatedReplicas ?? 0,
    ),
    column(
      'Available',
      'Number of pods ready for at least minReadySeconds.',
      ({ status }) => status?.availableReplicas ?? 0,
    ),
    ageColumn(),
    ...workloadColumns<Deployment>(
      ({ spec }) => spec?.template?.spec?.containers,
      ({ spec }) => spec?.selector,
    ),
  ],
})

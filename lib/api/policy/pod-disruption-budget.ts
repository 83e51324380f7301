/**
 * PodDisruptionBudget (policy/v1): how many pods may be evicted at once. Source: pkg/apis/policy/validation.
 */
import { shareProblems } from '../apps/workload-validation.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { validateConditions, validateCounts } from '../meta/status-validation.ts'
import type { PodDisruptionBudget } from '../types.ts'

const evictionPolicies = ['AlwaysAllow', 'IfHealthyBudget']

const zeroStatus = { disruptionsAllowed: 0, currentHealthy: 0, desiredHealthy: 0, expectedPods: 0 }

function validate({ spec = {} }: PodDisruptionBudget): FieldErrors {
  const { minAvailable, maxUnavailable } = spec
  return collect(
    minAvailable !== undefined &&
      maxUnavailable !== undefined &&
      invalidValue('spec', spec, 'minAvailable and maxUnavailable cannot be both set'),
    checkEnum('spec.unhealthyPodEvictionPolicy', spec.unhealthyPodEvictionPolicy, evictionPolicies),
    shareProblems(minAvailable, 'spec.minAvailable'),
    shareProblems(maxUnavailable, 'spec.maxUnavailable'),
    validateLabelSelector(spec.selector, 'spec.selector'),
  )
}

const columns: readonly TableColumn<PodDisruptionBudget>[] = [
  nameColumn(),
  column('Min Available', 'Minimum number of available pods.', ({ spec }) =>
    String(spec?.minAvailable ?? 'N/A'),
  ),
  column('Max Unavailable', 'Maximum number of unavailable pods.', ({ spec }) =>
    String(spec?.maxUnavailable ?? 'N/A'),
  ),
  column(
    'Allowed Disruptions',
    'Number of disruptions currently allowed.',
    ({ status }) => status?.disruptionsAllowed ?? 0,
    {
      type: 'integer',
    },
  ),
  ageColumn(),
]

export const podDisruptionBudgets = defineKind<PodDisruptionBudget>({
  group: 'policy',
  version: 'v1',
  kind: 'PodDisruptionBudget',
  resource: 'poddisruptionbudgets',
  namespaced: true,
  definition: 'io.k8s.api.policy.v1.PodDisruptionBudget',
  shortNames: ['pdb'],
  hasStatus: true,
  nameFormat: 'path-segment',
  zeroStatus,
  validateStatusUpdate: (budget) =>
    collect(
      validateCounts({ counts: Object.keys(zeroStatus) })(budget),
      validateConditions(budget.status?.conditions),
    ),
  hasGeneration: true,
  updatesUnconditionally: false,
  validate,
  columns,
})

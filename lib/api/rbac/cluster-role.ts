/** ClusterRole (rbac.authorization.k8s.io/v1): a cluster-scoped set of permissions. */
import { createdAtColumn, nameColumn } from '../meta/columns.ts'
import { type FieldError, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import type { AggregationRule, ClusterRole } from '../types.ts'
import { validateRules } from './rbac-validation.ts'

function validateAggregation({ clusterRoleSelectors = [] }: AggregationRule): readonly FieldError[] {
  const field = 'aggregationRule.clusterRoleSelectors'
  if (clusterRoleSelectors.length === 0)
    return [required(field, 'at least one clusterRoleSelector required if aggregationRule is non-nil')]
  return clusterRoleSelectors.flatMap((selector, index) =>
    validateLabelSelector(selector, `${field}[${index}]`),
  )
}

export const clusterRoles = defineKind<ClusterRole>({
  group: 'rbac.authorization.k8s.io',
  version: 'v1',
  kind: 'ClusterRole',
  resource: 'clusterroles',
  namespaced: false,
  definition: 'io.k8s.api.rbac.v1.ClusterRole',
  createsOnUpdate: true,
  nameFormat: 'path-segment',
  validate: ({ rules, aggregationRule }) => [
    ...validateRules(rules, true),
    ...(aggregationRule ? validateAggregation(aggregationRule) : []),
  ],
  columns: [nameColumn(), createdAtColumn()],
})

/**
 * ClusterRole aggregation: a role with an aggregation rule holds the rules of all roles that it selects.
 * Source: Kubernetes pkg/controller/clusterroleaggregation.
 */
import { canonicalJson, deepEqual } from '../lib/api/meta/json.ts'
import { labelSelectorFrom, matchesLabels } from '../lib/api/meta/selector.ts'
import { clusterRoles } from '../lib/api/rbac/cluster-role.ts'
import type { ClusterRole } from '../lib/api/persisted.ts'
import type { PolicyRule } from '../lib/api/types.ts'
import { byNameAndUid } from './framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'

/** The deduplicated rules of the selected roles, ordered by selector and role name. Pure. */
export function aggregatedRules(role: ClusterRole, all: readonly ClusterRole[]): readonly PolicyRule[] {
  const selectors = (role.aggregationRule?.clusterRoleSelectors ?? []).map(labelSelectorFrom)
  const rules = new Map<string, PolicyRule>()
  const others = all.filter(({ metadata }) => metadata.name !== role.metadata.name).sort(byNameAndUid)
  for (const selector of selectors) {
    const selected = others.filter(({ metadata }) => matchesLabels(selector, metadata.labels))
    for (const rule of selected.flatMap((other) => other.rules ?? [])) rules.set(canonicalJson(rule), rule)
  }
  return [...rules.values()]
}

export const clusterRoleAggregationController: ControllerDefinition = {
  name: 'clusterrole-aggregation-controller',
  start: (setup) => {
    const when = (role: ClusterRole): boolean => role.aggregationRule !== undefined
    setup.reconcileEach(clusterRoles, { name: 'clusterrole-aggregation', when, reconcile })
  },
}

async function reconcile(context: ReconcileContext, role: ClusterRole): Promise<void> {
  const rules = aggregatedRules(role, context.read(clusterRoles).list())
  if (!deepEqual(rules, role.rules ?? [])) await context.publish(clusterRoles, { ...role, rules })
}

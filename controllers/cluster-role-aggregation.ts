/**
 * ClusterRole aggregation: a role with an aggregation rule holds the rules of all roles that it selects.
 * Source: Kubernetes pkg/controller/clusterroleaggregation.
 */
import { canonicalJson, deepEqual } from '../lib/api/meta/json.ts'
import { labelSelectorFrom, matchesLabels } from '../lib/api/meta/selector.ts'
import { clusterRoles } from '../lib/api/rbac/cluster-role.ts'
import type { ClusterRole } from '../lib/api/persisted.ts'
import type { PolicyRule } from '../lib/api/types.ts'
import { keyOf } from '../lib/client/index.ts'
import { byName } from './framework/adoption.ts'
import type { Controller, ControllerContext } from './framework/controller.ts'
import { ignoreNotFound } from './framework/errors.ts'

/** The deduplicated rules of the selected roles, ordered by selector and role name. Pure. */
export function aggregatedRules(role: ClusterRole, all: readonly ClusterRole[]): readonly PolicyRule[] {
  const selectors = (role.aggregationRule?.clusterRoleSelectors ?? []).map(labelSelectorFrom)
  const rules = new Map<string, PolicyRule>()
  const others = all.filter(({ metadata }) => metadata.name !== role.metadata.name).sort(byName)
  for (const selector of selectors) {
    const selected = others.filter(({ metadata }) => matchesLabels(selector, metadata.labels))
    for (const rule of selected.flatMap((other) => other.rules ?? [])) rules.set(canonicalJson(rule), rule)
  }
  return [...rules.values()]
}

export const clusterRoleAggregationController: Controller = {
  name: 'clusterrole-aggregation-controller',
  start: (context) => {
    const all = context.informer(clusterRoles)
    const queue = context.reconciler('clusterrole-aggregation', {
      reconcile: (name, signal) => reconcile(context, name, signal),
    })
    const enqueue = () => {
      for (const role of all.list()) if (role.aggregationRule) queue.add(keyOf(role))
    }
    all.onChange({ add: enqueue, update: enqueue, delete: enqueue })
  },
}

async function reconcile(context: ControllerContext, name: string, signal: AbortSignal): Promise<void> {
  const all = context.informer(clusterRoles)
  const role = all.get(undefined, name)
  if (!role?.aggregationRule) return
  const rules = aggregatedRules(role, all.list())
  if (deepEqual(rules, role.rules ?? [])) return
  await ignoreNotFound(context.client.resource(clusterRoles).update({ ...role, rules }, { signal }))
}

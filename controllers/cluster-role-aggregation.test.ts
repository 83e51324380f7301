import t from 'tap'
import type { ClusterRole } from '../lib/api/persisted.ts'
import { persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import { aggregatedRules } from './cluster-role-aggregation.ts'

function role(name: string, labels: Record<string, string>, resources: readonly string[]): ClusterRole {
  return {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: persistedMeta({ name, labels }),
    rules: resources.map((resource) => ({ apiGroups: [''], resources: [resource], verbs: ['get'] })),
  }
}

t.test(
  'an aggregated role has the deduplicated rules of the selected roles, regardless of their order',
  (t) => {
    const labels = { 'aggregate-to-admin': 'true' }
    const admin: ClusterRole = {
      ...role('admin', labels, []),
      aggregationRule: { clusterRoleSelectors: [{ matchLabels: labels }] },
    }
    const all = [
      role('b', labels, ['pods', 'secrets']),
      admin,
      role('a', labels, ['pods']),
      role('c', {}, ['nodes']),
    ]
    const rules = aggregatedRules(admin, all)
    t.same(
      rules.map(({ resources }) => resources?.[0]),
      ['pods', 'secrets'],
    )
    t.same(aggregatedRules(admin, [...all].reverse()), rules)
    t.end()
  },
)

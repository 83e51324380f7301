/**
 * The default roles and bindings: those of the latest Kubernetes release, as under kube-apiserver's
 * emulation, and Skedia's additions. Aggregated rules are filled in, so these roles work without a
 * controller-manager.
 */
import { rbacText } from '../../lib/api/generated/rbac.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { labelSelectorFrom, matchesLabels } from '../../lib/api/meta/selector.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type { ClusterRole, PolicyRule } from '../../lib/api/types.ts'
import { ownRules, ownSubjects } from './own-roles.ts'

type RbacObject = Named<KubeObject> & Pick<ClusterRole, 'rules' | 'aggregationRule'>

const apiGroup = 'rbac.authorization.k8s.io'
const labels = { 'kubernetes.io/bootstrapping': 'rbac-defaults' }
const annotations = { 'rbac.authorization.kubernetes.io/autoupdate': 'true' }

export function rbacObjects(): readonly RbacObject[] {
  const own = Object.entries(ownSubjects).flatMap(([name, subject]) => [
    { kind: 'ClusterRole', metadata: { name, labels } },
    {
      kind: 'ClusterRoleBinding',
      metadata: { name, labels },
      roleRef: { apiGroup, kind: 'ClusterRole', name },
      subjects: [subject],
    },
  ])
  const all: readonly RbacObject[] = [...JSON.parse(rbacText), ...own]
  const clusterRoles = all.filter(({ kind }) => kind === 'ClusterRole')
  const rulesOf = ({ metadata, rules = [], aggregationRule }: RbacObject): readonly PolicyRule[] => [
    ...rules,
    ...(ownRules[metadata.name] ?? []),
    ...(aggregationRule?.clusterRoleSelectors ?? []).flatMap((selector) =>
      clusterRoles
        .filter((role) => matchesLabels(labelSelectorFrom(selector), role.metadata.labels))
        .toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
        .flatMap(rulesOf),
    ),
  ]
  return all.map((object) => ({
    ...object,
    apiVersion: `${apiGroup}/v1`,
    metadata: { ...object.metadata, annotations },
    ...(object.kind === 'ClusterRole' && { rules: rulesOf(object) }),
  }))
}

/** The rules of a default ClusterRole. */
export function defaultRulesOf(name: string): readonly PolicyRule[] {
  return (
    rbacObjects().find(({ kind, metadata }) => kind === 'ClusterRole' && metadata.name === name)?.rules ?? []
  )
}

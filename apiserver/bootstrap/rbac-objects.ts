/** Builds the default RBAC objects from the role tables. */
import type { KubeObject } from '../../api/kind.ts'
import type { Named } from '../../api/persisted.ts'
import type { PolicyRule } from '../../api/types.ts'
import { clusterRoleData, type RoleData } from './cluster-roles.ts'
import { controllerRules } from './controller-roles.ts'
import { rule } from './rules.ts'

const apiVersion = 'rbac.authorization.k8s.io/v1'
const apiGroup = 'rbac.authorization.k8s.io'
const labels = { 'kubernetes.io/bootstrapping': 'rbac-defaults' }
const annotations = { 'rbac.authorization.kubernetes.io/autoupdate': 'true' }

interface Subject {
  readonly kind: 'User' | 'Group' | 'ServiceAccount'
  readonly name: string
}

const group = (name: string): Subject => ({ kind: 'Group', name })
const user = (name: string): Subject => ({ kind: 'User', name })
/** A ServiceAccount in kube-system. */
const account = (name: string): Subject => ({ kind: 'ServiceAccount', name })

/** The role and subjects of each default ClusterRoleBinding. */
const bindingData: readonly (readonly [string, readonly Subject[]])[] = [
  ['cluster-admin', [group('system:masters')]],
  ['system:monitoring', [group('system:monitoring')]],
  ['system:discovery', [group('system:authenticated')]],
  ['system:basic-user', [group('system:authenticated')]],
  ['system:public-info-viewer', [group('system:authenticated'), group('system:unauthenticated')]],
  ['system:node-proxier', [user('system:kube-proxy')]],
  ['system:network-policy-enforcer', [user('system:kube-proxy')]],
  ['system:kube-controller-manager', [user('system:kube-controller-manager')]],
  ['system:kube-scheduler', [user('system:kube-scheduler')]],
  ['system:volume-scheduler', [user('system:kube-scheduler')]],
  ['system:service-account-issuer-discovery', [group('system:serviceaccounts')]],
  ['system:node', []],
]

interface NamespaceRole {
  readonly namespace: string
  readonly name: string
  readonly rules: readonly PolicyRule[]
  readonly subjects: readonly Subject[]
}

const namespaceRoles: readonly NamespaceRole[] = [
  {
    namespace: 'kube-system',
    name: 'extension-apiserver-authentication-reader',
    rules: [rule('get list watch', 'core', 'configmaps', 'extension-apiserver-authentication')],
    subjects: [user('system:kube-controller-manager'), user('system:kube-scheduler')],
  },
  {
    namespace: 'kube-system',
    name: 'system::leader-locking-kube-controller-manager',
    rules: [
      rule('watch', 'core', 'configmaps'),
      rule('get update', 'core', 'configmaps', 'kube-controller-manager'),
    ],
    subjects: [user('system:kube-controller-manager')],
  },
  {
    namespace: 'kube-system',
    name: 'system::leader-locking-kube-scheduler',
    rules: [rule('watch', 'core', 'configmaps'), rule('get update', 'core', 'configmaps', 'kube-scheduler')],
    subjects: [user('system:kube-scheduler')],
  },
  {
    namespace: 'kube-public',
    name: 'system:controller:bootstrap-signer',
    rules: [
      rule('get list watch', 'core', 'configmaps'),
      rule('update', 'core', 'configmaps', 'cluster-info'),
      rule('create patch update', 'core', 'events'),
    ],
    subjects: [account('bootstrap-signer')],
  },
  {
    namespace: 'kube-system',
    name: 'system:controller:bootstrap-signer',
    rules: [rule('get list watch', 'core', 'secrets')],
    subjects: [account('bootstrap-signer')],
  },
  {
    namespace: 'kube-system',
    name: 'system:controller:token-cleaner',
    rules: [rule('delete get list watch', 'core', 'secrets'), rule('create patch update', 'core', 'events')],
    subjects: [account('token-cleaner')],
  },
]

export function clusterRoleObjects(): readonly Named<KubeObject>[] {
  const controllers = Object.entries(controllerRules).map(([name, rules]) =>
    clusterRole({ name: `system:controller:${name}`, rules }),
  )
  return [...clusterRoleData.map(clusterRole), ...controllers]
}

export function clusterRoleBindingObjects(): readonly Named<KubeObject>[] {
  const controllers = Object.keys(controllerRules).map((name) => ({
    apiVersion,
    kind: 'ClusterRoleBinding',
    metadata: { name: `system:controller:${name}`, labels, annotations },
    roleRef: { apiGroup, kind: 'ClusterRole', name: `system:controller:${name}` },
    subjects: [{ kind: 'ServiceAccount', name, namespace: 'kube-system' }],
  }))
  const own = bindingData.map(([name, subjects]) => ({
    apiVersion,
    kind: 'ClusterRoleBinding',
    metadata: { name, labels, annotations },
    roleRef: { apiGroup, kind: 'ClusterRole', name },
    ...subjectFields(subjects),
  }))
  return [...own, ...controllers]
}

export function roleObjects(): readonly Named<KubeObject>[] {
  return namespaceRoles.map(({ namespace, name, rules }) => ({
    apiVersion,
    kind: 'Role',
    metadata: { name, namespace, labels, annotations },
    rules,
  }))
}

export function roleBindingObjects(): readonly Named<KubeObject>[] {
  return namespaceRoles
    .filter(({ subjects }) => subjects.length > 0)
    .map(({ namespace, name, subjects }) => ({
      apiVersion,
      kind: 'RoleBinding',
      metadata: { name, namespace, labels, annotations },
      roleRef: { apiGroup, kind: 'Role', name },
      ...subjectFields(subjects),
    }))
}

function subjectFields(subjects: readonly Subject[]) {
  if (subjects.length === 0) return {}
  const full = subjects.map((subject) =>
    subject.kind === 'ServiceAccount' ? { ...subject, namespace: 'kube-system' } : { ...subject, apiGroup },
  )
  return { subjects: full }
}

function clusterRole(data: RoleData): Named<KubeObject> {
  const aggregation = data.aggregateTo
    ? { [`rbac.authorization.k8s.io/aggregate-to-${data.aggregateTo}`]: 'true' }
    : {}
  const own = data.aggregates
    ? { [`rbac.authorization.k8s.io/aggregate-to-${parentRoleOf(data.aggregates)}`]: 'true' }
    : {}
  return {
    apiVersion,
    kind: 'ClusterRole',
    metadata: {
      name: data.name,
      labels: { ...labels, ...aggregation, ...(data.aggregates === 'admin' ? {} : own) },
      annotations,
    },
    rules: data.rules,
    ...(data.aggregates
      ? {
          aggregationRule: {
            clusterRoleSelectors: [
              {
                matchLabels: {
                  [`rbac.authorization.k8s.io/aggregate-to-${data.aggregates}`]: 'true',
                },
              },
            ],
          },
        }
      : {}),
  }
}

/** `view` aggregates into `edit`, and `edit` into `admin`. */
function parentRoleOf(role: 'admin' | 'edit' | 'view'): string {
  return role === 'view' ? 'edit' : 'admin'
}

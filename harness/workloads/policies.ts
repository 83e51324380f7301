/** Workloads for ownership, namespaces, quotas, disruption budgets and credentials. */
import { validatingAdmissionPolicies } from '../../lib/api/admissionregistration/validating-admission-policy.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import { clusterRoles } from '../../lib/api/rbac/cluster-role.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { garbageCollectorName, deletePod, indexes, killContainerVerb, scaleVerb } from './applications.ts'
import { hold, replicated, sampleTemplateOf } from './manifests.ts'
import { evict } from './requests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, rarely, verb, type SimWorkload } from './workload.ts'

const names = ['a', 'b', 'c', 'd']
const ownerLists = ['a', 'a', 'b', 'a b', 'c', ''] as const

/** An owner that never existed gets a made-up uid, as after a restore from a backup. */
function ownersOf(user: SimUser, list: string, self: string, blockOwnerDeletion: boolean): OwnerReference[] {
  // Owners sort before their dependents, which rules out cycles.
  const owners = list.split(' ').filter((name) => name !== '' && name < self)
  return owners.map((name) => {
    const uid = user.recall(configMaps, name)?.metadata.uid ?? `never-${name}`
    return { apiVersion: 'v1', kind: 'ConfigMap', name, uid, blockOwnerDeletion }
  })
}

export const ownershipWorkload: SimWorkload = {
  name: 'ownership',
  controllers: [garbageCollectorName],
  verbs: {
    create: verb(
      { from: [0, 1, 2], owners: ownerLists, blocks: eitherBoolean, isHeld: rarely },
      async (user, { from, owners, blocks, isHeld }) => {
        for (const name of names.slice(from)) {
          const metadata = {
            ownerReferences: ownersOf(user, owners, name, blocks),
            finalizers: isHeld ? [hold] : undefined,
          }
          await user.ensure(configMaps, name, { metadata })
        }
      },
    ),
    'set-owners': verb(
      { name: names, owners: ownerLists, blocks: eitherBoolean },
      (user, { name, owners, blocks }) =>
        user.patch(configMaps, name, { metadata: { ownerReferences: ownersOf(user, owners, name, blocks) } }),
    ),
    // The finalizer selects the policy of a later deletion by the garbage collector.
    'set-policy': verb(
      { name: names, finalizer: ['orphan', 'foregroundDeletion'] },
      (user, { name, finalizer }) =>
        user.of(configMaps).patch(name, { metadata: { finalizers: [finalizer] } }, { type: 'strategic' }),
    ),
    'create-with-unknown-owner': verb({ hasMissingOwner: eitherBoolean }, (user, { hasMissingOwner }) => {
      const unknown = { apiVersion: 'unknown.example.com/v1', kind: 'Unknown', name: 'a', uid: 'unknown' }
      const missing = { apiVersion: 'v1', kind: 'ConfigMap', name: 'missing', uid: 'missing' }
      const ownerReferences = hasMissingOwner ? [missing, unknown] : [unknown]
      return user.create(configMaps, `foreign-${user.serial}`, { metadata: { ownerReferences } })
    }),
    delete: verb(
      {
        name: ['a', ...names],
        propagationPolicy: ['Background', 'Foreground', 'Orphan'],
        isReplaced: eitherBoolean,
      },
      async (user, { name, propagationPolicy, isReplaced }) => {
        await user.delete(configMaps, name, { propagationPolicy })
        if (isReplaced) await user.create(configMaps, name)
      },
    ),
  },
}

/**
 * Adds verbs that move an object to another owner. They are for simulations, in which the watch of one kind
 * can fall behind.
 */
export function withHandOvers(workload: SimWorkload): SimWorkload {
  return {
    ...workload,
    verbs: {
      ...workload.verbs,
      // The new owner has another kind, so its event can reach the collector after the old owner's deletion.
      'hand-over': verb({ from: names }, async (user, { from }) => {
        const name = `transferred-${user.serial}`
        const { apiVersion, kind, metadata } = await user.create(secrets, name)
        const ownerReferences = [
          ...ownersOf(user, from, name, false),
          { apiVersion, kind, name, uid: metadata.uid },
        ]
        await user.create(configMaps, name, { metadata: { ownerReferences } })
        await user.delete(configMaps, from)
      }),
    },
  }
}

const suffixes = ['x', 'y'] as const

export const namespacesWorkload: SimWorkload = {
  name: 'namespaces',
  controllers: [
    'namespace-controller',
    'serviceaccount-controller',
    'root-ca-certificate-publisher-controller',
    'replicaset-controller',
  ],
  verbs: {
    create: verb({ suffix: suffixes }, (user, { suffix }) =>
      user.create(namespaces, `${user.namespace}-${suffix}`),
    ),
    fill: verb({ suffix: suffixes, content: ['map', 'held map', 'pods'] }, (user, { suffix, content }) => {
      const inside = user.in(`${user.namespace}-${suffix}`)
      if (content === 'pods') return inside.create(replicaSets, 'a', { spec: replicated('a', 2) })
      return inside.create(configMaps, '', {
        metadata: { finalizers: content === 'map' ? undefined : [hold] },
      })
    }),
    damage: verb(
      { suffix: suffixes, what: ['account', 'certificate', 'content'] },
      (user, { suffix, what }) => {
        const inside = user.in(`${user.namespace}-${suffix}`)
        if (what === 'account') return inside.delete(serviceAccounts, 'default')
        if (what === 'certificate') return inside.delete(configMaps, 'kube-root-ca.crt')
        return inside.patch(configMaps, 'kube-root-ca.crt', { data: { 'ca.crt': 'wrong' } })
      },
    ),
    delete: verb({ suffix: suffixes }, (user, { suffix }) =>
      user.delete(namespaces, `${user.namespace}-${suffix}`),
    ),
  },
}

export const quotaWorkload: SimWorkload = {
  name: 'quota',
  controllers: ['resourcequota-controller', 'replicaset-controller'],
  setUp: (user) => user.ensure(resourceQuotas, 'q', { spec: { hard: { pods: '3' } } }),
  checkSetUp: (user) => user.of(resourceQuotas).get('q', { resourceVersion: '0' }),
  verbs: {
    create: verb({ name: ['', ...names], count: [1, 3] }, (user, { name, count }) =>
      Promise.all(
        Array.from({ length: count }, () => user.create(pods, name, { ...sampleTemplateOf('single') })),
      ),
    ),
    replicate: verb({ replicas: [2, 4] }, (user, { replicas }) =>
      user.create(replicaSets, 'a', { spec: replicated('a', replicas) }),
    ),
    scale: scaleVerb(replicaSets),
    'delete-pod': deletePod,
    'set-limit': verb({ pods: ['3', '2', '5'] }, (user, hard) =>
      user.patch(resourceQuotas, 'q', { spec: { hard } }),
    ),
    // This quota comes and goes, so objects can predate it.
    'toggle-quota': verb({ isReplaced: eitherBoolean }, async (user, { isReplaced }) => {
      const exists = user.all(resourceQuotas).some(({ metadata }) => metadata.name === 'secrets')
      if (exists) await user.delete(resourceQuotas, 'secrets')
      if (!exists || isReplaced)
        await user.create(resourceQuotas, 'secrets', { spec: { hard: { secrets: '2' } } })
    }),
    'toggle-secret': verb({ name: names }, (user, { name }) =>
      user.all(secrets).some(({ metadata }) => metadata.name === name)
        ? user.delete(secrets, name)
        : user.create(secrets, name),
    ),
  },
}

const budgets = {
  two: { minAvailable: 2 },
  most: { minAvailable: '60%' },
  'all but one': { maxUnavailable: 1 },
}

const budgetSelector = { matchExpressions: [{ key: 'app', operator: 'In', values: ['a', 'single'] }] }

export const disruptionWorkload: SimWorkload = {
  name: 'disruption',
  controllers: ['disruption-controller', 'replicaset-controller'],
  setUp: (user) => user.ensure(replicaSets, 'a', { spec: replicated('a', 3) }),
  verbs: {
    create: verb({ keep: ['two', 'most', 'all but one'] }, (user, { keep }) =>
      user.create(podDisruptionBudgets, 'budget', {
        spec: { ...budgets[keep], selector: budgetSelector },
      }),
    ),
    delete: verb({}, (user) => user.delete(podDisruptionBudgets, 'budget')),
    'create-pod': verb({ hasMissingOwner: rarely }, (user, { hasMissingOwner }) => {
      const { metadata, spec } = sampleTemplateOf('single')
      const missing = {
        apiVersion: 'apps/v1',
        kind: 'ReplicaSet',
        name: 'b',
        uid: 'missing',
        controller: true,
      }
      const ownerReferences = hasMissingOwner ? [missing] : undefined
      return user.create(pods, '', { metadata: { ...metadata, ownerReferences }, spec })
    }),
    // Simulates an eviction that was charged to the budget almost two minutes ago, and whose apiserver
    // crashed before it deleted the pod.
    'fail-eviction': verb({ index: indexes, ageMs: [100_000, 115_000] }, (user, { index, ageMs }) =>
      user.withOne(pods, index, ({ metadata }) => {
        const disruptedPods = { [metadata.name]: formatApiTime(user.context.platform.clock.wallMs() - ageMs) }
        return user.patch(podDisruptionBudgets, 'budget', { status: { disruptedPods } }, 'status')
      }),
    ),
    drain: verb({ index: indexes, count: [1, 3] }, (user, { index, count }) =>
      Promise.all(
        indexes
          .slice(0, count)
          .map((offset) =>
            user.withOne(pods, index + offset, ({ metadata }) => evict(user, metadata.name, {})),
          ),
      ),
    ),
    scale: scaleVerb(replicaSets),
    'kill-container': killContainerVerb,
  },
}

const tokenIds = ['aaaaaa', 'bbbbbb'] as const

export const credentialsWorkload: SimWorkload = {
  name: 'credentials',
  controllers: [
    'serviceaccount-token-controller',
    'legacy-serviceaccount-token-cleaner-controller',
    'token-cleaner-controller',
    'bootstrap-signer-controller',
    'clusterrole-aggregation-controller',
    'validatingadmissionpolicy-status-controller',
  ],
  setUp: async (user) => {
    await user.in('kube-public').ensure(configMaps, 'cluster-info', { data: { kubeconfig: 'clusters: []' } })
    const aggregationRule = { clusterRoleSelectors: [{ matchLabels: { part: 'yes' } }] }
    await user.ensure(clusterRoles, 'whole', { aggregationRule })
  },
  verbs: {
    'create-account': verb({ name: ['a', 'b'] }, async (user, { name }) => {
      await user.ensure(serviceAccounts, name)
      const annotations = { 'kubernetes.io/service-account.name': name }
      await user.create(secrets, name, {
        metadata: { annotations },
        type: 'kubernetes.io/service-account-token',
      })
    }),
    'delete-account': verb(
      { name: ['a', 'b'], isReplaced: eitherBoolean },
      async (user, { name, isReplaced }) => {
        await user.delete(serviceAccounts, name)
        if (isReplaced) await user.create(serviceAccounts, name)
      },
    ),
    'set-bootstrap-token': verb({ id: tokenIds, seconds: [2, 3600] }, async (user, { id, seconds }) => {
      const system = user.in('kube-system')
      const name = `bootstrap-token-${id}`
      const expiration = formatApiTime(user.context.platform.clock.wallMs() + seconds * 1000)
      const texts = {
        'token-id': id,
        'token-secret': '0123456789abcdef',
        'usage-bootstrap-signing': 'true',
        expiration,
      }
      const data = Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, btoa(text)]))
      await system.ensure(secrets, name, { type: 'bootstrap.kubernetes.io/token', data })
      await system.patch(secrets, name, { data })
    }),
    'set-role': verb(
      { name: ['part-a', 'part-b'], part: ['yes', 'no'], allows: ['get', 'list'] },
      async (user, { name, part, allows }) => {
        const fields = {
          metadata: { labels: { part } },
          rules: [{ apiGroups: [''], resources: [name], verbs: [allows] }],
        }
        await user.ensure(clusterRoles, name, fields)
        await user.patch(clusterRoles, name, fields)
      },
    ),
    'set-policy': verb({ expression: ['true', 'object.nothing == 1'] }, async (user, { expression }) => {
      const resourceRules = [
        { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['limitranges'] },
      ]
      const spec = { matchConstraints: { resourceRules }, validations: [{ expression }] }
      await user.ensure(validatingAdmissionPolicies, 'policy', { spec })
      await user.patch(validatingAdmissionPolicies, 'policy', { spec })
    }),
  },
}

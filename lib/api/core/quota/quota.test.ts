/** Tests quota usage, scopes and enforcement. */
import t from 'tap'
import type { KubeObject } from '../../kind.ts'
import { trusted } from '../../meta/json.ts'
import type { Named } from '../../persisted.ts'
import type { ResourceQuota } from '../../types.ts'
import { chargeQuota, measureQuota, quotaSubjects } from './quota.ts'
import type { ChargeResult, QuotaObject } from './quota.ts'

const nowMs = Date.parse('2024-01-01T00:00:00Z')

function quota(hard: Record<string, string>, more: object = {}): Named<ResourceQuota> {
  return trusted<Named<ResourceQuota>>({ metadata: { name: 'q' }, spec: { hard, ...more } })
}

const kinds: Record<string, string> = {
  pods: 'Pod',
  services: 'Service',
  persistentvolumeclaims: 'PersistentVolumeClaim',
}

function thing(resource: string, more: object = {}, group = ''): QuotaObject {
  const object = trusted<KubeObject>({ kind: kinds[resource], metadata: { name: 'x' }, ...more })
  return { subject: { group, resource }, object }
}

function pod(requests: object, more: object = {}, status: object = {}): QuotaObject {
  const containers = [{ name: 'c', resources: { requests, limits: requests } }]
  return thing('pods', { spec: { containers, ...more }, status })
}

function used(given: ResourceQuota, objects: readonly QuotaObject[]): unknown {
  return measureQuota(given, objects, nowMs).used
}

void t.test('each kind is counted under its quota resource names', async (t) => {
  t.same(
    used(quota({ pods: '9', 'count/pods': '9', cpu: '9', 'limits.memory': '1Gi', 'requests.a.b/gpu': '2' }), [
      pod({ cpu: '500m', memory: '1Mi', 'a.b/gpu': 1 }),
      pod({ cpu: '1' }, {}, { phase: 'Succeeded' }),
      pod({ cpu: '250m' }),
    ]),
    { pods: '2', 'count/pods': '3', cpu: '750m', 'limits.memory': '1Mi', 'requests.a.b/gpu': '1' },
    'terminated pods count only towards the object count',
  )
  t.same(
    used(quota({ services: '5', 'services.nodeports': '5', 'services.loadbalancers': '5' }), [
      thing('services', { spec: { type: 'NodePort', ports: [{}, {}] } }),
      thing('services', { spec: { type: 'LoadBalancer', ports: [{}] } }),
      thing('services', {
        spec: { type: 'LoadBalancer', ports: [{}], allocateLoadBalancerNodePorts: false },
      }),
      thing('services', { spec: { type: 'ClusterIP', ports: [{}] } }),
    ]),
    { services: '4', 'services.nodeports': '3', 'services.loadbalancers': '2' },
  )
  const claim = (storageClassName: string, storage: string): QuotaObject =>
    thing('persistentvolumeclaims', { spec: { storageClassName, resources: { requests: { storage } } } })
  const gold = 'gold.storageclass.storage.k8s.io/'
  t.same(
    used(
      quota({
        'requests.storage': '9Gi',
        [`${gold}requests.storage`]: '5Gi',
        [`${gold}persistentvolumeclaims`]: '1',
      }),
      [claim('gold', '1Gi'), claim('lead', '2Gi')],
    ),
    { 'requests.storage': '3Gi', [`${gold}requests.storage`]: '1Gi', [`${gold}persistentvolumeclaims`]: '1' },
  )
  t.same(
    used(quota({ 'count/widgets.example.com': '1', configmaps: '2', nonsense: '1' }), [
      thing('widgets', {}, 'example.com'),
      thing('configmaps'),
      thing('secrets'),
    ]),
    { 'count/widgets.example.com': '1', configmaps: '1' },
  )
})

void t.test('a quota determines which kinds must be listed', async (t) => {
  const names = {
    cpu: '1',
    pods: '2',
    'count/deployments.apps': '1',
    'services.nodeports': '0',
    nonsense: '1',
  }
  t.same(quotaSubjects(quota(names)), [
    { group: '', resource: 'pods' },
    { group: 'apps', resource: 'deployments' },
    { group: '', resource: 'services' },
  ])
})

void t.test('a scoped quota applies to pods that match all its scopes', async (t) => {
  const affinity = {
    podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ namespaces: ['other'] }] },
  }
  const pods = [
    pod({}, { activeDeadlineSeconds: 5 }),
    pod({ cpu: '1', memory: '1Mi' }),
    pod({ cpu: '1' }, { priorityClassName: 'high', affinity }),
  ]
  const count = (more: object): unknown => used(quota({ pods: '9' }, more), pods)
  t.same(count({ scopes: ['BestEffort'] }), { pods: '1' })
  t.same(count({ scopes: ['NotBestEffort'] }), { pods: '2' })
  t.same(count({ scopes: ['Terminating'] }), { pods: '1' })
  t.same(count({ scopes: ['NotTerminating', 'BestEffort'] }), { pods: '0' })
  t.same(count({ scopes: ['CrossNamespacePodAffinity'] }), { pods: '1' })
  const byClass = (operator: string, values?: readonly string[]): object => ({
    scopeSelector: { matchExpressions: [{ scopeName: 'PriorityClass', operator, values }] },
  })
  t.same(count(byClass('In', ['high'])), { pods: '1' })
  t.same(count(byClass('NotIn', ['high'])), { pods: '2' })
  t.same(count(byClass('Exists')), { pods: '1' })
})

function charge(
  hard: Record<string, string>,
  usedNow: object,
  object: QuotaObject,
  oldObject?: QuotaObject,
): ChargeResult {
  const given = trusted<Named<ResourceQuota>>({ ...quota(hard), status: { hard, used: usedNow } })
  return chargeQuota(given, { ...object, oldObject: oldObject?.object, nowMs })
}

void t.test('a write is charged for added usage and rejected if it exceeds the limit', async (t) => {
  t.same(charge({ pods: '2', cpu: '1' }, { pods: '1', cpu: '500m' }, pod({ cpu: '500m' })), {
    outcome: 'charged',
    status: { hard: { pods: '2', cpu: '1' }, used: { pods: '2', cpu: '1' } },
  })
  t.same(charge({ pods: '1', cpu: '1' }, { pods: '1', cpu: '800m' }, pod({ cpu: '500m' })), {
    outcome: 'refused',
    message: 'exceeded quota: q, requested: cpu=500m,pods=1, used: cpu=800m,pods=1, limited: cpu=1,pods=1',
  })
  t.same(charge({ 'limits.cpu': '1', memory: '1Gi' }, { 'limits.cpu': '0', memory: '0' }, pod({})), {
    outcome: 'refused',
    message: 'failed quota: q: must specify limits.cpu for: c; memory for: c',
  })
  t.same(charge({ pods: '1' }, {}, pod({})), {
    outcome: 'refused',
    message: 'status unknown for quota: q, resources: pods',
  })
  t.same(charge({ secrets: '0' }, { secrets: '0' }, thing('configmaps')), { outcome: 'free' })
  t.same(chargeQuota(quota({ pods: '0' }), { ...pod({}), nowMs }), { outcome: 'free' }, 'no status yet')
  const service = (type: string): QuotaObject => thing('services', { spec: { type, ports: [{}] } })
  const hard = { services: '1', 'services.nodeports': '0' }
  t.match(
    charge(hard, { services: '1', 'services.nodeports': '0' }, service('NodePort'), service('ClusterIP')),
    { outcome: 'refused', message: /services.nodeports=1/ },
    'an update is charged for the difference',
  )
  t.same(
    charge(hard, { services: '1', 'services.nodeports': '0' }, service('ClusterIP'), service('ClusterIP')),
    {
      outcome: 'free',
    },
  )
})

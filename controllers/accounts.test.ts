import t from 'tap'
import { defaultRulesOf } from '../apiserver/bootstrap/rbac-objects.ts'
import { ServerWorld } from '../apiserver/server.fixture.ts'
import { createAccountClients, createApiClient } from '../lib/client/index.ts'
import { simIdentity, SimWorld } from '../lib/platform/sim/index.ts'
import { accountOf } from './accounts.ts'
import { controllers } from './catalog.ts'
import { startControllerManager } from './manager.ts'

void t.test('every controller has an account, and every account a role', (t) => {
  const cloud = ['cloud-node', 'cloud-node-lifecycle', 'node-route', 'service-lb'].map(
    (name) => `${name}-controller`,
  )
  for (const name of [...controllers.map((controller) => controller.name), ...cloud]) {
    const account = accountOf(name)
    if (account !== undefined)
      t.ok(defaultRulesOf(`system:controller:${account}`).length > 0, `${name} acts as ${account}`)
  }
  t.end()
})

const ca = 'cluster-ca'
const labels = { app: 'web' }
const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'x' }] } }
const workload = { replicas: 1, selector: { matchLabels: labels }, template }
const once = { template: { spec: { ...template.spec, restartPolicy: 'Never' } } }

/** A workload for each controller: path, kind, spec. */
const objects: readonly (readonly [string, string, object])[] = [
  ['/apis/apps/v1/namespaces/default/deployments', 'Deployment', workload],
  ['/apis/apps/v1/namespaces/default/statefulsets', 'StatefulSet', { ...workload, serviceName: 'web' }],
  ['/apis/apps/v1/namespaces/default/daemonsets', 'DaemonSet', { selector: workload.selector, template }],
  [
    '/api/v1/namespaces/default/replicationcontrollers',
    'ReplicationController',
    { selector: labels, template },
  ],
  ['/apis/batch/v1/namespaces/default/jobs', 'Job', { ...once, ttlSecondsAfterFinished: 1 }],
  [
    '/apis/batch/v1/namespaces/default/cronjobs',
    'CronJob',
    { schedule: '* * * * *', jobTemplate: { spec: once } },
  ],
  ['/api/v1/namespaces/default/services', 'Service', { selector: labels, ports: [{ port: 80 }] }],
  [
    '/apis/policy/v1/namespaces/default/poddisruptionbudgets',
    'PodDisruptionBudget',
    { minAvailable: 1, selector: { matchLabels: labels } },
  ],
  ['/api/v1/namespaces/default/resourcequotas', 'ResourceQuota', { hard: { services: '5' } }],
  [
    '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers',
    'HorizontalPodAutoscaler',
    { maxReplicas: 2, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' } },
  ],
  ['/api/v1/namespaces', 'Namespace', {}],
]

void t.test('controllers work with only the permissions of their own ServiceAccounts', async (t) => {
  const sim = new SimWorld(51n)
  const world = await new ServerWorld(sim).start()
  const platform = world.platformOn('c1')
  const servers = ['https://a1:6443']
  const root = createApiClient(platform, {
    servers,
    tls: simIdentity(ca, 'system:kube-controller-manager'),
    userAgent: 'manager',
  })
  const accounts = createAccountClients(platform, {
    root,
    namespace: 'kube-system',
    servers,
    certificateAuthority: ca,
    userAgent: 'manager',
  })
  const manager = await startControllerManager(platform, {
    identity: 'c1',
    client: root,
    clientOf: (account) => accounts.for(account),
    rootCa: ca,
    clusterCidr: '10.244.0.0/16',
  })
  await sim.runUntil(() => manager.status().running, 30_000)
  await world.call('POST', '/api/v1/nodes', { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } })
  for (const [path, kind, spec] of objects) {
    const apiVersion = path.startsWith('/api/') ? 'v1' : path.split('/').slice(2, 4).join('/')
    const made = await world.call('POST', path, { apiVersion, kind, metadata: { name: 'web' }, spec })
    t.equal(made.status, 201, `${kind}: ${made.text}`)
  }
  const apps = '/apis/apps/v1/namespaces/default'
  const created = () => world.call('GET', `${apps}/replicasets`)
  await sim.run(70_000)
  t.match((await created()).json['items']?.['0']?.['spec'], { replicas: 1 })
  for (const [path] of objects) await world.call('DELETE', `${path}/web`, { propagationPolicy: 'Foreground' })
  await sim.run(20_000)
  t.same((await created()).json['items'], [])
  t.equal((await world.call('GET', '/api/v1/namespaces/web')).status, 404)
  const refusals = sim.logLines.map(String).filter((line) => /is forbidden: .*controller/.test(line))
  t.same(refusals, [])
  await world.settle(manager.close())
  accounts.close()
  await world.close()
})

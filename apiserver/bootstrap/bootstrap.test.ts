import t from 'tap'
import { aliasTargetOf } from '../../lib/api/discovery/apiserver-aliases.ts'
import { fieldOf, trusted } from '../../lib/api/meta/json.ts'
import { formatMicroTime } from '../../lib/platform/clock.ts'
import { uncovered } from '../authz/cover.ts'
import { ServerWorld } from '../server.fixture.ts'
import { withBootstrapDefaults } from './bootstrap.ts'
import { addressesOf, Renewals, sliceObjects } from './identity.ts'
import { defaultRulesOf as rules } from './rbac-objects.ts'

function worldOf(): ServerWorld {
  return new ServerWorld(11n)
}

const slicePath = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices'

void t.test('concurrent bootstraps converge, and a later one writes nothing', async (t) => {
  const world = worldOf()
  const servers = await Promise.all(['a1', 'a2', 'a3'].map((name) => world.settle(world.launch(name))))
  t.ok(await world.world.runUntil(() => servers.every((server) => server.isReady()), 10_000))
  const roles = await world.call('GET', '/apis/rbac.authorization.k8s.io/v1/clusterroles')
  const versions = Object.values(roles.json['items'] ?? {}).map(
    (item) => item['metadata']?.['resourceVersion'],
  )
  t.ok(versions.length > 50)
  const before = world.store.revision
  await world.start('a4')
  const changed = world.store.revision - before
  t.ok(changed <= 4, `a4 wrote its Lease and the endpoints only (${changed} writes)`)
  await world.world.run(11_000)
  const slice = await world.call('GET', `${slicePath}/kubernetes`)
  t.same(
    slice.json['endpoints'],
    ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4'].map((ip) => ({
      addresses: [ip],
      conditions: { ready: true },
    })),
  )
  await world.close()
})

void t.test(
  'an API server is removed from the endpoints eventually after a crash, and immediately on shutdown',
  async (t) => {
    const world = await worldOf().start('a1')
    const second = await world.settle(world.launch('a2'))
    await world.world.runUntil(() => second.isReady(), 5_000)
    await world.world.run(1_000)
    const count = async () => {
      const slice = await world.call('GET', `${slicePath}/kubernetes`)
      return Object.keys(slice.json['endpoints'] ?? {}).length
    }
    t.equal(await count(), 2)
    await world.settle(second.close())
    t.equal(await count(), 1)
    await world.close()
  },
)

void t.test('extension servers are given the CAs of all live replicas, and no others', async (t) => {
  const path = '/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication'
  const pem = (name: string) => `-----BEGIN CERTIFICATE-----\n${name}\n-----END CERTIFICATE-----\n`
  const trusting = (...names: string[]) => ({
    authentication: {
      frontProxy: {
        authorities: names.map(pem).join(''),
        allowedNames: names,
        usernameHeaders: ['X-Remote-User'],
        uidHeaders: [],
        groupHeaders: [],
        extraHeaderPrefixes: [],
      },
    },
  })
  const world = await worldOf().start('a1')
  const later = async () => {
    await world.world.run(11_000)
    return (await world.call('GET', path)).json
  }
  const published = async () =>
    String(fieldOf((await later())['data'], 'requestheader-client-ca-file')).match(/[a-z]+/g)
  const old = await world.settle(world.launch('a2', trusting('old', 'both')))
  await later()
  await world.start('a3', trusting('new', 'both'))
  t.same(await published(), ['old', 'both', 'new'])
  t.same(await later(), await later(), 'replicas with different CAs do not overwrite each other')
  await world.settle(old.close())
  t.same(await published(), ['both', 'new'])

  await world.call('POST', '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases', {
    metadata: { name: 'earlier-release', labels: { 'apiserver.kubernetes.io/identity': 'kube-apiserver' } },
    spec: { renewTime: formatMicroTime(world.platformOn('clock').clock.wallMs()) },
  })
  await world.call('PUT', path, {
    metadata: { name: 'extension-apiserver-authentication' },
    data: { 'requestheader-client-ca-file': pem('leaked'), 'requestheader-allowed-names': '[' },
  })
  t.same(await published(), ['leaked', 'new', 'both'], 'a replica without claims may need any CA')
  await world.world.run(30_000)
  t.same(await published(), ['new', 'both'], 'until its Lease expires')
  t.match((await later())['data'], { 'requestheader-allowed-names': '["new","both"]' })
  await world.call('DELETE', path)
  t.same(await published(), ['new', 'both'])
  await world.close()
})

void t.test('a new cluster has a default StorageClass, which is not recreated after deletion', async (t) => {
  const path = '/apis/storage.k8s.io/v1/storageclasses'
  const world = await worldOf().start('a1')
  const standard = await world.call('GET', `${path}/standard`)
  t.equal(standard.json['volumeBindingMode'], 'WaitForFirstConsumer')
  await world.call('DELETE', `${path}/standard`)
  await world.start('a2')
  t.equal((await world.call('GET', `${path}/standard`)).status, 404)
  await world.close()
})

void t.test('replicas on one host share a subset and a slice through aliases', async (t) => {
  const target = { host: '10.0.0.1', port: 6444 }
  const world = await worldOf().start('a1')
  await world.start('a2', { advertiseAddress: target, advertiseAlias: { host: '10.0.0.2', port: 6443 } })
  await world.world.run(11_000)
  t.same((await world.call('GET', '/api/v1/namespaces/default/endpoints/kubernetes')).json['subsets'], [
    {
      addresses: [{ ip: '10.0.0.1' }, { ip: '10.0.0.2' }],
      ports: [{ name: 'https', port: 6443, protocol: 'TCP' }],
    },
  ])
  t.same(
    aliasTargetOf(trusted((await world.call('GET', `${slicePath}/kubernetes`)).json), '10.0.0.2'),
    target,
  )
  await world.close()
})

void t.test('without aliases, replicas on one host get a slice per port', (t) => {
  const lease = (address: string, renewTime: string) => ({
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { name: address, annotations: { 'apiserver.skedia.dev/advertise-address': address } },
    spec: { renewTime },
  })
  const time = { wallMs: Date.parse('2026-01-01T00:01:00Z'), monotonicMs: 0 }
  const renewals = new Renewals(trusted({ wallMs: () => time.wallMs, monotonicMs: () => time.monotonicMs }))
  const leases = [
    lease('10.0.0.1:6444', '2026-01-01T00:00:55.000000Z'),
    lease('10.0.0.1:6443', '2026-01-01T00:00:50.000000Z'),
    lease('10.0.0.9:6443', '2026-01-01T00:00:10.000000Z'),
  ]
  const alive = addressesOf(renewals.liveAmong(leases))
  t.same(
    alive.map(({ published }) => published),
    [
      { host: '10.0.0.1', port: 6443 },
      { host: '10.0.0.1', port: 6444 },
    ],
  )
  t.same(
    sliceObjects(alive).map((slice) => slice.metadata.name),
    ['kubernetes', 'kubernetes-6444'],
  )
  time.wallMs += 3_600_000
  t.equal(renewals.liveAmong(leases).length, 2, 'a step of the wall clock expires no Lease')
  time.monotonicMs += 21_000
  t.equal(renewals.liveAmong(leases).length, 1)
  t.end()
})

void t.test('reconciliation adds missing defaults, keeps user additions and respects opt-out', (t) => {
  const role = { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role', metadata: {} }
  const wanted = { ...role, rules: [{ verbs: ['get'] }, { verbs: ['list'] }] }
  const edited = { ...role, rules: [{ verbs: ['own'] }, { verbs: ['get'] }] }
  t.same(withBootstrapDefaults(edited, wanted, 'rules')['rules'], [
    { verbs: ['own'] },
    { verbs: ['get'] },
    { verbs: ['list'] },
  ])
  t.equal(withBootstrapDefaults(wanted, wanted, 'rules'), wanted)
  const annotations = { 'rbac.authorization.kubernetes.io/autoupdate': 'false' }
  const optedOut = { ...role, metadata: { annotations }, rules: [] }
  t.equal(withBootstrapDefaults(optedOut, wanted, 'rules'), optedOut)
  t.end()
})

void t.test('cluster-admin covers admin, admin covers edit, and edit covers view', (t) => {
  t.same(uncovered(rules('edit'), rules('view')), [])
  t.same(uncovered(rules('admin'), rules('edit')), [])
  t.same(uncovered(rules('cluster-admin'), rules('admin')), [])
  t.ok(uncovered(rules('view'), rules('edit')).length > 0)
  t.ok(uncovered(rules('admin'), rules('cluster-admin')).length > 0)
  t.end()
})

import t from 'tap'
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { ServiceSpec } from '../../lib/api/types.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { ServerWorld } from '../server.fixture.ts'
import { keyText } from '../storage/keys.ts'
import { parseIpRanges } from './ip-range.ts'
import { familiesOf } from './service-families.ts'

const path = '/api/v1/namespaces/default/services'
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }

async function started(serviceCidr: string): Promise<ServerWorld> {
  const world = new ServerWorld(7n)
  world.serviceCidr = serviceCidr
  return world.start()
}

const serviceOf = (name: string, spec: Partial<ServiceSpec>) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { ports: [{ port: 80 }], ...spec },
})

void t.test('a dual-stack Service gets an IP per family and can release the secondary', async (t) => {
  const world = await started('10.96.0.0/16,fd00:96::/108')
  const one = await world.call('POST', path, serviceOf('one', {}))
  t.match(one.json['spec'], {
    ipFamilyPolicy: 'SingleStack',
    ipFamilies: ['IPv4'],
    clusterIPs: [/^10\.96\./],
  })
  const two = await world.call('POST', path, serviceOf('two', { ipFamilyPolicy: 'PreferDualStack' }))
  t.match(two.json['spec'], { ipFamilies: ['IPv4', 'IPv6'], clusterIPs: [/^10\.96\./, /^fd00:96::/] })
  const six = await world.call('POST', path, serviceOf('six', { clusterIP: 'FD00:96::0:9' }))
  t.match(six.json['spec'], { clusterIP: 'fd00:96::9', clusterIPs: ['fd00:96::9'], ipFamilies: ['IPv6'] })
  const back = await world.call('PATCH', `${path}/two`, { spec: { ipFamilyPolicy: 'SingleStack' } }, merge)
  t.match(back.json['spec'], { ipFamilies: ['IPv4'], clusterIPs: [two.json['spec']?.['clusterIP']] })
  const again = String(two.json['spec']?.['clusterIPs']?.['1'])
  t.equal(
    (await world.call('POST', path, serviceOf('heir', { clusterIP: again }))).status,
    201,
    'the IP is released',
  )
  await world.close()
})

void t.test('a LoadBalancer has a health check port only while externalTrafficPolicy is Local', async (t) => {
  const world = await started('10.96.0.0/16')
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local' }
  const made = await world.call('POST', path, serviceOf('web', spec))
  const port = Number(made.json['spec']?.['healthCheckNodePort'])
  t.ok(port >= 30_000 && port <= 32_767)
  const labelled = await world.call('PATCH', `${path}/web`, { metadata: { labels: { a: 'b' } } }, merge)
  t.equal(labelled.json['spec']?.['healthCheckNodePort'], port)
  const other = await world.call('PATCH', `${path}/web`, { spec: { healthCheckNodePort: 30_000 } }, merge)
  t.equal(other.status, 422)
  const taken = { type: 'NodePort', ports: [{ port: 80, nodePort: port }] }
  t.equal((await world.call('POST', path, serviceOf('other', taken))).status, 422)
  const wide = await world.call('PATCH', `${path}/web`, { spec: { externalTrafficPolicy: 'Cluster' } }, merge)
  t.same([wide.status, wide.json['spec']?.['healthCheckNodePort']], [200, undefined])
  t.equal((await world.call('POST', path, serviceOf('other', taken))).status, 201)
  await world.close()
})

void t.test('a node port stays with the name of its port, not with its number', async (t) => {
  const world = await started('10.96.0.0/16')
  const spec = { type: 'NodePort', ports: [{ name: 'a', port: 80, nodePort: 30_080 }] }
  await world.call('POST', path, serviceOf('web', spec))
  const ports = [
    { name: 'b', port: 80 },
    { name: 'a', port: 81 },
  ]
  const { json } = await world.call('PATCH', `${path}/web`, { spec: { ports } }, merge)
  t.equal(json['spec']?.['ports']?.['1']?.['nodePort'], 30_080)
  t.match(String(json['spec']?.['ports']?.['0']?.['nodePort']), /^(?!30080)3\d{4}$/)
  await world.close()
})

void t.test('IP families depend on the Service spec and the cluster configuration', async (t) => {
  const of = (spec: Partial<ServiceSpec>, configured: readonly IpFamily[], before?: ServiceSpec) => {
    const settled = familiesOf({ ...spec }, before, configured)
    return 'ipFamilies' in settled ? settled.ipFamilies : settled.map(({ message }) => message)
  }
  t.same(of({ ipFamilyPolicy: 'PreferDualStack' }, ['IPv4']), ['IPv4'])
  t.same(of({ ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv6'] }, ['IPv4', 'IPv6']), ['IPv6', 'IPv4'])
  t.match(of({ ipFamilyPolicy: 'RequireDualStack' }, ['IPv4']), [/not configured for dual-stack/])
  t.match(of({ ipFamilies: ['IPv6'] }, ['IPv4']), [/not configured on this cluster/])
  t.same(
    of({ clusterIP: 'None' }, ['IPv4']),
    ['IPv4', 'IPv6'],
    'a headless Service without a selector can have both',
  )
  t.same(of({ clusterIP: 'None', selector: { a: 'b' } }, ['IPv4']), ['IPv4'])
  const before = { clusterIPs: ['10.96.0.5', 'fd00::5'], ipFamilies: ['IPv4', 'IPv6'] }
  t.match(of({ ...before, clusterIPs: ['10.96.0.5'] }, ['IPv4', 'IPv6'], before), [
    /to release the secondary cluster IP/,
  ])
})

void t.test('rejects malformed ranges, oversized ranges and duplicate families', async (t) => {
  for (const text of ['10.96.0.0', '10.0.0.0/4', 'fd00::/48', '10.96.0.0/16,10.97.0.0/16', ''])
    t.throws(() => parseIpRanges(text), RangeError, text)
})

void t.test('a ServiceCIDR adds addresses until it is deleted, and an IPAddress reserves one', async (t) => {
  const world = await started('10.96.0.0/30')
  const apiVersion = 'networking.k8s.io/v1'
  const addressOf = async (name: string, spec: Partial<ServiceSpec> = {}) => {
    const { json } = await world.call('POST', path, serviceOf(name, spec))
    return json['spec']?.['clusterIP'] ?? json['message']
  }
  t.match([await addressOf('a'), await addressOf('b')], ['10.96.0.2', /is full; add a ServiceCIDR/])
  const metadata = { name: 'more', finalizers: ['example.com/hold'] }
  await world.call('POST', `/apis/${apiVersion}/servicecidrs`, {
    apiVersion,
    kind: 'ServiceCIDR',
    metadata,
    spec: { cidrs: ['10.97.0.0/29'] },
  })
  await world.call('POST', `/apis/${apiVersion}/ipaddresses`, {
    apiVersion,
    kind: 'IPAddress',
    metadata: { name: '10.97.0.1' },
    spec: { parentRef: { resource: 'gateways', name: 'g' } },
  })
  t.same([await addressOf('b'), await addressOf('c', { clusterIP: '10.97.0.5' })], ['10.97.0.2', '10.97.0.5'])
  await world.call('DELETE', `/apis/${apiVersion}/servicecidrs/more`)
  t.match(
    [await addressOf('d'), await addressOf('e', { clusterIP: '10.97.0.6' })],
    [/is full/, /not in the valid range/],
  )
  await world.close()
})

const withPort = (nodePort: number) => ({ type: 'NodePort', ports: [{ port: 80, nodePort }] })

void t.test('of two concurrent updates to the same node port, the loser does not release it', async (t) => {
  const world = await started('10.96.0.0/16')
  await world.call('POST', path, serviceOf('one', withPort(30_001)))
  // The first update has taken the port when the second one stores the Service with it.
  const { json: one } = await world.call('GET', `${path}/one`)
  world.store.beforeTxn = ({ success: [write] }) => {
    if (write?.type !== 'put' || !keyText(write.key).endsWith('/default/one')) return
    world.store.beforeTxn = undefined
    const metadata = { ...one['metadata'], resourceVersion: undefined }
    const owner = { namespace: 'default', name: 'one', uid: one['metadata']?.['uid'], atMs: 0 }
    world.store.put('/registry/skedia/nodeports/30002-TCP', JSON.stringify(owner))
    world.store.put(
      keyText(write.key),
      JSON.stringify({ ...one, metadata, spec: { ...one['spec'], ...withPort(30_002) } }),
    )
  }
  t.equal((await world.call('PATCH', `${path}/one`, { spec: withPort(30_002) }, merge)).status, 200)
  t.equal((await world.call('POST', path, serviceOf('two', withPort(30_002)))).status, 422)
  await world.close()
})

void t.test('a failed release does not fail the update, and the port is reclaimed later', async (t) => {
  const world = await started('10.96.0.0/16')
  await world.call('POST', path, serviceOf('one', withPort(30_001)))
  world.store.beforeTxn = ({ success: [write] }) => {
    if (write?.type === 'delete') world.store.faults.push('no-leader')
  }
  t.equal((await world.call('PATCH', `${path}/one`, { spec: withPort(30_002) }, merge)).status, 200)
  world.store.beforeTxn = undefined
  await world.settle(sleep(world.platformOn('client').clock, 61_000))
  t.equal((await world.call('POST', path, serviceOf('two', withPort(30_001)))).status, 201)
  await world.close()
})

import t from 'tap'
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { type VirtualService, virtualServices } from './rules.ts'
import { proxyTestService, proxyTestSlice } from './testing/objects.ts'

function rules(
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  zone = '',
): readonly VirtualService[] {
  return virtualServices(services, slices, { family: 'IPv4', name: 'n1', zone, ownAddresses: ['10.96.0.53'] })
}

function only(service: Service, slices: readonly EndpointSlice[], zone = ''): VirtualService {
  const [found] = rules([service], slices, zone)
  if (found === undefined) throw new Error('no virtual service')
  return found
}

const ips = (targets: readonly { readonly ip: string }[]) => targets.map(({ ip }) => ip)

void t.test('headless, ExternalName and other proxies’ Services have no rules', (t) => {
  const none = [
    proxyTestService({ name: 'headless', clusterIP: 'None' }),
    proxyTestService({ name: 'pending', clusterIP: '' }),
    proxyTestService({ name: 'external', spec: { type: 'ExternalName', externalName: 'example.com' } }),
    proxyTestService({ name: 'v6', clusterIP: 'fd00::1' }),
    proxyTestService({ name: 'other', labels: { 'service.kubernetes.io/service-proxy-name': 'cilium' } }),
  ]
  t.same(
    rules(
      none,
      none.map(({ metadata }) => proxyTestSlice(metadata.name, [{ ip: '10.0.0.1' }])),
    ),
    [],
  )
  t.end()
})

void t.test('ready endpoints get traffic, or else serving terminating ones', (t) => {
  const gone = { ip: '10.0.0.3', ready: false, serving: false, terminating: true }
  const terminating = { ip: '10.0.0.2', ready: false, serving: true, terminating: true }
  const starting = { ip: '10.0.0.4', ready: false, serving: false }
  const service = proxyTestService({ name: 'web' })
  t.same(
    ips(only(service, [proxyTestSlice('web', [{ ip: '10.0.0.1' }, terminating, gone, starting])]).internal),
    ['10.0.0.1'],
  )
  t.same(ips(only(service, [proxyTestSlice('web', [terminating, gone, starting])]).internal), ['10.0.0.2'])
  t.same(ips(only(service, [proxyTestSlice('web', [gone, starting])]).internal), [])
  t.end()
})

void t.test('the internal and external Local policies each use only local endpoints', (t) => {
  const slice = proxyTestSlice('web', [
    { ip: '10.0.0.1', nodeName: 'n1' },
    { ip: '10.0.0.2', nodeName: 'n2' },
  ])
  const external = only(
    proxyTestService({ name: 'web', nodePort: 30000, spec: { externalTrafficPolicy: 'Local' } }),
    [slice],
  )
  t.same(
    [ips(external.internal), ips(external.external), ips(external.cluster)],
    [['10.0.0.1', '10.0.0.2'], ['10.0.0.1'], ['10.0.0.1', '10.0.0.2']],
  )
  const internal = only(proxyTestService({ name: 'web', spec: { internalTrafficPolicy: 'Local' } }), [slice])
  t.same(ips(internal.internal), ['10.0.0.1'])
  t.end()
})

void t.test('a Local policy without local endpoints records whether remote ones exist', (t) => {
  const service = proxyTestService({ name: 'web', spec: { internalTrafficPolicy: 'Local' } })
  const elsewhere = only(service, [proxyTestSlice('web', [{ ip: '10.0.0.2', nodeName: 'n2' }])])
  t.same([ips(elsewhere.internal), elsewhere.hasTargetsSomewhere], [[], true])
  t.equal(only(service, []).hasTargetsSomewhere, false)
  t.end()
})

void t.test('ports are matched by name and protocol, and an endpoint in two slices counts once', (t) => {
  const slices = [
    proxyTestSlice('web', [{ ip: '10.0.0.1', ready: false }], { name: 'old' }),
    proxyTestSlice('web', [{ ip: '10.0.0.1' }], { name: 'new' }),
    proxyTestSlice('web', [{ ip: '10.0.0.9' }], { name: 'udp', protocol: 'UDP' }),
    proxyTestSlice('other', [{ ip: '10.0.0.8' }]),
  ]
  t.same(only(proxyTestService({ name: 'web' }), slices).internal, [{ ip: '10.0.0.1', port: 8080 }])
  t.end()
})

void t.test('zone hints apply only if every endpoint has one and one matches this zone', (t) => {
  const service = proxyTestService({ name: 'web' })
  const hinted = [
    { ip: '10.0.0.1', zones: ['a'] },
    { ip: '10.0.0.2', zones: ['b'] },
  ]
  t.same(ips(only(service, [proxyTestSlice('web', hinted)], 'a').internal), ['10.0.0.1'])
  t.same(ips(only(service, [proxyTestSlice('web', hinted)], 'c').internal), ['10.0.0.1', '10.0.0.2'])
  t.same(ips(only(service, [proxyTestSlice('web', [...hinted, { ip: '10.0.0.3' }])], 'a').internal).length, 3)
  t.end()
})

void t.test('ClientIP affinity times out after three hours by default', (t) => {
  t.equal(only(proxyTestService({ name: 'web' }), []).affinitySeconds, undefined)
  t.equal(
    only(proxyTestService({ name: 'web', spec: { sessionAffinity: 'ClientIP' } }), []).affinitySeconds,
    10_800,
  )
  const config = { clientIP: { timeoutSeconds: 7 } }
  const spec = { sessionAffinity: 'ClientIP', sessionAffinityConfig: config }
  t.equal(only(proxyTestService({ name: 'web', spec }), []).affinitySeconds, 7)
  t.end()
})

void t.test('invalid addresses never reach the rules', (t) => {
  const service = proxyTestService({ name: 'web', spec: { externalIPs: ['10.0.0.1; drop', '192.0.2.1'] } })
  const slice = proxyTestSlice('web', [{ ip: '10.0.0.300' }, { ip: 'a }' }, { ip: '10.0.0.2' }])
  const found = only(service, [slice])
  t.same([found.externalIps, ips(found.internal)], [['192.0.2.1'], ['10.0.0.2']])
  t.end()
})

void t.test('a Service that the node serves itself has rules only while it has endpoints', (t) => {
  const dns = proxyTestService({ name: 'dns', clusterIP: '10.96.0.53' })
  t.same(rules([dns], []), [])
  t.same(rules([dns], [proxyTestSlice('dns', [{ ip: '10.0.0.1', ready: false }])]), [])
  t.same(ips(only(dns, [proxyTestSlice('dns', [{ ip: '10.0.0.1' }])]).internal), ['10.0.0.1'])
  t.end()
})

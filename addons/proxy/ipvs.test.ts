import t from 'tap'
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { ipvsBackend } from './backends.ts'
import { ipvsFirewall, ipvsScripts, ipvsTable } from './ipvs.ts'
import { createFakeKernelRules } from './kernel-rules.fixture.ts'
import { virtualServices } from './rules.ts'
import { proxyTestService, proxyTestSlice } from './testing/objects.ts'

const virtual = (services: readonly Service[], slices: readonly EndpointSlice[]) =>
  virtualServices(services, slices, { family: 'IPv4', name: 'n1', zone: '', ownAddresses: [] })
const network = { family: 'IPv4', clusterCidr: '10.244.0.0/16', unfilteredBridgeCidr: undefined } as const

void t.test('each address of a Service is a virtual server over its endpoints', async (t) => {
  const service = proxyTestService({ name: 'web', nodePort: 30080, spec: { sessionAffinity: 'ClientIP' } })
  const table = ipvsTable(virtual([service], [proxyTestSlice('web', [{ ip: '10.244.0.2' }])]), ['10.64.0.11'])
  t.same(ipvsScripts(undefined, table), {
    ip: ['link del kube-ipvs0', 'link add kube-ipvs0 type dummy', 'addr add 10.96.0.10/32 dev kube-ipvs0'],
    ipvsadm: [
      '-C',
      '-A -t 10.96.0.10:80 -s rr -p 10800',
      '-a -t 10.96.0.10:80 -r 10.244.0.2:8080 -m -w 1',
      '-A -t 10.64.0.11:30080 -s rr -p 10800',
      '-a -t 10.64.0.11:30080 -r 10.244.0.2:8080 -m -w 1',
    ],
  })
})

void t.test('a change touches only what differs', async (t) => {
  const web = proxyTestService({ name: 'web' })
  const other = proxyTestService({ name: 'other', clusterIP: '10.96.0.11' })
  const tableOf = (services: readonly Service[], ...ips: readonly string[]) =>
    ipvsTable(
      virtual(services, [
        proxyTestSlice(
          'web',
          ips.map((ip) => ({ ip })),
        ),
      ]),
      [],
    )
  const before = tableOf([web, other], '10.244.0.2', '10.244.0.3')
  t.same(ipvsScripts(before, tableOf([web], '10.244.0.3', '10.244.0.4')), {
    ip: ['addr del 10.96.0.11/32 dev kube-ipvs0'],
    ipvsadm: ['-a -t 10.96.0.10:80 -r 10.244.0.4:8080 -m -w 1', '-d -t 10.96.0.10:80 -r 10.244.0.2:8080'],
  })
  t.same(
    ipvsScripts(before, tableOf([web, other])).ipvsadm,
    ['-D -t 10.96.0.10:80'],
    'a Service without endpoints has no virtual server',
  )
  t.same(ipvsScripts(before, before), { ip: [], ipvsadm: [] })
})

void t.test('external traffic is masqueraded unless its source address must be preserved', async (t) => {
  const spec = {
    type: 'LoadBalancer',
    externalTrafficPolicy: 'Local',
    loadBalancerSourceRanges: ['192.0.2.0/24'],
  }
  const status = { loadBalancer: { ingress: [{ ip: '10.64.128.1' }] } }
  const services = virtual(
    [{ ...proxyTestService({ name: 'web', spec }), status }],
    [proxyTestSlice('web', [{ ip: '10.244.0.2' }])],
  )
  t.same(
    ipvsFirewall(services, network, [])
      .split('\n')
      .filter((line) => line.startsWith('-A')),
    [
      '-A KUBE-IPVS-GUARD -d 10.64.128.1/32 -p tcp -m tcp --dport 80 -s 192.0.2.0/24 -j RETURN',
      '-A KUBE-IPVS-GUARD -d 10.64.128.1/32 -p tcp -m tcp --dport 80 -j DROP',
      '-A KUBE-IPVS-MASQ -s 10.244.0.2/32 -d 10.244.0.2/32 -m ipvs --ipvs -j MASQUERADE',
      '-A KUBE-IPVS-MASQ -m ipvs --vaddr 10.64.128.1/32 --vport 80 --vproto tcp -j RETURN',
      '-A KUBE-IPVS-MASQ ! -s 10.244.0.0/16 -m ipvs --ipvs -j MASQUERADE',
    ],
  )
})

void t.test('everything is rewritten after a failure', async (t) => {
  const kernel = createFakeKernelRules()
  const backend = ipvsBackend(kernel, () => [])
  const services = virtual(
    [proxyTestService({ name: 'web' })],
    [proxyTestSlice('web', [{ ip: '10.244.0.2' }])],
  )
  await backend.apply(services, network)
  const { length } = kernel.ipvsLines
  await backend.apply(services, network)
  t.equal(kernel.ipvsLines.length, length, 'nothing changed, nothing to do')
  kernel.failure = new Error('ipvsadm: Memory allocation problem')
  await t.rejects(backend.apply([], network))
  kernel.failure = undefined
  await backend.apply([], network)
  t.same(kernel.ipvsLines.slice(length), ['link del kube-ipvs0', 'link add kube-ipvs0 type dummy', '-C'])
})

void t.test('a node port preserves the client address only with the Local policy', async (t) => {
  for (const [externalTrafficPolicy, target] of [
    ['Local', 'RETURN'],
    ['Cluster', 'MASQUERADE'],
  ]) {
    const service = proxyTestService({ name: 'web', nodePort: 30080, spec: { externalTrafficPolicy } })
    const rules = ipvsFirewall(virtual([service], [proxyTestSlice('web', [{ ip: '10.244.0.2' }])]), network, [
      '10.64.0.11',
    ])
    t.match(rules, `--vaddr 10.64.0.11/32 --vport 30080 --vproto tcp -j ${target}`)
  }
})

void t.test('externally removed chains are restored', async (t) => {
  const kernel = createFakeKernelRules()
  const backend = ipvsBackend(kernel, () => [])
  await backend.apply([], network)
  await backend.verify()
  await backend.apply([], network)
  t.equal(kernel.iptablesInputs.filter((input) => input.includes(':KUBE-IPVS-MASQ')).length, 2)
})

void t.test("a new process changes its predecessor's virtual servers in place", async (t) => {
  const listing = [
    '    inet 10.96.0.10/32 scope global kube-ipvs0',
    '-A -t 10.96.0.10:80 -s rr',
    '-a -t 10.96.0.10:80 -r 10.244.0.2:8080 -m -w 1',
    '-a -t 10.96.0.10:80 -r 10.244.0.3:8080 -m -w 1',
  ]
  const kernel = { ...createFakeKernelRules(), listIpvs: async () => listing.join('\n') }
  const services = virtual(
    [proxyTestService({ name: 'web' })],
    [proxyTestSlice('web', [{ ip: '10.244.0.2' }])],
  )
  await ipvsBackend(kernel, () => []).apply(services, network)
  t.same(kernel.ipvsLines, ['-d -t 10.96.0.10:80 -r 10.244.0.3:8080'])
})

import type { RecordType } from 'dns-packet'
import t from 'tap'
import type { ServiceSpec } from '../../lib/api/types.ts'
import { answerQuestion } from './answer.ts'
import { NameTable } from './names.ts'
import { serviceNames } from './service-names.ts'
import { dnsTestService, dnsTestSlice } from './testing/objects.ts'

const names = new NameTable()
const put = (
  name: string,
  spec: Partial<ServiceSpec>,
  ...endpoints: Parameters<typeof dnsTestSlice>[1][number][]
) => names.put(serviceNames(dnsTestService(name, spec), [dnsTestSlice(name, endpoints)]))

put(
  'web',
  {
    clusterIP: '10.96.3.4',
    ports: [
      { name: 'http', port: 80, protocol: 'TCP' },
      { port: 9, protocol: 'UDP' },
    ],
  },
  { ip: '10.244.1.5' },
)
put(
  'db',
  { clusterIP: 'None' },
  { ip: '10.244.1.7', hostname: 'db-0' },
  { ip: '10.244.2.8' },
  { ip: '10.244.2.9', conditions: { ready: false } },
)
put('empty', { clusterIP: 'None' })
put('far', { type: 'ExternalName', externalName: 'Example.ORG.' })
names.put(
  serviceNames(dnsTestService('six', { clusterIP: '10.96.0.6', clusterIPs: ['10.96.0.6', 'fd00::6'] }), []),
)

const zone = { domain: 'cluster.local', serverAddress: '10.96.0.10' }

/** Returns the response code, or the records as text. */
function ask(name: string, type: RecordType = 'A'): string | readonly string[] {
  const reply = answerQuestion(zone, names, { name, type })
  if (reply === undefined) return 'others know'
  if (reply.answers.length === 0) return reply.code
  return reply.answers.map((record) => {
    if (record.type === 'SRV') return `${record.data.port} ${record.data.target}`
    return 'data' in record ? `${record.type} ${String(record.data)}` : record.type
  })
}

void t.test('a Service name resolves case-insensitively', async (t) => {
  t.same(ask('web.default.svc.cluster.local'), ['A 10.96.3.4'])
  t.same(ask('WEB.Default.svc.Cluster.LOCAL.'), ['A 10.96.3.4'])
  t.same(ask('six.default.svc.cluster.local', 'AAAA'), ['AAAA fd00::6'])
})

void t.test('a missing type is NODATA, and a missing name is NXDOMAIN', async (t) => {
  t.equal(ask('web.default.svc.cluster.local', 'AAAA'), 'NOERROR')
  t.equal(ask('web.default.svc.cluster.local', 'MX'), 'NOERROR')
  for (const name of ['default.svc', 'svc', 'pod', 'default.pod', '_tcp.web.default.svc'])
    t.equal(ask(`${name}.cluster.local`), 'NOERROR', `${name} is an empty non-terminal`)
  for (const name of [
    'nobody.default.svc',
    'web.other.svc',
    'other.svc',
    'web',
    'example.org',
    '_udp.db.default.svc',
  ])
    t.equal(ask(`${name}.cluster.local`), 'NXDOMAIN', name)
})

void t.test('a headless Service resolves to its ready endpoints, and each has its own name', async (t) => {
  t.same(ask('db.default.svc.cluster.local'), ['A 10.244.1.7', 'A 10.244.2.8'])
  t.same(ask('db-0.db.default.svc.cluster.local'), ['A 10.244.1.7'])
  t.same(ask('10-244-2-8.db.default.svc.cluster.local'), ['A 10.244.2.8'])
  t.equal(ask('10-244-2-9.db.default.svc.cluster.local'), 'NXDOMAIN')
  t.equal(ask('empty.default.svc.cluster.local'), 'NXDOMAIN')
})

void t.test('named ports have SRV records that point to the Service or its endpoints', async (t) => {
  t.same(ask('_http._tcp.web.default.svc.cluster.local', 'SRV'), ['80 web.default.svc.cluster.local'])
  t.same(ask('_http._tcp.db.default.svc.cluster.local', 'SRV'), [
    '8080 db-0.db.default.svc.cluster.local',
    '8080 10-244-2-8.db.default.svc.cluster.local',
  ])
  t.equal(ask('_http._udp.web.default.svc.cluster.local', 'SRV'), 'NXDOMAIN')
  t.equal(ask('_._udp.web.default.svc.cluster.local', 'SRV'), 'NXDOMAIN', 'a port without a name has none')
})

void t.test('an ExternalName Service is a CNAME', async (t) => {
  t.same(ask('far.default.svc.cluster.local'), ['CNAME Example.ORG'])
  t.equal(
    answerQuestion(zone, names, { name: 'far.default.svc.cluster.local', type: 'A' })?.follow,
    'Example.ORG',
  )
})

void t.test('busybox nslookup finds a Service by its short name', async (t) => {
  t.same(ask('web.default'), ['A 10.96.3.4'])
  t.same(ask('web.default.svc'), ['A 10.96.3.4'])
  for (const name of ['web', 'web.org', 'web.default.com', 'a.web.default.svc'])
    t.equal(ask(name), 'others know', name)
})

void t.test('a pod has a name derived from its address', async (t) => {
  t.same(ask('10-244-1-5.default.pod.cluster.local'), ['A 10.244.1.5'])
  t.same(ask('fd00--5.default.pod.cluster.local', 'AAAA'), ['AAAA fd00::5'])
  t.equal(ask('10-244-1.default.pod.cluster.local'), 'NXDOMAIN')
})

void t.test('cluster addresses have PTR records, and other addresses are forwarded', async (t) => {
  t.same(ask('4.3.96.10.in-addr.arpa', 'PTR'), ['PTR web.default.svc.cluster.local'])
  t.same(ask('7.1.244.10.in-addr.arpa', 'PTR'), ['PTR db-0.db.default.svc.cluster.local'])
  t.same(ask(`6.${'0.'.repeat(27)}0.0.d.f.ip6.arpa`, 'PTR'), ['PTR six.default.svc.cluster.local'])
  t.equal(ask('1.1.168.192.in-addr.arpa', 'PTR'), 'others know')
  t.equal(ask('example.org'), 'others know')
})

void t.test('the schema version and the NS record can be queried', async (t) => {
  t.same(ask('dns-version.cluster.local', 'TXT'), ['TXT 1.1.0'])
  t.same(ask('cluster.local', 'NS'), ['NS ns.dns.cluster.local'])
  t.same(ask('ns.dns.cluster.local'), ['A 10.96.0.10'])
})

void t.test('the names of a deleted Service and of its empty namespace disappear', async (t) => {
  const table = new NameTable()
  table.put(serviceNames(dnsTestService('a', { clusterIP: '10.96.0.7' }, 'x'), []))
  table.put(serviceNames(dnsTestService('a', { clusterIP: '10.96.0.8' }, 'x'), []))
  t.same(table.namesOf('10.96.0.7'), [])
  t.equal(table.hasNamespace('x'), true)
  table.remove('x', 'a')
  t.same(
    [table.hasNamespace('x'), table.namesOf('10.96.0.8'), table.service('x', 'a')],
    [false, [], undefined],
  )
})

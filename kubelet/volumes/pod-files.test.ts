import t from 'tap'
import type { KubeletPod } from '../pods/pod.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { hostnameOf, hostsFile, utsHostnameOf, resolvConf } from './pod-files.ts'

const nodeText = 'search example.com\nnameserver 1.1.1.1\noptions rotate\n'
const conf = (spec: Parameters<typeof podWithSpec>[0], clusterDns = ['10.96.0.10']) =>
  resolvConf({ pod: podWithSpec(spec), clusterDns, clusterDomain: 'cluster.local', nodeText })

const hosts = (pod: KubeletPod, hostname: string) =>
  hostsFile({
    pod,
    podIP: '10.244.0.2',
    hostname,
    clusterDomain: 'cluster.local',
    nodeText: '127.0.0.1 localhost\n10.0.0.9 registry.corp\n',
  })

t.test('the hostname is truncated to a DNS label', async (t) => {
  t.equal(hostnameOf(podWithSpec(), 'n1'), 'web')
  t.equal(hostnameOf(podWithSpec({ hostname: 'me' }), 'n1'), 'me')
  t.equal(hostnameOf(podWithSpec({ hostNetwork: true }), 'n1'), 'n1')
  t.equal(hostnameOf(podWithSpec({}, `${'a'.repeat(62)}-b`), 'n1'), 'a'.repeat(62))
})

t.test('setHostnameAsFQDN uses the FQDN if it fits', async (t) => {
  const pod = podWithSpec({ subdomain: 'sub', setHostnameAsFQDN: true })
  t.equal(utsHostnameOf(pod, 'web', 'cluster.local'), 'web.sub.default.svc.cluster.local')
  t.equal(utsHostnameOf(podWithSpec({ subdomain: 'sub' }), 'web', 'cluster.local'), 'web')
  t.throws(() => utsHostnameOf(pod, 'w'.repeat(40), 'cluster.local'), /70 characters.* at most 64/)
})

t.test('the hosts file has the pod, its subdomain and its aliases', async (t) => {
  const pod = podWithSpec({ subdomain: 'sub', hostAliases: [{ ip: '1.2.3.4', hostnames: ['foo', 'bar'] }] })
  const text = hosts(pod, 'web')
  t.match(text, '10.244.0.2\tweb.sub.default.svc.cluster.local\tweb\n')
  t.match(text, '1.2.3.4\tfoo\tbar\n')
})

t.test("a hostNetwork pod gets the node's hosts file", async (t) => {
  const pod = podWithSpec({ hostNetwork: true, hostAliases: [{ ip: '1.2.3.4', hostnames: ['foo'] }] })
  const lines = hosts(pod, 'n1').split('\n')
  t.equal(lines[0], '# Kubernetes-managed hosts file (host network).')
  t.same(lines.slice(1, 4), ['127.0.0.1 localhost', '10.0.0.9 registry.corp', '10.244.0.2\tn1'])
  t.ok(lines.includes('1.2.3.4\tfoo'))
})

t.test("a DNS server on the host's loopback is never passed to a pod", async (t) => {
  const stub = (text: string, clusterDns: readonly string[]) =>
    resolvConf({
      pod: podWithSpec({ dnsPolicy: 'Default' }),
      clusterDns,
      clusterDomain: 'cluster.local',
      nodeText: text,
    })
  t.equal(stub('nameserver 127.0.0.53\nnameserver 9.9.9.9\n', ['10.96.0.10']), 'nameserver 9.9.9.9\n')
  t.equal(stub('nameserver 127.0.0.53\n', ['10.96.0.10']), 'nameserver 10.96.0.10\n')
  t.equal(stub('nameserver 127.0.0.53\n', []), '')
})

t.test("ClusterFirst uses cluster DNS, and Default uses the node's resolvers", async (t) => {
  t.equal(
    conf({}),
    'search default.svc.cluster.local svc.cluster.local cluster.local example.com\nnameserver 10.96.0.10\noptions ndots:5\n',
  )
  t.equal(conf({ dnsPolicy: 'Default' }), nodeText)
  t.equal(conf({ hostNetwork: true }), nodeText)
  t.match(conf({ hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' }), '10.96.0.10')
  t.equal(conf({}, []), nodeText, "without cluster DNS, pods use the node's resolvers")
})

t.test('dnsConfig adds and overrides', async (t) => {
  const dnsConfig = {
    nameservers: ['9.9.9.9'],
    searches: ['my.org'],
    options: [{ name: 'ndots', value: '2' }, { name: 'edns0' }],
  }
  t.equal(
    conf({ dnsPolicy: 'None', dnsConfig }),
    'search my.org\nnameserver 9.9.9.9\noptions ndots:2 edns0\n',
  )
  t.match(conf({ dnsConfig }), 'options ndots:2 edns0')
})

t.test("the root domain in the node's search list is dropped, because older musl fails on it", async (t) => {
  const text = resolvConf({
    pod: podWithSpec({ dnsPolicy: 'Default' }),
    clusterDns: [],
    clusterDomain: 'c',
    nodeText: 'search . corp.\n',
  })
  t.equal(text, 'search corp\n')
})

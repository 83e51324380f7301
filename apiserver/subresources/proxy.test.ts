import t from 'tap'
import { simIdentity } from '../../lib/platform/sim/index.ts'
import { proxyResponseHeaders } from '../forwarded-headers.ts'
import { readBody } from '../pipeline/read-body.ts'
import { ServerWorld } from '../server.fixture.ts'
import { withProxiedLinks } from './proxy-links.ts'
import { parseTargetName } from './proxy-target.ts'

const core = '/api/v1/namespaces/default'
const slices = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices'

/** Starts a cluster with one pod serving at 10.1.0.5:8080 and one that reports a forbidden IP. */
async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(41n).start()
  const make = async (path: string, kind: string, name: string, fields: object = {}) =>
    await world.call('POST', `${core}/${path}`, { apiVersion: 'v1', kind, metadata: { name }, ...fields })
  await make('serviceaccounts', 'ServiceAccount', 'default')
  const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
  for (const [name, podIP] of [
    ['web', '10.1.0.5'],
    ['odd', '127.0.0.1'],
  ] as const) {
    const containers = [{ name: 'c', image: 'x', ports: [{ containerPort: 8080 }] }]
    await make('pods', 'Pod', name, { spec: { nodeName: 'n1', containers } })
    const status = { phase: 'Running', podIP, podIPs: [{ ip: podIP }] }
    await world.call('PATCH', `${core}/pods/${name}/status`, { status }, merge)
  }
  await make('services', 'Service', 'web', {
    spec: { ports: [{ name: 'http', port: 80, targetPort: 8080 }] },
  })
  await world.settle(
    world.platformOn('10.1.0.5').network.listenHttp({
      address: { host: '10.1.0.5', port: 8080 },
      tls: undefined,
      handler: { request: async ({ url }) => ({ status: 200, headers: {}, body: `requested ${url}` }) },
    }),
  )
  return world
}

void t.test('parses name, name:port and scheme:name:port', (t) => {
  t.match(parseTargetName('a'), { scheme: 'http', name: 'a', port: '' })
  t.match(parseTargetName('a:80'), { scheme: 'http', name: 'a', port: '80' })
  t.match(parseTargetName('https:a:web'), { scheme: 'https', name: 'a', port: 'web' })
  for (const text of ['a:b:c:d', 'ftp:a:21', ':80', ''])
    t.throws(() => parseTargetName(text), { code: 400 }, text)
  t.end()
})

void t.test('proxies to a pod IP unless it is local to the API server', async (t) => {
  const world = await started()
  t.equal((await world.call('GET', `${core}/pods/web/proxy/a/b?c=d`)).text, 'requested /a/b?c=d')
  t.equal((await world.call('GET', `${core}/pods/http:web:8080/proxy/`)).text, 'requested /')
  for (const method of ['GET', 'HEAD'])
    t.has(await world.call(method, `${core}/pods/web/proxy?c=d`), {
      status: 301,
      headers: { location: `${core}/pods/web/proxy/?c=d` },
    })
  t.equal((await world.call('POST', `${core}/pods/web/proxy?c=d`)).text, 'requested /?c=d')
  const odd = await world.call('GET', `${core}/pods/odd/proxy/`)
  t.same([odd.status, odd.json['message']], [400, 'address not allowed'])
  for (const port of ['80@h', '0', '70000', 'web'])
    t.equal((await world.call('GET', `${core}/pods/web:${port}/proxy/`)).status, 400, port)
  await world.close()
})

void t.test('proxies only to Service endpoints that match a pod IP', async (t) => {
  const world = await started()
  const slice = (name: string, address: string, pod?: string) => ({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name, labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    ports: [{ name: 'http', port: 8080 }],
    endpoints: [
      {
        addresses: [address],
        ...(pod === undefined ? {} : { targetRef: { kind: 'Pod', namespace: 'default', name: pod } }),
      },
    ],
  })
  const path = `${core}/services/web:http/proxy/x`
  await world.call('POST', slices, slice('nobody', '10.1.0.5'))
  await world.call('POST', slices, slice('other', '10.1.0.6', 'web'))
  t.equal((await world.call('GET', path)).status, 503)
  await world.call('POST', slices, slice('own', '10.1.0.5', 'web'))
  t.equal((await world.call('GET', path)).text, 'requested /x')
  t.equal((await world.call('GET', `${core}/services/web:81/proxy/x`)).status, 503)
  await world.close()
})

void t.test('proxies over HTTPS, strips credentials and rewrites links', async (t) => {
  const world = await started()
  const received: Readonly<Record<string, string>>[] = []
  await world.settle(
    world.platformOn('10.1.0.5').network.listenHttp({
      address: { host: '10.1.0.5', port: 443 },
      tls: simIdentity('untrusted CA', 'web'),
      handler: {
        request: async ({ headers }) => {
          received.push(headers)
          return {
            status: 302,
            headers: { 'content-type': 'text/html', location: 'https://10.1.0.5/login', 'x-b': 'b' },
            body: '<a href="/a">',
          }
        },
        upgrade: async ({ url }) => ({ status: 101, headers: { 'x-url': url }, serve: async () => {} }),
      },
    }),
  )
  const prefix = `${core}/pods/https:web:443/proxy`
  const headers = { cookie: ['a=1', 'b=2'], 'x-a': 'a', authorization: 'Bearer secret' }
  t.match(await world.call('GET', `${prefix}/`, undefined, { headers }), {
    status: 302,
    headers: { location: `${prefix}/login`, 'x-b': 'b' },
    text: `<a href="${prefix}/a">`,
  })
  t.match(received, [{ cookie: 'a=1; b=2', 'x-a': 'a' }])
  t.notMatch(JSON.stringify(received), 'secret')
  t.match(await world.upgrade(`${prefix}/socket?a=b`), { status: 101, headers: { 'x-url': '/socket?a=b' } })
  await world.close()
})

void t.test('node ports other than the kubelet port follow the rules for pods', async (t) => {
  const world = await started()
  for (const [name, address] of [
    ['n1', '10.1.0.5'],
    ['n2', '127.0.0.1'],
  ])
    await world.call('POST', '/api/v1/nodes', {
      metadata: { name },
      status: { addresses: [{ type: 'InternalIP', address }] },
    })
  t.equal((await world.call('GET', '/api/v1/nodes/n1:8080/proxy/a%2Fb')).text, 'requested /a%2Fb')
  t.equal((await world.call('GET', '/api/v1/nodes/n2:8080/proxy/')).json['message'], 'address not allowed')
  await world.close()
})

void t.test('link rewriting is independent of chunk boundaries', async (t) => {
  const page = Buffer.from(
    `ä src="/text" <img src='/a'><a href=b><a href="//other/c"><form action=/p/d> 1 < 2`,
  )
  const results = new Set<string>()
  for (let at = 0; at < page.length; at += 1) {
    const chunks = [page.subarray(0, at), page.subarray(at)]
    const source = { read: async () => chunks.shift(), cancel: () => {} }
    results.add(
      Buffer.from(
        await readBody(withProxiedLinks(source, { base: 'http://pod:80', prefix: '/p' })),
      ).toString(),
    )
  }
  t.same([...results], [page.toString().replace("'/a'", "'/p/a'")])
})

void t.test('Set-Cookie headers are returned separately', async (t) => {
  const cookies = ['a=1; Expires=Wed, 21 Oct 2026 07:28:00 GMT; Path=/', 'b=2']
  t.same(proxyResponseHeaders({ 'set-cookie': cookies.join(', ') }), { 'set-cookie': cookies })
})

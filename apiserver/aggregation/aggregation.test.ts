/** Tests API aggregation: proxying, discovery and availability. */
import t from 'tap'
import type { APIService, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'
import { StoreError } from '../../store/client/store-client.ts'
import { keyText } from '../storage/keys.ts'
import { readBody } from '../pipeline/read-body.ts'
import { ServerWorld } from '../server.fixture.ts'
import { remoteApiOf } from './remote-api.ts'

const path = '/apis/metrics.example.com/v1beta1'
const podAddress = '10.244.1.9'

const resources = {
  kind: 'APIResourceList',
  apiVersion: 'v1',
  groupVersion: 'metrics.example.com/v1beta1',
  resources: [
    { name: 'meters', singularName: 'meter', namespaced: true, kind: 'Meter', verbs: ['list', 'get'] },
    { name: 'meters/scale', singularName: '', namespaced: true, kind: 'Scale', verbs: ['get'] },
  ],
}

/** A cluster with the APIService, its Service and its endpoints. */
async function started(addresses = [podAddress], beforeRegistration?: (world: ServerWorld) => void) {
  const world = await new ServerWorld(3n).start()
  await world.call('POST', '/api/v1/namespaces/default/services', {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'meters' },
    spec: { ports: [{ port: 443, targetPort: 8443 }] },
  })
  await world.call('POST', '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices', {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'meters-1', labels: { 'kubernetes.io/service-name': 'meters' } },
    addressType: 'IPv4',
    ports: [{ port: 8443 }],
    endpoints: addresses.map((address) => ({ addresses: [address] })),
  })
  beforeRegistration?.(world)
  const made = await world.call('POST', '/apis/apiregistration.k8s.io/v1/apiservices', {
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    metadata: { name: 'v1beta1.metrics.example.com' },
    spec: {
      group: 'metrics.example.com',
      version: 'v1beta1',
      groupPriorityMinimum: 100,
      versionPriority: 100,
      insecureSkipTLSVerify: true,
      service: { namespace: 'default', name: 'meters' },
    },
  })
  if (made.status !== 201) throw new Error(made.text)
  return world
}

/** Starts an extension server that serves discovery and echoes all other requests. */
async function startExtensionServer(
  world: ServerWorld,
  received: HttpRequest[],
  discovery: object = resources,
): Promise<void> {
  await world.settle(
    world.platformOn(podAddress).network.listenHttp({
      address: { host: podAddress, port: 8443 },
      tls: world.identity('meters.default.svc'),
      handler: {
        request: async (http) => {
          received.push(http)
          const body =
            http.url === path || http.url === '/openapi/v2'
              ? JSON.stringify(discovery)
              : `${http.method} ${http.url} ${new TextDecoder().decode(await readBody(http.body))}`
          return { status: 200, headers: { 'content-type': 'application/json' }, body }
        },
      },
    }),
  )
}

async function condition(world: ServerWorld) {
  const found = await world.call(
    'GET',
    '/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.example.com',
  )
  return found.json['status']?.['conditions']?.['0']
}

void t.test('requests are proxied with the user in headers', async (t) => {
  const world = await started()
  const received: HttpRequest[] = []
  await startExtensionServer(world, received)
  await world.world.run(2_000)
  t.match(await condition(world), { type: 'Available', status: 'True', reason: 'Passed' })
  const response = await world.call('POST', `${path}/namespaces/default/meters?dryRun=All`, 'body', {
    headers: { authorization: 'Bearer secret', 'x-remote-user': 'root' },
    user: 'jane',
    groups: ['system:masters', 'readers'],
  })
  t.equal(response.text, `POST ${path}/namespaces/default/meters?dryRun=All body`)
  const { headers = {} } = received.at(-1) ?? {}
  t.match(headers, { 'x-remote-user': 'jane', 'x-remote-group': /system:masters, readers/ })
  t.notOk('authorization' in headers, 'credentials are not forwarded')
  t.equal(
    (await world.call('GET', `${path}/namespaces/default/meters`, undefined, { user: 'joe' })).status,
    403,
  )
  await world.close()
})

void t.test('discovery includes aggregated resources', async (t) => {
  const world = await started()
  await startExtensionServer(world, [])
  await world.world.run(2_000)
  const groups = await world.call('GET', '/apis')
  t.match(groups.text, /"groupVersion":"metrics.example.com\/v1beta1"/)
  t.equal((await world.call('GET', path)).json['groupVersion'], 'metrics.example.com/v1beta1')
  const accept = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList'
  const aggregated = await world.call('GET', '/apis', undefined, { headers: { accept } })
  const items: readonly { metadata: { name?: string }; versions: readonly object[] }[] = JSON.parse(
    aggregated.text,
  ).items
  t.match(items.find(({ metadata }) => metadata.name === 'metrics.example.com')?.versions, [
    { version: 'v1beta1', resources: [{ resource: 'meters', subresources: [{ subresource: 'scale' }] }] },
  ])
  await world.close()
})

void t.test("a CRD's versions have priority 100 beside an aggregated version of their group", async (t) => {
  const world = await started()
  const schema = { openAPIV3Schema: { type: 'object' } }
  await world.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'gauges.metrics.example.com' },
    spec: {
      group: 'metrics.example.com',
      scope: 'Cluster',
      names: { plural: 'gauges', kind: 'Gauge' },
      versions: [
        { name: 'v1', served: true, storage: true, schema },
        { name: 'v1alpha1', served: true, storage: false, schema },
      ],
    },
  })
  await world.world.run(2_000)
  const { versions } = JSON.parse((await world.call('GET', '/apis/metrics.example.com')).text)
  t.same(
    versions.map(({ version }: { version: string }) => version),
    ['v1', 'v1beta1', 'v1alpha1'],
  )
  await world.close()
})

void t.test('any group except apiregistration.k8s.io can be delegated', (t) => {
  const given = (group: string) =>
    remoteApiOf(
      persisted<Unsaved<APIService>>({
        apiVersion: 'apiregistration.k8s.io/v1',
        kind: 'APIService',
        metadata: { name: `v1.${group}` },
        spec: {
          ...{ group, version: 'v1', groupPriorityMinimum: 1, versionPriority: 1 },
          service: { namespace: 'default', name: 'other' },
        },
      }),
    )?.group
  t.same(['metrics.k8s.io', 'apiregistration.k8s.io'].map(given), ['metrics.k8s.io', undefined])
  t.end()
})

void t.test('an unreachable server causes 503 and an Available condition with the reason', async (t) => {
  const world = await started()
  await world.world.run(2_000)
  t.match(await condition(world), { status: 'False', reason: 'FailedDiscoveryCheck' })
  const response = await world.call('GET', `${path}/meters`)
  t.equal(response.status, 503)
  t.match(response.text, /meters.default.svc is unavailable for metrics.example.com/)
  await world.close()
})

void t.test('a malformed response from an extension server does not break discovery', async (t) => {
  const world = await started()
  await startExtensionServer(world, [], { resources: [{ name: 'meters' }] })
  await world.world.run(2_000)
  t.match(await condition(world), { status: 'False', message: /the response is not an APIResourceList/ })
  const accept = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList'
  t.equal((await world.call('GET', '/apis', undefined, { headers: { accept } })).status, 200)
  await world.close()
})

void t.test('OpenAPI merges aggregated paths and types without replacing local ones', async (t) => {
  const world = await started()
  const pod = 'io.k8s.api.core.v1.Pod'
  const own = {
    paths: { [`${path}/meters`]: {}, '/elsewhere': {} },
    definitions: { Meter: { type: 'object' }, [pod]: { type: 'string' } },
  }
  await startExtensionServer(world, [], { ...resources, ...own })
  await world.world.run(2_000)
  const { paths = {}, definitions } = (await world.call('GET', '/openapi/v2')).json
  t.match(definitions, { Meter: { type: 'object' }, [pod]: { type: 'object' } })
  t.same([`${path}/meters` in paths, '/elsewhere' in paths], [true, false])
  const index = (await world.call('GET', '/openapi/v3')).json['paths']
  t.equal(
    (await world.call('GET', String(index?.[path.slice(1)]?.['serverRelativeURL']))).text,
    `GET /openapi/v3${path} `,
  )
  await world.close()
})

void t.test('as in kube-apiserver 1.34, an API is listed as stale until it has responded', async (t) => {
  const world = await started()
  const headers = { accept: 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList' }
  const listed = async () =>
    JSON.parse((await world.call('GET', '/apis', undefined, { headers })).text).items.at(-1)
  await startExtensionServer(world, [])
  t.same(await listed(), {
    metadata: { name: 'metrics.example.com' },
    versions: [{ version: 'v1beta1', freshness: 'Stale' }],
  })
  t.match((await world.call('GET', '/apis')).text, 'metrics.example.com/v1beta1')
  t.notMatch((await world.call('GET', '/openapi/v3')).text, 'metrics.example.com')
  t.equal((await world.call('GET', `${path}/meters`)).status, 200)
  t.match(await listed(), { versions: [{ freshness: 'Current', resources: [{ resource: 'meters' }] }] })
  await world.close()
})

void t.test('a bearer token in a WebSocket subprotocol is not forwarded', async (t) => {
  const world = await started()
  const received: HttpRequest[] = []
  await startExtensionServer(world, received)
  await world.world.run(2_000)
  const url = `${path}/namespaces/default/meters/a/console`
  const headers = { 'sec-websocket-protocol': 'base64url.bearer.authorization.k8s.io.YWJj, console' }
  await world.call('GET', url, undefined, { headers })
  t.equal(received.find((http) => http.url === url)?.headers['sec-websocket-protocol'], 'console')
  await world.close()
})

void t.test('one healthy replica of five keeps an API available', async (t) => {
  const world = await started([podAddress, ...[1, 2, 3, 4].map((host) => `10.244.2.${host}`)])
  await startExtensionServer(world, [])
  await world.world.run(10_000)
  const first = await condition(world)
  t.match(first, { status: 'True' })
  await world.world.run(600_000)
  t.same(await condition(world), first, 'the condition has had no transition')
  await world.close()
})

const paths = [`${path}/meters/a`, path, '/apis/metrics.example.com', `/openapi/v3${path}`]

void t.test('an API is not reported as missing while the APIServices are not loaded', async (t) => {
  const world = await started()
  const range = world.store.range.bind(world.store)
  world.store.range = (request) =>
    keyText(request.key).includes('apiservices')
      ? Promise.reject(new StoreError('no-leader', 'no leader'))
      : range(request)
  await world.settle(world.launch('a2'))
  for (const each of [...paths, '/apis'])
    t.equal((await world.call('GET', each, undefined, { server: 'a2' })).status, 503, each)
  world.store.range = range
  t.equal((await world.call('GET', '/apis/other.example.com/v1/a', undefined, { server: 'a2' })).status, 404)
  await world.close()
})

for (const each of paths)
  void t.test(`${each} is not reported as missing while the cache of APIServices is behind`, async (t) => {
    const world = await started(undefined, ({ store }) => {
      store.areWatchesStalled = true
      store.supportsProgress = false
    })
    t.equal((await world.call('GET', each)).status, each === '/apis/metrics.example.com' ? 200 : 503)
    await world.close()
  })

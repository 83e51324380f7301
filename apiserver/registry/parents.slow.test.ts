/** Tests writes whose namespace, CRD or ServiceCIDR changes between their admission and their commit. */
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'
import { prefixEnd } from '../../store/client/store-client.ts'
import { testDefinition, widgetVersion } from '../custom-resources/definitions.fixture.ts'
import { readBody } from '../pipeline/read-body.ts'
import { type Body, type TestResponse, ServerWorld } from '../server.fixture.ts'
import { keyBytes, keyText } from '../storage/keys.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const definition = `${definitions}/widgets.example.test`
const widgets = '/apis/example.test/v1/namespaces/team/widgets'
const team = '/api/v1/namespaces/team'
const secrets = `${team}/secrets`
const ranges = '/apis/networking.k8s.io/v1/servicecidrs'
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
const apply = { headers: { 'content-type': 'application/apply-patch+yaml' } }
const late = { metadata: { name: 'late', labels: { slow: 'yes' } } }
const webhookMs = 3_000

function widget(name: string, spec: object, metadata: object = {}) {
  return { apiVersion: 'example.test/v1', kind: 'Widget', metadata: { name, ...metadata }, spec }
}

async function must(reply: Promise<TestResponse>): Promise<TestResponse> {
  const { status, text } = await reply
  if (status >= 300) throw new Error(text)
  return reply
}

/** Starts an apiserver with the namespace `team`, the CRD of widgets, and a slow webhook for `late`. */
async function started() {
  const world = await new ServerWorld(3n).start()
  const { network, clock } = world.platformOn('hook')
  const hook = { calls: 0 }
  const request = async (http: HttpRequest) => {
    const review: Body = JSON.parse(new TextDecoder().decode(await readBody(http.body)))
    hook.calls += 1
    await sleep(clock, webhookMs)
    const response = { uid: review['request']?.['uid'], allowed: true }
    const body = JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response })
    return { status: 200, headers: { 'content-type': 'application/json' }, body }
  }
  const address = { host: 'hook', port: 8443 }
  await world.settle(network.listenHttp({ address, tls: world.identity('hook'), handler: { request } }))
  const webhook = {
    name: 'slow.example.test',
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    clientConfig: { url: 'https://hook:8443/', caBundle: btoa('cluster-ca') },
    objectSelector: { matchLabels: late.metadata.labels },
    rules: [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['CREATE'], resources: ['*'] }],
  }
  const configurations = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations'
  await must(world.call('POST', configurations, { metadata: { name: 'slow' }, webhooks: [webhook] }))
  await createTeam(world)
  await must(world.call('POST', definitions, testDefinition()))
  await world.world.run(500)
  await must(world.call('POST', widgets, widget('plain', { size: 1 })))
  /** Sends a request, runs `change` while the request waits in admission, and returns the reply. */
  const during = async <R>(send: () => Promise<R>, change: () => Promise<unknown>): Promise<R> => {
    const reply = send()
    await world.world.run(100)
    if (hook.calls === 0) throw new Error('the webhook was not called')
    await change()
    return await world.settle(reply)
  }
  return { world, hook, during }
}

function stallWatches({ store }: ServerWorld): void {
  store.areWatchesStalled = true
  store.supportsProgress = false
}

function createTeam(world: ServerWorld): Promise<TestResponse> {
  return must(world.call('POST', '/api/v1/namespaces', { metadata: { name: 'team' } }))
}

async function removeTeam(world: ServerWorld): Promise<void> {
  await must(world.call('DELETE', team))
  await must(world.call('PUT', `${team}/finalize`, { metadata: { name: 'team' }, spec: {} }))
}

async function keysOf(world: ServerWorld, prefix: string): Promise<readonly string[]> {
  const key = keyBytes(prefix)
  const { kvs } = await world.store.range({ key, rangeEnd: prefixEnd(key) })
  return kvs.map((kv) => keyText(kv.key))
}

const namespaceChanges: readonly (readonly [string, (world: ServerWorld) => Promise<unknown>, number])[] = [
  ['updated', (world) => must(world.call('PATCH', team, { metadata: { labels: { a: 'b' } } }, merge)), 201],
  ['terminating', (world) => must(world.call('DELETE', team)), 403],
  ['gone', removeTeam, 404],
  ['replaced', (world) => removeTeam(world).then(() => createTeam(world)), 404],
]

for (const [state, change, status] of namespaceChanges)
  void t.test(`creates get ${status} if their namespace is ${state} after admission`, async (t) => {
    const { world, hook, during } = await started()
    const secret = (name: string) => ({
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { ...late.metadata, name },
    })
    const replies = await during(
      () =>
        Promise.all([
          world.send('POST', secrets, secret('created')),
          world.send('PATCH', `${secrets}/applied?fieldManager=m`, secret('applied'), apply),
          world.send('POST', `${secrets}?dryRun=All`, secret('dry')),
        ]),
      () => change(world),
    )
    for (const reply of replies) t.equal(reply.status, status, reply.text)
    t.equal(hook.calls, replies.length)
    t.equal((await keysOf(world, '/registry/secrets/team/')).length, status === 201 ? 2 : 0)
    const markers = await keysOf(world, '/registry/skedia/terminating/')
    t.equal(markers.length, state === 'terminating' ? 1 : 0, 'a marker lasts as long as the deletion')
    await world.close()
  })

void t.test('a stale cache of namespaces neither admits nor refuses a create wrongly', async (t) => {
  const { world } = await started()
  const create = (name: string) => world.call('POST', secrets, { metadata: { name } })
  stallWatches(world)
  await must(world.call('DELETE', team))
  t.match((await create('b')).text, /NamespaceTerminating/)
  await must(world.call('PUT', `${team}/finalize`, { metadata: { name: 'team' }, spec: {} }))
  t.equal((await create('c')).status, 404)
  await createTeam(world)
  t.equal((await create('d')).status, 201)
  await world.close()
})

void t.test('a create in an unchanged namespace takes one transaction', async (t) => {
  const { world } = await started()
  const before = world.store.txnCount
  await must(world.call('POST', secrets, { metadata: { name: 'b' } }))
  await must(world.call('POST', widgets, widget('b', { size: 1 })))
  t.equal(world.store.txnCount - before, 2)
  await world.close()
})

void t.test('without NamespaceLifecycle, a create needs no namespace', async (t) => {
  const world = await new ServerWorld(3n).start('a1', { admission: { disabled: ['NamespaceLifecycle'] } })
  t.equal((await world.call('POST', secrets, { metadata: { name: 'a' } })).status, 201)
  await world.close()
})

const withShape = (shape: object = { type: 'string' }) => ({
  spec: { versions: [widgetVersion({ name: 'v1' }, { shape })] },
})

async function removeDefinition(world: ServerWorld): Promise<void> {
  await must(world.call('DELETE', definition))
  await world.world.run(200)
  if ((await world.call('GET', definition)).status !== 404) throw new Error('the CRD is still there')
}

async function holdDefinition(world: ServerWorld): Promise<void> {
  await must(world.call('PATCH', definition, { metadata: { finalizers: ['example.test/hold'] } }, merge))
  await must(world.call('DELETE', definition))
}

const definitionChanges: readonly (readonly [string, (world: ServerWorld) => Promise<unknown>, number])[] = [
  ['updated', (world) => must(world.call('PATCH', definition, withShape(), merge)), 201],
  ['terminating', holdDefinition, 403],
  ['gone', removeDefinition, 404],
  [
    'replaced',
    (world) => removeDefinition(world).then(() => world.call('POST', definitions, testDefinition())),
    404,
  ],
]

for (const [state, change, status] of definitionChanges)
  void t.test(`a create gets ${status} if its CRD is ${state} after admission`, async (t) => {
    const { world, during } = await started()
    const reply = await during(
      () => world.send('POST', widgets, widget('late', { size: 1 }, late.metadata)),
      () => change(world),
    )
    t.equal(reply.status, status, reply.text)
    t.equal((await keysOf(world, '/registry/example.test/widgets/team/late')).length, status === 201 ? 1 : 0)
    await world.close()
  })

void t.test('a Service gets no IP of a ServiceCIDR that is deleted after admission', async (t) => {
  const { world, during } = await started()
  const range = { metadata: { name: 'more', finalizers: ['a.b/c'] }, spec: { cidrs: ['10.200.0.0/24'] } }
  await must(world.call('POST', ranges, range))
  const service = { ...late, spec: { clusterIP: '10.200.0.9', ports: [{ port: 80 }] } }
  const reply = await during(
    () => world.send('POST', `${team}/services`, service),
    () => must(world.call('DELETE', `${ranges}/more`)),
  )
  t.equal(reply.status, 409, reply.text)
  t.same(await keysOf(world, '/registry/skedia/clusterips/10.200.'), [])
  await world.close()
})

/** The CRD gains `spec.shape`, and the widget `shaped` gets one through another apiserver. */
async function withLaggingReplica(shape?: object): Promise<ServerWorld> {
  const { world } = await started()
  stallWatches(world)
  await must(world.call('PATCH', definition, withShape(shape), merge))
  const metadata = { namespace: 'team', uid: 'u', generation: 1, finalizers: ['example.test/hold'] }
  world.store.put(
    '/registry/example.test/widgets/team/shaped',
    JSON.stringify(widget('shaped', round, metadata)),
  )
  return world
}

const round = { size: 1, shape: 'round' }
const shapedRequests: Readonly<Record<string, readonly [string, string, unknown?, object?]>> = {
  'a create': ['POST', '', widget('b', round)],
  'a strict create': ['POST', '?fieldValidation=Strict', widget('b', round)],
  'a dry run': ['POST', '?dryRun=All', widget('b', round)],
  'an apply': ['PATCH', '/b?fieldManager=m', widget('b', round), apply],
  'a patch of only that field': ['PATCH', '/plain', { spec: { shape: 'round' } }, merge],
  'a strict patch': ['PATCH', '/plain?fieldValidation=Strict', { spec: { shape: 'round' } }, merge],
  'a patch of a label': ['PATCH', '/shaped', { metadata: { labels: { a: 'b' } } }, merge],
  'a patch of the status': ['PATCH', '/shaped/status', { status: { a: 'b' } }, merge],
  'a deletion that waits for a finalizer': ['DELETE', '/shaped'],
  'a get': ['GET', '/shaped'],
  'a list': ['GET', ''],
}

for (const [name, [method, path, body, options]] of Object.entries(shapedRequests))
  void t.test(`${name} keeps a field that its apiserver has not yet seen in the CRD`, async (t) => {
    const world = await withLaggingReplica()
    const reply = await world.call(method, widgets + path, body, options)
    t.match(reply.text, /"shape":"round"/)
    t.equal(reply.headers['warning'], undefined)
    t.match((await world.call('GET', `${widgets}/shaped`)).text, /"shape":"round"/)
    await world.close()
  })

void t.test('a lagging apiserver applies the defaults and rules of the current schema', async (t) => {
  const shape = { type: 'string', enum: ['round'], default: 'round' }
  for (const [spec, expected] of [
    [{ size: 1 }, /"shape":"round"/],
    [{ size: 1, shape: 'flat' }, /Unsupported value: \\"flat\\"/],
  ] as const) {
    const world = await withLaggingReplica(shape)
    t.match((await world.call('POST', widgets, widget('b', spec))).text, expected)
    await world.close()
  }
})

void t.test('a lagging apiserver serves a subresource that the CRD has gained', async (t) => {
  const { world } = await started()
  stallWatches(world)
  const scale = { specReplicasPath: '.spec.size', statusReplicasPath: '.status.size' }
  const versions = [widgetVersion({ name: 'v1', subresources: { scale } })]
  await must(world.call('PATCH', definition, { spec: { versions } }, merge))
  t.match((await world.call('GET', `${widgets}/plain/scale`)).json, { spec: { replicas: 1 } })
  await world.close()
})

void t.test('a create that is served again is charged to its quota once', async (t) => {
  const { world } = await started()
  const quota = `${team}/resourcequotas/q`
  const counted = 'count/widgets.example.test'
  const hard = { [counted]: '1' }
  await must(world.call('POST', `${team}/resourcequotas`, { metadata: { name: 'q' }, spec: { hard } }))
  await must(world.call('PATCH', `${quota}/status`, { status: { hard, used: { [counted]: '0' } } }, merge))
  stallWatches(world)
  await must(world.call('PATCH', definition, withShape(), merge))
  const reply = await world.call('POST', widgets, widget('b', round))
  t.equal(reply.status, 201, reply.text)
  t.match((await world.call('GET', quota)).json, { status: { used: { [counted]: '1' } } })
  await world.close()
})

import t from 'tap'
import { createNodeMetrics } from '../../lib/platform/node/metrics.ts'
import type { ByteSource, HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { silentLog } from '../../lib/platform/log.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { User } from '../authn/user.ts'
import { BodyBudget } from './body-budget.ts'
import { flowOf } from './fairness/flow-control.fixture.ts'
import { createHandler, type HandlerParts } from './handler.ts'
import { readBody, sourceOf } from './read-body.ts'
import { warningHeaders } from './warnings.ts'

const jane: User = { name: 'jane', uid: '', groups: ['system:authenticated'], extra: {} }
const encoder = new TextEncoder()
const nothingYet: ByteSource = { read: () => new Promise(() => {}), cancel: () => {} }

function setUp(parts: Partial<HandlerParts> = {}) {
  const world = new SimWorld(7n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const metrics = createNodeMetrics()
  const handler = createHandler({
    clock: platform.clock,
    log: silentLog,
    random: seededRandom(7n),
    metrics,
    authenticator: { authenticate: () => Promise.resolve(jane) },
    authorizer: { authorize: () => Promise.resolve({ allowed: true, reason: '' }) },
    flow: flowOf(platform.clock),
    bodies: new BodyBudget(),
    requestTimeoutMs: 60_000,
    isInstalled: ({ resource }) => resource === 'configmaps',
    route: () => Promise.resolve({ status: 200, headers: {}, body: 'ok' }),
    routeUpgrade: () => Promise.resolve({ status: 400, headers: {} }),
    ...parts,
  })
  const send = (method: string, url: string, body: ByteSource = sourceOf(encoder.encode('{}'))) => {
    const request: HttpRequest = {
      method,
      url,
      headers: {},
      body,
      peer: undefined,
      remote: { host: 'client', port: 1 },
      signal: new AbortController().signal,
    }
    return handler.request(request)
  }
  return { world, metrics, send }
}

void t.test('a client that never sends its bodies holds no seats', async (t) => {
  const { send } = setUp()
  const silent = Array.from({ length: 20 }, () => send('POST', '/api/v1/namespaces/x/configmaps', nothingYet))
  t.equal((await send('POST', '/api/v1/namespaces/x/configmaps')).status, 200)
  t.equal(silent.length, 20)
})

/** Delivers the chunks, and then nothing more. */
function unfinished(chunks: Uint8Array[]): ByteSource {
  const read = () => (chunks.length > 0 ? Promise.resolve(chunks.pop()) : nothingYet.read())
  return { read, cancel: () => {} }
}

void t.test('bodies without a Content-Length count towards the memory budget as they arrive', async (t) => {
  const mebibyte = new Uint8Array(1024 * 1024)
  for (const path of ['configmaps', 'pods/p/proxy/']) {
    const { world, send } = setUp({
      route: async ({ http }) => ({ status: 200, headers: {}, body: await readBody(http.body) }),
    })
    const url = `/api/v1/namespaces/x/${path}`
    let rejected = 0
    for (let count = 0; count < 100; count += 1) {
      void send('POST', url, unfinished([mebibyte, mebibyte])).then(({ status }) => {
        if (status === 429) rejected += 1
      })
      await world.run(1)
    }
    t.equal(rejected, 36, `${path}: 64 bodies of 2 MiB fill the budget`)
    t.equal((await send('POST', url)).status, 200, 'small bodies are still accepted')
    if (path !== 'configmaps') continue
    await world.run(60_000)
    t.equal((await send('POST', url, sourceOf(mebibyte))).status, 200, 'a timeout frees the budget')
  }
})

void t.test('the body of a health check, which needs no authorization, is never read', async (t) => {
  const { send } = setUp({
    route: async ({ http }) => ({ status: 200, headers: {}, body: await readBody(http.body) }),
  })
  const body: ByteSource = { read: () => Promise.reject(new Error('the body was read')), cancel: () => {} }
  for (const path of ['/healthz', '/livez', '/readyz']) t.equal((await send('POST', path, body)).status, 200)
})

void t.test('a body that does not arrive before the deadline gives 504', async (t) => {
  const { world, send } = setUp()
  let reply: HttpResponse | undefined
  void send('POST', '/api/v1/namespaces/x/configmaps', nothingYet).then((response) => {
    reply = response
  })
  await world.run(61_000)
  t.equal(reply?.status, 504)
})

void t.test('`?timeout=` shortens a request and never lengthens it', async (t) => {
  const { world, send } = setUp({ requestTimeoutMs: 5_000, route: () => new Promise(() => {}) })
  const answeredAt = new Map<string, number>()
  for (const timeout of ['1ms', '1m30s', '0', ''])
    void send('GET', `/api/v1/configmaps?timeout=${timeout}`).then(({ status }) => {
      if (status === 504) answeredAt.set(timeout, world.nowMs)
    })
  await world.run(20_000)
  t.same(Object.fromEntries(answeredAt), { '1ms': 1, '1m30s': 5_000, '0': 5_000, '': 5_000 })
  t.equal((await send('GET', '/api/v1/configmaps?timeout=abc')).status, 400)
})

void t.test('metrics do not grow with names that clients invent', async (t) => {
  const { metrics, send } = setUp()
  for (let i = 0; i < 50; i += 1) await send('GET', `/apis/g${i}/v${i}/namespaces/n/r${i}/x/y${i}`)
  await send('BREW', '/api/v1/configmaps')
  await send('GET', '/api/v1/namespaces/x/configmaps')
  const series = (await metrics.expose()).match(/^apiserver_request_total{.*$/gm) ?? []
  t.equal(series.length, 3)
  t.match(series.join('\n'), /group="",resource="configmaps",scope="namespace".*verb="LIST",version="v1"} 1/)
  t.match(series.join('\n'), /resource="".*verb="GET",version=""} 50/)
  t.match(series.join('\n'), /verb="other"/)
})

void t.test('open watches and their events are counted until they end', async (t) => {
  const chunks = ['{"a":1}\n{"b":2}\n', '{"c":3}\n'].map((text) => encoder.encode(text))
  const body: ByteSource = { read: () => Promise.resolve(chunks.shift()), cancel: () => {} }
  const { metrics, send } = setUp({ route: () => Promise.resolve({ status: 200, headers: {}, body }) })
  const response = await send('GET', '/api/v1/configmaps?watch=1')
  const open = /^apiserver_longrunning_requests{.*verb="WATCH".*} 1$/m
  t.match(await metrics.expose(), open)
  const stream = response.body
  if (typeof stream !== 'object' || !('read' in stream)) throw new Error('no stream')
  while (await stream.read());
  const text = await metrics.expose()
  t.match(text, 'apiserver_watch_events_total{group="",resource="configmaps",version="v1"} 3')
  t.notMatch(text, open)
})

void t.test('protobuf events are counted by frame, regardless of their content', async (t) => {
  const body = sourceOf(Uint8Array.of(0, 0, 0, 3, 10, 10, 10, 0, 0, 0, 1, 7))
  const headers = { 'content-type': 'application/vnd.kubernetes.protobuf;stream=watch' }
  const { metrics, send } = setUp({ route: () => Promise.resolve({ status: 200, headers, body }) })
  const { body: stream } = await send('GET', '/api/v1/configmaps?watch=1')
  if (typeof stream !== 'object' || !('read' in stream)) throw new Error('no stream')
  while (await stream.read());
  t.match(await metrics.expose(), /^apiserver_watch_events_total{.*} 2$/m)
})

void t.test('warnings are limited to 4,096 characters in total, and encoded as valid header values', (t) => {
  const many = Array.from({ length: 45_000 }, (_, at) => `unknown field "f${at}"`)
  const sent = warningHeaders(many)['warning'] ?? []
  t.ok(sent.join('').length < 10_000)
  t.equal(sent[0], '299 - "unknown field \\"f0\\""')
  t.same(warningHeaders(['x'.repeat(5_000)])['warning'], [`299 - "${'x'.repeat(256)}"`])
  t.same(warningHeaders(['é\n', 'é\n'])['warning'], ['299 - "Ã© "'])
  t.end()
})

void t.test('large bodies in flight are bounded, and do not block small requests', async (t) => {
  const gate = Promise.withResolvers<void>()
  const { world, send } = setUp({ route: () => gate.promise.then(() => ({ status: 200, headers: {} })) })
  const large = new Uint8Array(2 * 1024 * 1024)
  const post = (body: Uint8Array) => send('POST', '/api/v1/namespaces/x/configmaps', sourceOf(body))
  const responses = Promise.all([...Array.from({ length: 70 }, () => post(large)), post(new Uint8Array(10))])
  await world.run(1)
  gate.resolve()
  const statuses = (await responses).map(({ status }) => status)
  t.same([statuses.filter((status) => status === 429).length, statuses.at(-1)], [6, 200])
  t.equal((await post(large)).status, 200, 'the budget is released')
})

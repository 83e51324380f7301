/** Tests admission webhooks through the API, against a test webhook server. */
import t from 'tap'
import { createNodeMetrics } from '../../../lib/platform/node/metrics.ts'
import { readBody } from '../../pipeline/read-body.ts'
import { testDefinition } from '../../custom-resources/definitions.fixture.ts'
import { type TestResponse, type Body, ServerWorld } from '../../server.fixture.ts'

const core = '/api/v1/namespaces/default'
const configurations = '/apis/admissionregistration.k8s.io/v1'

interface HookResponse {
  readonly allowed?: boolean
  readonly patch?: readonly unknown[]
  readonly status?: object
  readonly warnings?: readonly string[]
  readonly apiVersion?: string
  /** Responds with this status and no body. */
  readonly httpStatus?: number
}

type Respond = (request: Body, path: string) => HookResponse | Promise<HookResponse>

/** Starts an API server, and a webhook server at `hook:8443` that records its requests. */
async function started(respond: Respond): Promise<{ world: ServerWorld; received: Body[] }> {
  const world = new ServerWorld(3n)
  world.metrics = createNodeMetrics()
  await world.start()
  const received: Body[] = []
  await world.settle(
    world.platformOn('hook').network.listenHttp({
      address: { host: 'hook', port: 8443 },
      tls: world.identity('hook'),
      handler: {
        request: async (http) => {
          const { request = {} }: Body = JSON.parse(new TextDecoder().decode(await readBody(http.body)))
          received.push(request)
          const { patch, apiVersion = 'admission.k8s.io/v1', ...reply } = await respond(request, http.url)
          const headers = { 'content-type': 'application/json' }
          if (reply.httpStatus) return { status: reply.httpStatus, headers }
          const changes =
            patch === undefined
              ? {}
              : { patchType: 'JSONPatch', patch: Buffer.from(JSON.stringify(patch)).toString('base64') }
          const response = { uid: request['uid'], allowed: true, ...changes, ...reply }
          const body = JSON.stringify({ kind: 'AdmissionReview', apiVersion, response })
          return { status: 200, headers, body }
        },
      },
    }),
  )
  return { world, received }
}

function webhook(name: string, rule: object, more: object = {}): object {
  return {
    name: `${name}.example.com`,
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    clientConfig: { url: `https://hook:8443/${name}`, caBundle: btoa('cluster-ca') },
    rules: [{ operations: ['*'], apiGroups: ['*'], apiVersions: ['*'], resources: ['configmaps'], ...rule }],
    ...more,
  }
}

async function configure(
  world: ServerWorld,
  sort: 'Mutating' | 'Validating',
  webhooks: readonly object[],
): Promise<TestResponse> {
  const kind = `${sort}WebhookConfiguration`
  const object = { apiVersion: 'admissionregistration.k8s.io/v1', kind, metadata: { name: 'c' }, webhooks }
  const reply = await world.call('POST', `${configurations}/${kind.toLowerCase()}s`, object)
  await world.world.run(100)
  return reply
}

function configMap(name: string, more: object = {}): object {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, ...more } }
}

const add = (path: string, value: unknown) => ({ op: 'add', path, value })

void t.test('mutating webhooks run in order, each on the output of the previous one', async (t) => {
  const { world, received } = await started((request, path) => {
    const data = request['object']?.['data'] ?? {}
    const key = path.slice(1, 2)
    if (key in data) return {}
    return { patch: [add('/data', { ...data, [key]: Object.keys(data).join('') })] }
  })
  await configure(world, 'Mutating', [webhook('a', {}, { reinvocationPolicy: 'IfNeeded' }), webhook('b', {})])
  const made = await world.call('POST', `${core}/configmaps`, configMap('x'))
  t.same(made.json['data'], { a: '', b: 'a' })
  t.equal(received.length, 3, 'a is reinvoked because b changed the object')
  const { object: _, uid: __, ...request } = received[0] ?? {}
  t.same(request, {
    kind: { group: '', version: 'v1', kind: 'ConfigMap' },
    resource: { group: '', version: 'v1', resource: 'configmaps' },
    requestKind: { group: '', version: 'v1', kind: 'ConfigMap' },
    requestResource: { group: '', version: 'v1', resource: 'configmaps' },
    name: 'x',
    namespace: 'default',
    operation: 'CREATE',
    userInfo: { username: 'kubernetes-admin', groups: ['system:masters', 'system:authenticated'] },
    oldObject: null,
    dryRun: false,
    options: { kind: 'CreateOptions', apiVersion: 'meta.k8s.io/v1', fieldManager: 'unknown' },
  })
  await world.close()
})

void t.test('a webhook cannot change the identity of an object', async (t) => {
  let patch: readonly unknown[] = []
  const { world } = await started(() => ({ patch }))
  const { json: made } = await world.call('POST', `${core}/configmaps`, configMap('x'))
  await configure(world, 'Mutating', [webhook('a', {})])
  const update = () => world.call('PUT', `${core}/configmaps/x`, configMap('x', { labels: { a: 'b' } }))
  for (const field of ['name', 'uid']) {
    patch = [add(`/metadata/${field}`, 'other')]
    t.match((await update()).json, { code: 422, message: `metadata.${field}: Invalid value: "other"` })
  }
  patch = [add('/metadata/namespace', 'kube-system')]
  t.equal((await update()).status, 400)
  t.equal((await world.call('POST', `${core}/configmaps`, configMap('y'))).status, 400)
  patch = [{ op: 'remove', path: '/metadata/uid' }]
  t.match((await update()).json['metadata'], { uid: made['metadata']?.['uid'], labels: { a: 'b' } })
  await world.close()
})

void t.test('defaults and built-in plugins are reapplied after a webhook', async (t) => {
  const { world } = await started(() => ({
    patch: [add('/spec/initContainers', [{ name: 'added', image: 'busybox' }])],
  }))
  await world.call('POST', `${core}/serviceaccounts`, {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'default' },
  })
  await configure(world, 'Mutating', [webhook('init', { resources: ['pods'], operations: ['CREATE'] })])
  const spec = { containers: [{ name: 'c', image: 'busybox' }] }
  const made = await world.call('POST', `${core}/pods`, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p' },
    spec,
  })
  const added = made.json['spec']?.['initContainers']?.['0']
  t.equal(added?.['terminationMessagePolicy'], 'File', 'a default')
  t.equal(added?.['volumeMounts']?.['0']?.['mountPath'], '/var/run/secrets/kubernetes.io/serviceaccount')
  await world.close()
})

void t.test('denials of writes, deletes and connects use the upstream message', async (t) => {
  const { world, received } = await started((request) =>
    String(request['operation']) === 'CREATE' && String(request['name']) === 'fine'
      ? { warnings: ['take care'] }
      : { allowed: false, status: { message: 'not today', code: 403 } },
  )
  await world.call('POST', `${core}/serviceaccounts`, {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'default' },
  })
  const spec = { containers: [{ name: 'c', image: 'busybox' }] }
  await world.call('POST', `${core}/pods`, { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec })
  await configure(world, 'Validating', [
    webhook('gate', { resources: ['configmaps', 'pods/attach', 'pods/proxy'] }),
  ])
  const fine = await world.call('POST', `${core}/configmaps`, configMap('fine'))
  t.equal(fine.status, 201)
  t.match(fine.headers['warning'], /take care/)
  const refused = await world.call('POST', `${core}/configmaps`, configMap('bad'))
  t.equal(refused.status, 403)
  t.equal(refused.json['message'], 'admission webhook "gate.example.com" denied the request: not today')
  t.equal(
    (await world.call('DELETE', `${core}/configmaps/fine?propagationPolicy=Orphan&dryRun=All`)).status,
    403,
  )
  t.match(received.at(-1), { dryRun: true, options: { kind: 'DeleteOptions', propagationPolicy: 'Orphan' } })
  t.equal(received.at(-1)?.['object'], null)
  t.equal(received.at(-1)?.['oldObject']?.['metadata']?.['name'], 'fine')
  const connect = await world.call('GET', `${core}/pods/p/proxy/x/y`)
  t.match(connect.json['message'], /gate.example.com/)
  t.same(received.at(-1)?.['object'], { kind: 'PodProxyOptions', apiVersion: 'v1', path: '/x/y' })
  t.equal(received.at(-1)?.['operation'], 'CONNECT')
  t.equal((await world.upgrade(`${core}/pods/p/attach?stdin=1`)).status, 403)
  t.match(received.at(-1)?.['object'], { kind: 'PodAttachOptions', stdin: true })
  await world.close()
})

void t.test('a failed webhook call follows failurePolicy', async (t) => {
  const { world } = await started(async (_, path) => {
    if (path.startsWith('/old')) return { apiVersion: 'admission.k8s.io/v1beta1' }
    return await new Promise<HookResponse>(() => {})
  })
  const service = { clientConfig: { service: { namespace: 'default', name: 'none' } } }
  await configure(world, 'Validating', [
    webhook('gone', { resources: ['configmaps'] }, service),
    webhook('slow', { resources: ['secrets'] }, { timeoutSeconds: 2 }),
    webhook('old', { resources: ['limitranges'] }),
    webhook('ignored', { resources: ['services'] }, { ...service, failurePolicy: 'Ignore' }),
  ])
  const message = async (resource: string, kind: string, more: object = {}): Promise<unknown> => {
    const object = { apiVersion: 'v1', kind, metadata: { name: 'x' }, ...more }
    return (await world.call('POST', `${core}/${resource}`, object)).json['message']
  }
  t.equal(
    await message('configmaps', 'ConfigMap'),
    'Internal error occurred: failed calling webhook "gone.example.com": failed to call webhook: ' +
      'Post "https://none.default.svc:443/?timeout=10s": service "none" not found',
  )
  t.match(await message('secrets', 'Secret'), /timeout=2s": context deadline exceeded$/)
  t.match(
    await message('limitranges', 'LimitRange', { spec: { limits: [] } }),
    /expected webhook response of admission.k8s.io\/v1, Kind=AdmissionReview, got admission.k8s.io\/v1beta1/,
  )
  t.equal(await message('services', 'Service', { spec: { ports: [{ port: 80 }] } }), undefined)
  await world.close()
})

void t.test('the path of a webhook URL is cleaned, except for a final slash', async (t) => {
  const paths: string[] = []
  const { world } = await started((_, path) => {
    paths.push(path)
    return {}
  })
  for (const [index, path] of ['//validate', '/a//b/../c/', ''].entries()) {
    const clientConfig = { url: `https://hook:8443${path}`, caBundle: btoa('cluster-ca') }
    await configure(world, 'Validating', [webhook('a', {}, { clientConfig })])
    await world.call('POST', `${core}/configmaps`, configMap(`x${index}`))
    await world.call('DELETE', `${configurations}/validatingwebhookconfigurations/c`)
  }
  t.same(paths, ['/validate?timeout=10s', '/a/c/?timeout=10s', '/?timeout=10s'])
  await world.close()
})

void t.test('the error of a webhook that responds with a redirect names the HTTP status', async (t) => {
  const { world } = await started(() => ({ httpStatus: 301 }))
  await configure(world, 'Validating', [webhook('a', {})])
  const { json } = await world.call('POST', `${core}/configmaps`, configMap('x'))
  t.match(json['message'], 'an error on the server ("") has prevented the request from succeeding (HTTP 301)')
  await world.close()
})

void t.test('webhooks match by selector, condition and equivalent version', async (t) => {
  const { world, received } = await started(() => ({}))
  await configure(world, 'Validating', [
    webhook('labelled', {}, { objectSelector: { matchLabels: { watch: 'yes' } } }),
    webhook('named', {}, { matchConditions: [{ name: 'n', expression: "request.name.startsWith('tell')" }] }),
    webhook(
      'elsewhere',
      {},
      { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'other' } } },
    ),
    webhook('scaler', { resources: ['horizontalpodautoscalers'], apiVersions: ['v2'] }),
    webhook(
      'exact',
      { resources: ['horizontalpodautoscalers'], apiVersions: ['v2'] },
      { matchPolicy: 'Exact' },
    ),
  ])
  await world.call('POST', `${core}/configmaps`, configMap('quiet'))
  t.equal(received.length, 0)
  await world.call('POST', `${core}/configmaps`, configMap('tell', { labels: { watch: 'yes' } }))
  t.equal(received.length, 2)
  await world.call('POST', '/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers', {
    apiVersion: 'autoscaling/v1',
    kind: 'HorizontalPodAutoscaler',
    metadata: { name: 'h' },
    spec: {
      maxReplicas: 3,
      targetCPUUtilizationPercentage: 50,
      scaleTargetRef: { kind: 'Deployment', name: 'd' },
    },
  })
  t.equal(received.length, 3, 'an Exact rule does not match')
  t.equal(received[2]?.['object']?.['apiVersion'], 'autoscaling/v2')
  t.equal(received[2]?.['object']?.['spec']?.['metrics']?.['0']?.['type'], 'Resource')
  t.same(received[2]?.['requestKind'], {
    group: 'autoscaling',
    version: 'v1',
    kind: 'HorizontalPodAutoscaler',
  })
  await world.close()
})

void t.test('the metric series of a webhook are removed with it', async (t) => {
  const { world } = await started(() => ({ allowed: true }))
  const hasSeries = async () => (await world.call('GET', '/metrics')).text.includes('name="brief.')
  await configure(world, 'Validating', [webhook('brief', {})])
  await world.call('POST', `${core}/configmaps`, configMap('first'))
  t.ok(await hasSeries())
  await world.call('DELETE', `${configurations}/validatingwebhookconfigurations/c`)
  await world.call('POST', `${core}/configmaps`, configMap('second'))
  t.notOk(await hasSeries())
  await world.close()
})

void t.test('webhook configurations bypass webhooks, and invalid expressions are rejected', async (t) => {
  const { world, received } = await started(() => ({ allowed: false }))
  await configure(world, 'Validating', [webhook('all', { resources: ['*/*'] })])
  const path = `${configurations}/validatingwebhookconfigurations`
  t.equal((await world.call('POST', `${core}/configmaps`, configMap('x'))).status, 400)
  t.equal((await world.call('DELETE', `${path}/c`)).status, 200)
  const conditions = [{ name: 'n', expression: 'request.nonsense > 1' }]
  const refused = await configure(world, 'Validating', [webhook('bad', {}, { matchConditions: conditions })])
  t.equal(refused.status, 422)
  t.match(
    refused.json['message'],
    /matchConditions\[0\].expression: Invalid value: .*undefined field 'nonsense'/s,
  )
  t.equal(received.length, 1)
  await world.close()
})

void t.test('fields that a webhook adds to a custom resource are pruned by its schema', async (t) => {
  const patch = [add('/spec/color', 'blue'), add('/spec/nonsense', 1)]
  const { world, received } = await started(() => ({ patch }))
  await world.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', testDefinition())
  await configure(world, 'Mutating', [webhook('paint', { resources: ['widgets'] })])
  await world.world.run(3000)
  const widgets = '/apis/example.test/v1/namespaces/default/widgets'
  const widget = { apiVersion: 'example.test/v1', kind: 'Widget', metadata: { name: 'w' }, spec: { size: 2 } }
  const made = await world.call('POST', widgets, widget)
  t.same(made.json['spec'], { size: 2, color: 'blue' })
  t.equal(
    String(received[0]?.['object']?.['spec']?.['color']),
    'red',
    'the webhook received the defaulted object',
  )
  await world.close()
})

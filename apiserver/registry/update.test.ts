import t from 'tap'
import { testDefinition, widgetVersion } from '../custom-resources/definitions.fixture.ts'
import { ServerWorld } from '../server.fixture.ts'

const configMaps = '/api/v1/namespaces/default/configmaps'
const apply = { headers: { 'content-type': 'application/apply-patch+yaml' } }
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }

function started(): Promise<ServerWorld> {
  return new ServerWorld(9n).start()
}

/** Writes directly to the store, to simulate an earlier release or a concurrent request. */
async function store(world: ServerWorld, key: string, object: object): Promise<void> {
  await world.store.put(`/registry/${key}`, JSON.stringify(object))
}

for (const query of ['fieldManager=m', 'fieldManager=m&dryRun=All'])
  void t.test(`an apply with ${query} that loses the race to create an object updates it`, async (t) => {
    const world = await started()
    const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a', namespace: 'default' } }
    const request = async () => {
      await store(world, 'configmaps/default/a', { ...object, data: { first: '1' } })
      return { status: 500, headers: {}, body: '' }
    }
    const { network } = world.platformOn('hook')
    const handler = { request }
    await world.settle(
      network.listenHttp({ address: { host: 'hook', port: 443 }, tls: world.identity('hook'), handler }),
    )
    await world.call('POST', '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations', {
      metadata: { name: 'rival' },
      webhooks: [
        {
          name: 'rival.example.test',
          clientConfig: { url: 'https://hook', caBundle: btoa('cluster-ca') },
          rules: [
            { operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['configmaps'] },
          ],
          failurePolicy: 'Ignore',
          sideEffects: 'None',
          admissionReviewVersions: ['v1'],
        },
      ],
    })
    const applied = await world.call(
      'PATCH',
      `${configMaps}/a?${query}`,
      { ...object, data: { second: '2' } },
      apply,
    )
    t.has(applied, { status: 200, json: { data: { first: '1', second: '2' } } })
    await world.close()
  })

void t.test('values that 0.2.0 stored neither block an update nor count as a change', async (t) => {
  const world = await started()
  const deployments = '/apis/apps/v1/namespaces/default/deployments'
  const manifest = `
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: a}
    spec:
      selector: {matchLabels: {a: b}}
      template:
        metadata: {labels: {a: b}}
        spec:
          tolerations: [{key: a, effect: NoExecute, tolerationSeconds: 9223372036854775807}]
          containers: [{name: c, image: x, resources: {limits: {cpu: "0.0625", memory: 1.1Gi, ephemeral-storage: 100Ei}}}]`
  const { text } = await world.call('PATCH', `${deployments}/a?fieldManager=m&dryRun=All`, manifest, apply)
  const legacy = JSON.parse(text)
  const limits = { cpu: '62500u', memory: '1181116007', 'ephemeral-storage': '100Ei' }
  legacy.spec.template.spec.containers[0].resources = { limits }
  legacy.status = { conditions: [{ type: 'A', status: 'True', lastUpdateTime: '2025-02-30T00:00:00Z' }] }
  await store(world, 'deployments/default/a', legacy)
  for (const reply of [
    await world.call('PUT', `${deployments}/a`, (await world.call('GET', `${deployments}/a`)).text),
    await world.call('PATCH', `${deployments}/a`, { metadata: { labels: { c: 'd' } } }, merge),
    await world.call('PATCH', `${deployments}/a?fieldManager=m`, manifest, apply),
  ])
    t.has(reply.json, { metadata: { generation: 1 }, spec: legacy.spec })
  t.equal((await world.call('DELETE', `${deployments}/a`)).status, 200)
  await world.close()
})

void t.test('a stored CEL rule that Kubernetes lacks is still enforced', async (t) => {
  const world = await started()
  const rules = [{ rule: 'math.abs(self) < 5' }]
  const schema = {
    type: 'object',
    properties: { size: { type: 'integer', 'x-kubernetes-validations': rules } },
  }
  const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
  const definition = JSON.stringify(testDefinition({ versions: [widgetVersion({ name: 'v1' }, {}, schema)] }))
  t.equal((await world.call('POST', definitions, definition)).status, 422)
  const { text } = await world.call(
    'POST',
    `${definitions}?dryRun=All`,
    definition.replace('math.abs', 'dyn'),
  )
  const key = 'apiextensions.k8s.io/customresourcedefinitions/widgets.example.test'
  await store(world, key, JSON.parse(text.replace('dyn(', 'math.abs(')))
  await world.world.run(500)
  const create = (size: number) =>
    world.call('POST', '/apis/example.test/v1/namespaces/default/widgets', {
      metadata: { name: 'a' },
      spec: { size },
    })
  t.same([(await create(-9)).status, (await create(-1)).status], [422, 201])
  await world.close()
})

void t.test('a list with a limit and a resourceVersion shows exactly that revision', async (t) => {
  const world = await started()
  const { json } = await world.call('POST', configMaps, { metadata: { name: 'a' } })
  await world.call('POST', configMaps, { metadata: { name: 'b' } })
  const list = await world.call(
    'GET',
    `${configMaps}?limit=500&resourceVersion=${String(json['metadata']?.['resourceVersion'])}`,
  )
  t.same(list.json['items'], [json])
  await world.close()
})

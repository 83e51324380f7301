import type {
  KubernetesObject,
  V1ConfigMap,
  V1CustomResourceDefinition,
  V1Deployment,
  V1NetworkPolicy,
} from '@kubernetes/client-node'
import t from 'tap'
import { type Resource, resources, startCluster } from '../../cli/exports/index.ts'

const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 0 })
t.teardown(() => cluster.close())
const maps = cluster.client.resource(resources.configMaps, 'default')

t.test('objects typed by @kubernetes/client-node are accepted, with their renamed fields', async (t) => {
  const map: V1ConfigMap = {
    metadata: { name: 'a', creationTimestamp: new Date(0) },
    data: { _default: 'kept' },
  }
  t.same((await maps.create(map)).data, { _default: 'kept' })
  const labels = { app: 'a' }
  const deployment: V1Deployment = {
    metadata: { name: 'a' },
    spec: {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'a', image: 'a' }] } },
    },
  }
  t.equal(
    (await cluster.client.resource(resources.deployments, 'default').create(deployment)).kind,
    'Deployment',
  )
  const policy: V1NetworkPolicy = {
    metadata: { name: 'a' },
    spec: { podSelector: {}, ingress: [{ _from: [{ podSelector: {} }] }] },
  }
  const created = await cluster.client.resource(resources.networkPolicies, 'default').create(policy)
  t.same(created.spec?.ingress, [{ from: [{ podSelector: {} }] }])

  const properties = {
    _default: { type: 'integer', _default: 3 },
    free: { x_kubernetes_preserve_unknown_fields: true },
  }
  const definition: V1CustomResourceDefinition = {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'boats.example.com' },
    spec: {
      group: 'example.com',
      scope: 'Namespaced',
      names: { kind: 'Boat', plural: 'boats' },
      versions: [
        {
          name: 'v1',
          served: true,
          storage: true,
          schema: { openAPIV3Schema: { type: 'object', properties } },
        },
      ],
    },
  }
  await cluster.apply(definition)
  interface Boat extends KubernetesObject {
    _default?: number
  }
  const boats: Resource<Boat> = {
    group: 'example.com',
    version: 'v1',
    kind: 'Boat',
    resource: 'boats',
    namespaced: true,
  }
  const boat = await cluster.client.resource(boats, 'default').create({ metadata: { name: 'ida' } })
  t.same([boat._default, boat.metadata.name.length], [3, 3])
  // @ts-expect-error
  await maps.create({ metadata: { name: 'typo' }, dta: {} })
})

t.test('a watch can be iterated, and goes on after the server has ended its request', async (t) => {
  const seen: string[] = []
  const watching = (async () => {
    for await (const { type, object } of maps.watch()) {
      if (object.metadata.name === 'b') seen.push(type)
      if (type === 'DELETED') break
    }
  })()
  await maps.create({ metadata: { name: 'b' } })
  await cluster.sleep(70_000)
  await maps.delete('b')
  await watching
  t.same(seen, ['ADDED', 'DELETED'])
})

t.test('a watch with a timeout ends, and reads no bookmark that it did not ask for', async (t) => {
  const options = { labelSelector: 'absent', timeoutSeconds: 5 }
  for await (const event of await maps.watch(options)) t.fail(event.type)
  t.equal(await (await maps.watch(options)).read(), undefined)
})
